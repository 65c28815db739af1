#!/bin/sh
# Adds what a host needs to run Kubernetes: host.sh NAME
set -eu
at=/run/lab/$1
mkdir -p "$at/disk/plain" "$at/root/opt/disk" "$at/root/opt/kubernetes" "$at/root/opt/host/usr"
# A directory that is not on an overlay, for layers of containers.
mount --bind "$at/disk/plain" "$at/root/opt/disk"
mount --rbind /run/lab/kubernetes "$at/root/opt/kubernetes"
# Programs select their interface by the default route. The gateway does not exist.
ip -n "$1" route add default via 10.80.0.1
# A kubelet gives pods the name servers of its machine.
echo 'nameserver 10.80.0.1' > "$at/root/etc/resolv.conf"
