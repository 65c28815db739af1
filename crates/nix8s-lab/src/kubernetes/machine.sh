#!/bin/bash
# Adds what a machine has and a container of systemd-nspawn does not: control groups with controllers,
# writable kernel settings, a kernel log. Runs once in the mount namespace of Kubernetes' programs.
set -eu
mount --make-rprivate /proc
mount --make-rprivate /sys
# If the computer's controllers are in hierarchies of version 1, systemd on this host cannot see them.
if [ -n "$(awk '$1 == "memory" && $2 != 0' /proc/cgroups)" ]; then
  umount --lazy /sys/fs/cgroup
  mount -t tmpfs -o mode=755 tmpfs /sys/fs/cgroup
  for controller in cpu cpuacct cpuset memory devices freezer blkio pids; do
    mkdir "/sys/fs/cgroup/$controller"
    mount -t cgroup -o "$controller" cgroup "/sys/fs/cgroup/$controller"
  done
  mkdir /sys/fs/cgroup/systemd
  mount -t cgroup -o none,name=systemd cgroup /sys/fs/cgroup/systemd
fi
# On a machine, systemd mounts the BPF file system.
if [ -d /opt/kubernetes/programs/cilium ]; then mount -t bpf --mkdir --make-shared bpf /sys/fs/bpf; fi
# A kubelet changes these sysctls, which apply to the whole computer. Let the kubelet write to copies instead.
copies=/run/kubernetes/sys
for setting in kernel/keys/root_maxbytes kernel/keys/root_maxkeys kernel/panic kernel/panic_on_oops vm/overcommit_memory vm/panic_on_oom; do
  mkdir -p "$copies/${setting%/*}"
  cat "/proc/sys/$setting" >"$copies/$setting"
  mount --bind "$copies/$setting" "/proc/sys/$setting"
done
[ -e /dev/kmsg ] || ln -s /dev/null /dev/kmsg
