# The package set of a machine: either the shared set, which is evaluated once, or a separate set if `nixpkgs.config` is set. Both
# options are decided here, because each depends on the other.
{ nixpkgs }:
{
  lib,
  config,
  options,
  node,
  ...
}:
let
  inherit (lib) mkIf;
  inherit (import ../lib/priority.nix { inherit lib; }) needed;
  inherit (config.nix8s.extensions) gpu;
  isUnfree = gpu.enable && gpu.vendor == "nvidia";
in
{
  nixpkgs = {
    # The default of `nixpkgs.config` counts as a definition. `isUnfree` is tested first, so that the definition below is not
    # evaluated here.
    pkgs = mkIf (
      !isUnfree && lib.all (configured: configured == { }) options.nixpkgs.config.definitions
    ) (needed nixpkgs.legacyPackages.${node.system});

    # If the user provides the package set, the user also decides which packages are allowed.
    # The keys of `config` have no priorities: the last definition wins, so the user's predicate replaces this one.
    config = mkIf (isUnfree && !options.nixpkgs.pkgs.isDefined) (
      lib.mkBefore {
        allowUnfreePredicate =
          package:
          lib.any (word: lib.hasInfix word (lib.getName package)) [
            "nvidia"
            "cuda"
          ];
      }
    );
  };
}
