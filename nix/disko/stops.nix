# Checks that stop an installation before it overwrites data. Each check is a shell snippet for a script that exits when a command
# fails.
{
  lib,
  config,
  node,
}:
let
  inherit (config.disko) devices;
  inherit (lib) concatMapStrings escapeShellArg;

  giveUp = "give up all that is on it with --erase ${node.name}:all";

  # The names of content types in blkid.
  types = {
    luks = "crypto_LUKS";
    lvm_pv = "LVM2_member";
    zfs = "zfs_member";
  };
in
rec {
  stop = text: ''
    echo "${text}" >&2
    exit 1
  '';

  # nixos-anywhere writes a file with the disks that `nix8s apply --erase` may erase.
  isGivenUp = device: "grep -qxF ${escapeShellArg device} /run/nix8s-given-up 2>/dev/null";

  # Stops if a partition or volume has content of another type. blkid reports no type at all for content with several signatures.
  unlessHolds = path: type: ''
    ${known path}
    if [ -n "$type" ] && [ "$type" != "${type}" ]; then
      ${stop "${path} holds $type, and by these settings it would hold ${type}. It is not written over: set install.encryption, install.filesystem and install.profile as they were when it was laid out, take the disk out of install.disks.data, or ${giveUp}"}
    fi
  '';

  # Stops if the machine could not boot from this disk in the firmware mode in which it is running now.
  unlessStarts =
    let
      inherit (config.boot.loader) grub systemd-boot;
      isX86 = lib.hasPrefix "x86_64" node.system;
      advice =
        if isX86 then
          "This machine was started by a BIOS, or in its compatibility mode, and systemd-boot starts by UEFI only: set boot.loader to grub, or switch the firmware to UEFI"
        else
          "This machine was not booted with UEFI, which both systemd-boot and GRUB need on aarch64. Install UEFI firmware (EDK II or U-Boot) on a flash chip or a card that nix8s does not erase, and boot the installer with it";
    in
    lib.optionalString (systemd-boot.enable || (grub.enable && !isX86)) ''
      if [ ! -d /sys/firmware/efi ]; then
        ${stop advice}
      fi
    '';

  # Stops if the new system's kernel could not read the RAID arrays that the running kernel writes. The running kernel belongs to
  # an installer or to the previous system. Since 6.19, arrays record their block size in a field that earlier kernels expect to be
  # empty. Uses only shell built-ins, because a pre-switch check has no programs in its PATH.
  unlessRead =
    let
      inherit (config.boot.kernelPackages.kernel) version;
    in
    lib.optionalString (devices.mdadm != { } && lib.versionOlder version "6.19") ''
      read -r running </proc/sys/kernel/osrelease
      IFS=.- read -r major minor _ <<<"$running"
      if [ "$major" -gt 6 ] || { [ "$major" = 6 ] && [ "$minor" -ge 19 ]; }; then
        ${stop "This is Linux $running, and the machine's system has Linux ${version}, which does not read arrays written by 6.19 or later: set boot.kernelPackages to a later one in a module. To install, an installer with an earlier one does too: provisioning.nixos-anywhere.kexec"}
      fi
    '';

  # Stops if a disk is missing, or is listed under two names. With two names, the disk could be both erased and kept.
  unlessThere =
    let
      all = map (disk: escapeShellArg disk.device) (builtins.attrValues devices.disk);
    in
    ''
      for path in ${lib.concatStringsSep " " all}; do
        if [ ! -b "$path" ]; then
          ${stop "$path is not there: nothing is laid out before it is, or is taken out of the configuration"}
        fi
      done
      twice=$(realpath ${lib.concatStringsSep " " all} | sort | uniq -d)
      if [ -n "$twice" ]; then
        ${stop "$twice has two names in install.disks: name every disk once"}
      fi
    '';

  # Stops if a volume group spans a disk that is erased and a disk that is kept, because disko removes the whole group.
  unlessWhole =
    let
      paths =
        disk:
        let
          list = "lsblk --noheadings --raw --output PATH ${escapeShellArg disk.device}";
        in
        if disk.destroy then list else "if ${isGivenUp disk.device}; then ${list}; fi";
    in
    ''
      erased=$(realpath $(${lib.concatMapStringsSep "; " paths (builtins.attrValues devices.disk)}))
      groups=$(pvs --noheadings --options vg_name,pv_name 2>/dev/null) || groups=
      there=$(printf '%s\n' "$groups" | while read -r group path; do
        if [ -b "$path" ] && printf '%s\n' "$erased" | grep -qxF "$(realpath "$path")"; then echo "$group"; fi
      done)
      printf '%s\n' "$groups" | while read -r group path; do
        if [ -b "$path" ] && printf '%s\n' "$there" | grep -qxF "$group" && ! printf '%s\n' "$erased" | grep -qxF "$(realpath "$path")"; then
          ${stop "The volume group $group is on a disk that is to be erased and on $path, which is not: it would be gone from both. Take the one out of the group (vgreduce), or erase the other yourself (wipefs --all)"}
        fi
      done
    '';

  # Stops if an encrypted partition that is kept has another key. disko prints each command, and must not print the key.
  unlessOpens = device: ''
    if ! ${isGivenUp device}; then
      for part in $(lsblk --noheadings --raw --output PATH,TYPE ${escapeShellArg device} | sed -n 's/ part$//p'); do
        if cryptsetup isLuks "$part" && ! (set +x; printf %s "$(cat /run/nix8s-disk.key)") | cryptsetup open --test-passphrase --key-file - "$part"; then
          # Earlier releases made a Windows editor's byte-order mark and line ending a part of the passphrase.
          (
            set +x
            key=$(cat /run/nix8s-disk.key)
            for former in {"",$'\357\273\277',$'\377\376'}"$key"{$'\r',"",$'\r\n\r'}; do
              printf %s "$former" | cryptsetup luksAddKey --batch-mode --key-file - "$part" <(printf %s "$key") && exit
            done
          ) && continue
          ${stop "$part was encrypted with another key than that in install.encryption.keyFile: put that one there, or ${giveUp}"}
        fi
      done
    fi
  '';

  # Stops if an unlisted disk uses one of this layout's names. Partitions, volume groups, pools and arrays are all found by name,
  # so an older installation on that disk would be mistaken for the new installation.
  unlessAlone =
    let
      disks = builtins.attrValues devices.disk;
      all = lib.concatMapStringsSep " " (disk: escapeShellArg disk.device) disks;
      labels = lib.concatMap (
        disk: map (partition: partition.label) (builtins.attrValues (disk.content.partitions or { }))
      ) disks;
      among = names: "(${lib.concatMapStringsSep "|" lib.escapeRegex names})";
      members =
        type: prefix: names:
        lib.optionalString (names != [ ]) ''
          case $about in *TYPE=${type}*) name=$(printf '%s\n' "$about" | grep -xE ${escapeShellArg "LABEL=${prefix}${among names}"}) || name= ;; esac
        '';
      groups = builtins.attrNames devices.lvm_vg;
      stranger = stop "$path is called \${name#*=}, as something on this machine's own disks is or will be, and it is on a disk that the configuration does not name. The one would be taken for the other: unplug that disk, name it in install.disks, or, if nothing on it is needed, erase the disk yourself (wipefs --all)";
    in
    ''
      ours=$(realpath $(lsblk --noheadings --raw --output PATH ${all}))
      # A disk with several paths has one of these.
      numbers=$(lsblk --noheadings --nodeps --raw --output WWN ${all})
      for path in $(lsblk --noheadings --raw --output PATH); do
        if printf '%s\n' "$ours" | grep -qxF "$(realpath "$path")"; then continue; fi
        number=$(lsblk --noheadings --nodeps --raw --output WWN "$path")
        if [ -n "$number" ] && printf '%s\n' "$numbers" | grep -qxF "$number"; then continue; fi
        about=$(blkid --probe --output export "$path" 2>/dev/null) || continue
        name=$(printf '%s\n' "$about" | grep -xE ${escapeShellArg "PART_ENTRY_NAME=${among labels}"}) || name=
        ${members "zfs_member" "" (builtins.attrNames devices.zpool)}
        ${members "linux_raid_member" "([^:]*:)?" (builtins.attrNames devices.mdadm)}
        if [ -n "$name" ]; then
          ${stranger}
        fi
      done
      ${lib.optionalString (groups != [ ]) ''
        pvs --noheadings --options pv_name,vg_name | while read -r path name; do
          if printf '%s\n' "$ours" | grep -qxF "$(realpath "$path")"; then continue; fi
          case $name in
            ${lib.concatStringsSep " | " groups})
              ${stranger}
              ;;
          esac
        done
      ''}
    '';

  # Stops if some disks of a pool exist but the pool cannot be imported because too many disks are missing: disko would create a
  # new pool on the remaining disks. `paths` is the file that lists the devices, and `import` is the command that imports the pool.
  unlessPool = pool: paths: import: ''
    member=
    while read -r path; do
      type=$(blkid --probe --output value --match-tag TYPE "$path") || type=
      if [ "$type" = zfs_member ]; then member=$path; fi
    done < ${paths}
    if [ -n "$member" ] && ! zpool list ${pool} >/dev/null 2>&1 && ! ${import}; then
      ${stop "$member is part of a pool, and ${pool} cannot be imported: see zpool import. It is not created again: plug in all disks of the pool and name them in install.disks.data, or ${giveUp}"}
    fi
  '';

  # Sets `$type` to blkid's type of the existing content, which is empty if there is no content.
  known = path: ''
    if [ ! -b "${path}" ]; then
      ${stop "${path} is not there: nothing is laid out before it is, or is taken out of the configuration"}
    fi
    failed=0
    type=$(blkid --probe --output value --match-tag TYPE --match-tag PTTYPE "${path}") || failed=$?
    # 2 means that nothing was found.
    if [ "$failed" != 0 ] && [ "$failed" != 2 ]; then
      ${stop "It is not clear what is on ${path}: see blkid --probe ${path}. It is not written over: take the disk out of install.disks.data, or ${giveUp}"}
    fi
  '';

  # Applies `unlessHolds` to the content that disko is about to create. disko sets `$device` and `$format`.
  unlessSame =
    content:
    unlessHolds "$device" (if content.type == "filesystem" then "$format" else types.${content.type});

  # Stops unless a data disk is empty or matches the layout. A matching disk has all of the layout's partitions, with the numbers
  # that disko would give them, no other nix8s partitions, and the expected content on each partition.
  unlessData =
    name:
    let
      partitions = lib.sort (a: b: a._index < b._index) (
        builtins.attrValues devices.disk.${name}.content.partitions
      );
      labels = map (partition: escapeShellArg partition.label) partitions;
      all = concatMapStrings (partition: " ${toString partition._index}:${partition.label}") partitions;
      type =
        content:
        if content == null then
          null
        else if content.type == "filesystem" then
          content.format
        else
          types.${content.type} or null;
      holds =
        partition:
        let
          wanted = type partition.content;
        in
        lib.optionalString (wanted != null) ''
          if [ "$label" = ${escapeShellArg partition.label} ]; then
            ${unlessHolds "$part" wanted}
          fi
        '';
    in
    unlessManaged devices.disk.${name}.device {
      labels = lib.unique (labels ++ [ "nix8s-*" ]);
      each = concatMapStrings holds partitions;
      isManaged = ''[ "$ours" = ${escapeShellArg all} ]'';
    };

  # Like `unlessData`, for the second disk of a mirror, which is erased with the first. Its nix8s partitions must all be those of a
  # second mirror disk. Swap may have been added or removed since the installation.
  unlessHalf =
    device:
    unlessManaged device {
      labels = [ "nix8s-*" ];
      each = "";
      isManaged = "{ printf '%s\\n' $ours | grep -q ':nix8s-root2$' && ! printf '%s\\n' $ours | grep -qvE ':nix8s-(bios|ESP|swap|root)2$'; }";
    };

  unlessManaged =
    device:
    {
      labels,
      each,
      isManaged,
    }:
    ''
      failed=2
      if ! ${isGivenUp device}; then
        ${known device}
      fi
      if [ "$failed" != 2 ]; then
        # In the format " 1:nix8s-data0 2:…".
        ours=
        for part in $(lsblk --noheadings --raw --output PATH,TYPE ${escapeShellArg device} | sed -n 's/ part$//p'); do
          label=$(blkid --probe --output value --match-tag PART_ENTRY_NAME "$part") || label=
          number=$(blkid --probe --output value --match-tag PART_ENTRY_NUMBER "$part") || number=
          case $label in ${lib.concatStringsSep " | " labels}) ours="$ours $number:$label" ;; esac
          ${each}
        done
        if ! ${isManaged}; then
          ${stop "${device} holds something else than what nix8s would put there (of nix8s it has:\${ours:- nothing}). It is not erased here: list data disks in the order in which they were laid out, take the disk out of install.disks.data, or ${giveUp}"}
        fi
      fi
    '';
}
