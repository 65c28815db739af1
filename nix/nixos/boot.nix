# The kernel: configured parameters and modules, drivers for unknown hardware, a serial console, and a
# watchdog.
{
  lib,
  options,
  modulesPath,
  node,
  ...
}:
let
  inherit (lib) mkIf mkMerge;
  inherit (import ../lib/priority.nix { inherit lib; }) needed preferred;
  isX86 = lib.hasPrefix "x86_64" node.system;
  inherit (node.hardware) cpu;
  serial = if isX86 then "ttyS0,115200n8" else "ttyAMA0,115200n8";
  path = "clusters.${node.cluster}.members.${node.member}";

  hasOption = builtins.pathExists "${modulesPath}/hardware/all-hardware.nix";
in
{
  # Storage and network drivers of servers and virtual machines: the same disk boots both.
  imports = lib.optional (!hasOption) "${modulesPath}/profiles/all-hardware.nix";

  config = mkMerge [
    (lib.optionalAttrs hasOption { hardware.enableAllHardware = preferred true; })
    # Reboots a machine that hangs.
    (
      if options.systemd ? settings then
        { systemd.settings.Manager.RuntimeWatchdogSec = preferred "30s"; }
      else
        { systemd.watchdog.runtimeTime = preferred "30s"; }
    )
    {
      boot = {
        # Boot messages and the emergency shell use the last console.
        kernelParams = [
          "console=tty0"
          "console=${serial}"
        ]
        ++ node.boot.kernelParams;
        inherit (node.boot) kernelModules;
        # The installer has another host id, and exports the root pool only in the phase `reboot`, which `phases` can leave
        # out. The default of NixOS depends on the state version.
        zfs.forceImportRoot = preferred true;
        tmp.cleanOnBoot = preferred true;
      };

      hardware = {
        enableRedistributableFirmware = preferred true;
        cpu = lib.genAttrs [ "intel" "amd" ] (vendor: {
          # If no vendor is configured, both vendors' microcode is included, and the processor loads only its own. The file from
          # nixos-generate-config sets a default as well.
          updateMicrocode = mkIf (
            isX86
            && builtins.elem cpu.vendor [
              null
              vendor
            ]
          ) (needed cpu.updateMicrocode);
        });
      };

      services.fstrim.enable = preferred true;

      assertions = [
        {
          assertion = cpu.vendor == null || isX86;
          message = "${path}.hardware.cpu.vendor: no ${node.system} processor is made by ${toString cpu.vendor}. Remove it.";
        }
      ];
    }
  ];
}
