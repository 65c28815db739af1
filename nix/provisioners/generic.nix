# An ISO image for machines that have no configuration yet. A machine that boots the image requests an address by
# DHCP, announces itself by mDNS for `nix8s init`, and shows its address and its host key on the screen.
{
  lib,
  pkgs,
  options,
  modulesPath,
  ...
}:
let
  inherit (import ../lib/priority.nix { inherit lib; }) preferred;
  name = "nix8s-installer";
  serial = if pkgs.stdenv.hostPlatform.isx86 then "ttyS0" else "ttyAMA0";
  # The console gives no shell, because no account has a password.
  console = {
    overrideStrategy = "asDropin";
    serviceConfig = {
      ExecStart = [
        ""
        (pkgs.writeShellScript "nix8s-screen" (builtins.readFile ./screen.sh))
      ];
      StandardOutput = "tty";
    };
  };
in
{
  imports = [
    "${modulesPath}/installer/cd-dvd/iso-image.nix"
    "${modulesPath}/profiles/minimal.nix"
    ./any-machine.nix
    ./image.nix
  ];

  config = lib.mkMerge [
    {
      isoImage = {
        makeEfiBootable = true;
        makeUsbBootable = true;
        # nix8s expects this label (`tool/iso.rs`).
        volumeID = lib.toUpper name;
        squashfsCompression = preferred "zstd -Xcompression-level 19";
      };
      boot.kernelParams = [
        # One stick then serves all machines, and no machine boots from the stick again after its installation.
        "copytoram"
        # On a very slow machine, systemd would give up on the serial console, which would then stay blank.
        "systemd.default_device_timeout_sec=900"
      ];

      networking = {
        hostName = name;
        firewall.allowedUDPPorts = [ 5353 ];
      };
      services.resolved.enable = true;
      systemd.network.networks."40-nix8s".networkConfig.MulticastDNS = true;
      environment.etc = {
        "systemd/resolved.conf.d/nix8s.conf".text = "[Resolve]\nMulticastDNS=yes\n";
        "systemd/dnssd/nix8s.dnssd".source = ./installer.dnssd;
      };

      systemd.services = {
        "getty@tty1" = console;
        "serial-getty@${serial}" = console;
      };
    }
    (
      if options ? image.baseName then
        # NixOS sets its own name with the priority of a plain definition.
        { image.baseName = lib.mkForce name; }
      else
        { isoImage.isoName = "${name}.iso"; }
    )
  ];
}
