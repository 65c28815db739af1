# Describes a system of the user's own flake to nix8s, and refuses a system that contradicts the configuration.
{
  cluster,
  machine,
  kubernetes,
  isReleased,
}:
{ lib, config, ... }:
let
  path = "clusters.${cluster.name}.members.${machine.member}";
  control = import ../lib/control.nix {
    inherit lib config path;
    user = machine.sshUser or "root";
    port = machine.sshPort or 22;
    mayHaveKeys = true;
  };
  listDisks = disks: toString (lib.naturalSort disks);
  # Each fact has its configured value first, and then its value in the system.
  facts = {
    role = [
      machine.role
      (kubernetes.role or "none")
    ];
  }
  // lib.optionalAttrs (kubernetes != null) {
    name = [
      machine.name
      kubernetes.nodeName
    ];
    distribution = [
      cluster.distribution
      kubernetes.distribution
    ];
  }
  //
    lib.optionalAttrs
      (kubernetes != null && lib.versionOlder (readMinor cluster.version) (readMinor kubernetes.version))
      {
        version = [
          cluster.version
          kubernetes.version
        ];
      }
  // lib.optionalAttrs (machine.isInstalled && !isReleased) {
    "the list of disks" = map listDisks [
      machine.disks
      (lib.catAttrs "device" (builtins.attrValues (config.disko.devices.disk or { })))
    ];
  };
  readMinor = version: lib.versions.majorMinor (lib.removePrefix "v" version);

  # These three are the usual ways to reset the root file system at each boot.
  persistence = builtins.filter (it: it.enable or true) (
    builtins.attrValues (config.environment.persistence or { })
  );
  forgetsFiles =
    config.fileSystems."/".fsType or null == "tmpfs"
    || persistence != [ ]
    || config.preservation.enable or false;
  kept =
    map (it: it.directory or it) (lib.concatMap (it: it.directories) persistence)
    ++ lib.catAttrs "where" config.systemd.mounts
    ++ lib.catAttrs "mountPoint" (
      builtins.filter (it: it.fsType != "tmpfs") (builtins.attrValues config.fileSystems)
    );
  keepsState = lib.any (
    directory: directory != "/" && lib.hasPrefix "${lib.removeSuffix "/" directory}/" "/var/lib/nix8s/"
  ) kept;
in
{
  nix8s.kubernetes.version = kubernetes.version or null;
  nix8s.parts = {
    kubernetes = lib.genAttrs (kubernetes.units or [ ]) (
      name: config.systemd.units."${name}.service".text
    );
    # Without networkd, these units configure the network.
    network = lib.mapAttrs (_: unit: unit.text) (
      lib.filterAttrs (
        name: _: lib.hasPrefix "network-" name || lib.hasSuffix "-netdev.service" name
      ) config.systemd.units
    );
  };
  services.openssh.authorizedKeysFiles = [ "/etc/ssh/nix8s_authorized_keys" ];

  warnings = lib.optionals (!isReleased) control.warnings;
  assertions =
    lib.optionals (!isReleased) control.assertions
    ++ lib.mapAttrsToList (fact: values: {
      assertion = builtins.head values == lib.last values;
      message = "${path}: ${fact} is \"${builtins.head values}\" in the configuration, but \"${lib.last values}\" in the flake. Correct the configuration or the flake.";
    }) facts
    ++ [
      {
        assertion =
          kubernetes != null || !(config.systemd.services ? kubelet || config.services.rke2.enable or false);
        message = "${path}: the system runs RKE2 or services.kubernetes, whose etcd quorum nix8s cannot check. Use k3s, k0s or kubeadm, or remove the member.";
      }
      {
        assertion = kubernetes.unsupportedFlags or [ ] == [ ];
        message = "${path}: the system runs ${kubernetes.distribution} with ${toString kubernetes.unsupportedFlags}, so nix8s would not find the machine's data, its etcd member or its Node. Remove the setting, or set `skip: true` on the member. Instead of a data-dir, mount the disk at the default directory.";
      }
      {
        assertion = !forgetsFiles || keepsState;
        message = "${path}: the system forgets /var/lib/nix8s when it boots, so the machine would lose its identity and its automatic rollback. Add /var/lib/nix8s to the persistent directories, and deploy that change before nix8s adopts the machine.";
      }
    ];
}
