#!/bin/sh
# Runs a virtual machine until it is switched off, and for at most 20 minutes: `power-on.sh NUMBER FIRMWARE [IMAGE]`. The machine
# is emulated, because there may be no KVM. A local port is forwarded to the machine's SSH server, which listens on the same port
# number.
set -eu
number=$1 firmware=$2 image=${3-} disk=disk$1
[ -e "$disk" ] || truncate -s 8G "$disk"
[ -e "variables$number" ] || cp /usr/share/OVMF/OVMF_VARS_4M.fd "variables$number"
address=$((14 + number))
set -- -nic "user,restrict=on,mac=52:54:00:00:00:0$number,hostfwd=tcp:127.0.0.1:220$number-10.0.2.$address:220$number" \
  -drive "if=none,id=system,format=raw,file=$disk" -device virtio-blk-pci,drive=system,serial=system,bootindex=1 \
  -drive if=none,id=debian,format=raw,readonly=on,file=/srv/debian -device virtio-blk-pci,drive=debian,serial=debian
if [ -n "$image" ]; then
  set -- "$@" -drive "if=none,id=stick,format=raw,readonly=on,file=$image" -device qemu-xhci -device usb-storage,drive=stick,bootindex=0
fi
if [ "$firmware" = uefi ]; then
  set -- "$@" -drive if=pflash,format=raw,readonly=on,file=/usr/share/OVMF/OVMF_CODE_4M.fd \
    -drive "if=pflash,format=raw,file=variables$number"
fi
exec timeout 1200 qemu-system-x86_64 -accel tcg,thread=multi -machine q35,graphics=off -cpu max -smp 2 -m 2048 -display none \
  -serial mon:stdio -no-reboot "$@"
