# The outputs of a flake with `flakeModules.default`: a NixOS configuration for each machine, and the outputs
# that nix8s reads.
{ nix8sLib, ... }:
{
  config,
  inputs,
  lib,
  ...
}:
let
  cfg = config.nix8s;
  # Machines use the nixpkgs that the user's flake pins, even if nix8s has another one.
  own = if inputs ? nixpkgs.lib.nixosSystem then nix8sLib.on inputs.nixpkgs else nix8sLib;
  failed = map (it: it.message) (builtins.filter (it: !it.assertion) config.assertions);
  document = lib.throwIf (failed != [ ]) (lib.concatLines failed) cfg.document;
  all = own.systems {
    inherit document;
    modulesFor = cfg.nixosModulesFor;
    root = inputs.self;
    inherit inputs;
  };
in
{
  # Extension modules of nix8s 0.6 validate their keys with this option. It has only a type, so that another module can
  # declare it too.
  options.assertions = lib.mkOption { type = lib.types.listOf lib.types.unspecified; };
  config.assertions = [ ];
  config.flake = {
    inherit (all)
      colmena
      nixosConfigurations
      nix8sSystems
      nix8sBuilds
      nix8sConfigurations
      ;
    nix8s = nix8sLib.plain document;
  };
}
