# Replaces disks, kernel and boot loader in containers of the lab.
{ lib, pkgs, ... }:
{
  fileSystems = lib.mkForce {
    "/" = {
      device = "none";
      fsType = "none";
    };
  };
  # The container has a virtual interface.
  systemd.network.networks."40-nix8s".matchConfig = lib.mkForce { Name = "eth0"; };
  # Replaces the boot loader: the lab boots the system that this selects.
  system.build.installBootLoader = lib.mkForce (
    pkgs.writeShellScript "entry" ''
      exec /usr/bin/bootctl install "$1"
    ''
  );
  # /proc/sys belongs to the computer that runs the lab.
  system.activationScripts.modprobe = lib.mkForce "";
  # In a container it would wait until its time is over, and fail.
  systemd.network.wait-online.enable = lib.mkForce false;
}
