# Images for installing and for probing machines.
{
  lib,
  t,
  nixpkgs,
  disko,
  ...
}:
let
  first = checks: lib.findFirst (check: check != null) null checks;
  images = import ../../provisioners;
  machine = (import ../../lib/machine.nix { inherit nixpkgs disko lib; }).system;
  key = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIExampleExampleExampleExampleExampleExample ops";
  all = t.nix8s.systems {
    document = t.document {
      member = {
        ssh.authorizedKeys = [ key ];
        network = {
          dhcp = false;
          mac = "aa:bb:cc:dd:ee:01";
        };
      };
      provisioning = {
        nixos-anywhere = { };
        iso.admin = {
          user = "admin";
          authorizedKeys = [ key ];
        };
      };
    };
  };
  cluster = all.fleet.clusters.c;
  arguments = {
    _module.args = {
      nix8sPackage = nixpkgs.legacyPackages.x86_64-linux.hello;
      nix8sTarget = all.nixosConfigurations.c-m;
    };
  };
  of =
    image: arguments:
    (machine {
      inherit (all) fleet;
      inherit cluster;
      node = cluster.machines.c-m;
      instead = [
        images.${image}
        arguments
      ];
    }).config;
  discovery =
    system: arguments:
    (nixpkgs.lib.nixosSystem {
      modules = [
        images.discovery
        { nixpkgs.hostPlatform = system; }
        arguments
      ];
    }).config;
  configs = {
    installer = of "installer" arguments;
    iso = of "iso" arguments;
    discovery = discovery "x86_64-linux" (
      lib.recursiveUpdate arguments { _module.args.nix8sKeys = [ key ]; }
    );
  };
  each =
    name: check:
    lib.mapAttrs' (image: config: lib.nameValuePair "${name}: ${image}" (check config)) configs;

  built =
    config: attributes:
    first (map (name: t.holds "has ${name}" (config.system.build.${name}.drvPath != "")) attributes);
  passwords = [
    "hashedPassword"
    "initialHashedPassword"
    "initialPassword"
    "password"
  ];
