# Unlocks encrypted disks at boot. The key is on the machine only while disko formats the disks, and only in memory. At boot, the
# key is typed at a console and then tried on the other disks too, or comes from the method that unlock.nix sets up.
{
  lib,
  config,
  utils,
  ...
}:
let
  inherit (config.nix8s) install;

  # Disks that are not needed for booting. Nothing waits for them, and after the initrd nothing asks for their
  # key.
  optional = lib.filterAttrs (
    _: device: builtins.elem "nofail" device.crypttabExtraOpts
  ) config.boot.initrd.luks.devices;
in
{
  config = lib.mkIf (install != null && install.encryption.enable) {
    # The scripted initrd does not support TPMs. systemd is the default since 26.05, and 26.11 has removed the option.
    boot.initrd.systemd.enable = lib.mkIf (lib.versionOlder lib.trivial.release "26.05") true;

    # Only an ordering dependency: a missing disk delays the boot until its timeout, but does not stop the boot.
    boot.initrd.systemd.services.initrd-cleanup.after = map (
      name: "systemd-cryptsetup@${utils.escapeSystemdPath name}.service"
    ) (builtins.attrNames optional);
  };
}
