# Converts the `clusterConfig` of a flake to JSON. NixOS modules are left out, because the flake's own systems have them.
# A package becomes a command that builds and runs the package.
clusterConfig:
let
  # The import leaves out arguments that are store paths, so the paths are part of a script.
  wrap = script: [ "sh" "-c" ''${buildFirst script} "$@"'' "sh" ];
  run = package:
    let name = package.meta.mainProgram or package.pname or (builtins.parseDrvName package.name).name; in
    wrap ''p=${package}; [ ! -d "$p" ] || p=$p/bin/${name}; exec "$p"'';
  quote = word: "'${builtins.replaceStrings [ "'" ] [ "'\\''" ] (toString word)}'";
  # A script can refer to packages, as in `${pkgs.curl}/bin/curl`.
  buildFirst = text:
    let needed = builtins.attrNames (builtins.getContext text); in
    if needed == [ ] then text else "nix-store --realise ${toString needed} >/dev/null || exit; ${text}";

  convert = path: value:
    let
      key = builtins.head path;
      isHook = builtins.elem "hooks" path;
      isMachine = builtins.length path > 1 && builtins.elem (builtins.elemAt path 1) [ "nodes" "nodeConfigurations" ];
    in
    if value.type or null == "derivation" then
      if isHook then { run = run value; } else if key == "package" then run value else { _nix8s = "the package ${value.name}"; }
    else if builtins.isAttrs value then
      builtins.mapAttrs (name: convert ([ name ] ++ path)) (if isMachine then removeAttrs value [ "modules" ]
        // { nixos = builtins.intersectAttrs { cozystack = null; } (value.nixos or { }); } else value)
    else if builtins.isList value && key == "run" && builtins.hasContext (toString value) then wrap "exec ${toString (map quote value)}"
    else if builtins.isList value then map (convert path) value
    else if builtins.isPath value then toString value
    else if builtins.isFunction value then { _nix8s = "a function"; }
    else if builtins.isString value && (key == "text" || key == "condition" || (isHook && key != "run")) then buildFirst value
    else value;
in
{ clusterConfig = convert [ "clusterConfig" ] clusterConfig; }
