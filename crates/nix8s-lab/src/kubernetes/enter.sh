#!/bin/bash
# Runs a program of Kubernetes as on a machine with its own disk and kernel: /opt/kubernetes/VERSION/PROGRAM
# ARGUMENT... All of them share a mount namespace that has what a container of systemd-nspawn is missing
# (machine.sh).
set -eu
all=/opt/kubernetes
program=${0##*/}
version=${0%/*}
version=${version##*/}
export PATH="$all/stand-ins:$all/programs/$version:$all/programs/k3s:$all/programs/k0s:$all/programs/runtime:$all/programs/runtime/plugins:$all/programs/etcd:/usr/sbin:/usr/bin"
# Dozens of programs share the processors of one computer. With a thread for each processor, they would spend much
# of their time waking each other.
export GOMAXPROCS=1 GOGC=200
# The version that k3s and its kubelet report.
export LAB_K3S_VERSION="v$version+k3s1"
case $program in
  k0s) export KUBERNETES_VERSION_SUFFIX=+k0s ;;
  k3s) export KUBERNETES_VERSION_SUFFIX=+k3s1 ;;
esac
case $program in
  etcd | etcdctl | etcdutl | kubectl) exec "$program" "$@" ;;
esac
# Printing the version or a configuration needs no namespace.
case ${1-} in --version | version | config) exec "$program" "$@" ;; esac

space=/run/kubernetes
exec 9>"$space.lock"
flock 9
if [ ! -e "$space/ready" ]; then
  mkdir -p "$space"
  mount --bind "$space" "$space"
  mount --make-private "$space"
  touch "$space/mounts"
  # A file keeps a namespace only if the namespace is newer than the host's. Linux 6.18 compares numbers for that
  # which each processor gives out on its own: the one that gave the host's has a higher one, others may not.
  for processor in $(seq 0 $(($(nproc --all) - 1))); do
    # Mounts for pods are visible outside the namespace, too, as on any machine.
    if taskset --cpu-list "$processor" unshare --mount="$space/mounts" --propagation unchanged true; then break; fi
  done
  nsenter --mount="$space/mounts" -- bash "$all/machine.sh"
  touch "$space/ready"
fi
exec 9>&-
exec nsenter --mount="$space/mounts" -- bash "$all/start.sh" "$program" "$@"
