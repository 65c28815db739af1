# What holds where a document says nothing, from the schema that nix8s makes of its tables of keys
# (crates/nix8s-core/src/input/schema).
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

  # What can be switched on is off, unless it has a default.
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
