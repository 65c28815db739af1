#!/bin/sh
# The part of the probe that a system is compared with before it is installed: processor, firmware, memory, network
# interfaces and kernel modules. sections.sh comes before this script, and defines `section`, `said` and `root`. equipment.rs
# parses the output.
# shellcheck disable=SC2154

# Prints the loadable module that drives a device of sysfs: print_module SUBJECT DEVICE. `cd -P` resolves a link without
# starting a program.
print_module() {
  # A driver that is built into the kernel may have this link too, but has no `initstate`.
  if ! cd -P "$2/driver/module" || [ ! -e initstate ]; then return; fi
  module=${PWD##*/} taint=
  read -r taint <"$PWD/taint"
  printf ' drives %s %s %s\n' "$1" "$module" "$taint"
  for holder in holders/*; do
    [ ! -e "$holder" ] || printf ' %s: %s\n' "${holder##*/}" "$module"
  done
  files="$files${files:+|}/$module\\.ko"
}

# Prints the modules of a device, of each controller between the device and the processor, and of their suppliers: on ARM
# boards, a controller does not start without the drivers of its PHY, clocks and regulators.
print_modules() {
  cd -P "$2" || return
  device=$PWD
  while [ "${device#*/devices/}" != "$device" ]; do
    for needed in "$device" "$device"/supplier:*/supplier; do print_module "$1" "$needed"; done
    device=${device%/*}
  done
}

print_interfaces() {
  has_cards=
  for i in "$root"/sys/class/net/*/device; do [ ! -e "$i" ] || has_cards=1; done
  for i in "$root"/sys/class/net/*; do
    name=${i##*/} mac='' carrier=''
    if [ "$name" = lo ] || [ ! -d "$i" ]; then continue; fi
    set -- "$i"/lower_*
    # A node has a virtual interface for each pod. In a container, a virtual interface is all that there is.
    [ -e "$i/device" ] || [ -e "$1" ] || [ -z "$has_cards" ] || continue
    read -r mac <"$i/address"
    printf ' %s mac %s\n' "$name" "$mac"
    [ ! -e "$i/device" ] || printf ' %s kind card\n' "$name"
    # The kernel refuses to read this file while the interface is switched off.
    if read -r carrier <"$i/carrier"; then printf ' %s carrier %s\n' "$name" "$carrier"; fi
    while IFS='=' read -r key value; do
      case $key=$value in DEVTYPE=vlan | DEVTYPE=bond | DEVTYPE=wlan) printf ' %s kind %s\n' "$name" "$value" ;; esac
    done <"$i/uevent"
    for lower in "$@"; do
      [ ! -e "$lower" ] || printf ' %s lower %s\n' "$name" "${lower##*/lower_}"
    done
  done
}

print_drivers() {
  files=
  for disk in "$root"/sys/block/*; do
    if [ ! -e "$disk/device" ] || ! read -r size <"$disk/size" || [ "$size" = 0 ]; then continue; fi
    # With NVMe multipathing the disk is a virtual device, whose subsystem has links to the controllers.
    for path in "$disk" "$disk"/device/nvme[0-9]*; do print_modules "/dev/${disk##*/}" "$path"; done
  done
  # An initrd also has the dependencies of its modules, and sysfs shows only the dependents that are loaded.
  read -r release <"$root/proc/sys/kernel/osrelease"
  for lib in /run/booted-system/kernel-modules/lib /lib; do
    list=$root$lib/modules/$release/modules.dep
    if [ -z "$files" ] || [ ! -r "$list" ]; then continue; fi
    tr - _ <"$list" | grep -E "$files" | sed 's|[^ ]*/||g; s|\.ko[^ :]*||g; s|^| |'
    break
  done
  for i in "$root"/sys/class/net/*; do
    [ ! -e "$i/device" ] || print_modules "${i##*/}" "$i"
  done
}

# Runs in a subshell, because it changes the directory.
print_equipment() (
  section architecture
  said "$(uname -m)"
  section interfaces
  print_interfaces
  section ip-links
  said "$(ip -o link show)"
  section ip-addresses
  said "$(ip -o address show)"
  section ip-routes
  routes=$(ip route show default)
  said "${routes:-$(ip -6 route show default)}"
  section nameservers
  # With systemd-resolved, /etc/resolv.conf names only the local stub.
  for file in "$root/run/systemd/resolve/resolv.conf" "$root/etc/resolv.conf"; do
    [ -r "$file" ] || continue
    while read -r key value _; do [ "$key" != nameserver ] || printf ' %s\n' "$value"; done <"$file"
  done

  # A container sees the firmware, the memory and the drivers of its host, and boots with none of them.
  [ ! -e "$root/run/systemd/container" ] || exit 0
  section firmware
  if [ -d "$root/sys/firmware/efi" ]; then
    echo ' uefi'
  elif [ -d "$root/sys/firmware" ]; then
    echo ' bios'
  fi
  # Four bytes of attributes, then the value (UEFI specification, "Globally Defined Variables").
  variable=$root/sys/firmware/efi/efivars/SecureBoot-8be4df61-93ca-11d2-aa0d-00e098032b8c
  if [ -r "$variable" ]; then
    section secure-boot
    said "$(od -An -tu1 "$variable")"
  fi
  section memory
  if read -r total <"$root/proc/meminfo"; then printf ' %s\n' "$total"; fi
  section modules
  print_drivers
)
