# The stand-in nixpkgs cannot evaluate this profile or the manual.
{
  disabledModules = [ "profiles/all-hardware.nix" ];
  documentation.enable = false;
}
