# The minimal flake of nix8s 0.6, with the addresses, the k3s release and the container settings of the lab.
{
  inputs.nix8s.url = "path:@nix8s@";
  inputs.nixpkgs.follows = "nix8s/nixpkgs";
  inputs.flake-parts.follows = "nix8s/flake-parts";

  outputs =
    inputs@{ flake-parts, nix8s, ... }:
    let
      lab = inputs.nixpkgs.lib.importJSON "${nix8s}/crates/nix8s-lab/src/toy/settings.json";
    in
    flake-parts.lib.mkFlake { inherit inputs; } {
      imports = [ nix8s.flakeModules.default ];
      systems = [ "x86_64-linux" ];
      nix8s = {
        nodes.standard = {
          install.disk = "/dev/sda";
          network.interface = "eth0";
          network.dhcp = false;
          nixosModules = [ ./host.nix ];
        };
        clusters.dev = {
          k3s = lab.k3s.k3s // {
            version = "v${inputs.nixpkgs.legacyPackages.x86_64-linux.k3s.version}";
          };
          secrets = import ./secrets/dev.nix;
          members = {
            server = {
              node = "standard";
              role = "server";
              ip = "10.80.0.11";
            };
            agent = {
              node = "standard";
              role = "agent";
              ip = "10.80.0.12";
            };
          };
        };
        provisioning.nixos-anywhere.ssh.user = "root";
      };
    };
}
