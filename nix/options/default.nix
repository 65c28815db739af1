# The configuration as options: `nix8s.nodes`, `nix8s.clusters` and so on, with the same keys as in YAML. For
# flakes, and for configurations that are read from JSON.
{ lib, ... }:
let
  schema = import ../lib/schema.nix { inherit lib; };
  document = builtins.fromJSON (builtins.readFile ./schema.json);
  keys = builtins.attrNames document.properties;

  map' =
    key:
    builtins.elem key [
      "nodes"
      "clusters"
      "provisioning"
      "users"
    ];

  known = lib.types.submodule {
    options =
      lib.genAttrs keys (
        key:
        schema.option key document.properties.${key}
        // {
          default = if map' key then { } else null;
        }
      )
      // {
        nixosModulesFor = lib.mkOption {
          type = lib.types.attrsOf (lib.types.listOf lib.types.deferredModule);
          default = { };
          example = lib.literalExpression "{ prod-server1 = [ ./modules/rack.nix ]; }";
          description = "NixOS modules from other projects, by machine name. Imported before the `nixosModules` of templates and members.";
        };
      };
  };
in
{
  options.nix8s = lib.mkOption {
    type = schema.extensible known lib.id;
    default = { };
    description = "Clusters and their machines.";
    # `document` is the merged configuration: only the keys that were set, and those with the prefix `x-`.
    apply =
      configured:
      configured
      // {
        document = lib.filterAttrs (_: value: value != null && value != { }) (
          removeAttrs configured [ "nixosModulesFor" ]
        );
      };
  };
}