in
each "there is no login without a key" (
  config:
  let
    inherit (config.services.openssh) settings;
    open = builtins.filter (user: lib.any (key: config.users.users.${user}.${key} == "") passwords) (
      builtins.attrNames config.users.users
    );
  in
  first [
    (t.equal open [ ])
    (t.equal config.users.users.root.hashedPassword "!")
    (t.equal settings.PasswordAuthentication false)
    (t.equal settings.PermitRootLogin "prohibit-password")
    (t.equal config.services.getty.autologinUser null)
    (t.holds "with a key" (builtins.elem key config.users.users.root.openssh.authorizedKeys.keys))
    (t.equal (builtins.attrNames (lib.filterAttrs (_: user: user.isNormalUser) config.users.users)) (
      builtins.filter (_: config.system.build ? isoImage) [ "admin" ]
    ))
  ]
)
// {
  "images/the generic installer has the user's key, no shell, and announces itself" =
    let
      inherit
        (nixpkgs.lib.nixosSystem {
          modules = [
            images.generic
            {
              nixpkgs.hostPlatform = "x86_64-linux";
              _module.args.nix8sKeys = [ key ];
            }
          ];
        })
        config
        ;
    in
    first [
      (built config [ "isoImage" ])
      (t.equal config.warnings [ ])
      (t.equal config.users.users.root.openssh.authorizedKeys.keys [ key ])
      (t.equal config.users.users.root.hashedPassword "!")
      (t.equal config.services.getty.autologinUser null)
      (t.equal config.networking.firewall.allowedUDPPorts [ 5353 ])
      (t.equal config.isoImage.volumeID "NIX8S-INSTALLER")
    ];
  "images/the console of a stick installs, and gives no shell" =
    let
      inherit (configs.iso.systemd) services;
      starts = name: toString services.${name}.serviceConfig.ExecStart;
      isConsole = name: t.holds name (lib.hasInfix "nix8s-console" (starts name));
    in
    first [
      (isConsole "getty@tty1")
      (isConsole "serial-getty@ttyS0")
      (t.equal services.nix8s-discover.serviceConfig.StandardOutput "journal")
    ];
  "images/a stick can install the minimal system, with the same disks" =
    let
      document = t.document {
        provisioning = {
          nixos-anywhere = { };
          iso.system = "minimal";
        };
      };
      systems = (t.nix8s.systems { inherit document; }).nixosConfigurations;
      installed = image: systems.${image}._module.args.nix8sTarget.config;
      hasKubernetes = image: (installed image).systemd.services ? k3s;
    in
    first [
      (t.holds "it has no Kubernetes" (!hasKubernetes "c-m-iso"))
      (t.holds "network boot installs the full one" (hasKubernetes "c-m-installer"))
      (t.holds "it removes nothing when it boots" (
        !((installed "c-m-iso").systemd.services ? nix8s-clean)
      ))
      (t.equal (installed "c-m-iso").nix8s.system.layout systems.c-m.config.nix8s.system.layout)
    ];
  "images/one that makes a pool has ZFS" =
    let
      target = t.config { member.install.profile = "zfs"; };
      image = of "installer" {
        _module.args.nix8sPackage = null;
        _module.args.nix8sTarget.config = target;
      };
    in
    first [
      (t.equal image.boot.zfs.enabled true)
      (t.equal image.networking.hostId target.networking.hostId)
      (t.equal configs.installer.boot.zfs.enabled false)
    ];
}
# nixos-anywhere recognises an installer by this value, and boots its own if it does not.
// each "images/they are known for installers" (
  config: t.equal config.system.nixos.variant_id "installer"
)
// each "images/what is installed travels along" (
  config:
  let
    target = all.nixosConfigurations.c-m.config.system.build;
  in
  t.equal
    (map (path: path.drvPath) (
      builtins.filter (
        path:
        builtins.elem path.drvPath [
          target.toplevel.drvPath
          target.diskoScript.drvPath
        ]
      ) (builtins.filter (path: path ? drvPath) config.system.extraDependencies)
    ))
    [
      target.toplevel.drvPath
      target.diskoScript.drvPath
    ]
)
// each "images/nix8s tells what it found" (
  config:
  t.contains config.systemd.services.nix8s-discover.serviceConfig.ExecStart "nix8s on-node discover"
)
// {
  "images/a kernel, an initrd and a script of iPXE: installer" = built configs.installer [
    "kernel"
    "netbootRamdisk"
    "netbootIpxeScript"
    "nix8sBoot"
    "toplevel"
  ];
  "images/a kernel, an initrd and a script of iPXE: discovery" = built configs.discovery [
    "kernel"
    "netbootRamdisk"
    "netbootIpxeScript"
    "toplevel"
  ];
  "images/a file for a disc" = first [
    (built configs.iso [
      "isoImage"
      "toplevel"
    ])
    (t.equal configs.iso.isoImage.volumeID "NIX8S-C-M")
    (t.holds "for BIOS and UEFI" (
      configs.iso.isoImage.makeEfiBootable && configs.iso.isoImage.makeUsbBootable
    ))
  ];
  "images/one disc for a cluster" =
    let
      image = all.nixosConfigurations.c-iso.config;
    in
    first [
      (t.equal image.isoImage.volumeID "NIX8S-C")
      (t.equal image.users.users.root.hashedPassword "!")
      (t.holds "with a key" (builtins.elem key image.users.users.root.openssh.authorizedKeys.keys))
      (t.holds "the program is there" (
        builtins.any (package: lib.hasInfix "setup" (package.name or "")) image.environment.systemPackages
      ))
    ];
  "images/a person can install the machine from its disc" = first [
    (t.holds "the program is there" (
      builtins.any (
        package: lib.hasInfix "setup" (package.name or "")
      ) configs.iso.environment.systemPackages
    ))
    (t.contains (toString configs.iso.boot.kernelParams) "console=ttyS0")
  ];
  "images/machines whose disks nix8s leaves alone have them too" =
    let
      machines =
        (t.nix8s.fromDocument (t.document {
          member = {
            install.enable = false;
            nixos = {
              fileSystems."/" = {
                device = "/dev/disk/by-label/root";
                fsType = "ext4";
              };
              boot.loader.grub.device = "nodev";
            };
          };
        }) { }).nixosConfigurations;
    in
    first (
      lib.mapAttrsToList (
        name: machine: t.holds "${name} is there" (machine.config.system.build.toplevel.drvPath != "")
      ) machines
    );
  "images/the installer has the machine's network" =
    t.contains configs.installer.systemd.network.units."40-nix8s.network".text
      "MACAddress=aa:bb:cc:dd:ee:01";
  "images/discovery asks for an address everywhere" =
    t.contains configs.discovery.systemd.network.units."40-nix8s.network".text
      "DHCP=yes";
  "images/discovery speaks to the serial port that the machine has" =
    let
      consoles =
        system: builtins.filter (lib.hasPrefix "console=") (discovery system arguments).boot.kernelParams;
    in
    first [
      (t.equal (consoles "x86_64-linux") [
        "console=ttyS0,115200n8"
        "console=tty0"
      ])
      (t.equal (consoles "aarch64-linux") [
        "console=ttyAMA0,115200n8"
        "console=tty0"
      ])
    ];
  "images/each processor of a cluster has its own to boot" =
    let
      member = system: {
        role = "worker";
        provisioner = "pxe";
        inherit system;
      };
      mixed = t.nix8s.systems {
        document = {
          provisioning.pxe = { };
          clusters.c = {
            version = "1.34";
            members = lib.mapAttrs (_: member) {
              x = "x86_64-linux";
              arm = "aarch64-linux";
            };
          };
        };
      };
      image = mixed.nixosConfigurations.c-discovery.config;
    in
    first [
      (t.equal (builtins.attrNames image.system.build.nix8sLoaders) [
        "arm64/snponly.efi"
        "snponly.efi"
        "undionly.kpxe"
      ])
      (built image [ "nix8sBoot" ])
    ];
  "images/without nix8s nothing is run" = t.holds "no unit" (
    !((of "installer" { }).systemd.services ? nix8s-discover)
  );
  "images/the installer for all machines has only a part of the firmware" =
    t.equal configs.discovery.hardware.enableRedistributableFirmware false;
  "images/an ISO file is named after its machine" =
    let
      # The option that names the file from NixOS 25.05 on, with the definition that NixOS gives it.
      named =
        { modulesPath, ... }:
        lib.optionalAttrs (!builtins.pathExists "${modulesPath}/image/file-options.nix") {
          options.image.baseName = lib.mkOption { type = lib.types.str; };
          config.image.baseName = "nixos";
        };
    in
    t.equal
      (of "iso" {
        imports = [
          arguments
          named
        ];
      }).image.baseName
      "nix8s-c-m";
  "images/the list and the directory agree" =
    let
      directory = ../../provisioners;
    in
    t.equal (map baseNameOf (builtins.attrValues images)) (
      builtins.filter (
        name:
        lib.hasSuffix ".nix" name
        && !(builtins.elem name [
          "any-machine.nix"
          "default.nix"
          "firmware.nix"
          "image.nix"
          "netboot.nix"
        ])
      ) (builtins.attrNames (builtins.readDir directory))
    );
}
