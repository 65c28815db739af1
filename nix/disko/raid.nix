# Two disks, main and the first data disk, each of which can boot the machine alone: both have a boot
# partition, and root and swap are mirrored.
{
  lib,
  config,
  pkgs,
  parts,
  ...
}:
let
  inherit (import ../lib/priority.nix { inherit lib; }) preferred;
in
lib.mkIf (parts.is "raid" && parts.data != [ ]) (
  let
    inherit (config.nix8s) extensions;
    second = builtins.head parts.data;
    member = array: {
      type = "mdraid";
      name = "nix8s-${array}";
    };
    # If one of the disks has failed, the machine boots without it.
    optional = [
      "nofail"
      "x-systemd.device-timeout=30s"
    ];
    half = number: mountpoint: {
      "bios${number}" = parts.bios;
      "ESP${number}" = parts.esp mountpoint optional;
      "swap${number}" = if parts.swap == null then null else parts.swap // { content = member "swap"; };
      "root${number}" = parts.body (member "root");
    };
    array = content: {
      type = "mdadm";
      level = 1;
      inherit content;
    };
    grub = path: device: {
      inherit path;
      devices = [ (if parts.isX86 then device else "nodev") ];
      efiSysMountPoint = path;
    };
  in
  {
    disko.devices = {
      disk = {
        main = parts.system parts.main (half "" "/boot");
        second =
          let
            kept = parts.kept second (parts.stops.unlessHalf second) (half "2" "/boot-second");
          in
          kept
          // {
            # The second disk mirrors the first, so it is erased too. The kernel may have reassembled the old mirror.
            preCreateHook = kept.preCreateHook + parts.emptied second;
          };
      }
      // parts.etcdDisk
      // parts.dataDisks (builtins.tail parts.data) parts.mounted;

      mdadm = {
        nix8s-root = array (parts.sealed "root" true parts.root);
      }
      // lib.optionalAttrs (parts.swap != null) { nix8s-swap = array parts.swap.content; };
    };

    boot = {
      # Linux before 6.19 cannot read mirrors that 6.19 or later has created, and installers run such newer kernels
      # (`stops.unlessRead`). Machines that need out-of-tree modules keep the default kernel of the NixOS release.
      kernelPackages = lib.mkIf (
        lib.versionOlder pkgs.linuxPackages.kernel.version "6.19"
        && lib.versionAtLeast pkgs.linuxPackages_latest.kernel.version "6.19"
        && !(
          extensions.drbd.enable || extensions.gpu.enable || config.boot.supportedFilesystems.zfs or false
        )
      ) (preferred pkgs.linuxPackages_latest);
      # The scripted initrd waits for both disks. systemd is the default since 26.05, and 26.11 has removed the option.
      initrd.systemd.enable = lib.mkIf (lib.versionOlder lib.trivial.release "26.05") (preferred true);
      # Failures are reported in the journal.
      swraid.mdadmConf = "PROGRAM ${lib.getExe' pkgs.util-linux "logger"}";
      loader.grub = {
        # disko would generate one entry with both disks, for one boot partition.
        devices = lib.mkForce [ ];
        mirroredBoots = [
          (grub "/boot" parts.main)
          (grub "/boot-second" second)
        ];
        # Copies the identity mark to both disks, so that the machine is still recognised if either disk fails.
        extraInstallCommands = ''
          if [ -d /boot/EFI/nix8s ] && [ -d /boot-second/EFI ]; then
            ${lib.getExe' pkgs.coreutils "cp"} -rT /boot/EFI/nix8s /boot-second/EFI/nix8s
          fi
        '';
      };
    };
  }
)
