#!/bin/sh
# Adds the image lab/cilium:1 to a copy of the lab's images: image.sh TARGET IMAGES
# The image only has links to the host's programs, which kubernetes/runc.sh mounts.
set -eu
rm -rf "$1.part"
cp -a "$2" "$1.part"
work=$(mktemp -d)
cd "$work"
cilium=/opt/kubernetes/programs/cilium
mkdir -p root/etc root/run root/tmp root/cni root/var/lib/cilium root/opt/cni/bin
ln -s /opt/host/usr /opt/host/usr/bin /opt/host/usr/sbin /opt/host/usr/lib /opt/host/usr/lib64 root/
ln -s /run root/var/
ln -s /usr/share/packages/etc/alternatives root/etc/
ln -s $cilium/init-container.sh $cilium/install-plugin.sh $cilium/cni-uninstall.sh root/
ln -s $cilium/bpf root/var/lib/cilium/
ln -s $cilium/cilium-cni root/opt/cni/bin/
ln -s /opt/kubernetes/programs/runtime/plugins/loopback root/cni/
tar -C root -cf layer.tar .
printf '{"architecture":"%s","os":"linux","config":{"Env":["PATH=/usr/sbin:/usr/bin"]},"rootfs":{"type":"layers","diff_ids":["sha256:%s"]}}' \
  "$(go env GOARCH)" "$(sha256sum layer.tar | cut -d ' ' -f 1)" >config.json
echo '[{"Config":"config.json","RepoTags":["docker.io/lab/cilium:1"],"Layers":["layer.tar"]}]' >manifest.json
tar -cf "$1.part/cilium.tar" config.json layer.tar manifest.json
rm -r "$work"
mv "$1.part" "$1"
