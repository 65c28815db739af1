# The packages that the key `packages` names.
{
  lib,
  pkgs,
  node,
  ...
}:
let
  find = name: lib.attrByPath (lib.splitString "." name) null pkgs;
  names = builtins.partition (name: lib.isDerivation (find name)) node.packages;
in
{
  environment.systemPackages = map find names.right;
  assertions = map (name: {
    assertion = false;
    message = "clusters.${node.cluster}.members.${node.member}.packages: nixpkgs has no package ${name}. Search for its name at https://search.nixos.org/packages.";
  }) names.wrong;
}
