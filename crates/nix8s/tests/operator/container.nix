# What the systems of designs/nico need in the lab's containers, in addition to the lab's host.nix.
{ lib, ... }:
{
  imports = [ ./host.nix ];
  # The lab has no DHCP server for the system `minimal`, so networkd keeps the address.
  networking.useNetworkd = true;
  networking.useDHCP = false;
  systemd.network.networks = lib.mkForce {
    "40-eth0" = {
      matchConfig.Name = "eth0";
      networkConfig.KeepConfiguration = "yes";
    };
    # nix8s installs only a system that declares the machine's address. networkd uses the first match, and ignores this unit.
    "50-declared" = {
      matchConfig.Name = "eth0";
      address = [
        "10.80.0.11/24"
        "10.80.0.12/24"
        "10.80.0.13/24"
      ];
    };
  };
  environment.etc."rancher/k3s/config.yaml".text = builtins.toJSON {
    kubelet-arg = [
      "fail-cgroupv1=false"
      "image-gc-high-threshold=100"
      "eviction-hard=memory.available<10Mi"
    ];
  };
}
