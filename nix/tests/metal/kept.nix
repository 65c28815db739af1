# What an installation keeps, and what stops it before data is lost: tested in the scripts that disko
# generates.
{
  lib,
  t,
  nixpkgs,
  ...
}:
let
  disk = "/dev/disk/by-id/nvme-system";
  other = "/dev/disk/by-id/ata-other";
  encryption = {
    enable = true;
    keyFile = "./keys/disk";
  };
  on = install: t.config { member = { inherit install; }; };
  data = more: on (more // { disks.data = [ other ]; });
  first = checks: lib.findFirst (check: check != null) null checks;

  more = {
    type = "disk";
    device = other;
    content = {
      type = "filesystem";
      format = "ext4";
      mountpoint = "/more";
    };
  };

  # Whether one text comes before the other.
  before =
    text: one: other:
    let
      halves = lib.splitString other text;
    in
    if builtins.length halves < 2 then
      "${builtins.toJSON other} is not there"
    else
      t.contains (builtins.head halves) one;

  types = {
    simple = "ext4";
    lvm = "LVM2_member";
    zfs = "zfs_member";
    thin = "ext4";
  };
in
lib.concatMapAttrs (profile: plain: {
  "kept/Kubernetes waits for a data disk, and starts without it: ${profile}" =
    let
      config = data { inherit profile encryption; };
      inherit (config.systemd.services) k3s nix8s-data-disks;
    in
    first [
      (t.contains (toString nix8s-data-disks.after) "var-lib-nix8s\\x2ddata")
      (t.contains (toString nix8s-data-disks.before) "k3s.service")
      (t.lacks (toString k3s.unitConfig.RequiresMountsFor or "") "nix8s-data")
      (t.equal ((toString config.environment.etc."nix8s/add-data-disk".source or "") == "") (
        profile == "zfs"
      ))
    ];
  "kept/a data disk holds what it is to hold, or nothing: ${profile}" =
    let
      create = (data { inherit profile; }).disko.devices.disk.data0._create;
      sealed = (data { inherit profile encryption; }).disko.devices.disk.data0._create;
    in
    first [
      (t.contains create ''[ "$type" != "${plain}" ]'')
      (t.lacks create "crypto_LUKS")
      (before create ''[ "$type" != "${plain}" ]'' "sgdisk --clear")
      (before sealed ''[ "$type" != "crypto_LUKS" ]'' "sgdisk --clear")
      # And again with the content after decryption.
      (before (lib.last (lib.splitString "# luks " sealed)) ''[ "$type" != "crypto_LUKS" ]'' "luksFormat")
    ];
}) types
// {
  "kept/what cannot be read is not empty" =
    let
      create = (data { }).disko.devices.disk.data0._create;
    in
    first [
      (t.contains create "--match-tag TYPE --match-tag PTTYPE")
      (before create "if [ ! -b \"${other}\" ]; then" "sgdisk --clear")
      (before create ''if [ "$failed" != 0 ] && [ "$failed" != 2 ]; then'' "sgdisk --clear")
      (before (lib.last (
        lib.splitString "# filesystem " create
      )) ''[ "$type" != "$format" ]'' "mkfs.ext4")
    ];
  "kept/the volume of data disks is not formatted again" =
    let
      create = (data { profile = "lvm"; }).disko.devices.lvm_vg.nix8sdata._create;
    in
    before (lib.last (lib.splitString "# filesystem " create)) ''[ "$type" != "$format" ]'' "mkfs.ext4";
  "kept/another layout of a file system is another type" =
    t.contains
      (data {
        filesystem.type = "xfs";
      }).disko.devices.disk.data0._create
      ''[ "$type" != "xfs" ]'';

  "kept/the partition has the name and the number of its place in the list" =
    let
      devices =
        (on {
          disks.data = [
            other
            "/dev/disk/by-id/ata-third"
          ];
        }).disko.devices;
    in
    first [
      (t.contains devices.disk.data0._create ''[ "$ours" = ' 1:nix8s-data0' ]'')
      (t.contains devices.disk.data1._create ''[ "$ours" = ' 1:nix8s-data1' ]'')
      (t.contains devices.disk.data0._create "--erase c-m:all")
    ];
  "kept/a module may put something else on a data disk" =
    let
      config = t.config {
        member = {
          install.disks.data = [ other ];
          nixosModules = [
            {
              disko.devices.disk.data0.content.partitions = {
                scratch.size = "10G";
                data0.content.format = lib.mkForce "xfs";
              };
            }
          ];
        };
      };
      create = config.disko.devices.disk.data0._create;
    in
    first [
      (t.contains create ''[ "$ours" = ' 1:disk-data0-scratch 2:nix8s-data0' ]'')
      (t.contains create ''[ "$type" != "xfs" ]'')
      (t.lacks create ''[ "$type" != "ext4" ]'')
    ];
  "kept/what was given up is not looked at" =
    let
      create = (data { }).disko.devices.disk.data0._create;
    in
    first [
      (t.contains create "if ! grep -qxF ${other} /run/nix8s-given-up")
      (before create "wipefs --all" "ours=")
    ];
  "kept/the system's disk is not asked what it holds" =
    t.lacks (data { }).disko.devices.disk.main._create
      ''"$type"'';

  "erased/a module names another disk" =
    t.refuses
      {
        member.nixosModules = [ { nix8s.install.disks.main = other; } ];
      }
      "clusters.c.members.m.install.disks: the configuration erases ${disk}, but NixOS modules erase ${other}";
  "erased/a module has one disk more" = t.refuses {
    member.nixos.disko.devices.disk = { inherit more; };
  } "install.disks: the configuration erases ${disk}, but NixOS modules erase ${disk}, ${other}";
  "erased/a module has a disk for data erased" = t.refuses {
    member = {
      install.disks.data = [ other ];
      nixosModules = [ { disko.devices.disk.data0.destroy = lib.mkForce true; } ];
    };
  } "install.disks: the configuration erases ${disk}, but NixOS modules erase ${other}, ${disk}";
  "erased/a module has one disk more to keep" = t.refuses {
    member.nixos.disko.devices.disk.more = more // {
      destroy = false;
    };
  } "install.disks: the configuration keeps the data on none, but NixOS modules keep ${other}";
  "erased/a module lays out what the document leaves alone" = t.refuses {
    member = {
      install.enable = false;
      nixosModules = [ { nix8s.disko.devices.disk.main = t.ownDisk other; } ];
    };
  } "install.disks: the configuration erases none, but NixOS modules erase ${other}";
  "erased/a module has another layout of one's own" = t.refuses {
    member = {
      install = null;
      disko.devices.disk.main = t.ownDisk disk;
      nixosModules = [ { disko.devices.disk.main.device = lib.mkForce other; } ];
    };
  } "clusters.c.members.m.disko: the configuration erases ${disk}, but NixOS modules erase ${other}";
  "erased/a module makes a mirror" = t.refuses {
    member = {
      install.disks.data = [ other ];
      nixosModules = [ { nix8s.install.profile = "raid"; } ];
    };
  } "install.profile: the configuration has simple, but NixOS modules have raid";
  "erased/a layout of one's own may keep a disk" = t.equal (t.refusals {
    member = {
      install = null;
      disko.devices.disk = {
        main = t.ownDisk disk;
        more = {
          type = "disk";
          device = other;
          destroy = false;
          content = {
            type = "filesystem";
            format = "ext4";
            mountpoint = "/more";
          };
        };
      };
    };
  }) [ ];
  "erased/sizes and file systems are a module's to change" = t.equal (t.refusals {
    member.nixosModules = [
      {
        nix8s.install = {
          rootSize = "20G";
          filesystem.type = "xfs";
        };
      }
    ];
  }) [ ];

  "alone/an older installation on a disk that is not configured stops this one" =
    let
      create = name: given: (data given).disko.devices.disk.${name}._create;
      simple = create "main" { };
    in
    first [
      (t.contains simple "grep -xE 'PART_ENTRY_NAME=(nix8s-data0|nix8s-ESP|nix8s-bios|nix8s-root)'")
      (t.contains simple "lsblk --noheadings --raw --output PATH ${other} ${disk}")
      (before simple "wipefs --all" "sgdisk --clear")
      (before (create "data0" { }) "PART_ENTRY_NAME=(" "sgdisk --clear")
      (t.lacks simple "pvs ")
      (t.lacks simple "zfs_member")
      (t.contains (create "main" { profile = "lvm"; }) "nix8s | nix8sdata)")
      (t.contains (create "main" { profile = "thin"; }) "vg0)")
      (t.contains (create "main" { profile = "zfs"; }) "TYPE=zfs_member")
      (t.contains (create "main" { profile = "zfs"; }) "'LABEL=(nix8s|nix8sdata)'")
      (t.contains (create "main" { profile = "raid"; }) "'LABEL=([^:]*:)?(nix8s-root)'")
    ];
  "alone/LINSTOR's disks may have groups of their own" =
    t.lacks
      (t.config {
        member = {
          install.profile = "lvm";
          extensions.linstor.disks = [ other ];
        };
      }).disko.devices.disk.main._create
      "vg0";

  "kept/a pool with too few of its disks is not created again" =
    let
      pool = given: (data (given // { profile = "zfs"; })).disko.devices.zpool;
      create = (pool { }).nix8sdata._create;
    in
    first [
      (before create "! zpool import -N -f nix8sdata; then" "zpool create -f")
      (before create ''if [ "$type" = zfs_member ]; then member=$path; fi'' "zpool create -f")
      (t.contains create ''done < "$disko_devices_dir"/zfs_nix8sdata'')
      (before (pool { inherit encryption; }).nix8sdata._create "cannot be imported" "zpool create -f")
      # By then the system's own pool was deleted.
      (t.lacks (pool { }).nix8s._create "cannot be imported")
    ];

  "before/every script that erases looks first" =
    let
      config = data { inherit encryption; };
      # As strings.
      scripts = config.disko.devices._scripts {
        pkgs = nixpkgs.legacyPackages.x86_64-linux // {
          writers.makeScriptWriter =
            _: _: text:
            text;
        };
      };
      erasing = lib.filterAttrs (_: lib.hasInfix "disk-deactivate") scripts;
      looked = lib.filterAttrs (
        _: text:
        let
          lines = builtins.filter (line: line != "" && !lib.hasPrefix "export PATH=" line) (
            lib.splitString "\n" text
          );
        in
        builtins.head lines == "# nix8s: nothing was erased yet."
      ) scripts;
    in
    first [
      (t.equal (builtins.attrNames looked) (builtins.attrNames erasing))
      (t.equal
        (map (name: erasing ? ${name}) [
          "diskoScript"
          "diskoScriptNoDeps"
          "destroyFormatMount"
        ])
        [
          true
          true
          true
        ]
      )
      (before scripts.diskoScriptNoDeps ''if [ "$stopped" != 0 ]; then exit "$stopped"; fi'' "umount")
      (before scripts.diskoScriptNoDeps ''if [ "$stopped" != 0 ]; then exit "$stopped"; fi''
        "disk-deactivate"
      )
    ];
  "before/all that can stop an installation is looked at" =
    let
      looks =
        given: builtins.head (lib.splitString "stopped=$?" (data given).disko.devices._legacyDestroy);
      simple = looks { };
      sealed = looks { inherit encryption; };
      zfs = looks { profile = "zfs"; };
    in
    first [
      (t.contains simple "for path in ${other} ${disk}; do")
      (t.contains simple "uniq -d")
      (t.contains simple "/sys/firmware/efi")
      (t.contains simple "PART_ENTRY_NAME=(")
      (t.contains simple "pvs --noheadings --options vg_name,pv_name")
      (t.contains simple ''[ "$ours" = ' 1:nix8s-data0' ]'')
      (t.contains simple ''[ "$type" != "ext4" ]'')
      (t.lacks simple "cryptsetup")
      (t.contains sealed ''[ "$type" != "crypto_LUKS" ]'')
      (t.contains sealed "(set +x; printf %s \"$(cat /run/nix8s-disk.key)\") | cryptsetup open --test-passphrase --key-file -")
      (t.contains zfs "zpool import -N -f -o readonly=on nix8sdata && zpool export nix8sdata")
      (t.contains zfs "grep -qxF ${other} /run/nix8s-given-up 2>/dev/null || lsblk")
      (t.contains (looks { profile = "raid"; }) "grep -q ':nix8s-root2$'")
      # These checks change nothing.
      (t.lacks (simple + sealed + zfs) "wipefs --all --force")
    ];
  "before/GRUB starts by a BIOS too" =
    t.lacks
      (t.config {
        member.boot.loader = "grub";
      }).disko.devices._legacyDestroy
      "/sys/firmware/efi";
  "before/a layout of one's own is erased as disko does" =
    t.lacks
      (t.config {
        member = {
          install = null;
          disko.devices.disk.main = t.ownDisk disk;
        };
      }).disko.devices._legacyDestroy
      "nix8s";
}
