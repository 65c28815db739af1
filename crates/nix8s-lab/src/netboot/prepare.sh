#!/bin/bash
# Makes the image of an installer in /srv/installer, with Debian's kernel and /tmp/init: prepare.sh
set -euo pipefail
# Installing the kernel would build an initrd for all hardware.
cd "$(mktemp -d)"
apt-get -qq download "$(apt-cache depends linux-image-amd64 | sed -n 's/ *Depends: //p')"
dpkg-deb --extract ./*.deb kernel
ln -s usr/lib kernel/lib
version=$(ls kernel/lib/modules)
depmod --basedir kernel "$version"
mkdir -p initrd/{bin,modules} /srv/installer
modprobe --dirname kernel --set-version "$version" --show-depends --all \
  virtio_pci virtio_net virtio_blk 9pnet_virtio 9p overlay ext4 vfat nls_ascii nls_cp437 | awk '$1 == "insmod" && !seen[$2]++ { print 10 + NR, $2 }' |
  while read -r number module; do xz --decompress --stdout "$module" > "initrd/modules/$number.ko"; done
install /bin/busybox initrd/bin/
install /tmp/init initrd/
(cd initrd && find . | busybox cpio -o -H newc) > /srv/installer/initrd
cp "kernel/boot/vmlinuz-$version" /srv/installer/kernel
echo console=ttyS0 quiet panic=1 no_timer_check mitigations=off > /srv/installer/cmdline

# The image for arm64 only prints its arguments.
dpkg --add-architecture arm64
apt-get -qq update
mkdir -p arm64/initrd /srv/installer/aarch64
cd arm64
apt-get -qq download busybox-static:arm64 "$(apt-cache depends linux-image-cloud-arm64:arm64 | sed -n 's/ *Depends: //p')"
for package in *.deb; do dpkg-deb --extract "$package" .; done
cp usr/bin/busybox initrd/
printf '#!/busybox sh\n/busybox mkdir /proc\n/busybox mount -t proc proc /proc\n/busybox sed "s/^/runs with /" /proc/cmdline\nread -r _\n' \
  > initrd/init
chmod 755 initrd/init
(cd initrd && find . | busybox cpio -o -H newc) > /srv/installer/aarch64/initrd
cp boot/vmlinuz-* /srv/installer/aarch64/kernel
echo console=ttyAMA0 quiet > /srv/installer/aarch64/cmdline
rm -r /tmp/*
