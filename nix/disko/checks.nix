# Rejects configurations that no layout supports. Each message names the configuration key.
{
  lib,
  config,
  node,
  ...
}:
let
  inherit (config.nix8s) install disko extensions;
  inherit (install) disks;
  profile = if install == null then "custom" else install.profile;
  inherit (lib) optional;

  path = "clusters.${node.cluster}.members.${node.member}";
  refuse = when: text: {
    assertion = !when;
    message = "${path}.${text}";
  };

  share = if extensions.linstor == null then false else extensions.linstor.partitionFromRoot or false;
  isManaged = install != null && disko == null && disks.main != null;
  isBlank = size: size == null || size == "rest" || size == "none";

  managed =
    optional (disks.main != null) disks.main ++ optional (disks.etcd != null) disks.etcd ++ disks.data;
  customs =
    if disko == null then
      [ ]
    else
      lib.mapAttrsToList (_: disk: disk.device or "") (disko.devices.disk or { });
  linstor = extensions.linstor;
  bare = {
    "extensions.linstor.disk" = optional (linstor != null && linstor.disk or null != null) linstor.disk;
    "extensions.linstor.disks" = if linstor == null then [ ] else linstor.disks or [ ];
    "extensions.drbd.devices" = extensions.drbd.devices;
  };
  laidOut = (if install == null then [ ] else managed) ++ customs;

  # The kernel numbers disks in the order in which they answer.
  isKernelName = device: builtins.match "/dev/(sd|nvme|vd|hd|xvd|mmcblk)[^/]*" device != null;

  # The devices in the configuration. The user has approved erasing exactly these disks, so NixOS modules may not add or change any
  # disk.
  document =
    if node.disko != null then
      let
        all = builtins.attrValues (node.disko.devices.disk or { });
        devices =
          destroy:
          map (disk: disk.device or "") (builtins.filter (disk: disk.destroy or true == destroy) all);
      in
      {
        key = "disko";
        erased = devices true;
        kept = devices false;
      }
    else
      {
        key = "install.disks";
        erased = optional (named.main != null) named.main ++ optional (named.etcd != null) named.etcd;
        kept = named.data;
      };
  named =
    if node.install != null && node.install.disks.main != null then
      node.install.disks
    else
      {
        main = null;
        etcd = null;
        data = [ ];
      };
  made =
    destroy:
    map (disk: disk.device) (
      builtins.filter (disk: disk.destroy == destroy) (builtins.attrValues config.disko.devices.disk)
    );
  # This also finds a device that is listed twice.
  differs = one: other: lib.sort lib.lessThan one != lib.sort lib.lessThan other;
  # Images and disko's virtual machines have disks of their own, and a refused layout has none.
  isLaidOut = !config.disko.testMode && config.disko.devices.disk != { };
  list = devices: if devices == [ ] then "none" else lib.concatStringsSep ", " devices;

  # Linux removed these options of XFS in 4.19.
  barriers = builtins.filter (option: option == "barrier" || option == "nobarrier") (
    install.filesystem.options
  );
