# The image that unknown machines boot over the network. nix8s reports their hardware.
{ lib, ... }:
let
  inherit (import ../lib/priority.nix { inherit lib; }) preferred;
in
{
  imports = [
    ./any-machine.nix
    ./netboot.nix
  ];

  networking.hostName = preferred "nix8s-discovery";
}
