# Converts a directory with `cluster.nix`, as the NICO operator writes it, with the same result as `nix8s
# config import --from cluster-nix`.
{ lib }:
{
  dir,
  # Settings that cluster.nix does not contain.
  network ? { },
  disk ? "/dev/sda",
  modules ? [ ],
  version,
}:
let
  file = import (dir + "/cluster.nix");
  configured =
    if builtins.isFunction file then
      throw "cluster.nix: it is a function, which nix8s cannot call because it does not know the arguments. Write the result instead: { name = …; controlPlane = [ … ]; workers = [ … ]; }"
    else
      file;
  cluster = configured.name or "cluster";
  controlPlanes = configured.controlPlane or [ ];
  machines = controlPlanes ++ (configured.workers or [ ]);
  # Whether all machines are in the network of the hard-coded gateway.
  isAtGateway =
    machines != [ ] && lib.all (machine: lib.hasPrefix "192.168.1." (machine.ip or "")) machines;
  member =
    role: machine:
    lib.nameValuePair machine.name {
      inherit role;
      inherit (machine) name ip;
      node = "metal";
      nixosModules = modules;
    };
in
{
  nodes.metal = {
    network = {
      interface = "eth0";
      dhcp = false;
      prefixLength = 24;
      nameservers = [ "8.8.8.8" ];
    }
    // lib.optionalAttrs isAtGateway { gateway = "192.168.1.1"; }
    // network;
    install = {
      inherit disk;
      profile = "thin";
      bootSize = "512M";
      rootSize = "10G";
    };
  };
  clusters.${cluster} = {
    inherit version;
    distribution = "k3s";
    provisioner = "nixos-anywhere";
    members = lib.listToAttrs (
      map (member "control-plane") controlPlanes ++ map (member "worker") (configured.workers or [ ])
    );
  }
  // {
    ha =
      lib.optionalAttrs (configured ? vip) {
        inherit (configured) vip;
        mode = "keepalived";
        interface = network.interface or "eth0";
        # The hard-coded id, which running clusters use.
        vrrpId = 51;
      }
      // lib.optionalAttrs (controlPlanes != [ ]) { firstServer = (builtins.head controlPlanes).name; };
  };
  provisioning.nixos-anywhere.ssh.user = "root";
}
