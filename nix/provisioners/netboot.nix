# An image for booting over the network: kernel, initrd and iPXE script
# (`system.build.{kernel,netbootRamdisk,netbootIpxeScript}`). It does not use netboot-minimal.nix of nixpkgs,
# which allows logins without a password at the console.
{
  lib,
  config,
  pkgs,
  modulesPath,
  nix8sPackage,
  nix8sOthers,
  ...
}:
let
  inherit (import ../lib/priority.nix { inherit lib; }) preferred;
  # iPXE for this architecture, with the file names that the boot server looks for. `snponly.efi` uses the firmware's network
  # driver, because the drivers in `ipxe.efi` hang on some cards (siderolabs/sidero#447).
  ipxe = target: pkgs.ipxe.override { additionalTargets."${target}/snponly.efi" = null; };
  loaders =
    if pkgs.stdenv.hostPlatform.isx86 then
      {
        "undionly.kpxe" = "${ipxe "bin-x86_64-efi"}/undionly.kpxe";
        "snponly.efi" = "${ipxe "bin-x86_64-efi"}/snponly.efi";
      }
    else
      { "arm64/snponly.efi" = "${ipxe "bin-arm64-efi"}/snponly.efi"; };
in
{
  imports = [
    "${modulesPath}/installer/netboot/netboot.nix"
    "${modulesPath}/profiles/minimal.nix"
    ./image.nix
  ];

  systemd.services = {
    # The boot server passes the SSH key that nix8s logs in with as a kernel argument.
    nix8s-keys = {
      description = "SSH keys of the boot server";
      wantedBy = [ "multi-user.target" ];
      before = [ "sshd.service" ];
      serviceConfig.Type = "oneshot";
      script = ''
        for word in $(cat /proc/cmdline); do
          case $word in
            nix8s.key=*) echo "ssh-ed25519 ''${word#nix8s.key=}" ;;
          esac
        done > /etc/ssh/nix8s_authorized_keys
      '';
    };
  }
  // lib.optionalAttrs (nix8sPackage != null) {
    # The boot server knows the host key before any program connects.
    nix8s-discover = {
      wants = [ "sshd-keygen.service" ];
      after = [ "sshd-keygen.service" ];
      before = [ "sshd.service" ];
    };
  };

  _module.args.nix8sOthers = lib.mkDefault { };

  system.build.nix8sLoaders =
    lib.concatMapAttrs (_: image: image.config.system.build.nix8sLoaders) nix8sOthers // loaders;
  # The boot files in the layout that `nix8s pxe serve` expects, which `nix8s pxe images` builds. `nix8sOthers` has the same image
  # for other architectures.
  system.build.nix8sBoot = pkgs.linkFarm "nix8s-boot" (
    lib.mapAttrs (_: image: image.config.system.build.nix8sBoot) nix8sOthers
    // {
      kernel = "${config.system.build.kernel}/${config.system.boot.loader.kernelFile}";
      initrd = "${config.system.build.netbootRamdisk}/initrd";
      cmdline = pkgs.writeText "cmdline" "init=${config.system.build.toplevel}/init ${toString config.boot.kernelParams}";
      ipxe = pkgs.linkFarm "nix8s-loaders" config.system.build.nix8sLoaders;
    }
  );

  # The whole image is in memory, twice while it boots.
  netboot.squashfsCompression = preferred "zstd -Xcompression-level 19";
}
