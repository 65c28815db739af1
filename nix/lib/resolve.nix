# Resolves templates with everything that they extend, and members with their templates, in the same way as
# Rust. The same cases test both (crates/nix8s-core/tests/resolve).
{ lib }:
let
  inherit (builtins)
    attrNames
    elem
    isAttrs
    isList
    isString
    ;

  # Keys of a member that identify the machine, and are not settings.
  memberKeys = [
    "node"
    "ip"
    "provisioner"
    "name"
    "skip"
    "scripts"
    "role"
  ];

  # Real maps: not packages, and not values of the module system such as `mkForce`.
  isMap = value: isAttrs value && !(value ? _type) && !(lib.isDerivation value);

  withoutNulls =
    value:
    if isMap value then
      lib.mapAttrs (_: withoutNulls) (lib.filterAttrs (_: below: below != null) value)
    else
      value;

  # Merges a value over the inherited one.
  lay =
    adds: above: below:
    if isMap above && isMap below then
      mergeMaps above below
    else if adds && isList above && isList below then
      above ++ builtins.filter (item: !(elem item above)) below
    else
      withoutNulls below;

  mergeMaps = layAll (_: false);

  layAll =
    adds: above: below:
    let
      gone = builtins.filter (key: below.${key} == null) (attrNames below);
      kept = removeAttrs below gone;
    in
    removeAttrs above gone
    // lib.mapAttrs (
      key: value: if above ? ${key} then lay (adds key) above.${key} value else withoutNulls value
    ) kept;

  # Merges a machine's settings over the inherited settings. `path` is the configuration path for error messages.
  merge =
    path: above: below:
    let
      gives = key: (below.${key} or null) != null;
      custom = (below.install.profile or null) == "custom";
      dropped = [
        "extends"
      ]
      ++ lib.optional (gives "disko") "install"
      ++ lib.optional (gives "install" && !custom) "disko";
    in
    if gives "disko" && gives "install" && !custom then
      throw "${path}: install and disko both describe the disks. Remove one of them, or set install.profile = \"custom\"."
    else
      layAll (key: key == "profiles") (removeAttrs above dropped) (removeAttrs below [ "extends" ]);

  names = known: lib.concatStringsSep ", " (attrNames known);

  # A template with everything that it extends; `from` are the templates that extend it.
  template =
    nodes: from: path: name:
    let
      own =
        nodes.${name}
          or (throw "${path}: there is no template \"${name}\" in nodes. Templates: ${names nodes}");
      circle = lib.concatStringsSep " → " (from ++ [ name ]);
    in
    if elem name from then
      throw "nodes.${builtins.head from}.extends: templates extend each other in a circle: ${circle}"
    else
      inline nodes (from ++ [ name ]) "nodes.${name}" own;

  # Resolves an inline template with everything that it extends.
  inline =
    nodes: from: path: own:
    let
      parent = own.extends or null;
    in
    merge path (if parent == null then { } else template nodes from "${path}.extends" parent) own;
in
{
  inherit isMap;

  # Resolves the settings of a member. `path` is the member's configuration path.
  member =
    nodes: path: member:
    let
      node = member.node or null;
      base =
        if node == null then
          { }
        else if isString node then
          template nodes [ ] "${path}.node" node
        else
          inline nodes [ ] "${path}.node" node;
      role =
        if (member.role or null) != null then
          member.role
        else
          base.role
            or (throw "${path}: no role is set, here or in its template. Set role: control-plane, worker or none.");
    in
    merge path base (removeAttrs member memberKeys) // { inherit role; };
}
