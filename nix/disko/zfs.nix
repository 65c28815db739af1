# A ZFS pool on the rest of the system disk. The data disks are a separate pool, which an installation keeps:
# one disk alone, two as a mirror, more as raidz.
{
  lib,
  config,
  parts,
  ...
}:
let
  inherit (import ../lib/priority.nix { inherit lib; }) preferred;
in
lib.mkIf (parts.is "zfs") {
  disko.devices = {
    disk = {
      main = parts.mainDisk "zfs" (
        parts.body (
          parts.sealed "zfs" true {
            type = "zfs";
            pool = "nix8s";
          }
        )
      );
    }
    // parts.etcdDisk
    // parts.dataDisks parts.data (_: {
      type = "zfs";
      pool = "nix8sdata";
    });

    zpool =
      let
        pool = mode: datasets: {
          type = "zpool";
          inherit mode datasets;
          options.ashift = "12";
          rootFsOptions = {
            acltype = "posixacl";
            atime = "off";
            canmount = "off";
            compression = "lz4";
            mountpoint = "none";
            xattr = "sa";
          };
        };
        # Mounted by NixOS instead of ZFS, so that units can depend on the mounts.
        dataset = mountpoint: mountOptions: {
          type = "zfs_fs";
          inherit mountpoint mountOptions;
          options.mountpoint = "legacy";
        };
        disks = builtins.length parts.data;
      in
      {
        nix8s = pool "" (
          lib.mapAttrs (_: mountpoint: dataset mountpoint parts.root.mountOptions) {
            root = "/";
            nix = "/nix";
            var = "/var";
          }
        );
      }
      // lib.optionalAttrs (disks > 0) {
        nix8sdata =
          pool
            (
              if disks == 1 then
                ""
              else if disks == 2 then
                "mirror"
              else
                "raidz"
            )
            {
              data = dataset "/var/lib/nix8s-data" [ "nofail" ];
            }
          // {
            preCreateHook =
              parts.stops.unlessPool "nix8sdata" ''"$disko_devices_dir"/zfs_nix8sdata''
                "zpool import -N -f nix8sdata";
          };
      };
  };

  # By default, ZFS looks for device names with serial numbers, which virtual disks lack. The default stays if the user imports
  # other pools, whose disks may have no partition labels.
  boot.zfs.devNodes = lib.mkIf (config.boot.zfs.extraPools == [ ]) (
    preferred (if parts.encrypted then "/dev/mapper" else "/dev/disk/by-partlabel")
  );

  # Otherwise the import gives up after a minute, and typing the passphrase may take longer.
  boot.initrd.systemd.services.zfs-import-nix8s.after = lib.mkIf parts.encrypted [
    "cryptsetup.target"
  ];
}
