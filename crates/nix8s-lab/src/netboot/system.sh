#!/bin/sh
# Replaces systemd and the units of nix/provisioners/netboot.nix, which would take minutes to start in an emulator.
set -eu
export PATH=/usr/local/bin:/usr/sbin:/usr/bin:/opt/nix8s
mount -t proc proc /proc
mount -t sysfs sysfs /sys
mount -t devtmpfs devtmpfs /dev
mount -t tmpfs -o mode=755 tmpfs /run
mkdir -p /run/sshd /dev/pts
mount -t devpts devpts /dev/pts
ln -s /proc/self/fd /dev/fd
/usr/lib/systemd/systemd-udevd --daemon --resolve-names=never
udevadm trigger --settle --subsystem-match=block
ip link set lo up
ip link set eth0 up
busybox udhcpc -q -i eth0 -s /etc/udhcpc/default.script
if [ -e /boot/entry ]; then
  lab-loader /
  for link in current booted; do ln -sfn "$(cat /boot/entry)" "/run/$link-system"; done
  # As nix/nixos/identity/note.sh does.
  mount /dev/vda2 /mnt
  install -D /var/lib/nix8s/identity.json /mnt/EFI/nix8s/identity.json
  umount /mnt
  sync
  /usr/sbin/sshd -o AuthorizedKeysFile=/etc/ssh/nix8s_authorized_keys
  echo "$(cat /etc/hostname) runs from its disk"
else
  rm /etc/os-release
  printf 'ID=nixos\nNAME=NixOS\nVERSION_ID="26.05"\nVARIANT_ID=installer\n' > /etc/os-release
  tr ' ' '\n' < /proc/cmdline | sed -n 's/^nix8s.key=/ssh-ed25519 /p' > /etc/ssh/nix8s_authorized_keys
  ssh-keygen -q -t ed25519 -N '' -f /etc/ssh/ssh_host_ed25519_key
  install -D /usr/local/bin/reboot /run/current-system/sw/bin/reboot
  nix8s on-node discover > /dev/null
  /usr/sbin/sshd -o AuthorizedKeysFile=/etc/ssh/nix8s_authorized_keys
  echo "the installer has reported"
fi
while :; do sleep 1000; done
