# Clusters and installations in virtual machines, as NixOS tests: they need KVM and a binary cache.
#
#   nix build .#vmTests.x86_64-linux.ha
{
  nixpkgs,
  disko,
  system,
  # Keys of the cluster in the test `kubeadm`.
  kubeadmSettings ? { },
}:
let
  inherit (nixpkgs) lib;
  pkgs = nixpkgs.legacyPackages.${system};
  nix8s = import ../../lib { inherit nixpkgs disko; };
  machine = import ../../lib/machine.nix { inherit nixpkgs disko lib; };
  run =
    test:
    let
      inherit
        ((import (nixpkgs + "/nixos/lib") { inherit lib; }).evalTest {
          imports = [ test ];
          hostPkgs = pkgs;
        })
        config
        ;
    in
    config.test
    // {
      inherit (config) nodes;
      script = config.testScriptString;
    };
  call =
    test:
    run (test {
      inherit
        lib
        pkgs
        nixpkgs
        nix8s
        machine
        ;
      describeCluster = import ./cluster.nix {
        inherit
          lib
          pkgs
          nix8s
          machine
          ;
      };
    });
in
{
  ha = call (import ./ha.nix);
  kubeadm = call (import ./kubeadm.nix kubeadmSettings);
}
# These tests start QEMU themselves, with the firmware of a PC.
// lib.optionalAttrs (system == "x86_64-linux") {
  installer = call (import ./installer.nix "grub");
  uefi = call (import ./installer.nix "systemd-boot");
  pxe = call (import ./pxe.nix);
}
