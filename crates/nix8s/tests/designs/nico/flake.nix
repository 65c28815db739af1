# A flake for the NICO operator, which knows nothing about nix8s.
{
  inputs.nixpkgs.url = "path:@nixpkgs@";
  inputs.disko.url = "path:@disko@";
  inputs.disko.inputs.nixpkgs.follows = "nixpkgs";

  outputs = { nixpkgs, disko, ... }: {
    nixosConfigurations = import ./nodes/generator.nix {
      inherit (nixpkgs) lib;
      inherit disko;
      cluster = import ./cluster.nix;
    };
  };
}
