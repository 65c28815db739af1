# The members of a cluster as machines of a NixOS test. Names that begin with cp are control planes.
{
  lib,
  pkgs,
  nix8s,
  machine,
}:
{ names, settings }:
let
  role = name: if lib.hasPrefix "cp" name then "control-plane" else "worker";
  ips = lib.listToAttrs (
    lib.imap1 (place: name: lib.nameValuePair name "192.168.1.${toString place}") names
  );
  inherit
    (nix8s.systems {
      document.clusters.test = settings // {
        provisioner = "manual";
        members = lib.genAttrs names (name: {
          inherit name;
          inherit (pkgs.stdenv.hostPlatform) system;
          role = role name;
          ip = ips.${name};
          network = {
            interface = "eth1";
            dhcp = false;
            # No router answers here, but Kubernetes needs a default route.
            gateway = "192.168.1.254";
          };
          install.enable = false;
          stateVersion = lib.trivial.release;
        });
      };
    })
    fleet
    ;
  cluster = fleet.clusters.test;

  # A test passes the same arguments to all machines, so the name of the machine is a module argument;
  # profiles need it earlier.
  describeMachine = _: node: {
    imports = [
      ../../nixos
    ]
    ++ lib.remove ../../profiles (machine.modules { inherit fleet cluster node; });
    _module.args = {
      inherit node;
      nix8s = {
        inherit cluster node;
        member = node;
      };
    };
    virtualisation = {
      cores = 2;
      memorySize = 2048;
      diskSize = 8192;
      # Otherwise the addresses and host names of the test framework would take precedence over those of nix8s.
      interfaces.eth1 = {
        vlan = 1;
        assignIP = false;
      };
    };
  };
in
{
  inherit ips role;
  machines = {
    node.specialArgs = { inherit fleet cluster; };
    nodes = lib.mapAttrs describeMachine cluster.machines;
  };
}
