# The default values of the configuration, from the JSON Schema that nix8s generates (crates/nix8s-core/src/config/input/schema).
{ lib }:
let
  of =
    schema:
    let
      has = kind: builtins.elem kind (lib.toList (schema.type or [ ]));
    in
    if schema ? default then
      schema.default
    else if schema ? properties then
      table schema
    else if has "array" then
      [ ]
    else if has "object" then
      { }
    else
      null;

  # An `enable` key is false unless the schema gives it a default.
  table =
    schema:
    lib.mapAttrs (name: below: if name == "enable" then below.default or false else of below) (
      lib.filterAttrs (_: below: !(below.deprecated or false)) schema.properties
    );

  document = builtins.fromJSON (builtins.readFile ../options/schema.json);
in
{
  cluster = table document.properties.clusters.additionalProperties;
  machine = table document.properties.nodes.additionalProperties;
}
