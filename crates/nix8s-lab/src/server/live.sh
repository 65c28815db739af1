#!/bin/sh
# The first program of a system that runs from the medium. It starts udev and sshd without systemd, which takes minutes in an
# emulator, and does what a user does on the console. The kernel's parameters lab_address and lab_system arrive as variables.
# shellcheck disable=SC2154
set -eu
export PATH=/usr/sbin:/usr/bin
mount -t proc proc /proc
mount -t sysfs sysfs /sys
mount -t devtmpfs devtmpfs /dev
mount -t tmpfs -o mode=755 tmpfs /run
mkdir -p /run/sshd /dev/pts
mount -t devpts devpts /dev/pts
ln -s /proc/self/fd /dev/fd
ln -s fd/0 /dev/stdin
if [ -d /sys/firmware/efi ]; then mount -t efivarfs efivarfs /sys/firmware/efi/efivars; fi
if [ "$lab_system" = installer ]; then
  rm /etc/os-release
  printf 'ID=nixos\nNAME=NixOS\nPRETTY_NAME="NixOS 26.05 installer"\nVERSION_ID="26.05"\nVARIANT_ID=installer\n' > /etc/os-release
fi
printf '#!/bin/sh\numount --recursive --lazy /mnt\nsync\nexec busybox reboot -f\n' | install /proc/self/fd/0 /usr/local/bin/reboot
/usr/lib/systemd/systemd-udevd --daemon --resolve-names=never --children-max=2
udevadm trigger --action=add --subsystem-match=pci --subsystem-match=virtio --subsystem-match=net --subsystem-match=block
udevadm settle --timeout=600
ip link set lo up
ip link set eno1 up
ip address add "$lab_address" dev eno1
key=/etc/ssh/ssh_host_ed25519_key
[ -e $key ] || ssh-keygen -q -t ed25519 -N '' -f $key
/usr/sbin/sshd -o UsePAM=no
echo "$lab_system has the host key $(ssh-keygen -l -f $key.pub)"
while :; do sleep 1000; done
