# A NixOS configuration for each machine in cluster.nix, and `minimal`, which removes Kubernetes from a machine.
{
  description = "A cluster from cluster.nix";

  inputs = {
    # The release of NixOS that the machines run.
    nixpkgs.url = "github:NixOS/nixpkgs/nixos-26.11";
    # Your clone of nix8s. To use this project on other computers, push the clone to a Git server and use that URL.
    nix8s.url = "git+file:///path/to/nix8s";
    nix8s.inputs.nixpkgs.follows = "nixpkgs";
  };

  outputs =
    { nix8s, ... }:
    nix8s.lib.fromClusterNix {
      dir = ./.;
      # Settings that are not in cluster.nix. For the disk, prefer a path under /dev/disk/by-id.
      disk = "/dev/sda";
      network.interface = "eth0";
      # NixOS modules for every machine, which override the other settings.
      modules = [ ];
    };
}
