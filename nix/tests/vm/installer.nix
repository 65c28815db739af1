# Installs a machine on an empty disk, with disko's script and nixos-install, and boots it to a Ready k3s node: GRUB with
# BIOS, and systemd-boot with UEFI.
loader:
{
  lib,
  pkgs,
  nixpkgs,
  nix8s,
  ...
}:
let
  ovmf = "${lib.getOutput "fd" pkgs.OVMF}/FV";
  firmware = lib.optionals (loader == "systemd-boot") [
    "-drive if=pflash,format=raw,unit=0,readonly=on,file=${ovmf}/OVMF_CODE.fd"
    "-drive if=pflash,format=raw,unit=1,readonly=on,file=${ovmf}/OVMF_VARS.fd"
  ];
  target =
    (nix8s.fromDocument
      {
        clusters.lab = {
          version = lib.versions.majorMinor pkgs.k3s.version;
          provisioner = "manual";
          members.only = {
            name = "only";
            role = "control-plane";
            # The address that QEMU's own DHCP server assigns.
            ip = "10.0.2.15";
            # The path of the disk for the installer; the installed machine uses partition names.
            install = {
              disk = "/dev/vdb";
              profile = "simple";
              bootSize = "512M";
            };
            boot = { inherit loader; };
            stateVersion = lib.trivial.release;
          };
        };
      }
      {
        modules = [
          {
            # The connection between the test and the machine.
            nix8s.clusters.lab.members.only.nixosModules = [
              (nixpkgs + "/nixos/modules/testing/test-instrumentation.nix")
            ];
          }
        ];
      }
    ).nixosConfigurations.only.config.system.build;
in
{
  name = "nix8s-installer-${loader}";

  nodes.installer = {
    virtualisation = {
      cores = 2;
      memorySize = 2048;
      emptyDiskImages = [ 16384 ];
      qemu.options = firmware;
      writableStore = true;
      additionalPaths = [
        target.toplevel
        target.diskoScript
      ];
    };
    system.extraDependencies = [
      target.toplevel
      target.diskoScript
    ];
    nix.settings.substituters = lib.mkForce [ ];
  };

  testScript = ''
    installer.start()
    installer.wait_for_unit("multi-user.target")
    installer.succeed("${target.diskoScript}")
    installer.succeed("findmnt /mnt && findmnt /mnt/boot")
    installer.succeed("nixos-install --no-root-passwd --no-channel-copy --system ${target.toplevel}")
    # The files that nixos-anywhere copies.
    mark = '{"cluster":"lab","machine":"only","installation":"first","booted":false}'
    installer.succeed(f"echo '{mark}' | install -D -m 0644 /dev/stdin /mnt/var/lib/nix8s/identity.json")
    installer.succeed("umount --recursive /mnt")
    disk = installer.state_dir / "empty0.qcow2"
    installer.shutdown()

    only = create_machine(
        "${lib.getExe' pkgs.qemu_test "qemu-kvm"} -cpu max -m 2048 -smp 2 ${toString firmware}"
        + f" -drive file={disk},if=virtio,werror=report -nic user,model=virtio-net-pci",
        name="only",
    )
    # The driver stops only the machines under `nodes`.
    try:
        only.start()
        only.wait_for_unit("multi-user.target")
        only.succeed("[ $(uname --nodename) = only ]")
        only.${if loader == "systemd-boot" then "succeed" else "fail"}("[ -d /sys/firmware/efi ]")
        only.succeed("findmnt --noheadings --output SOURCE / | grep vda")
        only.succeed("ls /dev/disk/by-partlabel/nix8s-root /dev/disk/by-partlabel/nix8s-ESP")
        only.succeed("jq --exit-status .parts /etc/nix8s/system.json")
        # An installer that boots here later can identify the machine.
        started = mark.replace("false", "true")
        for file in ["/var/lib/nix8s/identity.json", "/boot/EFI/nix8s/identity.json"]:
            only.succeed(f"[ \"$(cat {file})\" = '{started}' ]")
        only.succeed("[ $(stat --format=%a /var/lib/nix8s/identity.json) = 644 ]")

        # k3s waits for the files that nix8s writes when the machine may initialise the cluster.
        only.fail("systemctl is-active k3s.service")
        only.succeed("install -d -m 0700 /var/lib/nix8s/secrets")
        for token in ["token", "agent-token"]:
            only.succeed(f"(umask 077; echo the-{token} >/var/lib/nix8s/secrets/{token})")
        only.succeed("echo 'cluster-init: true' >/var/lib/nix8s/next && mv /var/lib/nix8s/next /var/lib/nix8s/k3s.yaml")
        only.wait_until_succeeds("k3s kubectl wait --for=condition=Ready node/only --timeout=10s")
    finally:
        only.release()
  '';
}