in
{
  assertions =
    lib.concatLists (
      lib.mapAttrsToList (
        key:
        map (
          device:
          refuse (builtins.elem device laidOut) "${key}: ${device} is also used for the system, and LINSTOR needs whole, empty disks. Remove it from one of the two."
        )
      ) bare
    )
    ++ [
      (refuse (share != false && !isManaged)
        "extensions.linstor.partitionFromRoot: nix8s does not partition this disk. Create a partition yourself, and set extensions.linstor.disks to it."
      )
    ]
    ++ lib.optionals isLaidOut [
      (refuse (differs (made true) document.erased) "${document.key}: the configuration erases ${list document.erased}, but NixOS modules erase ${list (made true)}. You confirm which disks are erased from the configuration, so set them there, under install.disks or disko.")
      (refuse (differs (made false) document.kept) "${document.key}: the configuration keeps the data on ${list document.kept}, but NixOS modules keep ${list (made false)}. You confirm which disks are kept from the configuration, so set them there, under install.disks or disko.")
      # With `raid`, the first data disk is erased together with the system disk.
      (refuse ((profile == "raid") != (node.install.profile or null == "raid"))
        "install.profile: the configuration has ${node.install.profile or "none"}, but NixOS modules have ${profile}. The profile raid erases other disks, so set it in the configuration."
      )
    ]
    ++ lib.optionals (install != null && disko != null) [
      (refuse (managed != [ ]) "install.disks: disko already describes the disks. Remove one of the two.")
      (refuse (
        !isBlank install.swapSize
      ) "install.swapSize: disko describes the disks. Configure swap there.")
      (refuse (!isBlank install.rootSize) "install.rootSize: disko describes the disks. Set it there.")
      (refuse install.encryption.enable "install.encryption: disko describes the disks. Use its type luks, with passwordFile = \"/run/nix8s-disk.key\".")
    ]
    ++ lib.optionals isManaged [
      (refuse (
        profile == "custom"
      ) "install.profile: custom needs your own disk layout. Set it under disko.")
      (refuse (
        profile == "raid" && disks.data == [ ]
      ) "install.disks.data: the profile raid mirrors disks.main to a second disk. Set it here.")
      (refuse (profile == "raid" && node.boot.loader == "systemd-boot")
        "boot.loader: systemd-boot is installed on one disk only, so the machine could not boot if that disk of the mirror failed. Remove it, or set grub."
      )
      (refuse (
        profile == "etcd-optimized" && disks.etcd == null
      ) "install.disks.etcd: the profile etcd-optimized needs a separate disk for etcd. Set it here.")
      (refuse (
        profile == "zfs" && install.filesystem.type != "ext4"
      ) "install.filesystem.type: the profile zfs always uses ZFS. Remove it.")
      (refuse (share != false && profile == "raid")
        "extensions.linstor.partitionFromRoot: the profile raid mirrors its disks and leaves no space for LINSTOR. Set extensions.linstor.disks."
      )
      (refuse (share != false && profile == "thin")
        "extensions.linstor.partitionFromRoot: with the profile thin, LINSTOR uses the thin pool vg0/thinpool. Remove it."
      )
      (refuse
        (
          share == true
          && builtins.elem profile [
            "simple"
            "etcd-optimized"
            "lvm"
            "zfs"
          ]
          && isBlank install.rootSize
        )
        "extensions.linstor.partitionFromRoot: the partition gets the space that the root file system leaves. Set install.rootSize, or the partition's size here."
      )
      (refuse (install.filesystem.type == "xfs" && barriers != [ ])
        "install.filesystem.options: XFS has had no option ${lib.concatStringsSep ", " barriers} since Linux 4.19: mounting fails. Remove it."
      )
      (refuse
        (
          install.encryption.enable
          && install.encryption.keyFile == null
          && builtins.elem install.encryption.unlock [
            null
            "console"
          ]
        )
        "install.encryption.keyFile: encrypted disks need a key file. Set its path; you can also type its content at the machine's console."
      )
    ];

  warnings =
    let
      # If a virtual machine has only one disk, the kernel name of that disk is stable.
      isAlone =
        builtins.length managed == 1
        && builtins.elem node.provisioner [
          "lima"
          "terraform"
        ];
      byKernel = builtins.filter isKernelName (if isManaged && !isAlone then managed else [ ]);
    in
    optional (byKernel != [ ])
      "${path}.install.disks: ${lib.concatStringsSep ", " byKernel} may be another disk after the next boot. Use names under /dev/disk/by-id/."
    ++
      optional (isManaged && disks.etcd != null && node.role != "control-plane")
        "${path}.install.disks.etcd: ${disks.etcd} is prepared for etcd, but this machine is not a control plane";
}
