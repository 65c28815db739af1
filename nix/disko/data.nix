# Data disks of a running machine: the program that adds one, and the protection of the root file system while one is missing.
{
  lib,
  config,
  pkgs,
  utils,
  cluster,
  parts,
  ...
}:
let
  inherit (config.nix8s) install disko;
  format = install.filesystem.type;
  pooled = install.profile == "lvm";
  mountPoints = builtins.filter (path: builtins.match "/var/lib/nix8s-data(/[0-9]+)?" path != null) (
    builtins.attrNames config.fileSystems
  );
  inherit (config.boot.initrd.luks) devices;
  programs = [
    pkgs.coreutils
    pkgs.findutils
    pkgs.gnugrep
    pkgs.gnused
    pkgs.gptfdisk
    pkgs.util-linux
    config.systemd.package
  ]
  ++ config.system.fsPackages
  ++ lib.optional pooled pkgs.lvm2
  ++ lib.optional parts.encrypted pkgs.cryptsetup;
in
lib.mkIf (install != null && disko == null && parts.main != null && parts.data != [ ]) {
  environment.etc."nix8s/add-data-disk" = lib.mkIf (install.profile != "zfs") {
    source = pkgs.writeShellScript "nix8s-add-data-disk" ''
      PATH=${lib.makeBinPath programs}
      ${lib.toShellVars {
        inherit format pooled;
        encrypted = lib.optionalString parts.encrypted (devices.nix8s-root or devices.nix8s-pv).device;
      }}
      ${builtins.readFile ./add.sh}
    '';
  };

  # Kubernetes does not require the mounts, because a dead data disk would then take etcd and the API server with it. Instead, the
  # directories below the mounts are immutable, which also lasts after a disk has left the configuration.
  systemd.services.nix8s-data-disks = {
    description = "Keeps volumes off the root file system while a data disk is missing";
    wantedBy = [ "multi-user.target" ];
    after = map (path: "${utils.escapeSystemdPath path}.mount") mountPoints;
    before = (import ../distributions).${cluster.distribution}.units;
    path = [
      pkgs.e2fsprogs
      pkgs.util-linux
    ];
    serviceConfig = {
      Type = "oneshot";
      RemainAfterExit = true;
    };
    script = ''
      for directory in ${lib.escapeShellArgs mountPoints}; do
        mkdir -p "$directory"
        unshare --mount --propagation private ${pkgs.runtimeShell} -ec '
          while mountpoint --quiet "$0"; do umount --no-mtab --lazy "$0"; done
          chattr +i "$0"
          # Files from an earlier boot without the disk may be in use.
          if [ -z "$(find "$0" ! -type d -print -quit)" ]; then chattr -R +i "$0"; fi' "$directory"
      done
    '';
  };
}
