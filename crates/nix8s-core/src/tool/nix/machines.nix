# Reads a directory in which each Nix file, and each subdirectory with one, describes a machine.
path:
let
  root = /. + path;
  entries = builtins.readDir root;
  stem = file: builtins.replaceStrings [ ".nix" ] [ "" ] file;
  inside = name: builtins.filter (file: builtins.pathExists (root + "/${name}/${file}")) [
    "default.nix"
    "configuration.nix"
  ];
  machine = name:
    if entries.${name} == "directory" && inside name != [ ] then
      [ { name = name; value = { file = root + "/${name}/${builtins.head (inside name)}"; }; } ]
    else if entries.${name} == "regular" && stem name != name then
      [ { name = stem name; value = { file = root + "/${name}"; }; } ]
    else [ ];
  # Staged Hive installs the declarations of its options here. They download files, so nix8s has its own.
  ownModules = dirOf root + "/bin/modules";
  orElse = fallback: value: let tried = builtins.tryEval value; in if tried.success then tried.value else fallback;

  # A module and all modules that it imports. Arguments throw when they are used, so an import from nixpkgs is skipped.
  collect = seen: module:
    let
      isFile = builtins.isPath module;
      loaded = if isFile then import module else module;
      arguments = builtins.mapAttrs (name: _: throw "nix8s: ${name} is not known here")
        ({ config = null; lib = null; pkgs = null; } // builtins.functionArgs loaded);
      value = orElse { } (if builtins.isFunction loaded then loaded arguments else loaded);
      below = builtins.concatMap (next: collect (seen ++ [ module ]) (orElse { } next)) (orElse [ ] (value.imports or [ ]));
    in
    if builtins.isString module || module == ownModules || (isFile && (builtins.elem module seen || !isInside (dirOf root) module)) then [ ]
    else [ { file = if isFile then module else null; settings = value.config or (removeAttrs value [ "imports" "options" ]); } ] ++ below;
  isInside = directory: file:
    let prefix = "${toString directory}/"; in builtins.substring 0 (builtins.stringLength prefix) (toString file) == prefix;

  # Maps and lists are combined. Among other values, the importing module wins, even with an unknown value such as `lib.mkForce true`.
  merge = values:
    let known = builtins.filter (value: (builtins.tryEval value).success) values; in
    if known == [ ] then builtins.head values
    else if builtins.all builtins.isAttrs known then
      if builtins.length known == 1 then builtins.head known else builtins.zipAttrsWith (_: merge) known
    else if builtins.all builtins.isList known then builtins.concatLists known
    else builtins.head values;

  describe = file:
    let modules = collect [ ] file; in
    {
      _file = file;
      _shared = builtins.filter (file: file != null && !isInside root file) (builtins.catAttrs "file" modules);
      _value = merge (builtins.catAttrs "settings" modules);
    };
in
builtins.mapAttrs (_: machine: describe machine.file)
  (builtins.listToAttrs (builtins.concatMap machine (builtins.attrNames entries)))
