#!/bin/sh
# Runs a virtual machine on the bridge `lan`, with network boot first, for at most ten minutes: `power-on FIRMWARE MAC`. The
# machine is emulated, because there may be no KVM. A PC's disk is the file `disk`, and the console is this terminal.
set -eu
firmware=$1 card=virtio-net-pci,netdev=lan,mac=$2 ovmf=/usr/share/OVMF
if [ ! -e disk ]; then truncate -s 40G disk; fi
if ! ip link show machine > /dev/null 2>&1; then
  ip tuntap add machine mode tap
  ip link set machine master lan up
fi
# uefi CODE VARIABLES [WITHOUT]: the firmware's own client boots the machine, with TFTP or HTTP, over IPv4.
uefi() {
  cp "$ovmf/OVMF_VARS_4M$2.fd" variables
  echo "-drive if=pflash,format=raw,readonly=on,file=$ovmf/OVMF_CODE_4M$1.fd -drive if=pflash,format=raw,file=variables"
  for off in IPv6Support ${3-}; do echo "-fw_cfg name=opt/org.tianocore/$off,string=no"; done
  echo "-device $card,bootindex=0,romfile="
}
pc="qemu-system-x86_64 -machine q35,graphics=off -cpu Nehalem -drive if=none,id=disk,format=raw,file=disk,cache=unsafe
  -device virtio-blk-pci,drive=disk,serial=system,bootindex=1"
# With a boot order, the UEFI of the arm64 machine would not offer network boot.
arm="qemu-system-aarch64 -machine virt -cpu cortex-a57"
case $firmware in
  bios) machine="$pc -device $card,bootindex=0" ;;
  uefi) machine="$pc $(uefi '' '')" ;;
  uefi-http) machine="$pc $(uefi '' '' IPv4PXESupport)" ;;
  # This firmware trusts Debian's test key, which is in /usr/share/ovmf.
  secure-boot) machine="$pc -machine smm=on -global driver=cfi.pflash01,property=secure,value=on $(uefi .snakeoil .snakeoil)" ;;
  arm64) machine="$arm -bios /usr/share/qemu-efi-aarch64/QEMU_EFI.fd -device $card,romfile=" ;;
  u-boot) machine="$arm -bios /usr/lib/u-boot/qemu_arm64/u-boot.bin -device $card,romfile=" ;;
esac
share() { echo "-virtfs local,mount_tag=$1,path=$2,readonly=on,security_model=none,multidevs=remap"; }
# shellcheck disable=SC2046,SC2086
exec timeout 600 $machine -accel tcg -m 1024 -display none -serial mon:stdio -device virtio-rng-pci \
  -netdev tap,id=lan,ifname=machine,script=no,downscript=no \
  $(share machine /machine) $(share nix8s "$(dirname "$(command -v nix8s)")")
