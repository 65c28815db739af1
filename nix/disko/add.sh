# shellcheck shell=bash disable=SC2154
# Makes a blank disk of a running machine a data disk, as `dataDisks` in parts.nix does in an installation:
#   add.sh DEVICE NUMBER TABLE_UUID BYTES SERIAL [KEY_FILE]...
# The partition gets its label last, so an interrupted run can be repeated. data.nix sets `format`, `pooled` and `encrypted`.
set -euo pipefail
disk=$(realpath --canonicalize-existing "$1") number=$2 table=$3 bytes=$4 serial=$5
shift 5
label=nix8s-data$number

refuse() {
  echo "nothing was formatted: $*" >&2
  exit 4
}
read_column() { lsblk --noheadings --nodeps --bytes --output "$1" "$disk" | tr -d ' '; }
read_tag() { blkid --probe --output value --match-tag "$1" "$2" || true; }
list_partitions() { lsblk --noheadings --raw --output PATH,TYPE "$disk" | sed -n 's/ part$//p'; }

# The run of a lost connection may not have ended yet.
exec 9>/run/nix8s-add-data-disk.lock
flock 9

found=$(read_column SERIAL)
found=${found:-$(read_column WWN)}
[ "$(read_column SIZE) $found" = "$bytes ${serial// /}" ] || refuse "$disk is not the disk that the plan names"
[ ! -e "/dev/disk/by-partlabel/$label" ] || refuse "a partition $label exists already"
directory=/var/lib/nix8s-data
[ -n "$pooled" ] || directory+=/$number
if [ -d "$directory" ] && ! mountpoint --quiet "$directory" && [ -n "$(find "$directory" ! -type d -print -quit)" ]; then
  refuse "the disk would hide the files in $directory. Stop their pods, move the directory (after chattr -R -i), and copy it back later"
fi

# The disk gets the key of the system disk, so that one answer opens both. As in disko, a final newline is not part of a passphrase.
read_key() { printf %s "$(<"$key")"; }
if [ -n "$encrypted" ]; then
  for key in "$@" ''; do
    [ -n "$key" ] || refuse "neither install.encryption.keyFile nor the recovery key opens $encrypted"
    if read_key | cryptsetup open --test-passphrase --disable-external-tokens --key-file - "$encrypted"; then break; fi
  done
fi

if [ "$(read_tag PTUUID "$disk")" != "$table" ]; then
  signatures=$(wipefs --no-act --noheadings "$disk")
  [ -z "$signatures" ] || refuse "$disk is not blank: $signatures"
  [ "$(lsblk --noheadings --raw --output PATH "$disk")" = "$disk" ] || refuse "$disk is in use"
  sgdisk --disk-guid="$table" --align-end --new=1:0:0 --change-name=1:nix8s-new "$disk" >/dev/null
  udevadm settle
fi
partition=$(list_partitions)
[ "$(read_tag PART_ENTRY_NAME "$partition")" = nix8s-new ] || refuse "$disk has other partitions"

device=$partition
if [ -n "$encrypted" ]; then
  device=/dev/mapper/$label
  open() { read_key | cryptsetup open --allow-discards --key-file - "$partition" "$label"; }
  if [ ! -e "$device" ] && ! open 2>/dev/null; then
    read_key | cryptsetup luksFormat --batch-mode --key-file - "$partition"
    open
  fi
  [ "$(cryptsetup status "$label" | sed -n 's/^ *device: *//p')" = "$partition" ] || refuse "$device is another disk: reboot the machine"
fi

make_file_system() { wipefs --all --quiet "$1" && "mkfs.$format" -q "$1"; }
if [ -z "$pooled" ]; then
  make_file_system "$device"
elif [ "$number" = 0 ]; then
  pvs --noheadings --options vg_name "$device" 2>/dev/null | grep -qw nix8sdata || vgcreate --yes nix8sdata "$device"
  lvs nix8sdata/data &>/dev/null || lvcreate --yes --extents 100%FREE --name data nix8sdata
  vgchange --activate y nix8sdata
  [ -n "$(read_tag TYPE /dev/nix8sdata/data)" ] || make_file_system /dev/nix8sdata/data
else
  pvs --noheadings --options vg_name "$device" 2>/dev/null | grep -qw nix8sdata || vgextend --yes nix8sdata "$device"
  free=$(vgs --noheadings --options vg_free_count nix8sdata)
  [ "$free" -eq 0 ] || lvextend --extents +100%FREE nix8sdata/data
  # The volume is not mounted yet if its first disk is new as well.
  # shellcheck disable=SC2016
  unshare --mount "$BASH" -ec 'mount --no-mtab /dev/nix8sdata/data /tmp
    case $0 in
      ext4) resize2fs /dev/nix8sdata/data ;;
      xfs) xfs_growfs /tmp ;;
      btrfs) btrfs filesystem resize max /tmp ;;
    esac' "$format"
fi

sgdisk --change-name="1:$label" "$disk" >/dev/null
udevadm trigger --settle "$disk" "$partition"
# The system that runs now mounts the disk, if this disk replaces another.
if findmnt --fstab "$directory" >/dev/null; then systemctl start "$directory"; fi
