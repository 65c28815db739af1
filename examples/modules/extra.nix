# A NixOS module for every machine of the template `base` in every-key.yaml.
{ pkgs, ... }:
{
  environment.systemPackages = [ pkgs.tcpdump ];
}
