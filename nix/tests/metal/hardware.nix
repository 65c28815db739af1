# The hardware files of machines (`nix8s node hardware`): the file is the one that the program's own tests
# expect.
{ lib, t, ... }:
let
  first = checks: lib.findFirst (check: check != null) null checks;
  root = ../../../crates/nix8s-core/tests/found;
  found =
    given: (t.nix8s.fromDocument (t.document given) { inherit root; }).nixosConfigurations.c-m.config;
  installed = {
    member.install = {
      enable = false;
      disk = null;
    };
  };
  directory = hardwareConfig: { provisioning.nixos-anywhere = { inherit hardwareConfig; }; };
  refused = config: map (a: a.message) (builtins.filter (a: !a.assertion) config.assertions);
in
{
  "hardware/a machine that nix8s has not installed starts as it did" =
    let
      config = found installed;
      inherit (config) fileSystems;
    in
    first [
      (t.equal (refused config) [ ])
      (t.holds "a system" (config.system.build.toplevel.drvPath != ""))
      (t.equal fileSystems."/".device "/dev/disk/by-uuid/5b1c9f2e-0d4c-4a37-9d6e-2f1a7f3f8a10")
      (t.holds "all mount options" (
        lib.all (option: builtins.elem option fileSystems."/".options) [
          "subvol=root"
          "compress=zstd"
        ]
      ))
      (t.equal fileSystems."/persist".neededForBoot true)
      (t.equal (builtins.attrNames config.boot.initrd.luks.devices) [ "crypted" ])
      (t.equal config.boot.loader.systemd-boot.enable true)
      (t.equal config.boot.loader.grub.enable false)
      # Old generations would fill its boot partition.
      (t.equal config.boot.loader.systemd-boot.configurationLimit 10)
      (t.equal config.networking.useDHCP false)
    ];
  "hardware/the document decides about microcode" =
    let
      config = found (lib.recursiveUpdate installed { member.hardware.cpu.updateMicrocode = false; });
    in
    t.equal config.hardware.cpu.intel.updateMicrocode false;
  "hardware/nothing is read where it is switched off, or the directory is another one" = first (
    map (given: t.holds "it is not read" (refused (found (installed // directory given)) != [ ])) [
      false
      "./elsewhere"
    ]
  );
  # The message is tested in `refusals.rs`.
  "hardware/file systems from before are refused where nix8s lays out disks" = t.throws (
    (found { }).fileSystems."/".fsType
  );
}
