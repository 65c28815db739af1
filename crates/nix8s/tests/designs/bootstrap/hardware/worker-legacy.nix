{
  fileSystems."/" = {
    device = "/dev/sda2";
    fsType = "ext4";
  };
}
