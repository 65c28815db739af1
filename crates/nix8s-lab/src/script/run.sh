#!/bin/sh
# Runs a host, and starts it again whenever it asks for a reboot: run.sh LAB NAME LOADER
set -eu
name=$2
loader=$3
cgroup=/sys/fs/cgroup/$1/$name
root=/run/lab/$name/root
mkdir -p "$cgroup"
echo 0 > "$cgroup/cgroup.procs"
# If the computer has cgroup v1 hierarchies, this host gets its own group in each hierarchy. Kubelets that share a group remove
# each other's pods from it.
groups=
for controller in cpu cpuacct cpuset memory devices freezer blkio pids name=systemd; do
  hierarchy=/run/lab/cgroup/$controller
  if [ -d "$hierarchy" ]; then
    ours=$hierarchy$(sed -n "s/^[0-9]*:$controller://p" /proc/self/cgroup)
    group=$ours/$1.$2
    mkdir -p "$group"
    groups="$groups $group"
    if [ "$controller" = cpuset ]; then
      for what in cpus mems; do cat "$ours/cpuset.$what" > "$group/cpuset.$what"; done
    fi
    echo 0 > "$group/cgroup.procs"
  fi
done

units=/etc/systemd/system.control:/run/systemd/system.control:/run/systemd/transient:/run/systemd/generator.early
units=$units:/etc/systemd/system:/run/systemd/system:/run/systemd/generator:/run/systemd/generator.late

while :; do
  # On a real machine, a reboot removes the control groups of pods. The kubelet would spend three seconds on each leftover group,
  # looking for its container, before doing anything else.
  for group in $groups; do find "$group" -mindepth 1 -depth -type d -exec rmdir {} + || true; done
  set -- --boot
  program=$(sh -c "$loader" loader "$root")
  # NixOS starts systemd itself. This path lets systemd find the units of NixOS, but not Debian's units.
  if [ -n "$program" ]; then set -- --setenv="SYSTEMD_UNIT_PATH=$units" "$program"; fi
  if [ -L "$root/usr/bin/cilium-agent" ]; then set -- --system-call-filter='bpf perf_event_open' --capability=CAP_IPC_LOCK "$@"; fi
  status=0
  # Runs in the host's network namespace, so that /sys belongs to it as well.
  SYSTEMD_NSPAWN_API_VFS_WRITABLE=network nsenter --net="/run/netns/$name" systemd-nspawn --quiet --capability=CAP_NET_ADMIN --notify-ready=yes \
    --register=no --keep-unit --machine="$name" --directory="$root" \
    --network-namespace-path="/run/netns/$name" --resolv-conf=off --timezone=off --link-journal=no --console=pipe "$@" ||
    status=$?
  # Exit status 133 means a reboot.
  [ "$status" = 133 ] || exit "$status"
done
