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

  assertions =
    lib.mapAttrsToList (fact: values: {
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
        assertion = config.services.openssh.enable;
        message = "${path}: the system has no SSH server, so nix8s could not reach the machine. Set services.openssh.enable.";
      }
    ];
}
