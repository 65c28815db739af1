# Tools for local and remote volumes: LVM with thin pools, iSCSI, multipath, NFS.
{
  lib,
  config,
  pkgs,
  cluster,
  node,
  ...
}:
let
  inherit (import ../lib/priority.nix { inherit lib; }) preferred;
in
lib.mkMerge [
  # NixOS takes the unit from the package, but ignores its [Install] section.
  (lib.mkIf config.services.multipath.enable {
    systemd.services.multipathd.wantedBy = [ "multi-user.target" ];
  })

  (lib.mkIf config.nix8s.extensions.storage.enable {
    services = {
      lvm.boot.thin.enable = true;
      openiscsi = {
        enable = preferred true;
        name = preferred "iqn.2016-04.com.open-iscsi:${node.name}";
      };
    };

    boot = {
      kernelModules = [
        "dm_multipath"
        "dm_thin_pool"
      ];
      supportedFilesystems = [ "nfs" ];
    };

    # Only the user knows which paths lead to the same disk: `services.multipath` under nixos starts the
    # daemon.
    environment.systemPackages = [
      pkgs.cryptsetup
      pkgs.multipath-tools
    ];

    # The kubelet runs iscsiadm, mkfs and fsck itself, and a unit does not see the system's packages.
    systemd.services = lib.mkIf (node.role != "none") {
      ${
        lib.removeSuffix ".service" (builtins.head (import ../distributions).${cluster.distribution}.units)
      }.path =
        [
          config.services.openiscsi.package
          pkgs.e2fsprogs
          pkgs.xfsprogs
        ];
    };

    # Longhorn enters the host's mount namespace, and then looks for iscsiadm, mount and cryptsetup in its container's PATH.
    systemd.tmpfiles.settings.nix8s-storage."/usr/local/sbin".L.argument = "/run/current-system/sw/bin";
  })
]
