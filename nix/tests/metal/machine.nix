# Common settings of machines: boot loader, kernel, swap, state version, profiles.
{ lib, t, ... }:
let
  first = checks: lib.findFirst (check: check != null) null checks;
  boot = boot: { member = { inherit boot; }; };
  arm = {
    member.system = "aarch64-linux";
    member.boot.loader = "grub";
  };
in
{
  "machine/systemd-boot, where nothing is configured" =
    let
      inherit ((t.config { }).boot) loader;
    in
    first [
      (t.equal loader.systemd-boot.enable true)
      (t.equal loader.grub.enable false)
      (t.equal loader.systemd-boot.configurationLimit 10)
      (t.equal loader.systemd-boot.editor false)
    ];
  "machine/systemd-boot is not installed where a BIOS starts" =
    t.contains (t.config { }).disko.devices.disk.main._create
      "/sys/firmware/efi";
  "machine/GRUB starts by BIOS and by UEFI" =
    let
      config = t.config (boot {
        loader = "grub";
      });
      inherit (config.boot.loader) grub;
    in
    first [
      (t.evaluates (boot {
        loader = "grub";
      }))
      (t.equal config.boot.loader.systemd-boot.enable false)
      (t.holds "the disk" (builtins.elem "/dev/disk/by-id/nvme-system" grub.devices))
      (t.holds "UEFI" (grub.efiSupport && grub.efiInstallAsRemovable))
      (t.equal grub.configurationLimit 10)
      (t.lacks config.disko.devices.disk.main._create "/sys/firmware/efi")
    ];
  "machine/GRUB on ARM starts by UEFI alone" =
    let
      config = t.config arm;
    in
    first [
      (t.evaluates arm)
      (t.equal config.boot.loader.grub.devices [ "nodev" ])
      (t.holds "no partition for a BIOS" (!(config.disko.devices.disk.main.content.partitions ? bios)))
    ];
  "machine/without UEFI, an ARM machine is not erased, and GRUB is no way around that" = first (
    lib.concatMap
      (
        loader:
        let
          script =
            (t.config (
              lib.recursiveUpdate arm (boot {
                inherit loader;
              })
            )).disko.devices._legacyDestroy;
        in
        [
          (t.contains script "if [ ! -d /sys/firmware/efi ]")
          (t.lacks script "set boot.loader to grub")
        ]
      )
      [
        "systemd-boot"
        "grub"
      ]
  );
  "machine/GRUB on ARM has the program for a trial boot" =
    let
      config = t.config (lib.recursiveUpdate arm { member.nixos.documentation.enable = false; });
    in
    t.holds "grub-editenv is installed" (
      builtins.any (package: lib.hasPrefix "grub" (lib.getName package)) config.environment.systemPackages
    );
  "machine/an installation keeps network boot first, unless nix8s is the boot server" =
    let
      commands = member: (t.config { inherit member; }).boot.loader.systemd-boot.extraInstallCommands;
    in
    first [
      (t.contains (commands { }) "boot-order.sh")
      (t.contains (commands { }) "NIXOS_INSTALL_BOOTLOADER")
      (t.equal (commands { provisioner = "pxe"; }) "")
      (t.equal (commands { nixos.boot.loader.efi.canTouchEfiVariables = false; }) "")
    ];
  "kernel parameters and modules" =
    let
      config = t.config (boot {
        kernelParams = [ "intel_idle.max_cstate=1" ];
        kernelModules = [ "kvm-intel" ];
      });
    in
    first [
      (t.holds "the parameter" (builtins.elem "intel_idle.max_cstate=1" config.boot.kernelParams))
      (t.holds "the module" (builtins.elem "kvm-intel" config.boot.kernelModules))
    ];
  "microcode" =
    let
      cpu =
        vendor: update:
        (t.config {
          member.hardware.cpu = {
            inherit vendor;
            updateMicrocode = update;
          };
        }).hardware.cpu;
    in
    first [
      (t.equal (cpu "intel" true).intel.updateMicrocode true)
      (t.equal (cpu "intel" true).amd.updateMicrocode false)
      (t.equal (cpu "amd" true).amd.updateMicrocode true)
      (t.equal (cpu "amd" false).amd.updateMicrocode false)
      (t.equal (cpu null true).intel.updateMicrocode true)
      (t.equal (cpu null true).amd.updateMicrocode true)
      (t.equal (cpu null false).amd.updateMicrocode false)
    ];
  "machine/processors that ARM has not" = t.refuses {
    member = {
      system = "aarch64-linux";
      hardware.cpu.vendor = "intel";
    };
  } "hardware.cpu.vendor: no aarch64-linux processor is made by intel";
  "machine/a serial console" = first [
    (t.holds "on x86" (builtins.elem "console=ttyS0,115200n8" (t.config { }).boot.kernelParams))
    (t.holds "on ARM" (
      builtins.elem "console=ttyAMA0,115200n8"
        (t.config { member.system = "aarch64-linux"; }).boot.kernelParams
    ))
  ];
  "machine/a machine that hangs starts again" =
    t.equal (t.config { }).systemd.watchdog.runtimeTime
      "30s";

  "machine/the first start is noted, and the mark is where an installer looks" =
    let
      service = (t.config { }).systemd.services.nix8s-identity;
      esps = given: (t.config given).systemd.services.nix8s-identity.environment.ESPS;
    in
    first [
      (t.equal service.wantedBy [ "multi-user.target" ])
      (t.equal service.after [ "local-fs.target" ])
      (t.equal service.before [ "k3s.service" ])
      (t.equal service.unitConfig.ConditionPathExists "/var/lib/nix8s/identity.json")
      (t.equal service.unitConfig.WantsMountsFor "/boot")
      (t.equal service.environment.MARK "/var/lib/nix8s/identity.json")
      (t.contains service.script ".booted = true")
      (t.contains service.script "EFI/nix8s/identity.json")
      (t.equal (esps { }) "/boot")
      (t.equal (esps {
        member.install = {
          profile = "raid";
          disks = {
            main = "/dev/disk/by-id/nvme-system";
            data = [ "/dev/disk/by-id/nvme-other" ];
          };
        };
      }) "/boot /boot-second")
    ];
  "machine/the mark on disks that users describe" =
    let
      of =
        fileSystems:
        (t.config {
          member = {
            install = {
              enable = false;
              disk = null;
            };
            nixos = {
              fileSystems = {
                "/" = {
                  device = "/dev/sda2";
                  fsType = "ext4";
                };
              }
              // fileSystems;
              boot.loader = {
                efi.efiSysMountPoint = "/efi";
                grub.device = "nodev";
              };
            };
          };
        }).systemd.services.nix8s-identity;
      vfat = {
        device = "/dev/sda1";
        fsType = "vfat";
      };
    in
    first [
      (t.equal
        (of {
          "/efi" = vfat // {
            fsType = "auto";
          };
          "/boot/efi" = vfat;
          "/media/stick" = vfat;
          "/boot" = {
            device = "/dev/sda3";
            fsType = "ext4";
          };
        }).environment.ESPS
        "/boot/efi /efi"
      )
      (t.equal
        (of {
          "/efi" = vfat // {
            options = [
              "noauto"
              "x-systemd.automount"
            ];
          };
          "/boot" = vfat;
        }).unitConfig.WantsMountsFor
        "/boot"
      )
      # On a machine with BIOS the script succeeds, and only the mark on the root file system is written.
      (t.equal (of { }).environment.ESPS "")
      (t.holds "waits for no mount" (!((of { }).unitConfig ? WantsMountsFor)))
    ];
  "machine/the mark of a machine that has left, and none in images" =
    let
      has = name: (t.named { } name).systemd.services ? nix8s-identity;
    in
    first [
      (t.holds "of the machine that is cleaned" (has "c-m-minimal"))
      (t.holds "of a machine that is minimal" (has "minimal"))
      (t.holds "not of its installer" (!(has "c-m-installer")))
      (t.holds "not of its disc" (!(has "c-m-iso")))
      (t.holds "not where machines are discovered" (!(has "c-discovery")))
    ];

  "machine/one that has left is what its user says of it, without Kubernetes" =
    let
      given.member = {
        install = {
          enable = false;
          disk = null;
        };
        nixos = {
          fileSystems."/" = {
            device = "/dev/sda2";
            fsType = "ext4";
          };
          boot.loader.grub.device = "/dev/sda";
          networking.firewall.allowedTCPPorts = [ 4711 ];
          nix8s.kubeVip.image = "registry.example.com/kube-vip:v1";
        };
        nixosModules = [ { boot.initrd.kernelModules = [ "controller" ]; } ];
      };
      outputs = t.nix8s.fromDocument (t.document given) {
        modules = [ { nix8s.nixosModulesFor.c-m = [ { services.irqbalance.enable = true; } ]; } ];
      };
      is =
        name:
        let
          inherit (outputs.nixosConfigurations.${name}) config;
        in
        first [
          (t.holds "${name} is cleaned" (config.systemd.services ? nix8s-clean))
          (t.equal config.services.k3s.enable false)
          (t.equal config.fileSystems."/".device "/dev/sda2")
          (t.holds "${name} has the port" (builtins.elem 4711 config.networking.firewall.allowedTCPPorts))
          (t.holds "${name} has the driver" (builtins.elem "controller" config.boot.initrd.kernelModules))
          (t.equal config.services.irqbalance.enable true)
          (t.holds "${name} is a system" (config.system.build.toplevel.drvPath != ""))
        ];
    in
    first [
      (is "c-m-minimal")
      (is "minimal")
    ];

  "swap where the kubelet does not bear it" =
    let
      given = {
        cluster.distribution = "kubeadm";
        member.install.swapSize = "8G";
      };
    in
    if (import ../../distributions).kubeadm.swapAllowed or true then
      null
    else
      t.refuses given "clusters.c.members.m.install.swapSize: kubeadm's kubelet does not start with swap";
  "swap where there is no kubelet" = t.evaluates {
    cluster.distribution = "kubeadm";
    member = {
      role = "none";
      install.swapSize = "8G";
    };
    members.cp = {
      role = "control-plane";
      install.disk = "/dev/disk/by-id/nvme-system";
    };
  };

  "machine/the state version that is recorded" =
    t.equal (t.config { member.stateVersion = "23.11"; }).system.stateVersion
      "23.11";
  "machine/a missing state version causes a warning" = t.warns {
    member.stateVersion = null;
  } "clusters.c.members.m.stateVersion: not set";
  "machine/the profile minimal" =
    let
      given.member.profiles = [
        "minimal"
        "worker"
      ];
    in
    first [
      (t.evaluates given)
      (t.equal (t.config given).documentation.enable false)
      (t.equal (t.config given).warnings [ ])
    ];
  "machine/a profile that is not nix8s's" = t.warns {
    member.profiles = [ "storage" ];
  } "profiles: storage is not a nix8s profile";
  "machine/the user has the last word" =
    let
      config = t.config {
        member.nixos = {
          boot.loader.systemd-boot.configurationLimit = 3;
          services.openssh.settings.X11Forwarding = true;
          time.timeZone = "Europe/Berlin";
          nix.gc.automatic = false;
        };
      };
    in
    first [
      (t.equal config.boot.loader.systemd-boot.configurationLimit 3)
      (t.equal config.services.openssh.settings.X11Forwarding true)
      (t.equal config.time.timeZone "Europe/Berlin")
      (t.equal config.nix.gc.automatic false)
    ];
}
