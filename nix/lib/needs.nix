# What a system needs from the machine that it is installed on. nix8s compares this with the hardware before it
# erases a disk. It is read from the evaluated options, because the user's modules may change any of them.
{ lib }:
{
  config,
  pkgs,
  _module,
  ...
}:
let
  inherit (config) boot;
  inherit (boot.loader) grub;
  inherit (config.systemd) network;
  platform = pkgs.stdenv.hostPlatform;

  hasLanzaboote = boot.lanzaboote.enable or false;
  # GRUB for a BIOS is written to a disk. `nodev` means no disk.
  biosDisks = lib.remove "nodev" (lib.concatMap (place: place.devices) grub.mirroredBoots);
  loader =
    if boot.loader.systemd-boot.enable || hasLanzaboote then
      {
        name = "systemd-boot";
        firmware = [ "uefi" ];
      }
    else if grub.enable then
      {
        name = "GRUB";
        firmware =
          lib.optional grub.efiSupport "uefi" ++ lib.optional (platform.isx86 && biosDisks != [ ]) "bios";
      }
    else
      {
        name = "the boot loader";
        firmware = [ ];
      };

  enabled = units: builtins.filter (unit: unit.enable) (builtins.attrValues units);
  words = value: lib.splitString " " (toString value);
  matched = lib.concatMap (unit: words (unit.matchConfig.Name or [ ])) (enabled network.networks);
  # The flannel of k3s needs the name even if networkd finds the card by its MAC address.
  hasFlannel = _module.specialArgs.cluster.network.connects or null == "flannel";
  ofK3s = lib.optionals hasFlannel (words (config.nix8s.k3s.settings.flannel-iface or ""));
  # A system of the user's own flake may configure its addresses without networkd.
  scripted =
    with config.networking;
    lib.optionals (!useNetworkd) (
      builtins.attrNames (
        lib.filterAttrs (_: it: !it.virtual && it.ipv4.addresses ++ it.ipv6.addresses != [ ]) (
          removeAttrs interfaces (
            [ "lo" ]
            ++ builtins.attrNames (bonds // bridges // vlans // macvlans // config.networking.ipvlans or { })
          )
        )
      )
    );
  provided =
    lib.concatMap (
      link: words (link.linkConfig.Name or [ ]) ++ words (link.linkConfig.AlternativeName or [ ])
    ) (enabled network.links)
    ++ map (device: device.netdevConfig.Name) (enabled network.netdevs);
  udevRules = config.services.udev.extraRules + boot.initrd.services.udev.rules;
  isNamedByUdev =
    name: builtins.length (builtins.split ''NAME *:?= *"${lib.escapeRegex name}"'' udevRules) > 1;
in
{
  architecture = lib.removeSuffix "-linux" platform.system;
  loader = loader.name;
  inherit (loader) firmware;
  isSigned = hasLanzaboote || boot.loader.limine.secureBoot.enable or false;
  usesKernelNames = builtins.elem "net.ifnames=0" boot.kernelParams;
  hasWifi = with config.networking; wireless.enable || wireless.iwd.enable || networkmanager.enable;
  interfaces = builtins.filter (
    name: name != "" && !isNamedByUdev name && !(import ./is-vpn.nix name)
  ) (lib.subtractLists provided (lib.unique (matched ++ scripted ++ ofK3s)));
  addresses = import ./system-addresses.nix { inherit lib; } config;
  modules = {
    initrd = lib.unique (boot.initrd.availableKernelModules ++ boot.initrd.kernelModules);
    initrdHasNetwork = boot.initrd.network.enable || boot.initrd.systemd.network.enable;
    added = boot.kernelModules ++ map (package: package.name or "") boot.extraModulePackages;
    blacklisted = boot.blacklistedKernelModules;
  };
}
