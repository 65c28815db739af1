# The DRBD 9 kernel module, which LINSTOR controls from inside Kubernetes. `services.drbd` is not used, because it would start the
# kernel's built-in DRBD 8.4 with its own configuration files.
{
  lib,
  config,
  pkgs,
  node,
  ...
}:
lib.mkIf config.nix8s.extensions.drbd.enable {
  boot = {
    extraModulePackages = [ config.boot.kernelPackages.drbd ];
    kernelModules = [
      "drbd"
      "drbd_transport_tcp"
    ];
    # LINSTOR handles the events of the kernel itself, and refuses to start if another handler is configured.
    extraModprobeConfig = "options drbd usermode_helper=disabled";
  };

  environment.systemPackages = [ pkgs.drbd ];

  # The LINSTOR pods mount these directories, and try to build a module from them unless DRBD is already loaded.
  systemd.tmpfiles.settings.nix8s-drbd = lib.genAttrs [ "/usr/src" "/lib/modules" ] (_: {
    d.mode = "0755";
  });

  assertions = [
    {
      assertion = !config.services.drbd.enable;
      message = "clusters.${node.cluster}.members.${node.member}.nixos.services.drbd.enable: this option installs the tools of DRBD 8.4, which conflict with extensions.drbd. Remove it.";
    }
  ];
}
