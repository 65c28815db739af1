# Gives the rack's server the units and the configuration of NixOS's systemd initrd, with all of Debian's programs.
{ config, lib, pkgs, ... }:
let
  inherit (config.boot.initrd) systemd;
  isDebians = path: builtins.match "/(init|bin|sbin|lib|etc/udev|etc/modprobe.d)(/.*)?" path != null;
  contents = builtins.filter (file: file.enable && !isDebians file.target) (builtins.attrValues systemd.contents);
  tree = pkgs.runCommand "stage1" { } ''
    mkdir $out
    ${lib.concatMapStrings (file: "mkdir -p $out${dirOf file.target}; ln -s ${file.source} $out${file.target}\n") contents}
  '';
in
{
  disko.devices.disk.main.content.partitions.root.content.content.postMountHook = ''
    if ! mountpoint --quiet /mnt/usr; then
      mkdir /mnt/usr
      mount --rbind /usr /mnt/usr
      /usr/share/packages/complete.sh /mnt
    fi
  '';
  system.build.initialRamdisk = lib.mkForce (
    pkgs.runCommand "initrd" { } ''
      mkdir -p $out more/stage1/nix/store
      /usr/local/bin/lab-initrd $out/initrd none none "" "virtio_pci virtio_blk"
      cp /usr/local/bin/lab-rack-init more/init
      cp -rP --no-preserve=mode ${tree}/. more/stage1/
      cp -a $(cat ${pkgs.closureInfo { rootPaths = [ tree ]; }}/store-paths) more/stage1/nix/store/
      (cd more && find . | cpio --quiet --create --format=newc --owner=0:0) >> $out/initrd
    ''
  );
  # The script of NixOS needs bsdtar.
  system.build.initialRamdiskSecretAppender = lib.mkForce (
    pkgs.writeShellScriptBin "append-initrd-secrets" ''
      set -e
      PATH=/usr/bin
      cd "$(mktemp -d)"
      ${lib.concatStrings (lib.mapAttrsToList (to: from: "install -Dm600 ${from} .initrd-secrets${to}\n") config.boot.initrd.secrets)}
      find . -mindepth 1 | cpio --quiet --create --format=newc >> "$1"
      rm -r "$PWD"
    ''
  );
  boot.initrd.systemd.services.lab-usr = {
    requiredBy = [ "initrd-fs.target" ];
    before = [ "initrd-fs.target" ];
    after = [ "sysroot.mount" ];
    unitConfig.DefaultDependencies = false;
    serviceConfig = {
      Type = "oneshot";
      RemainAfterExit = true;
      ExecStart = "/bin/mount --bind /usr /sysroot/usr";
    };
  };
  # Debian's root has no auditctl.
  systemd.services.audit.enable = false;
  # The processor is emulated.
  boot.kernelParams = [
    "no_timer_check"
    "mitigations=off"
    "init_on_alloc=0"
    "norandmaps"
    "systemd.default_device_timeout_sec=600"
    "systemd.default_timeout_start_sec=600"
  ];
}
