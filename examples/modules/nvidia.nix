# A NixOS module for the GPU worker in kubeadm-full.yaml. `extensions.gpu` installs the driver.
{ pkgs, ... }:
{
  environment.systemPackages = [ pkgs.pciutils ];
}
