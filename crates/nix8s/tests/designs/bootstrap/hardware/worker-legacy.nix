{
  boot.loader.grub.device = "/dev/sda";
  fileSystems."/" = {
    device = "/dev/sda2";
    fsType = "ext4";
  };
}
