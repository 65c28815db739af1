# The static addresses of an evaluated system, and whether it uses DHCP for IPv4. Null if a program decides that at run time.
{ lib }:
config:
let
  inherit (config) networking;
  networks = lib.optionals config.systemd.network.enable (
    builtins.filter (network: network.enable) (builtins.attrValues config.systemd.network.networks)
  );
  listAddresses =
    network:
    network.address
    ++ lib.toList (network.networkConfig.Address or [ ])
    ++ map (it: it.Address or it.addressConfig.Address or "") network.addresses;
  asksForLease =
    network:
    lib.any
      (
        value:
        builtins.elem value [
          true
          "yes"
          "true"
          "ipv4"
        ]
      )
      [
        network.DHCP
        (network.networkConfig.DHCP or null)
      ];
  # NixOS turns these into units if the system uses networkd.
  interfaces = lib.optionals (!networking.useNetworkd) (builtins.attrValues networking.interfaces);
  isDecidedElsewhere =
    networking.networkmanager.enable
    || networking.ifstate.enable or false
    || config.services.connman.enable
    || config.services.cloud-init.enable && config.services.cloud-init.network.enable
    || networking.localCommands != ""
    || lib.any (
      network: lib.hasInfix "Address" network.extraConfig || lib.hasInfix "DHCP" network.extraConfig
    ) networks;
in
if isDecidedElsewhere then
  null
else
  {
    fixed = lib.unique (
      map (address: builtins.head (lib.splitString "/" address)) (lib.concatMap listAddresses networks)
      ++ lib.catAttrs "address" (lib.concatMap (it: it.ipv4.addresses ++ it.ipv6.addresses) interfaces)
    );
    hasDhcp =
      lib.any asksForLease networks
      || !networking.useNetworkd && networking.useDHCP
      || lib.any (interface: interface.useDHCP == true) interfaces;
  }
