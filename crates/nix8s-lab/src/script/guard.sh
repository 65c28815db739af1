#!/bin/sh
# Starts a lab's namespaces, and cleans up after they have ended, whatever the reason: guard.sh DIRECTORY BASE
# Runs in a mount namespace of its own. The input of `init.sh` is closed when the program that started the lab
# ends.
set -eu
folder=$1
name=${folder##*/}
cgroups=/sys/fs/cgroup
mount -t cgroup2 cgroup2 "$cgroups"

# Cleans up after labs whose guard was killed as well: their lock is free.
for stale in "${folder%/*}"/nix8s-lab-*; do
  if [ "$stale" != "$folder" ] && [ -e "$stale/lock" ]; then flock --nonblock "$stale/lock" rm -rf "$stale" || true; fi
done
for stale in "$cgroups"/nix8s-lab-*; do
  if [ -d "$stale" ] && [ ! -e "${folder%/*}/${stale##*/}" ]; then find "$stale" -depth -type d -exec rmdir {} + || true; fi
done

mkdir "$cgroups/$name"
status=0
unshare --pid --fork --kill-child --mount --net --ipc --uts sh -c "$INIT" init "$@" || status=$?
# The namespace's init process has ended, which has killed all other processes in the namespace.
find "$cgroups/$name" -depth -type d -exec rmdir {} +
# Removes the version 1 control groups of this lab, and of labs whose guard was killed.
sed -n 's/^[0-9]*:\([a-z_=]*[a-z]\):.*/\1/p' /proc/self/cgroup | while read -r controller; do
  mount -t cgroup -o "$controller" cgroup "$cgroups" || continue
  find "$cgroups" -depth -type d -path '*/nix8s-lab-*.*' | while read -r group; do
    lab=${group#*/nix8s-lab-}
    if [ "nix8s-lab-${lab%%.*}" = "$name" ] || [ ! -e "${folder%/*}/nix8s-lab-${lab%%.*}" ]; then rmdir "$group" || true; fi
  done
  umount "$cgroups"
done
rm -rf "$folder"
exit "$status"
