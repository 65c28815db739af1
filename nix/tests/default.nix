# Everything that can be tested about configurations without building them: each case is null, or an error
# message.
#
#   nix eval --json .#tests.failures          {} if all cases pass
#   nix eval --json .#tests.of.core.options   one file of cases
{
  nixpkgs,
  disko,
  flake-parts,
  self,
}:
let
  inherit (nixpkgs) lib;
  t = import ./harness.nix { inherit nixpkgs disko lib; };
  groups = {
    core = ./core;
    kube = ./kube;
    metal = ./metal;
  };
  files =
    directory:
    lib.mapAttrs' (
      file: _:
      lib.nameValuePair (lib.removeSuffix ".nix" file) (
        import (directory + "/${file}") {
          inherit
            lib
            t
            nixpkgs
            disko
            flake-parts
            self
            ;
        }
      )
    ) (lib.filterAttrs (file: _: lib.hasSuffix ".nix" file) (builtins.readDir directory));
  of = lib.mapAttrs (_: files) groups;
  all = lib.concatMapAttrs (
    group: lib.concatMapAttrs (_: lib.mapAttrs' (name: lib.nameValuePair "${group}: ${name}"))
  ) of;
in
{
  inherit of;
  failures = lib.filterAttrs (_: result: result != null) all;
  # To notice a directory that is empty by mistake.
  count = builtins.length (builtins.attrNames all);
}
