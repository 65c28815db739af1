#!/bin/sh
# The end of an installation in a virtual machine: partitions its disk, writes the new system to it, and installs GRUB.
set -eu
sfdisk --quiet /dev/vda <<'END'
label: gpt
name=nix8s-bios, size=1MiB, type=21686148-6449-6E6F-744E-656564454649
name=nix8s-esp, size=64MiB, type=U
name=nix8s-root, size=512MiB
END
mkfs.vfat /dev/vda2 > /dev/null
mkfs.ext4 -q /dev/vda3
mkdir -p /run/new /run/esp
mount /dev/vda3 /run/new
mount /dev/vda2 /run/esp
cp -a /media/root/upper /run/new/
rm /run/new/upper/etc/ssh/nix8s_authorized_keys
if [ -d /sys/firmware/efi ]; then set -- --target=x86_64-efi --efi-directory=/run/esp --removable --no-nvram; else set -- --target=i386-pc; fi
grub-install "$@" --boot-directory=/run/esp --install-modules='linux normal' --locales= --fonts= --themes= /dev/vda
cp /srv/installer/kernel /srv/installer/initrd /run/esp/
printf 'linux /kernel root=/dev/vda3 %s\ninitrd /initrd\nboot\n' "$(cat /srv/installer/cmdline)" > /run/esp/grub/grub.cfg
umount /run/new /run/esp
