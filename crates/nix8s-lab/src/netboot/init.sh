#!/bin/busybox sh
# shellcheck shell=dash
# The first program of a machine that boots over the network or from its disk. Debian's programs come from the operator by 9P; what
# changes is in memory for an installer, and on the disk for an installed system.
set -eu
/bin/busybox --install -s /bin
mkdir -p /proc /dev /lower /disk /new
mount -t proc proc /proc
mount -t devtmpfs devtmpfs /dev
# One that is for other processors does not load.
for module in /modules/*; do insmod "$module" 2> /dev/null || true; done
share() { mount -t 9p -o ro,trans=virtio,cache=loose,msize=512000 "$@"; }
share machine /lower
if grep -q 'root=/dev/vda3' /proc/cmdline; then mount /dev/vda3 /disk; else mount -t tmpfs tmpfs /disk; fi
mkdir -p /disk/upper /disk/work
mount -t overlay -o lowerdir=/lower,upperdir=/disk/upper,workdir=/disk/work overlay /new
mkdir -p /new/opt/nix8s /new/media/root
share nix8s /new/opt/nix8s
mount --bind /disk /new/media/root
exec switch_root /new /usr/local/bin/lab-system
