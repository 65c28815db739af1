# The building blocks of layouts: partitions, file systems and disks. Partitions are labelled `nix8s-…`, which is how nix8s
# recognises its disks. They are also mounted by label, so the order in which the kernel finds disks does not matter.
{
  lib,
  config,
  cluster,
  node,
}:
let
  inherit (config.nix8s) install;
  inherit (config.nix8s.extensions) linstor;

  isX86 = lib.hasPrefix "x86_64" node.system;
  encrypted = install.encryption.enable;
  # Whether nix8s maintains the key slots (unlock.nix).
  isEnrolled = encrypted && install.encryption.unlock != null;
  # `rest` and `none` are values in the configuration.
  sized = size: if size == null || size == "rest" then null else size;

  share = if linstor == null then false else linstor.partitionFromRoot or false;

  stops = import ./stops.nix { inherit lib config node; };
in
rec {
  inherit
    isX86
    encrypted
    isEnrolled
    share
    stops
    ;
  inherit (install.disks) main etcd data;

  rootSize = sized install.rootSize;
  swapSize = if install.swapSize == "none" then null else install.swapSize;

  gpt = partitions: {
    type = "gpt";
    partitions = lib.mapAttrs (name: partition: { label = "nix8s-${name}"; } // partition) (
      lib.filterAttrs (_: partition: partition != null) partitions
    );
  };

  # A system disk: an installation erases it.
  system = device: partitions: {
    type = "disk";
    inherit device;
    preCreateHook = stops.unlessStarts + stops.unlessAlone;
    content = gpt partitions;
  };

  # A disk that an installation keeps. disko would write a partition table over a file system without one, and
  # would treat the first partition of another layout as its own.
  kept = device: unlessManaged: partitions: {
    type = "disk";
    inherit device;
    destroy = false;
    preCreateHook = ''
      if ${stops.isGivenUp device}; then
        ${emptied device}
      fi
      ${stops.unlessAlone}
      ${unlessManaged}
    '';
    content = gpt partitions;
  };

  # Wipes a disk. The devices on its partitions are released first, in reverse order, because lsblk prints each device after its
  # parent.
  emptied = device: ''
    lsblk --noheadings --raw --output PATH,TYPE ${device} | tac | while read -r path type; do
      # lsblk lists a device twice if it is on two partitions.
      if [ ! -b "$path" ]; then continue; fi
      case $type in
        crypt | lvm) dmsetup remove --retry "$path" ;;
        raid*) mdadm --stop "$path" ;;
        *)
          # lsblk does not show a mirror whose second disk is missing.
          for holder in $(ls "/sys/class/block/$(basename "$(realpath "$path")")/holders"); do
            case $holder in md*) mdadm --stop "/dev/$holder" ;; esac
          done
          wipefs --all --force "$path"
          ;;
      esac
    done
    udevadm settle
  '';

  # The BIOS boot partition, which holds GRUB's second stage.
  bios =
    if isX86 then
      {
        type = "EF02";
        size = "1M";
        priority = 100;
      }
    else
      null;

  esp = mountpoint: mountOptions: {
    type = "EF00";
    size = install.bootSize;
    priority = 200;
    content = {
      type = "filesystem";
      format = "vfat";
      inherit mountpoint;
      # The partition contains the random seed of systemd-boot.
      mountOptions = [ "umask=0077" ] ++ mountOptions;
    };
  };

  # Swap is encrypted with a new key at each boot, so that old content is unreadable.
  swap =
    if swapSize == null then
      null
    else
      {
        size = swapSize;
        priority = 300;
        content = {
          type = "swap";
          randomEncryption = true;
          mountOptions = [ "nofail" ];
        };
      };

  # The partition of the system itself: the rest of the disk, without the part for LINSTOR.
  body =
    content:
    if rootSize == null then
      rest content
    else
      {
        size = rootSize;
        priority = 400;
        inherit content;
      };

  # Like `body`, for a partition that contains more than the root file system: rootSize sets the partition's size only if LINSTOR
  # gets the rest.
  pool = content: if share == true then body content else rest content;
  rest = content: {
    size = "100%";
    priority = 9001;
    inherit content;
  };

  # This partition has no file system, because LINSTOR accepts only empty devices.
  linstorPartition =
    if share == false then
      null
    else if share == true then
      {
        size = "100%";
        priority = 9001;
      }
    else
      {
        size = share;
        priority = 350;
      };

  # Wraps `content` in LUKS if encryption is enabled. A device that is not needed for booting must not block the boot.
  sealed =
    name: needed: content:
    if !encrypted then
      content
    else
      {
        type = "luks";
        name = "nix8s-${name}";
        passwordFile = "/run/nix8s-disk.key";
        settings = {
          allowDiscards = true;
          crypttabExtraOpts = [
            "tpm2-device=auto"
          ]
          ++ lib.optional (!needed) "nofail"
          # By default, systemd gives up after three wrong keys, and the TPM and the cached key of another disk can use up all three
          # (systemd/systemd#38495). A disk that the boot needs is never given up, because only a reset would help then.
          ++ lib.optional isEnrolled "tries=${if needed then "0" else "10"}";
        };
        postCreateHook = lib.optionalString isEnrolled "${config.system.build.enrolDisks} /run/nix8s-recovery.key /run/nix8s-disk.key";
        inherit content;
      };

  filesystem = format: mountpoint: mountOptions: {
    type = "filesystem";
    inherit format mountpoint;
    mountOptions = if mountOptions == [ ] then [ "defaults" ] else mountOptions;
  };

  root = filesystem install.filesystem.type "/" install.filesystem.options;

  var = filesystem install.filesystem.type "/var" install.filesystem.options;

  # An additional mount, which may be missing without blocking the boot.
  optionalMount =
    mountpoint:
    filesystem install.filesystem.type mountpoint (
      install.filesystem.options
      ++ [
        "nofail"
        "x-systemd.device-timeout=30s"
      ]
    );

  # Protects existing content from being formatted. disko treats unreadable content as empty, and unencrypted content as
  # unformatted.
  keeping = content: content // { preCreateHook = stops.unlessSame content; };

  # The system disk, with the main partition that the layout supplies.
  mainDisk =
    name: partition:
    system main {
      inherit bios swap;
      ESP = esp "/boot" [ ];
      linstor = linstorPartition;
      ${name} = partition;
    };

  etcdFolder =
    {
      k3s = "/var/lib/rancher/k3s/server/db";
      kubeadm = "/var/lib/etcd";
      k0s = "/var/lib/k0s/etcd";
    }
    .${cluster.distribution};

  # XFS, because kubeadm needs an empty directory, and a new ext4 has lost+found.
  etcdDisk = lib.optionalAttrs (etcd != null) {
    etcd = system etcd {
      etcd = {
        size = "100%";
        content = sealed "etcd" false (
          filesystem "xfs" etcdFolder [
            "noatime"
            "nofail"
            "x-systemd.device-timeout=30s"
          ]
        );
      };
    };
  };

  # Lays out each data disk separately. `mounted` mounts the disks at /var/lib/nix8s-data/0 and so on.
  dataDisks =
    disks: content:
    lib.listToAttrs (
      lib.imap0 (
        index: device:
        let
          name = "data${toString index}";
        in
        lib.nameValuePair name (
          kept device (stops.unlessData name) {
            ${name} = {
              size = "100%";
              content = keeping (sealed name false (keeping (content index)));
            };
          }
        )
      ) disks
    );
  mounted = index: optionalMount "/var/lib/nix8s-data/${toString index}";

  # Whether this machine uses the profile.
  is = profile: config.nix8s.install != null && install.profile == profile && main != null;
}
