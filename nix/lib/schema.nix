# Generates the types of options from the JSON Schema of the configuration (`nix8s config schema`): keys are
# declared only once, in crates/nix8s-core/src/config/input/schema.
#
# Keys that are not set have no value at all, because a default here would override the value of a template.
# So the value of a table contains only the keys that were set, and keeps `null`, which removes an inherited
# value.
{ lib }:
let
  inherit (lib) types;
  examples = import ../options/examples.nix { inherit lib; };

  isExtension = lib.hasPrefix "x-";

  # In nix8s 0.6, extension modules add keys to clusters, machines and `extensions`. A key that resembles a key of
  # nix8s is more likely a mistake.
  isFreeForm =
    properties: name:
    (properties ? members || properties ? extensions || properties ? drbd)
    && !(properties ? ${name})
    && !(lib.any (below: below ? properties.${name}) (builtins.attrValues properties))
    && !(lib.any (lib.strings.levenshteinAtMost 2 name) (builtins.attrNames properties));

  # nix8s accepts only the unknown keys in this list.
  markFreeForm =
    extensions:
    let
      names = builtins.filter (name: !isExtension name) (builtins.attrNames extensions);
    in
    lib.optionalAttrs (names != [ ]) { x-free-form = names; };

  # Merges definitions that are maps; everything else may have only one definition.
  any = lib.mkOptionType {
    name = "any";
    description = "anything";
    check = _: true;
    merge =
      loc: defs:
      if builtins.length defs == 1 then
        (builtins.head defs).value
      else if lib.all (def: builtins.isAttrs def.value) defs then
        builtins.foldl' lib.recursiveUpdate { } (map (def: def.value) defs)
      else
        lib.mergeOneOption loc defs;
  };

  # Converts paths to strings without copying them to the store.
  text = types.mkOptionType {
    name = "text";
    description = "text (numbers in quotes, because Nix does not keep 1.30 apart from 1.3)";
    check = value: builtins.isString value || builtins.isPath value || builtins.isInt value;
    merge =
      loc: defs:
      let
        value = lib.mergeEqualOption loc defs;
      in
      if builtins.isString value then value else toString value;
  };

  # Sets whose `x-` keys are passed on unchanged.
  extensible = extensibleBy isExtension;
  extensibleBy =
    isExtension: inner: pick:
    inner
    // {
      merge =
        loc: defs:
        let
          split = builtins.partition (def: builtins.isAttrs def.value) defs;
          keep =
            keeps: map (def: def // { value = lib.filterAttrs (name: _: keeps name) def.value; }) split.right;
          extensions = lib.zipAttrsWith (
            name: values:
            any.merge (loc ++ [ name ]) (
              map (value: {
                file = "nix8s";
                inherit value;
              }) values
            )
          ) (map (def: def.value) (keep isExtension));
        in
        pick (inner.merge loc (keep (name: !isExtension name) ++ split.wrong))
        // extensions
        // markFreeForm extensions;
      # If a module system rebuilt the type from its parts, the changes above would be lost.
      typeMerge = _: null;
      getSubModules = null;
    };

  # Values that only Nix can express, in addition to those in the schema.
  withNix =
    properties:
    properties
    // lib.optionalAttrs (properties ? nixosModules) {
      nixosModules = properties.nixosModules // {
        items = { };
      };
    }
    // lib.optionalAttrs (properties ? apiServerAddresses) {
      package.description = "The package to take instead of the one of the version's minor release; a flake only.";
    };

  table =
    written:
    let
      schema.properties = withNix written.properties;
      module =
        { options, ... }:
        {
          options = lib.mapAttrs option schema.properties // {
            _set = lib.mkOption {
              type = types.raw;
              internal = true;
              readOnly = true;
              description = "The keys that are set.";
            };
          };
          config._set = lib.mapAttrs (_: known: known.value) (
            lib.filterAttrs (name: known: schema.properties ? ${name} && known.isDefined) options
          );
        };
    in
    extensibleBy (
      name: isExtension name || isFreeForm schema.properties name
    ) (types.submodule module) (value: value._set);

  words = values: types.enum (builtins.filter (value: value != null) values);

  bare =
    schema:
    let
      kinds = lib.toList (schema.type or [ ]);
      has = kind: builtins.elem kind kinds;
    in
    if schema ? anyOf then
      types.oneOf (map bare schema.anyOf)
    else if schema ? enum then
      words schema.enum
    else if schema ? properties then
      table schema
    else if builtins.isAttrs (schema.additionalProperties or null) then
      extensible (types.attrsOf (type schema.additionalProperties)) lib.id
    else if has "array" then
      types.listOf (bare schema.items)
    else if has "boolean" then
      types.bool
    else if has "integer" then
      types.ints.between schema.minimum schema.maximum
    else if has "string" then
      text
    else if has "number" then
      types.number
    else
      any;

  type = schema: types.nullOr (bare schema);

  # Extracts an example from a description, as a list with at most one element: `Written as a size such as 512M or 16G.` yields
  # 512M.
  exampleIn =
    text:
    let
      after = lib.splitString " such as " text;
      before = ends: text: builtins.head (lib.splitString ends text);
      first = builtins.foldl' (text: ends: before ends text) (lib.last after) [
        ", "
        "; "
        " or "
        ": "
        ". "
        " for "
      ];
    in
    lib.optional (builtins.length after > 1) (
      lib.removeSuffix "." (lib.replaceStrings [ "\"" ] [ "" ] first)
    );

  # A list with at most one example for a schema. Options that only contain other options need no example.
  exampleOf =
    schema:
    let
      kinds = lib.toList (schema.type or [ ]);
      has = kind: builtins.elem kind kinds;
      values = builtins.filter (value: value != null) schema.enum;
    in
    if schema ? anyOf then
      lib.take 1 (lib.concatMap exampleOf schema.anyOf)
    else if schema ? enum then
      # The first value is usually the default.
      lib.take 1 (builtins.tail values ++ values)
    else if schema ? properties then
      [ ]
    else if builtins.isAttrs (schema.additionalProperties or null) then
      map (value: { name = value; }) (exampleOf schema.additionalProperties)
    else if has "array" then
      map lib.singleton (exampleOf schema.items)
    else if has "boolean" then
      [ true ]
    else if has "integer" then
      [ (if schema.maximum == 65535 then 8443 else lib.min schema.maximum (lib.max schema.minimum 10)) ]
    else if has "string" then
      exampleIn (schema.description or "")
    else if has "number" then
      [ 10 ]
    else
      [ ];

  option =
    key: schema:
    let
      candidates =
        lib.catAttrs key [ examples.better ] ++ exampleOf schema ++ lib.catAttrs key examples.otherwise;
      fits = example: example._type or null == "literalExpression" || (bare schema).check example;
      fitting = builtins.filter fits candidates;
    in
    lib.mkOption (
      {
        type = type schema;
        description = schema.description or "See the key above.";
      }
      // lib.optionalAttrs (fitting != [ ]) { example = builtins.head fitting; }
    );
in
{
  inherit
    option
    table
    any
    extensible
    ;
}
