# What a system reports about the hardware that it needs (`nix/lib/needs.nix`).
{ lib, t, ... }:
let
  needs = needsIn { };
  needsIn =
    cluster: member:
    let
      # This profile reads attributes of `stdenv` that a nixpkgs without real packages may lack.
      shortList.disabledModules = [ "profiles/all-hardware.nix" ];
      document = t.document {
        inherit cluster;
        member = member // {
          nixosModules = member.nixosModules or [ ] ++ [ shortList ];
        };
      };
    in
    (t.nix8s.fromDocument document { }).nix8sSystems.c.${document.clusters.c.version}.c-m.needs;
  plain = needs { network.interface = "eno1"; };
  adjusted = needs {
    boot.loader = "grub";
    boot.kernelModules = [ "r8168" ];
    network.bonds.bond0.interfaces = [
      "lan0"
      "lan1"
      "eth2"
    ];
    nixos = {
      boot.initrd.availableKernelModules = [ "myrs" ];
      boot.blacklistedKernelModules = [ "igb" ];
      systemd.network.links."10-lan0" = {
        matchConfig.PermanentMACAddress = "02:00:00:00:00:01";
        linkConfig.Name = "lan0";
      };
      services.udev.extraRules = ''SUBSYSTEM=="net", ATTR{address}=="02:00:00:00:00:02", NAME="lan1"'';
    };
  };
in
{
  "needs/a plain system needs UEFI and its interface" = t.equal (removeAttrs plain [ "modules" ]) {
    addresses = {
      fixed = [ ];
      hasDhcp = true;
    };
    architecture = "x86_64";
    loader = "systemd-boot";
    firmware = [ "uefi" ];
    isSigned = false;
    usesKernelNames = false;
    hasWifi = false;
    interfaces = [ "eno1" ];
  };
  "needs/k3s needs the name of a card that is found by its MAC address" =
    t.equal
      (needs {
        network.interface = "eno1";
        network.mac = "02:00:00:00:00:01";
      }).interfaces
      [ "eno1" ];
  "needs/k3s without flannel does not need that name" =
    t.equal
      (needsIn { k3s.config.flannel-backend = "none"; } {
        network.interface = "eno1";
        network.mac = "02:00:00:00:00:01";
      }).interfaces
      [ ];
  "needs/GRUB boots with either firmware" = t.equal adjusted.firmware [
    "uefi"
    "bios"
  ];
  "needs/on aarch64 GRUB needs UEFI" =
    t.equal
      (needs {
        system = "aarch64-linux";
        boot.loader = "grub";
      }).firmware
      [ "uefi" ];
  "needs/interfaces that the system creates or renames need not exist" =
    t.equal
      [ adjusted.interfaces adjusted.usesKernelNames ]
      [
        [ "eth2" ]
        true
      ];
  "needs/without networkd, a macvlan and an ipvlan need not exist" =
    let
      withAddress = address: {
        ipv4.addresses = lib.singleton {
          inherit address;
          prefixLength = 24;
        };
      };
      scripted = {
        # Older releases of NixOS have no ipvlans.
        options.networking.ipvlans = lib.mkOption { };
        config.networking = {
          useNetworkd = lib.mkForce false;
          macvlans.mac0.interface = "eno2";
          ipvlans.ip0.interface = "eno2";
          interfaces = lib.mapAttrs (_: withAddress) {
            eno2 = "10.1.0.1";
            mac0 = "10.2.0.1";
            ip0 = "10.3.0.1";
          };
        };
      };
    in
    t.equal
      (needs {
        network.interface = "eno1";
        nixosModules = [ scripted ];
      }).interfaces
      [
        "eno1"
        "eno2"
      ];
  "needs/the modules include those of the user" =
    let
      inherit (adjusted) modules;
    in
    t.holds "a module is missing" (
      !lib.elem "myrs" plain.modules.initrd
      && lib.elem "myrs" modules.initrd
      && lib.elem "ahci" modules.initrd
      && lib.elem "r8168" modules.added
      && lib.elem "igb" modules.blacklisted
    );
  "needs/lanzaboote signs the system" =
    t.equal
      (needs {
        nixosModules = [
          { options.boot.lanzaboote.enable = lib.mkOption { default = true; }; }
        ];
      }).isSigned
      true;
}
