# Boots the installer for all machines over the network: it starts with 2 GB of memory, and refuses logins without a key.
{
  lib,
  pkgs,
  nixpkgs,
  nix8s,
  ...
}:
let
  outputs = nix8s.fromDocument {
    clusters.lab = {
      version = lib.versions.majorMinor pkgs.k3s.version;
      provisioner = "pxe";
      members.only = {
        name = "only";
        role = "control-plane";
        ip = "192.168.1.11";
        install.disk = "/dev/vda";
        stateVersion = lib.trivial.release;
      };
    };
  } { };
  installer =
    (outputs.nixosConfigurations.lab-discovery.extendModules {
      modules = [
        (nixpkgs + "/nixos/modules/testing/test-instrumentation.nix")
        # The instrumentation gives root an empty password, and the test checks that the image locks the account.
        { users.users.root.hashedPasswordFile = lib.mkForce null; }
      ];
    }).config.system.build;
  directory = pkgs.symlinkJoin {
    name = "nix8s-netboot";
    paths = [
      installer.netbootRamdisk
      installer.kernel
      installer.netbootIpxeScript
    ];
  };
in
{
  name = "nix8s-pxe";
  nodes = { };

  testScript = ''
    machine = create_machine(
        "${lib.getExe' pkgs.qemu_test "qemu-kvm"} -cpu max -m 2048 -smp 2 -boot order=n"
        + " -netdev user,id=net0,tftp=${directory}/,bootfile=netboot.ipxe -device virtio-net-pci,netdev=net0",
        name="machine",
    )
    # The driver stops only the machines under `nodes`.
    try:
        machine.start()
        machine.wait_for_unit("multi-user.target")
        machine.succeed("grep --extended-regexp '^VARIANT_ID=.?installer' /etc/os-release")
        machine.succeed("passwd --status root | grep '^root L'")
        machine.wait_for_unit("sshd.service")
        machine.succeed("sshd -T | grep --ignore-case 'passwordauthentication no'")
        # Network cards and disk controllers of servers have their firmware.
        machine.succeed("cd /run/current-system/firmware && ls -d bnx2x intel/ice qed rtl_nic ql2500_fw.bin*")
    finally:
        machine.release()
  '';
}
