# The outputs of a flake with `flakeModules.default`: a NixOS configuration for each machine, and the outputs
# that nix8s reads.
{ nix8sLib, ... }:
{ config, inputs, ... }:
let
  cfg = config.nix8s;
  # Machines use the nixpkgs that the user's flake pins, even if nix8s has another one.
  own = if inputs ? nixpkgs.lib.nixosSystem then nix8sLib.on inputs.nixpkgs else nix8sLib;
  all = own.systems {
    inherit (cfg) document;
    modulesFor = cfg.nixosModulesFor;
    root = inputs.self;
    inherit inputs;
  };
in
{
  flake = {
    inherit (all)
      colmena
      nixosConfigurations
      nix8sSystems
      nix8sBuilds
      nix8sConfigurations
      ;
    nix8s = nix8sLib.plain cfg.document;
  };
}
