#!/bin/sh
# Acts as a boot loader, and prepares a root so that systemd finds the selected system: `loader.sh ROOT`. Prints the program to
# start instead of systemd, if the system has one.
set -eu
root=$1

# new_root SYSTEM: creates the root after an installation, with nothing but the files that the installer
# copied
new_root() {
  cd "$root"
  if [ ! -e mnt/copy-host-keys ]; then rm -f etc/ssh/ssh_host_*; fi
  if [ -e ".$1/activate" ] && [ -e ".$1/init-interface-version" ]; then
    # NixOS creates its own /etc. Keep only the files that Debian's programs and the lab need.
    find etc -mindepth 1 -maxdepth 1 ! -name alternatives ! -name 'ld.so.*' ! -name lab ! -name ssh -exec rm -rf {} +
    find etc/ssh -type f ! -name 'ssh_host_*' -delete
  fi
  tar -C mnt/extra -cf- . | tar -xpf- --same-owner --no-overwrite-dir
  rm -rf mnt/extra mnt/copy-host-keys
  cd /
}

# The real nixos-install has written a system to /mnt, which replaces the installer.
if [ -e "$root/mnt/boot/entry" ]; then
  mv "$root/etc/lab" "$root/mnt/etc/"
  for directory in boot etc nix root; do
    rm -rf "${root:?}/$directory"
    mv "$root/mnt/$directory" "$root/"
  done
  cp -a "$root/mnt/var/." "$root/var/"
  # NixOS makes this directory immutable.
  chattr -i "$root/mnt/var/empty" 2> /dev/null || true
  find "$root/mnt" -xdev -mindepth 1 -delete
fi
if [ ! -e "$root/boot/entry" ]; then exit 0; fi
entry=$(cat "$root/boot/entry")
if [ -e "$root/boot/loader/once" ]; then
  once=$root/boot/loader/entries/$(cat "$root/boot/loader/once")
  entry=$(sed -n 's/^options init=\(.*\)\/init$/\1/p' "$once")
  rm "$root/boot/loader/once"
fi
if [ -d "$root/mnt/extra" ]; then new_root "$entry"; fi
if [ -e "$root$entry/init-interface-version" ]; then
  echo "$entry/init"
else
  chroot "$root" "$entry/init" >&2
fi
