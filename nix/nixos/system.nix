# What nix8s reads on a machine: a description of its system (`/etc/nix8s/system.json`), and the unit that
# finishes a switch after a boot.
{
  lib,
  config,
  pkgs,
  cluster,
  node,
  ...
}:
let
  digest =
    value:
    builtins.substring 0 16 (
      builtins.hashString "sha256" (builtins.unsafeDiscardStringContext (builtins.toJSON value))
    );
  units =
    names:
    lib.genAttrs (builtins.filter (name: config.systemd.units ? ${name}) names) (
      name: config.systemd.units.${name}.text
    );
  disk =
    {
      device,
      fsType,
      options,
      ...
    }:
    {
      inherit device fsType options;
    };
  protections =
    lib.optional (cluster.network.mesh != "none") "network.mesh"
    ++ lib.optional (cluster.pki.caCert != null) "pki"
    ++ lib.optional cluster.secrets.encryptionAtRest "secrets.encryptionAtRest";
  file = "nix8s/system.json";
  own = config.nix8s.parts;
  inherit (config.nix8s.settings) fromControlPlanes;
in
{
  nix8s.system = {
    inherit (config.nix8s.kubernetes) version;
    # Settings that are fixed for the life of a cluster.
    foundation =
      if node.role == "none" then
        null
      else
        {
          inherit (cluster) distribution clusterDomain;
          inherit (cluster.network) podCidr serviceCidr;
          # The pod network.
          cni = cluster.network.connects;
          # Marks that the values above include the distribution's own settings.
          asTold = true;
          inherit (config.nix8s.settings) fixed;
          fromControlPlanes = digest fromControlPlanes;
        }
        // lib.optionalAttrs (cluster.distribution == "kubeadm" && protections != [ ]) {
          inherit protections;
        };
    # The disk layout, by configuration key: only an installation changes it.
    layout =
      if node.disko != null then
        { disko = digest node.disko; }
      else if node.install == null then
        null
      else
        lib.filterAttrs (_: value: value != null) {
          "install.profile" = node.install.profile;
          "install.filesystem.type" = node.install.filesystem.type;
          "install.encryption.enable" = lib.boolToString node.install.encryption.enable;
          "install.swapSize" = node.install.swapSize;
          "install.rootSize" = node.install.rootSize;
          "install.disks.etcd" = if node.install.disks.etcd == null then null else "a disk of its own";
          "install.disks.data" =
            if node.install.disks.data == [ ] then null else toString (builtins.length node.install.disks.data);
        };
    parts = lib.mapAttrs (_: digest) {
      kernel = [
        config.boot.kernelPackages.kernel.outPath
        config.boot.kernelParams
        (map toString config.boot.extraModulePackages)
        own.kernel
      ];
      initrd = [
        config.system.build.initialRamdisk.outPath
        own.initrd
      ];
      kubernetes = [
        (units [
          "k0s.service"
          "k3s.service"
          "kubelet.service"
          "containerd.service"
        ])
        own.kubernetes
      ];
      disks = [
        (lib.mapAttrs (_: disk) config.fileSystems)
        (map (swap: swap.device) config.swapDevices)
        own.disks
      ];
      network = [
        (lib.mapAttrs (_: unit: unit.text) config.systemd.network.units)
        config.networking.hostName
        own.network
      ];
      rest = [
        (lib.mapAttrs (_: entry: toString entry.source) (
          lib.filterAttrs (name: entry: name != file && entry.enable) config.environment.etc
        ))
        config.system.path.outPath
      ];
    };
  };

  environment.etc = {
    ${file}.text = builtins.toJSON config.nix8s.system;
  }
  // lib.mapAttrs' (
    name: source: lib.nameValuePair "nix8s/checks/${name}" { inherit source; }
  ) config.nix8s.healthChecks;

  # `nix8s images` builds and runs this program. The program is not part of the system.
  system.build.nix8sImages = pkgs.writeShellScript "nix8s-images" ''
    set -euo pipefail
    printf '%s\n' ${lib.escapeShellArgs config.nix8s.images.names}
    ${config.nix8s.images.command}
  '';

  # If a machine rebooted during a switch, this unit decides whether it rolls back.
  systemd.services.nix8s-switch = {
    description = "Roll back a switch that was not confirmed before this boot";
    # This unit runs before any unit that may hang, so a system that never finishes booting is rolled back, too.
    wantedBy = [ "sysinit.target" ];
    after = [ "local-fs.target" ];
    conflicts = [ "shutdown.target" ];
    before = [ "shutdown.target" ];
    unitConfig = {
      DefaultDependencies = false;
      ConditionPathExists = "/var/lib/nix8s/switch/armed.json";
      StartLimitIntervalSec = 0;
    };
    # A switch must not stop the service that supervises it.
    restartIfChanged = false;
    stopIfChanged = false;
    path = [
      config.nix.package
      pkgs.systemd
    ];
    serviceConfig = {
      Type = "oneshot";
      # Writing the boot loader needs D-Bus, which is not running yet.
      Restart = "on-failure";
      RestartSec = 5;
    };
    # nix8s copies nix8s-node to this directory before each switch, so the newest copy began the pending switch.
    script = ''
      newest=
      for program in /var/lib/nix8s/bin/nix8s-*; do
        if [ -z "$newest" ] || [ "$program" -nt "$newest" ]; then newest=$program; fi
      done
      exec "$newest" on-node resume
    '';
  };
}
