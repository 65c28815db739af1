# The names of the clusters and machines, without evaluating any other setting. The app `gen-secrets` has to start although the
# flake imports a file with secrets that does not exist yet.
{ lib }:
definitions:
let
  inherit (lib) mkOption types;
  only = options: {
    inherit options;
    config._module.check = false;
  };
  byName =
    options:
    mkOption {
      type = types.attrsOf (types.either (types.submodule (only options)) types.unspecified);
      default = { };
      apply = lib.filterAttrs (name: value: value != null && !(lib.hasPrefix "x-" name));
    };
  name = mkOption {
    type = types.nullOr types.str;
    default = null;
  };
  declared = only { clusters = byName { members = byName { inherit name; }; }; };
in
{
  clusters = lib.mapAttrs (cluster: given: {
    machines = lib.mapAttrs (member: own: {
      inherit member;
      name = lib.defaultTo "${cluster}-${member}" own.name;
    }) given.members;
  }) (lib.evalModules { modules = [ declared ] ++ definitions; }).config.clusters;
}
