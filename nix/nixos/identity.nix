# The machine's identity. The first boot is recorded in the identity mark that the installation wrote, and the mark is copied to
# where an installer looks for it. An installer that finds no mark would treat the machine as new.
{
  lib,
  config,
  pkgs,
  cluster,
  ...
}:
let
  mark = "/var/lib/nix8s/identity.json";
  inherit (config.boot.loader.efi) efiSysMountPoint;
  isEsp =
    { mountPoint, fsType, ... }:
    if mountPoint == efiSysMountPoint then
      # Users who configure their own disks may omit the type.
      fsType == "vfat" || fsType == "auto"
    else
      fsType == "vfat"
      && lib.any (start: lib.hasPrefix start mountPoint) [
        "/boot"
        "/efi"
      ];
  all = builtins.filter isEsp (builtins.attrValues config.fileSystems);
  esps = map (fs: fs.mountPoint) all;
  # Automounts are not triggered for this.
  mounted = map (fs: fs.mountPoint) (builtins.filter (fs: !(builtins.elem "noauto" fs.options)) all);
in
{
  systemd.services.nix8s-identity = {
    description = "Who this machine is, where an installer finds it";
    wantedBy = [ "multi-user.target" ];
    after = [ "local-fs.target" ];
    # Kubernetes must not create data before the boot is recorded, because an installation that has never
    # booted may be erased without approval.
    before = (import ../distributions).${cluster.distribution}.units;
    unitConfig = {
      ConditionPathExists = mark;
      RequiresMountsFor = "/var/lib/nix8s";
    }
    // lib.optionalAttrs (mounted != [ ]) {
      # Optional mounts are not part of local-fs.target.
      WantsMountsFor = lib.concatStringsSep " " mounted;
    };
    path = [ pkgs.jq ];
    environment = {
      MARK = mark;
      ESPS = lib.concatStringsSep " " esps;
    };
    serviceConfig.Type = "oneshot";
    # Some commands in the script may fail. The script checks the important commands itself.
    script = "set +e\n" + builtins.readFile ./identity/note.sh;
  };
}
