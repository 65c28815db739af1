# GRUB for a BIOS is written to the system disk again during updates. If a rule has selected that disk, the link
# from the installation is gone by then.
{
  lib,
  config,
  pkgs,
  ...
}:
let
  link = import ./rule-disk.nix;
  lsblk = lib.getExe' pkgs.util-linux "lsblk";
in
{
  boot.loader.grub.extraPrepareConfig = lib.mkIf (config.nix8s.install.disks.main or null == link) ''
    if [ ! -e ${link} ]; then
      ${pkgs.coreutils}/bin/mkdir -p ${dirOf link}
      ${pkgs.coreutils}/bin/ln -sfn "$(${lsblk} -ndpo PKNAME /dev/disk/by-partlabel/nix8s-ESP)" ${link}
    fi
  '';
}
