# Apps with old names run existing commands.
{ lib, t, ... }:
let
  first = checks: lib.findFirst (check: check != null) null checks;
  all = t.nix8s.systems { document = t.document { }; };
  apps = import ../../outputs/apps.nix {
    inherit lib;
    pkgs.writeShellScript = _: text: text;
    pkgs.coreutils = "/coreutils";
    nix8s = {
      type = "derivation";
      name = "nix8s";
      outPath = "/nix8s";
      meta.mainProgram = "nix8s";
    };
    inherit (all) fleet;
  };
  lines = lib.mapAttrs (_: app: lib.last (lib.init (lib.splitString "\n" app.program))) apps;
  calls = lib.filterAttrs (_: lib.hasPrefix "exec /nix8s/bin/nix8s ") lines;
  others = removeAttrs lines (builtins.attrNames calls);

  # The commands in the program's own reference.
  known = map (lib.removePrefix "## nix8s ") (
    builtins.filter (lib.hasPrefix "## nix8s ") (
      lib.splitString "\n" (builtins.readFile ../../../docs/reference/commands.md)
    )
  );
  given = line: lib.removePrefix "exec /nix8s/bin/nix8s " line;
  # The program's reference lists its commands.
  isKnown =
    line:
    given line == " \"$@\"" || lib.any (command: lib.hasPrefix "${command} " "${given line} ") known;
in
{
  "apps/each calls a command that there is" = first [
    (t.holds "there are commands" (known != [ ]))
    (t.holds "there are apps" (calls ? bootstrap && calls ? deploy-c-m && calls ? ssh-c-m))
    (t.equal (builtins.attrNames (lib.filterAttrs (_: line: !(isKnown line)) calls)) [ ])
    (t.equal (isKnown "exec /nix8s/bin/nix8s limes up c") false)
  ];
  "apps/there is nothing else" = t.equal (builtins.attrNames others) [ ];
}
