# Mirrors of two disks.
{ lib, t, ... }:
let
  disk = "/dev/disk/by-id/nvme-system";
  other = "/dev/disk/by-id/ata-other";
  install = install: { member = { inherit install; }; };
  laidOut = given: (t.config given).disko.devices;
  first = checks: lib.findFirst (check: check != null) null checks;
in
{
  "raid: each disk starts the machine alone" =
    let
      config = t.config (install {
        profile = "raid";
        disks.data = [ other ];
        swapSize = "4G";
      });
      grub = config.boot.loader.grub;
    in
    first [
      (t.equal (map (boot: [ boot.path ] ++ boot.devices) grub.mirroredBoots) [
        [
          "/boot"
          disk
        ]
        [
          "/boot-second"
          other
        ]
      ])
      (t.holds "as every firmware finds it" grub.efiInstallAsRemovable)
      (t.equal config.fileSystems."/".device "/dev/md/nix8s-root")
      (t.equal (map (swap: swap.device) config.swapDevices) [ "/dev/md/nix8s-swap" ])
      (t.holds "without the one" (builtins.elem "nofail" config.fileSystems."/boot".options))
      (t.holds "without the other" (builtins.elem "nofail" config.fileSystems."/boot-second".options))
      (t.holds "with an initrd that does not wait for both" (
        config.boot.initrd.systemd.units ? "initrd-nixos-activation.service"
      ))
      (t.holds "with a Linux that reads what installers write, or not at all" (
        lib.versionAtLeast config.boot.kernelPackages.kernel.version "6.19"
        || lib.hasInfix "which does not read arrays" config.disko.devices._legacyDestroy
      ))
    ];
  "raid: the other half goes with the first, and nothing else does" =
    let
      second =
        (laidOut (install {
          profile = "raid";
          disks.data = [ other ];
        })).disk.second;
    in
    first [
      (t.equal second.destroy false)
      (t.contains second._create "grep -q ':nix8s-root2$'")
      (t.contains second._create "lsblk --noheadings --raw --output PATH,TYPE ${other} | tac")
    ];
  "raid needs two disks" = t.refuses (install {
    profile = "raid";
  }) "clusters.c.members.m.install.disks.data: the profile raid mirrors";
  "raid and systemd-boot" = t.refuses {
    member.install = {
      profile = "raid";
      disks.data = [ other ];
    };
    member.boot.loader = "systemd-boot";
  } "boot.loader: systemd-boot is installed on one disk only";
}
