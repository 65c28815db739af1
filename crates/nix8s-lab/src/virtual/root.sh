#!/bin/sh
# Configures the root of a virtual machine, and mounts it at /machine for the operator: root.sh LOADER INIT LSBLK BOOTCTL
set -eu
root=/run/lab/machine/root
mkdir -p "$root/etc/lab" "$root/opt/disk" "$root/opt/host/usr" "$root/opt/kubernetes" "$root/opt/machine"
printf '%s' "$1" > "$root/opt/machine/loader.sh"
printf '%s' "$2" > "$root/opt/machine/init.sh"
printf '%s' "$3" > "$root/usr/bin/lsblk"
printf '%s' "$4" > "$root/usr/bin/bootctl"
chmod 755 "$root/opt/machine/init.sh" "$root/usr/bin/bootctl"
echo '{ "blockdevices": [{ "path": "/dev/vda", "type": "disk", "size": 64000000000, "serial": null, "wwn": null,
  "fstype": null, "pttype": null, "parttype": null, "partlabel": null, "label": null }] }' > "$root/etc/lab/disks.json"
mount --rbind /run/lab/kubernetes "$root/opt/kubernetes"
mkdir /run/lab/operator/root/machine
mount --rbind "$root" /run/lab/operator/root/machine
