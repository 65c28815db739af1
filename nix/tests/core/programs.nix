# The key `packages`.
{ lib, t, ... }:
{
  "a package is installed by its name" = t.contains (toString (
    map lib.getName (t.config { member.packages = [ "jq" ]; }).environment.systemPackages
  )) "jq";
}
