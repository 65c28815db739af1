# Unlocking encrypted disks at boot. The key itself is on the machine only while disko formats, in memory. At
# boot it is typed at a console (the other disks are tried with the same key), or comes from the method that
# unlock.nix sets up.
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
    # The scripted initrd does not support TPMs.
    boot.initrd.systemd.enable = true;

    # Only the order is set: a missing disk delays the boot until its timeout, but does not stop it.
    boot.initrd.systemd.services.initrd-cleanup.after = map (
      name: "systemd-cryptsetup@${utils.escapeSystemdPath name}.service"
    ) (builtins.attrNames optional);
  };
}
