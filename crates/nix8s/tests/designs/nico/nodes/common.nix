{
  nixpkgs.hostPlatform = "x86_64-linux";
  system.stateVersion = "24.11";
  documentation.enable = false;
  boot.loader.systemd-boot.enable = true;
  networking.usePredictableInterfaceNames = false;
  networking.firewall.allowedTCPPorts = [
    2379
    2380
    6443
    10250
  ];
  networking.firewall.allowedUDPPorts = [ 8472 ];
  services.openssh.enable = true;
  environment.etc.machine-key = {
    source = ../machine-ssh-private-key;
    mode = "0600";
  };
  environment.etc.release.text = "first";
}
