# The cases for resolution, which also test Rust.
{ lib, t, ... }:
let
  directory = ../../../crates/nix8s-core/tests/resolve;
  resolve = import ../../lib/resolve.nix { inherit lib; };
  older = import ../../lib/older.nix { inherit lib; };
  case =
    file: _:
    let
      case = builtins.fromJSON (builtins.readFile (directory + "/${file}"));
      document = older case.document;
      resolved = lib.mapAttrs (
        cluster: given:
        lib.mapAttrs (
          member: resolve.member document.nodes "clusters.${cluster}.members.${member}"
        ) given.members
      ) document.clusters;
      # The options refuse errors that resolution ignores.
      whole = t.nix8s.fromDocument case.document { };
    in
    lib.nameValuePair "resolve/${file}" (
      if case ? resolved then
        t.equal resolved case.resolved
      else
        t.throws [
          resolved
          whole.nix8s
        ]
    );
in
lib.mapAttrs' case (builtins.readDir directory)
