#!/bin/sh
# Prints the facts of a machine as text: sections, each line of which begins with a space. It only reads.
# Unknown facts are left out; facts.rs parses the output. sections.sh comes before this script.
# shellcheck disable=SC2154

echo 'nix8s facts 1'
section clock
date '+ %s'
for f in "$root/etc/os-release" "$root/usr/lib/os-release"; do
  if [ -r "$f" ]; then show os-release "$f"; break; fi
done
section uuid
for f in /sys/class/dmi/id/product_uuid /sys/firmware/devicetree/base/serial-number; do
  if [ -r "$root$f" ]; then tr -d '\000' <"$root$f" | lines; echo; break; fi
done

# Physical interfaces; all of them if there are none, as in a container.
section macs
for only in device address; do
  found=
  for i in "$root"/sys/class/net/*; do
    case ${i##*/} in lo) continue ;; esac
    if [ -e "$i/$only" ] && [ -r "$i/address" ]; then lines <"$i/address"; found=1; fi
  done
  [ -z "$found" ] || break
done

# equipment.sh comes before this script.
print_equipment

section lsblk
# lsblk nests partitions in their disks only if NAME is among the columns.
disks=$(lsblk --json --bytes --output NAME,PATH,TYPE,SIZE,SERIAL,WWN,FSTYPE,PTTYPE,PTUUID,PARTTYPE,PARTLABEL,LABEL,MODEL,TRAN,ROTA,RO)
[ -z "$disks" ] || said "$disks"
section links
for l in "$root"/dev/disk/by-id/* "$root"/dev/disk/by-path/*; do
  if [ -L "$l" ]; then printf ' %s %s\n' "$(readlink -f "$l")" "${l#"$root"}"; fi
done

# The identity mark: on the root file system, or, in an installer, on the EFI system partitions of the disks.
mark=$root/var/lib/nix8s/identity.json
if [ -r "$mark" ]; then
  show mark "$mark"
elif [ "${disks#*c12a7328-f81f-11d2-ba4b-00a0c93ec93b}" != "$disks" ]; then
  lsblk --noheadings --paths --list --output NAME,PARTTYPE |
    while read -r device type; do
      [ "$type" = c12a7328-f81f-11d2-ba4b-00a0c93ec93b ] || continue
      at=$(lsblk --noheadings --nodeps --output MOUNTPOINT "$device")
      if [ -n "$at" ]; then
        [ ! -r "$at/EFI/nix8s/identity.json" ] || show mark "$at/EFI/nix8s/identity.json"
        continue
      fi
      at=$(mktemp -d) || continue
      if mount -t vfat -o ro "$device" "$at"; then
        [ ! -r "$at/EFI/nix8s/identity.json" ] || show mark "$at/EFI/nix8s/identity.json"
        umount "$at"
      else
        section unread
        printf ' %s\n' "$device"
      fi
      rmdir "$at"
    done
fi

if [ -e "$root/etc/NIXOS" ] || [ -e "$root/run/current-system" ]; then
  section running
  system=$(readlink -f "$root/run/current-system") && printf ' %s\n' "$system"
  [ ! -r "$root/run/current-system/etc/nix8s/system.json" ] ||
    show system "$root/run/current-system/etc/nix8s/system.json"
  section boots
  boots=$(readlink -f "$root/nix/var/nix/profiles/system") && printf ' %s\n' "$boots"
  show boot-id "$root/proc/sys/kernel/random/boot_id"
  # One line for each encrypted disk, with the types of its LUKS tokens.
  section luks
  for mapped in "$root"/dev/mapper/nix8s-*; do
    [ -e "$mapped" ] || continue
    device=$(cryptsetup status "${mapped##*/}" | sed -n 's/^ *device: *//p')
    [ -z "$device" ] || printf ' %s\n' "$(cryptsetup luksDump "$device" | sed -n '/^Tokens:/,/^Digests:/s/^  [0-9]*: //p' | tr '\n' ' ')"
  done
  section unmounted
  if [ -r "$root/etc/fstab" ]; then
    while read -r _ at _; do
      case $at in /var/lib/nix8s-data | /var/lib/nix8s-data/[0-9] | /var/lib/nix8s-data/[0-9][0-9]) grep -qs " $at " "$root/proc/1/mounts" || printf ' %s\n' "$at" ;; esac
    done <"$root/etc/fstab"
  fi
  section generation
  readlink "$root/nix/var/nix/profiles/system" | lines
  # Compares what the machine has booted with what it would boot now.
  was=$root/run/booted-system is=$root/run/current-system differs=
  parts() { readlink -f "$1/kernel" "$1/initrd" "$1/kernel-modules"; }
  if [ -e "$was" ] && [ "$(parts "$was")" != "$(parts "$is")" ]; then differs=1; fi
  if [ -r "$was/kernel-params" ]; then
    IFS= read -r parameters <"$was/kernel-params"
    IFS= read -r others <"$is/kernel-params"
    if [ "$parameters" != "$others" ]; then differs=1; fi
  fi
  [ -z "$differs" ] || section restart
  # A valid path in the store has all of its dependencies.
  section copied
  set --
  for s in "$root"/nix/store/*-nixos-system-*; do
    case $s in *.drv) ;; *) [ ! -d "$s" ] || set -- "$@" "$s" ;; esac
  done
  if [ $# -gt 0 ] && invalid=$(nix-store --check-validity --print-invalid "$@"); then
    for s in "$@"; do
      case "
$invalid
" in *"
$s
"*) ;; *) printf ' %s\n' "$s" ;; esac
    done
  fi
fi
# A machine that is about to reboot also counts as switching. A machine that has booted the previous system does not, even if that
# system has not recorded the rollback yet.
if [ -e "$root/run/nix8s/boots" ]; then
  section armed
elif [ -r "$root/var/lib/nix8s/switch/armed.json" ]; then
  IFS= read -r armed <"$root/var/lib/nix8s/switch/armed.json"
  read -r boot </proc/sys/kernel/random/boot_id
  case $armed in *"\"to\":\"$system\""* | *"\"boot\":\"$boot\""*) section armed ;; esac
  # The machine runs the new system, and only the confirmation is missing. If the system is unchanged and only
  # a reboot was wanted, nothing shows whether that has happened.
  case $armed in
    *"\"to\":\"$system\""*'"way":"live"'*'"activated":true'*) section unconfirmed ;;
    *"\"from\":\"$system\""*) ;;
    *"\"to\":\"$system\""*'"way":"boot"'*) section unconfirmed ;;
  esac
fi

section space
set --
# etcd may have a disk of its own.
for d in /nix /boot /tmp /var/lib /var/lib/etcd /var/lib/k0s/etcd /var/lib/rancher/k3s/server/db; do
  [ ! -d "$root$d" ] || set -- "$@" "$root$d"
done
# df prints one line for each path, in order, below a heading. If it fails for one of them, it is unknown
# which line is missing, so each path is asked for separately.
if [ $# -gt 0 ] && all=$(df -Pk "$@"); then
  for d in "$@"; do
    all=${all#*
}
    printf ' %s %s\n' "${d#"$root"}" "${all%%
*}"
  done
else
  for d in "$@"; do df -Pk "$d" | sed -n "2s|^| ${d#"$root"} |p"; done
fi

section kubelet
said "$(systemctl is-active k3s.service k3s-agent.service kubelet.service k0s.service k0scontroller.service k0sworker.service \
  rke2-server.service rke2-agent.service)"
db=/var/lib/rancher/k3s/server/db
# Clusters that nix8s did not create may have etcd in a different directory, or on other machines.
manifests=$root/etc/kubernetes/manifests
etcd=/var/lib/etcd
if [ -r "$manifests/etcd.yaml" ]; then
  etcd=$(sed -n 's/^ *- --data-dir=//p' "$manifests/etcd.yaml")
elif [ -e "$manifests/kube-apiserver.yaml" ]; then
  section datastore
fi
for d in $db/etcd/member $db/state.db "${etcd:-/var/lib/etcd}/member" /var/lib/k0s/etcd/member; do
  if [ -e "$root$d" ]; then
    section datastore
    print_api
    break
  fi
done
for f in "$root${db%/db}/cred/encryption-config.json" "$root/var/lib/nix8s/encryption/config.json"; do
  [ -r "$f" ] || continue
  keys=$(tr -d ' \n' <"$f") state=active
  case $f$keys in
    *'"providers":[{"identity"'*) state=staged ;;
    "$root"/var/lib/rancher/*) ;;
    # An earlier cluster may have left its key behind.
    *) grep -qs "=${f#"$root"}" "$manifests/kube-apiserver.yaml" || continue ;;
  esac
  section secrets-key
  printf ' %s %s\n' $state "$(tr -d ' \n' <"$f" | grep -o '"secret":"[^"]*"' | sort | sha256sum)"
done
for f in "$root$db/etcd/config" "$manifests/etcd.yaml"; do
  [ -r "$f" ] || continue
  section etcd-address
  sed -n 's|.*advertise-client-urls[:=] *https://\([^,]*\):2379.*| \1|p' "$f"
done
# k3s renames the file after it has migrated the data to etcd.
[ ! -e "$root$db/state.db" ] || [ -e "$root$db/etcd/member" ] || [ -e "$root/var/lib/etcd/member" ] || section sqlite
# server/ may exist only as a mount point, and `kubeadm reset` leaves its directories empty.
# Container images do not belong to a cluster.
for d in /var/lib/rancher/k3s/agent/server-ca.crt /var/lib/rancher/k3s/agent/client-kubelet.crt /var/lib/rancher/k3s/server/tls /etc/rancher/node/password /etc/kubernetes/pki \
  /etc/kubernetes/kubelet.conf /var/lib/kubelet/pki /var/lib/k0s/pki; do
  if [ -n "$(ls -A "$root$d" 2>/dev/null)" ]; then section distribution && break; fi
done
# While the machine is leaving its cluster, the file does not count, so that it is written again if the
# machine stays.
if [ -r "$root/var/lib/nix8s/membership.json" ] && [ ! -e "$root/run/systemd/system/k3s.service.d/nix8s-leaves.conf" ]; then
  section membership
  sha256sum "$root/var/lib/nix8s/membership.json" | lines
fi
[ ! -r "$root/var/lib/nix8s/k3s.yaml" ] || show role "$root/var/lib/nix8s/k3s.yaml"
[ ! -r "$root/var/lib/nix8s/procedure.json" ] || show procedure "$root/var/lib/nix8s/procedure.json"
[ ! -r "$root/var/lib/nix8s/fence.json" ] || show fence "$root/var/lib/nix8s/fence.json"
if [ -r "$root/var/lib/nix8s/shared.json" ]; then
  section shared
  sha256sum "$root/var/lib/nix8s/shared.json" | lines
fi
if [ -r "$root/var/lib/nix8s/secret-files/files.json" ]; then
  section secret-files
  (cd "$root/" && sha256sum -c var/lib/nix8s/secret-files/sums >/dev/null && cat var/lib/nix8s/secret-files/digest) 2>/dev/null | lines
fi
[ ! -r "$root/run/nix8s-stale-units" ] || show stale-units "$root/run/nix8s-stale-units"
print_certificates
# Replicated volumes; without the module there are none.
if [ -e "$root/sys/module/drbd" ] && volumes=$(drbdsetup status --json); then
  section volumes
  said "$volumes"
fi
section components
if command -v k3s >/dev/null; then k3s --version | lines; fi
if command -v k0s >/dev/null; then printf ' k0s version %s\n' "$(k0s version)"; fi
manifest=$root/etc/kubernetes/manifests/kube-apiserver.yaml
[ ! -r "$manifest" ] || sed -n 's/.*image:.*kube-apiserver:/ kube-apiserver /p' "$manifest"

# The state of etcd, as the member on this machine reports it. etcd.sh comes before this script.
# shellcheck disable=SC2154
if etcd_find "$root" && members=$(etcd_curl --data '{}' "$etcd_url/v3/cluster/member/list"); then
  case $etcd_keys in */rancher/*) section etcd-k3s ;; *) section etcd ;; esac
  said "$members"
  if version=$(etcd_curl "$etcd_url/version"); then
    section etcd-version
    said "$version"
  fi
  if status=$(etcd_curl --data '{}' "$etcd_url/v3/maintenance/status"); then
    section etcd-status
    said "$status"
  fi
  # Whether a member is healthy: reads the key "health", like `etcdctl endpoint health`, which needs a
  # majority. The request is gRPC, because members of k3s answer no other requests from other machines.
  works() {
    printf '\0\0\0\0\010\012\006health' |
      etcd_curl --header 'Content-Type: application/grpc' --data-binary @- --output /dev/null --dump-header - \
        "$1/etcdserverpb.KV/Range" | grep -q '^grpc-status: 0'
  }
  # Members of k0s all advertise 127.0.0.1 to clients. The port for other members, which accepts only their
  # certificates, also needs a majority for this request (etcd, server/etcdserver/server.go,
  # downgradeEnabledHandler). It does not support HTTP/2.
  port=2379
  case $etcd_keys in
    */k0s/*)
      port=2380
      works() { etcd_client=peer etcd_curl --http1.1 --output /dev/null "$1/downgrade/enabled"; }
      ;;
  esac
  section health
  printf '%s\n' "$members" | sed 's/[",]/\n/g' | grep "^https://.*:$port\$" | sort -u |
    {
      while read -r url; do
        { works "$url" && printf ' %s\n' "$url"; } &
      done
      # Only the shell that started the background jobs can wait for them.
      wait
    }
elif [ -r "$etcd_keys/$etcd_ca.crt" ]; then
  # A member that has lost data stops when the others refer to entries that it no longer has (raft, log.go, commitTo).
  lost='raft log corrupted, truncated, or lost'
  set -- "$root"/var/log/pods/kube-system_etcd-*/etcd/*.log
  # A kubeadm member that may not initialise a new cluster stops before it has written a write-ahead log.
  if [ -n "$etcd" ] && [ -d "$root$etcd/member" ] && [ ! -e "$root$etcd/member/wal" ] && ! grep -q -- --wal-dir "$manifests/etcd.yaml"; then
    section data-lost
  elif [ -r "$1" ]; then
    # shellcheck disable=SC2012
    tail -n 100 "$(ls -t "$@" | head -n 1)" | grep -q "$lost" && section data-lost
  elif [ -n "$(journalctl --quiet --unit=k3s --unit=k0s --unit=k0scontroller --since=-5min --lines=1 --grep="$lost")" ]; then
    section data-lost
  fi
fi
section end
