# Profiles, by their names in a machine's `profiles`. The base, Kubernetes and the role are always included,
# so their names add nothing.
{
  lib,
  node,
  ...
}:
let
  known = {
    minimal = ./minimal.nix;
    staged-hive = ./staged-hive.nix;
  };
  implied = [
    "base"
    "kubernetes"
    "control-plane"
    "worker"
  ];
  others = lib.subtractLists (builtins.attrNames known ++ implied) node.profiles;
in
{
  imports = map (name: known.${name}) (builtins.filter (name: known ? ${name}) node.profiles);

  warnings =
    lib.optional (others != [ ])
      "clusters.${node.cluster}.members.${node.member}.profiles: ${lib.concatStringsSep ", " others} is not a nix8s profile, so it has no effect unless your modules read `node.profiles`. The built-in profiles are: ${lib.concatStringsSep ", " (builtins.attrNames known)}";
}
