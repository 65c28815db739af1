#!/bin/sh
# Prints the vital signs of a machine: vitals.sh ROOT SECONDS ROLE [API_ADDRESS]. It only reads, and gives up on each program
# after SECONDS. vitals.rs parses the output. etcd.sh and sections.sh come before this script.
# shellcheck disable=SC2154
seconds=$2 role=$3 address=${4-}

ask() { timeout -s KILL "$seconds" "$@"; }
# The last limit wins over that of etcd.sh.
curl() { command curl "$@" --max-time "$seconds"; }
# Prints a section with the output of a program, or nothing if the program fails.
report() {
  name=$1
  shift
  if text=$("$@"); then section "$name" && said "$text"; fi
}

print_units() {
  failing=$(ask systemctl list-units --plain --no-legend --full \
    --state=failed,auto-restart,auto-restart-queued,bad-setting,error) || return
  set -- k3s.service k3s-agent.service kubelet.service k0s.service k0scontroller.service k0sworker.service containerd.service \
    crio.service keepalived.service haproxy.service
  while read -r unit _; do [ -z "$unit" ] || set -- "$@" "$unit"; done <<END
$failing
END
  units=$(ask systemctl show \
    --property=Id,LoadState,ActiveState,SubState,Result,ReloadResult,Transient,FragmentPath,TriggeredBy,Restart,WantedBy,RequiredBy -- "$@") || return
  section units
  printf '%s\n' "$units" | lines
}

# A firewall whose reload has failed stays active, so only the kernel knows whether its rules are loaded.
print_firewall() {
  units=$root/etc/systemd/system
  if [ -s "$units/firewall.service" ]; then
    rules=$(ask iptables --wait --list-rules INPUT) || { section unknown-firewall && return; }
    case $rules in *'-j nixos-fw'*) ;; *) section unloaded-firewall && echo ' firewall.service' ;; esac
  elif [ -s "$units/nftables.service" ]; then
    rules=$(ask nft list tables) || { section unknown-firewall && return; }
    case $rules in *'inet nixos-fw'*) return ;; esac
    # NixOS also has this unit for users' own tables, without its firewall.
    sed -n 's/^ExecStart=//p' "$units/nftables.service" | while read -r script _; do
      if grep -q 'table inet nixos-fw {' "$script"; then section unloaded-firewall && echo ' nftables.service'; fi
    done
  fi
}

print_disks() {
  set --
  for d in / /nix /boot /var/lib /var/lib/etcd /var/lib/k0s/etcd /var/lib/rancher/k3s/server/db; do
    [ ! -d "$root$d" ] || set -- "$@" "$root$d"
  done
  section mounts
  [ ! -r "$root/etc/fstab" ] || while read -r device path _ options _; do
    case $device:$path in '#'*) continue ;; *:/*) ;; *) continue ;; esac
    case ,$options, in *,noauto,* | *,x-systemd.automount,*) continue ;; esac
    # The first mount is that of the disk. NixOS mounts /nix/store a second time, read-only.
    read -r _ _ type flags _ <<END
$(grep -F -m1 " $path " "$root/proc/self/mounts")
END
    # The kernel lists a mount under its real path.
    [ -n "$type" ] || ask mountpoint -q "$root$(printf %b "$path")" || printf ' unmounted %s\n' "$path"
    # Other types are never writable, or are network file systems, on which df would hang if their server is gone.
    case $type in ext[234] | xfs | btrfs | zfs | f2fs | vfat) ;; *) continue ;; esac
    # After an error, ext4 has been showing `rw` and `emergency_ro` since Linux 6.15.
    case ,$options,:,$flags, in *,ro,*:*) ;; *:,ro,* | *:*,emergency_ro,*) printf ' read-only %s\n' "$path" ;; esac
    [ ! -d "$root$path" ] || set -- "$@" "$root$path"
  done <"$root/etc/fstab"
  report disks ask df -Pk "$@"
}

print_resources() {
  section resources
  read -r uptime _ <"$root/proc/uptime" && echo " uptime $uptime"
  read -r load _ <"$root/proc/loadavg" && echo " load $load"
  read -r online <"$root/sys/devices/system/cpu/online" && echo " processors $online"
  while read -r key value _; do
    echo " $key $value"
    [ "$key" != MemAvailable: ] || break
  done <"$root/proc/meminfo"
}

print_etcd() {
  # k3s creates this directory for other datastores too.
  k3s=$root/var/lib/rancher/k3s/server/db/etcd
  [ -e "$k3s/member" ] || [ -e "$k3s/config" ] || [ -e "$root/etc/kubernetes/manifests/etcd.yaml" ] || [ -e "$root/var/lib/etcd/member" ] ||
    [ -e "$root/var/lib/k0s/etcd/member" ] || return
  section has-etcd
  etcd_find "$root" || return
  report etcd etcd_curl --data '{}' "$etcd_url/v3/cluster/member/list"
  report etcd-status etcd_curl --data '{}' "$etcd_url/v3/maintenance/status"
  # This request reads a key, which needs a quorum. A full database is reported separately.
  report etcd-health etcd_curl "$etcd_url/health?exclude=NOSPACE"
}

echo 'nix8s facts 1'
# Each part is printed with one write, so the parts that wait for a server can run at the same time.
if [ "$role" = control-plane ]; then
  printf '%s\n' "$(print_etcd)" &
  printf '%s\n' "$(print_api)" &
fi
rest=$(
  for f in identity:mark procedure:procedure backup-attempt:backup; do
    [ ! -r "$root/var/lib/nix8s/${f%:*}.json" ] || show "${f#*:}" "$root/var/lib/nix8s/${f%:*}.json"
  done
  print_units
  print_firewall
  print_disks
  print_resources
  print_certificates
  [ -z "$address" ] || report address ip -o address show to "$address"
)
wait
printf '%s\n' "$rest"
section end
