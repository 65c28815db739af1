# A flake for nix8s 0.6, with an extension module, free-form keys, and provisioners that no cluster names.
{
  inputs.nix8s.url = "path:@nix8s@";
  inputs.nixpkgs.follows = "nix8s/nixpkgs";
  inputs.flake-parts.follows = "nix8s/flake-parts";

  outputs =
    inputs:
    inputs.flake-parts.lib.mkFlake { inherit inputs; } {
      imports = [
        inputs.nix8s.flakeModules.default
        ./ingress.nix
      ];
      nix8s = {
        nodes.lima-node = {
          install.disk = "/dev/vda";
          extensions.wireguard.enable = true;
          nixosModules = [ ./stand-in.nix ];
        };
        clusters.dev = {
          k3s.version = "v${inputs.nixpkgs.legacyPackages.x86_64-linux.k3s.version}";
          k3s.extraArgs.server = [ "--disable=traefik" ];
          ingress.host = "dev.example.com";
          members = {
            server = {
              node = "lima-node";
              role = "server";
              ip = "192.168.105.10";
            };
            agent = {
              node = "lima-node";
              role = "agent";
              ip = "192.168.105.11";
            };
          };
        };
        provisioning = {
          nixos-anywhere.ssh.user = "root";
          pxe.server = {
            ip = "192.168.1.1";
            interface = "eth0";
          };
          lima = {
            cpus = 2;
            memory = "4GiB";
            disk = "30GiB";
          };
        };
      };
    };
}
