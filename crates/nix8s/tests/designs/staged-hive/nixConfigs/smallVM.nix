# A machine with the options that Staged Hive adds to NixOS.
{
  imports = [ ../bin/modules ];
  networking.hostName = "smallVM";
  ip = "10.1.0.5";
  interface = "ens3";
  netmask = 24;
  gateway = "10.1.0.1";
  admin = {
    name = "keeper";
    hashedPwd = "$6$made$up";
    sshKeys = [ (builtins.readFile "${builtins.getEnv "HOME"}/key.pub") ];
  };
  k3s.server.ip = "10.1.0.6";
  partitioning.enable_disko = true;
  partitioning.format_disko.devices.disk.main = {
    type = "disk";
    device = "/dev/disk/by-id/system";
  };
}
