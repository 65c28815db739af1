# Prevents a switch to a system whose root device does not exist on this machine, because that system would not boot. This happens
# if another tool has partitioned the machine.
{
  lib,
  config,
  options,
  node,
  parts,
  ...
}:
let
  devices = lib.unique (
    map (fs: fs.device) (
      builtins.filter (fs: fs.mountPoint == "/" && fs.device != null && lib.hasPrefix "/dev/" fs.device) (
        builtins.attrValues config.fileSystems
      )
    )
  );

  check =
    parts.stops.unlessRead
    + lib.concatMapStrings (device: ''
      if [ ! -e ${lib.escapeShellArg device} ]; then
        echo "${device}, the root file system of this system, is not on this machine: its disks were laid out by something else than clusters.${node.cluster}.members.${node.member}.install. Describe them there, or under disko as they are" >&2
        exit 1
      fi
    '') devices;
in
{
  # Available from 25.05 on. NixOS before 26.11 treats an empty check as a syntax error.
  config = lib.optionalAttrs (options.system ? preSwitchChecks) {
    system.preSwitchChecks = lib.mkIf (check != "") { nix8s = check; };
  };
}
