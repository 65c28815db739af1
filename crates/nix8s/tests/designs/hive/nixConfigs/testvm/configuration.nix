{ modulesPath, ... }:
{
  imports = [
    ../../common.nix
    ./disks.nix
    (modulesPath + "/profiles/qemu-guest.nix")
  ];
  networking.hostName = "testvm";
  networking.interfaces.ens3.ipv4.addresses = [
    {
      address = "10.1.0.5";
      prefixLength = 24;
    }
  ];
  services.k3s.enable = true;
}
