# Installs a machine that this image is for, without a network. nix/provisioners/iso.nix sets what is in capital
# letters.
set -euo pipefail

say() { printf '%s\n' "$@"; }
stop() {
  say "error: $1" >&2
  say "Nothing was erased." >&2
  exit 1
}

[ "$(id -u)" = 0 ] || exec sudo "$0" "$@"

# The console starts while udev still loads drivers, so network cards and disks may be missing. The checks below report a device
# that has not appeared when udevadm gives up.
udevadm settle || true

# $MACHINES has a file for each machine: its name, network card, disks and system.
all=("$MACHINES"/*)
[ -e "${all[0]}" ] || stop "these machines have ZFS and need images of their own: $APART"
has_card() { [ -n "$1" ] && grep -qixF "$1" /sys/class/net/*/address; }
if [ "${#all[@]}" -gt 1 ]; then
  found=()
  for file in "${all[@]}"; do
    # shellcheck source=/dev/null
    if (. "$file" && has_card "$MAC"); then
      found+=("$file")
    fi
  done
  if [ "${#found[@]}" != 1 ]; then
    say "This image has these machines:" "${all[@]##*/}"
    [ -z "$APART" ] || say "These have ZFS and need images of their own: $APART"
    printf 'Which of them is this? '
    read -r answer
    found=()
    for file in "${all[@]}"; do
      [ "${file##*/}" != "$answer" ] || found=("$file")
    done
    [ "${#found[@]}" = 1 ] || stop "${answer:-nothing} is none of them"
  fi
  all=("${found[@]}")
fi
# shellcheck source=/dev/null
. "${all[0]}"

if [ -n "$MAC" ] && ! has_card "$MAC"; then
  stop "the network card of $NAME is $MAC, and this machine has none like that"
fi
for disk in $DISKS; do
  [ "$disk" != /dev/disk/by-id/nix8s-system ] || stop "a rule selects the disk of $NAME, so install this machine with nix8s apply"
  [ -b "$disk" ] || stop "$NAME is installed on $disk, which is not here. There are: $(lsblk -dno PATH,SIZE,MODEL | paste -sd ';')"
done
# Names such as /dev/sda can mean another disk on each machine.
medium=$(findmnt -no SOURCE /iso || true)
for disk in $DISKS; do
  case $medium in
  "$(readlink -f "$disk")"*) stop "$disk is what this was started from: write the disk as /dev/disk/by-id/… in the configuration" ;;
  esac
done
[ -n "$DISKS" ] || stop "the configuration of $NAME lays out no disks: install it by hand"
# fits.sh comes before this script.
ensure_hardware_fits /sys

list_disks() {
  [ -n "$2" ] || return 0
  say "$1"
  # shellcheck disable=SC2086
  lsblk -o PATH,SIZE,MODEL,FSTYPE,LABEL,MOUNTPOINTS $2
}
list_disks "This installs $NAME, and erases:" "$ERASED"
list_disks "These disks are not erased, and get the partitions and file systems that they lack:" "$KEPT"
printf 'Type %s to go on: ' "$NAME"
read -r answer
[ "$answer" = "$NAME" ] || stop "$answer is not $NAME"

# An encrypted layout reads its key from this file. One of these scripts may write it.
key=/run/nix8s-disk.key
rm -f $key
for script in $BEFORE; do
  say "Running ${script##*/}"
  "$script"
done

if [ ! -e $key ] && grep -qF $key "$DISKO"; then
  say "The disks are encrypted. Their key is typed at each start, unless a TPM has it."
  # Over SSH there may be no terminal.
  trap 'stty echo 2>/dev/null || true' EXIT
  stty -echo 2>/dev/null || true
  printf 'Key: '
  read -r first
  printf '\nAgain: '
  read -r second
  stty echo 2>/dev/null || true
  say ""
  [ -n "$first" ] || stop "the key is empty"
  [ "$first" = "$second" ] || stop "these are two keys"
  (umask 077 && printf %s "$first" >$key)
fi

log=/run/nix8s-setup.log
# quietly TEXT COMMAND...: shows what a program prints only if it fails
quietly() {
  say "$1"
  if ! "${@:2}" </dev/null >$log 2>&1; then
    # disko prints all that it does.
    grep -v '^+' $log | tail -n 20 >&2
    say "error: $NAME is not installed. All that was printed is in $log" >&2
    exit 1
  fi
}
quietly "Partitioning the disks" "$DISKO"
quietly "Copying the system, which takes minutes" \
  nixos-install --no-root-passwd --no-channel-copy --system "$SYSTEM"
# It shows the same key as this installer, so that nix8s can accept it now.
install -d -m 0755 /mnt/etc/ssh
cp -p /etc/ssh/ssh_host_ed25519_key /etc/ssh/ssh_host_ed25519_key.pub /mnt/etc/ssh/
for script in $AFTER; do
  say "Running ${script##*/}"
  "$script"
done

# The next thing that happens to this machine may be that its power is cut.
sync
fingerprint=$(ssh-keygen -lf /etc/ssh/ssh_host_ed25519_key.pub | cut -d ' ' -f 2)
next="nix8s apply --accept-host-key $NAME=$fingerprint"
say "" "$NAME is installed. Take this image out and restart; then, where the configuration is:" "" "  $next" ""
qrencode -t ANSIUTF8 "$next" || true
