# Unlocks encrypted disks without a person: `install.encryption.unlock`.
#
# systemd-cryptsetup reads the TPM by itself. For Tang and SSH, a password agent answers its password requests, so the console
# prompt stays usable.
{
  lib,
  config,
  pkgs,
  ...
}:
let
  inherit (config.nix8s) install;
  inherit (config.boot) initrd;
  inherit (import ../lib/priority.nix { inherit lib; }) needed preferred;
  method = if install != null && install.encryption.enable then install.encryption.unlock else null;
  inherit (install.encryption) tang;
  disks = builtins.filter (lib.hasPrefix "nix8s-") (builtins.attrNames initrd.luks.devices);

  # The same path as `INITRD_KEY` in crates/nix8s-core/src/secret/delivery.rs.
  initrdKey = "/var/lib/nix8s/secrets/initrd-key";
  agent = pkgs.writeShellScript "nix8s-unlock" ''
    PATH=/bin:/sbin:$PATH
    reply=${initrd.systemd.package}/lib/systemd/systemd-reply-password
    ${builtins.readFile ./unlock-agent.sh}
  '';

  # A hardware check refuses to install a machine whose network card is not covered.
  networkDrivers = [
    "bnx2"
    "bnx2x"
    "bnxt_en"
    "e1000"
    "e1000e"
    "i40e"
    "ice"
    "igb"
    "igc"
    "ixgbe"
    "mlx5_core"
    "r8169"
    "tg3"
    "virtio_net"
    "vmxnet3"
  ];
  netdevs = map (netdev: netdev.netdevConfig.Kind) (
    builtins.attrValues config.systemd.network.netdevs
  );
  # The initrd gets the machine's address in the same way as the system (nix/nixos/network.nix).
  isMachineLink = name: _: builtins.match "(20|30|40)-.*[.](network|netdev)" name != null;
in
{
  config = lib.mkMerge [
    (lib.mkIf (method != null) {
      system.build.enrolDisks = pkgs.writeShellScript "nix8s-enrol-disks" ''
        PATH=${
          lib.makeBinPath (
            [
              pkgs.coreutils
              pkgs.cryptsetup
              pkgs.gnugrep
              pkgs.gnused
              config.systemd.package
            ]
            # The wrapper of clevis 21 and 22 supplies neither curl nor awk.
            ++ lib.optionals (method == "tang") [
              pkgs.clevis
              pkgs.curl
              pkgs.gawk
            ]
          )
        }
        # cryptsetup loads its TPM plugin from there.
        export LD_LIBRARY_PATH=${config.systemd.package}/lib/cryptsetup
        ${lib.toShellVars {
          inherit method;
          disks = toString disks;
          url = toString tang.url;
          thumbprint = toString tang.thumbprint;
        }}
        ${builtins.readFile ./enrol.sh}
      '';
      environment.etc."nix8s/enrol-disks".source = config.system.build.enrolDisks;
    })

    (lib.mkIf (method == "tang" || method == "ssh") {
      # After a power failure, the key may arrive hours later. By default, the initrd waits 90 seconds for the root file system.
      fileSystems."/".options = lib.mkIf (install.profile != "zfs") [ "x-systemd.device-timeout=0" ];
      boot.initrd = {
        availableKernelModules = lib.mkIf (config.hardware.enableAllHardware or true) networkDrivers;
        kernelModules =
          lib.optional (builtins.elem "bond" netdevs) "bonding"
          ++ lib.optional (builtins.elem "vlan" netdevs) "8021q"
          ++ lib.optional (builtins.elem "bridge" netdevs) "bridge";
        systemd = {
          network.enable = true;
          network.units = lib.mapAttrs (_: unit: { inherit (unit) text; }) (
            lib.filterAttrs isMachineLink config.systemd.network.units
          );
          storePaths = [
            agent
            "${initrd.systemd.package}/lib/systemd/systemd-reply-password"
          ];
        };
      };
    })

    (lib.mkIf (method == "tang") {
      boot.initrd = {
        clevis.enable = true;
        systemd = {
          extraBin = {
            cryptsetup = preferred "${pkgs.cryptsetup}/bin/cryptsetup";
            jose = "${pkgs.jose}/bin/jose";
          };
          services.nix8s-tang = {
            description = "Unlock disks with Tang";
            wantedBy = [ "initrd.target" ];
            before = [ "initrd-switch-root.target" ];
            conflicts = [ "initrd-switch-root.target" ];
            unitConfig.DefaultDependencies = false;
            serviceConfig = {
              ExecStart = "${agent} tang";
              StandardOutput = "journal+console";
              SyslogIdentifier = "nix8s-tang";
            };
          };
        };
      };
    })

    (lib.mkIf (method == "ssh") {
      boot.initrd = {
        # The initrd is not encrypted, so its key is no secret to a thief. The key permits only the submission of a passphrase.
        secrets."/etc/ssh/nix8s_unlock_key.pub" = "${initrdKey}.pub";
        network.ssh = {
          enable = true;
          port = needed 2222;
          hostKeys = [ initrdKey ];
          authorizedKeys = config.users.users.root.openssh.authorizedKeys.keys ++ [ "# nix8s" ];
          extraConfig = ''
            StrictModes no
            Match User root
              AuthorizedKeysFile /etc/ssh/nix8s_unlock_key.pub /etc/ssh/authorized_keys.d/root
              DisableForwarding yes
              ForceCommand ${agent} ssh
          '';
        };
      };
    })
  ];
}
