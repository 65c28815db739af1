#!/bin/sh
# Runs a server with an empty disk behind a MegaRAID controller, in the directory `server`:
# power-on.sh FIRMWARE ADDRESS GATEWAY PROCESSORS [IMAGE]
# The server boots IMAGE from a USB stick, or else Debian from the medium. Both are removed at the first reboot, and the server then boots
# from its disk.
# A file `hardware` may change the variables below before any boot, and a file `insert-stick` makes the next boot one from the stick.
# It is emulated, because there may be no KVM. The file `console` has the output of all boots.
set -eu
firmware=$1 address=$2 gateway=$3 processors=$4 image=${5-}
cd server
truncate -s 20G disk

# The index gives the network card the name eno1. With `disks`, the server has these virtio disks instead of the RAID controller.
index=1 board=56 memory=4096 disks=
read_hardware() {
  # shellcheck disable=SC1091
  [ ! -e hardware ] || . ./hardware
}

# A busy computer would trigger the watchdog.
boot() {
  if [ "$firmware" = uefi ]; then
    # A new mainboard has no boot entries.
    [ -e "variables-$board" ] || cp /usr/share/OVMF/OVMF_VARS_4M.fd "variables-$board"
    set -- "$@" -drive if=pflash,format=raw,readonly=on,file=/usr/share/OVMF/OVMF_CODE_4M.fd -drive "if=pflash,format=raw,file=variables-$board"
  fi
  if [ -z "$disks" ]; then
    set -- -drive if=none,id=disk,format=raw,file=disk,file.locking=off,cache=unsafe -device megasas-gen2,id=raid \
      -device scsi-hd,bus=raid.0,drive=disk,serial=system,wwn=0x5000000000000001,bootindex=2 "$@"
  fi
  drives='' order=2
  for name in $disks; do
    truncate -s 20G "$name"
    order=$((order + 1))
    drives="$drives -drive if=none,id=$name,format=raw,file=$name,cache=unsafe -device virtio-blk-pci,drive=$name,serial=$name,bootindex=$order"
  done
  # shellcheck disable=SC2086
  qemu-system-x86_64 -accel tcg -machine q35,graphics=off -cpu Westmere -smp "$processors" -m "$memory" -nodefaults -display none \
    -no-reboot -action watchdog=none -chardev file,id=console,path=console,append=on -serial chardev:console -device virtio-rng-pci \
    -uuid "11111111-2222-4333-8444-5555555555$board" -netdev tap,id=lan,ifname=server,script=no,downscript=no \
    -device "virtio-net-pci,netdev=lan,acpi-index=$index,mac=52:54:00:12:34:$board,romfile=" $drives "$@"
}

boot_live_system() {
  set -- -drive if=none,id=medium,format=raw,readonly=on,file=medium -device virtio-blk-pci,drive=medium,serial=medium
  if [ -n "$image" ]; then
    printf '%s\n' "interface server" "start $address" "end $address" "max_leases 1" "lease_file leases" "option subnet 255.255.255.0" \
      "option router $gateway" "option dns $gateway" > udhcpd.conf
    : > leases
    busybox udhcpd -f udhcpd.conf &
    boot "$@" -drive "if=none,id=stick,format=raw,readonly=on,file=$image" -device qemu-xhci -device usb-storage,drive=stick,bootindex=0 \
      -drive if=none,id=debian,format=raw,readonly=on,file=/srv/debian -device virtio-blk-pci,drive=debian,serial=debian
    kill $!
  else
    boot "$@" -kernel kexec/kernel -initrd kexec/initrd \
      -append "console=ttyS0 quiet panic=1 no_timer_check mitigations=off init_on_alloc=0 norandmaps init=/usr/local/bin/lab-live lab_system=debian lab_address=$address/24"
  fi
}

boot_from_disk() {
  # A real controller has a UEFI driver, but QEMU's controller does not. So the firmware reads the disk through a second controller,
  # which machine.nix hides from Linux.
  if [ "$firmware" = uefi ] && [ -z "$disks" ]; then
    set -- -drive if=none,id=copy,format=raw,file=disk,file.locking=off,cache=unsafe -device virtio-scsi-pci,id=firmware \
      -device scsi-hd,bus=firmware.0,drive=copy,bootindex=1
  fi
  # With -icount, the server's clock follows the instructions that it has run. Otherwise Kubernetes would run into its own timeouts.
  boot -icount shift=0 "$@"
}

touch insert-stick
while read_hardware; do
  if rm insert-stick 2> /dev/null; then boot_live_system; else boot_from_disk; fi
done
