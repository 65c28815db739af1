# Gives the lab's server what nixpkgs would give it: programs on its disk, and an initrd with the drivers that the system lists.
{ config, lib, pkgs, ... }:
let
  inherit (config.boot) initrd;
  root = config.fileSystems."/";
in
{
  disko.devices.disk.main.content.partitions.root.content.postMountHook = ''
    if ! mountpoint --quiet /mnt/usr; then
      dd if=/dev/disk/by-id/virtio-medium of=/mnt/debian bs=16M iflag=direct oflag=direct status=none
      mkdir /mnt/usr
      mount --rbind /usr /mnt/usr
      /usr/share/packages/complete.sh /mnt
    fi
  '';
  system.build.initialRamdisk = lib.mkForce (
    pkgs.runCommand "initrd" { } ''
      mkdir $out
      /usr/local/bin/lab-initrd $out/initrd ${root.device} ${root.fsType} '${toString initrd.kernelModules}' '${toString initrd.availableKernelModules}'
    ''
  );
  # The lab has no artwork.
  boot.loader.grub.splashImage = null;
  # The server's clock counts instructions (power-on.sh), so a menu that polls the keyboard for five seconds would take four minutes.
  boot.loader.timeout = 0;
  # Debian's root has no auditctl.
  systemd.services.audit.enable = false;
  # nix8s gives a probe 20 seconds of real time, which are only enough if Kubernetes does not get half of the emulated processor.
  systemd.slices.user = {
    overrideStrategy = "asDropin";
    sliceConfig.CPUWeight = 2000;
  };
  systemd.services.sshd.serviceConfig.Slice = "user.slice";
  # These cost an emulated processor minutes.
  services.k3s.extraFlags = [
    "--disable-helm-controller"
    "--disable-network-policy"
    "--etcd-arg=log-level=error"
  ];
  boot.kernelParams = [
    # This controller is only for the firmware (power-on.sh).
    "module_blacklist=virtio_scsi"
    # The processor is emulated.
    "no_timer_check"
    "mitigations=off"
    "init_on_alloc=0"
    "norandmaps"
  ];
}
