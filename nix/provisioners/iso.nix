# The installer for one machine, or for the machines in `nix8sTargets`, as an ISO image (`system.build.isoImage`) that boots with
# BIOS and UEFI. nix8s installs the booted machine over SSH, or a person runs `setup` at the console.
{
  lib,
  pkgs,
  options,
  modulesPath,
  fleet,
  cluster,
  node,
  nix8sPackage,
  nix8sTarget,
  nix8sTargets,
  nix8sRoot,
  ...
}:
let
  inherit (import ../lib/priority.nix { inherit lib; }) preferred;
  name = "nix8s-${if nix8sTargets == null then node.name else cluster.name}";
  configured = fleet.document.provisioning.iso or { };
  admin = configured.admin or { };
  serial = if pkgs.stdenv.hostPlatform.isx86 then "ttyS0" else "ttyAMA0";

  # Paths in the configuration are relative to its directory.
  file =
    path:
    if lib.hasPrefix "/" path then
      path
    else if nix8sRoot == null then
      "/dev/null"
    else
      "${nix8sRoot + "/${path}"}";
  # The relative paths, which can only be resolved if the project directory is known.
  besides = builtins.filter (path: !lib.hasPrefix "/" path) (
    (configured.scripts.before or [ ])
    ++ (configured.scripts.after or [ ])
    ++ builtins.attrValues (configured.files or { })
  );
  scripts = map (path: pkgs.writeShellScript (baseNameOf path) (builtins.readFile (file path)));

  targets =
    if nix8sTargets != null then
      nix8sTargets
    else
      lib.optionalAttrs (nix8sTarget != null) { ${node.name} = nix8sTarget; };
  # A ZFS pool is tied to the machine's host id, and the installer must have the same id. So a machine with ZFS needs its own
  # image.
  hasPool = target: target.config.boot.zfs.enabled;
  isApart = _: target: nix8sTargets != null && hasPool target;
  # The facts about a machine that `setup` reads, as shell variables.
  about =
    name: target:
    let
      inherit (target.config.system) build;
      disks = map (disk: disk.device) (builtins.attrValues target.config.disko.devices.disk);
      byErasure = lib.partition (disk: disk.destroy or true) (
        builtins.attrValues target.config.disko.devices.disk
      );
      machine = cluster.machines.${name};
      needs = import ../lib/needs.nix { inherit lib; } target;
      # Other disks are mounted when all drivers are available.
      laterDisks = lib.optionals (machine.install != null && machine.install.profile != "raid") (
        [ machine.install.disks.etcd ] ++ machine.install.disks.data
      );
    in
    pkgs.writeText name (
      lib.toShellVars {
        NAME = name;
        MAC = toString machine.network.mac;
        # Kernel names are left out, because the image may number the cards differently. So are patterns from the user's modules.
        INTERFACES = toString (
          lib.optionals (!needs.usesKernelNames) (
            builtins.filter (name: builtins.match "[[:alnum:]._-]+" name != null) needs.interfaces
          )
        );
        INITRD = toString needs.modules.initrd;
        ROOT_DISKS = toString (lib.subtractLists laterDisks disks);
        IS_SIGNED = toString needs.isSigned;
        SKIPPED = toString (machine.skipHardwareChecks or [ ]);
        DISKS = toString disks;
        ERASED = toString (map (disk: disk.device) byErasure.right);
        KEPT = toString (map (disk: disk.device) byErasure.wrong);
        SYSTEM = "${build.toplevel}";
        DISKO = if disks == [ ] then "" else "${build.diskoScript}";
      }
    );
  setup = pkgs.writeShellScriptBin "setup" ''
    MACHINES=${
      pkgs.linkFarm "nix8s-machines" (
        lib.mapAttrsToList (name: target: {
          inherit name;
          path = about name target;
        }) (lib.filterAttrs (name: target: !isApart name target) targets)
      )
    }
    APART=${lib.escapeShellArg (toString (builtins.attrNames (lib.filterAttrs isApart targets)))}
    BEFORE=${lib.escapeShellArg (toString (scripts (configured.scripts.before or [ ])))}
    AFTER=${lib.escapeShellArg (toString (scripts (configured.scripts.after or [ ])))}
    ${builtins.readFile ./fits.sh}
    ${builtins.readFile ./setup.sh}
  '';
  # The accounts have no password, so the console runs this program in place of a login. It asks before it erases
  # anything, and gives no shell.
  console = pkgs.writeShellScript "nix8s-console" ''
    export PATH=/run/wrappers/bin:/run/current-system/sw/bin
    while :; do
      setup || true
      echo
      read -rp "Press Enter to start over. " _ || sleep 10
    done
  '';
in
{
  imports = [
    "${modulesPath}/installer/cd-dvd/iso-image.nix"
    "${modulesPath}/profiles/minimal.nix"
    ./image.nix
  ];

  config = lib.mkMerge [
    {
      assertions = [
        {
          assertion = nix8sRoot != null || besides == [ ];
          message = "provisioning.iso: ${toString besides} is relative to the configuration, whose directory is unknown. Pass root.";
        }
      ];

      isoImage = {
        makeEfiBootable = true;
        makeUsbBootable = true;
        # ISO 9660 allows 32 characters. nix8s expects this label (`tool/iso.rs`).
        volumeID = lib.toUpper (
          if builtins.stringLength name <= 32 then
            name
          else
            "${builtins.substring 0 23 name}-${builtins.substring 0 8 (builtins.hashString "sha256" name)}"
        );
        squashfsCompression = preferred "zstd -Xcompression-level 19";
      };

      users.users = lib.optionalAttrs (admin.user or null != null && admin.user != "root") {
        ${admin.user} = {
          isNormalUser = true;
          extraGroups = [ "wheel" ];
          openssh.authorizedKeys.keys = admin.authorizedKeys or [ ];
        };
      };

      _module.args = {
        nix8sRoot = lib.mkDefault null;
        nix8sTargets = lib.mkDefault null;
      };
      environment.systemPackages = lib.optionals (targets != { }) [
        setup
        pkgs.qrencode
      ];
      systemd.tmpfiles.rules = lib.mapAttrsToList (to: from: "L+ ${to} - - - - ${file from}") (
        configured.files or { }
      );
      # For machines without a screen.
      boot.kernelParams = [
        "console=${serial},115200n8"
        "console=tty0"
      ];
      systemd.services = lib.optionalAttrs (targets != { }) (
        lib.genAttrs
          [
            "getty@tty1"
            "serial-getty@${serial}"
          ]
          (_: {
            overrideStrategy = "asDropin";
            serviceConfig = {
              ExecStart = [
                ""
                console
              ];
              StandardInput = "tty";
              StandardOutput = "tty";
            };
          })
        // lib.optionalAttrs (nix8sPackage != null) {
          # The discovery report would hide the prompts of `setup`.
          nix8s-discover.serviceConfig.StandardOutput = lib.mkForce "journal";
        }
      );
    }
    (lib.mkIf (admin.user or null == "root") {
      users.users.root.openssh.authorizedKeys.keys = admin.authorizedKeys or [ ];
    })
    (
      if options ? image.baseName then
        # NixOS sets its own name with the priority of a plain definition.
        { image.baseName = lib.mkForce name; }
      else
        { isoImage.isoName = "${name}.iso"; }
    )
  ];
}
