#!/bin/sh
# Makes a root from another one, with more packages and a script that is run in it: extend.sh TARGET BASE PACKAGES SCRIPT
set -eu
curl --silent --show-error --fail --location --retry 3 --output /dev/null "$NIX8S_LAB_MIRROR/dists/trixie/Release" || exit 75
made=$(mktemp -d)
mount -t tmpfs -o size=3g,mode=755 tmpfs "$made"
cp -a "$2/." "$made"
cp /etc/resolv.conf "$made/etc"
chroot "$made" apt-get -qq update >&2
# shellcheck disable=SC2086
DEBIAN_FRONTEND=noninteractive chroot "$made" apt-get -qq --yes --no-install-recommends install $3 >&2
chroot "$made" bash -c "$4" >&2
rm -rf "$made"/var/cache/apt/archives/*.deb "$made"/var/lib/apt/lists/* "$made"/usr/share/doc "$made"/usr/share/man
rm -f "$made"/etc/machine-id "$made"/etc/resolv.conf
rm -rf "$1.part"
cp -a "$made" "$1.part"
mv "$1.part" "$1"
