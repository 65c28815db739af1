#!/bin/sh
# Started by the boot loader: activates this system before systemd starts.
out=@out@
export PATH=/usr/sbin:/usr/bin:/sbin:/bin
if [ ! -e /etc/ssh/ssh_host_ed25519_key ]; then
  ssh-keygen -q -t ed25519 -N '' -C '' -f /etc/ssh/ssh_host_ed25519_key
fi
"$out/activate"
# systemd mounts a new /run.
printf 'L+ /run/current-system - - - - %s\nL+ /run/booted-system - - - - %s\n' "$out" "$out" > /etc/tmpfiles.d/toy.conf
# The first boot records that the installed system has booted.
if [ -e /var/lib/nix8s/identity.json ]; then sed -i 's/"booted":false/"booted":true/' /var/lib/nix8s/identity.json; fi
