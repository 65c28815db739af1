# The drivers, the network and the consoles of an image for unknown machines: DHCP on every interface.
{
  lib,
  pkgs,
  modulesPath,
  ...
}:
let
  serial = if pkgs.stdenv.hostPlatform.isx86 then "ttyS0" else "ttyAMA0";
  hasOption = builtins.pathExists "${modulesPath}/hardware/all-hardware.nix";
in
{
  imports = [
    ./firmware.nix
  ]
  ++ lib.optional (!hasOption) "${modulesPath}/profiles/all-hardware.nix";

  config = {
    networking = {
      useNetworkd = true;
      useDHCP = false;
    };
    systemd.network = {
      enable = true;
      networks."40-nix8s" = {
        matchConfig = {
          Type = "ether";
          Kind = "!*";
        };
        networkConfig.DHCP = "yes";
        # Identifies machines by their hardware, even if they were cloned.
        dhcpV4Config.ClientIdentifier = "mac";
      };
      wait-online.anyInterface = true;
    };

    boot.kernelParams = [
      "console=${serial},115200n8"
      "console=tty0"
    ];
  }
  // lib.optionalAttrs hasOption { hardware.enableAllHardware = true; };
}
