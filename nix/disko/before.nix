# Pre-flight checks: a problem that would stop the installation later stops it before any data is erased. The hooks of the layouts
# repeat these checks.
{
  lib,
  config,
  parts,
  ...
}:
let
  inherit (config.nix8s) install disko;

  inherit (parts) stops;

  isManaged = install != null && disko == null && install.disks.main != null;
  # The second disk of a mirror is erased together with the first.
  data = lib.filterAttrs (name: disk: !disk.destroy && name != "second") config.disko.devices.disk;
  devices = map (disk: disk.device) (builtins.attrValues data);

  # A name such as /dev/sda may have moved to a data disk.
  erased = builtins.filter (disk: disk.destroy) (builtins.attrValues config.disko.devices.disk);
  refuseDataDisk =
    { device, ... }:
    ''
      labels=$(lsblk --noheadings --raw --output PARTLABEL ${lib.escapeShellArg device})
      case $labels in *nix8s-data*)
        if ! ${stops.isGivenUp device}; then
          ${stops.stop "nothing was erased: ${device} is a data disk of nix8s. Name the disks by their /dev/disk/by-id paths"}
        fi ;;
      esac
    '';

  # The partitions of pools that are kept.
  members = lib.concatMapStrings (
    device:
    "${stops.isGivenUp device} || lsblk --noheadings --raw --output PATH ${lib.escapeShellArg device}; "
  ) devices;
  imported = "{ zpool import -N -f -o readonly=on nix8sdata && zpool export nix8sdata; }";

  looks = ''
    # nix8s: nothing was erased yet.
    (
    set -efu
    ${stops.unlessThere}
    ${stops.unlessStarts}
    ${stops.unlessRead}
    ${lib.concatMapStrings refuseDataDisk erased}
    ${stops.unlessAlone}
    ${stops.unlessWhole}
    ${lib.optionalString (config.disko.devices.disk ? second) (
      stops.unlessHalf config.disko.devices.disk.second.device
    )}
    ${lib.concatMapStrings stops.unlessData (builtins.attrNames data)}
    ${lib.optionalString parts.isEnrolled "${config.system.build.enrolDisks} --check"}
    ${lib.optionalString parts.encrypted (lib.concatMapStrings stops.unlessOpens devices)}
    ${lib.optionalString (config.disko.devices.zpool ? nix8sdata) (
      stops.unlessPool "nix8sdata" "<(${members})" imported
    )}
    )
    stopped=$?
    if [ "$stopped" != 0 ]; then exit "$stopped"; fi
  '';

  # An installer without the kernel module would fail only after disko has erased the disks.
  needsZfs = lib.optionalString (config.disko.devices.zpool != { }) ''
    if ! { [ -d /sys/module/zfs ] || PATH=$PATH:/run/current-system/sw/bin:/usr/sbin modprobe zfs; }; then
      ${stops.stop "nothing was erased: this installer has no ZFS. Boot the NixOS installer, or the image of 'nix8s iso build NODE'"}
    fi
  '';

  # Every disko script that erases disks begins with `_destroy` or `_legacyDestroy`, whatever the script is called.
  first = lib.mkOption { apply = script: needsZfs + lib.optionalString isManaged looks + script; };
in
{
  options.disko.devices = lib.mkOption {
    type = lib.types.submodule {
      options = {
        _destroy = first;
        _legacyDestroy = first;
      };
    };
  };
}
