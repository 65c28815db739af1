# Packages nix8s-node for images, from the binary that `nix8s pxe images` puts next to its generated flake. Returns null if there
# is no binary for the platform.
{ nixpkgs, folder }:
system:
let
  file = folder + "/nix8s-${system}";
in
if builtins.pathExists file then
  nixpkgs.legacyPackages.${system}.runCommand "nix8s" { } "install -D ${file} $out/bin/nix8s"
else
  null
