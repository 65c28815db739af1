# Makes `networking.interfaces` and `networking.defaultGateway` of the user's modules work with systemd-networkd.
{
  lib,
  config,
  options,
  cluster,
  node,
  ...
}:
let
  inherit (import ../lib/addresses.nix { inherit lib; }) at;
  inherit (import ../lib/priority.nix { inherit lib; }) preferred;
  inherit (config.networking) interfaces;
  families = {
    defaultGateway = "ipv4";
    defaultGateway6 = "ipv6";
  };
  listAddressed =
    family:
    builtins.filter (name: interfaces.${name}.${family}.addresses != [ ]) (
      builtins.attrNames interfaces
    );

  # networkd needs the gateway's interface. Without an interface, the route moves to the machine's main link.
  addInterface =
    family: gateway:
    let
      findNetwork = address: length: at "networking.interfaces" 0 "${address}/${toString length}";
      hasGateway =
        it: findNetwork it.address it.prefixLength == findNetwork gateway.address it.prefixLength;
      interface =
        lib.findFirst (name: family == "ipv6" || lib.any hasGateway interfaces.${name}.ipv4.addresses)
          (if listAddressed family == [ ] then null else builtins.head (listAddressed family))
          (listAddressed family);
    in
    if gateway == null || gateway.interface != null then
      gateway
    else if interface == null then
      null
    else
      gateway // { inherit interface; };

  listMovedGateways =
    name:
    lib.optionals (config.networking.${name} == null) (
      lib.unique (
        builtins.filter builtins.isString (
          map (it: it.address or it) options.networking.${name}.definitions
        )
      )
    );
in
{
  options.networking = lib.mapAttrs (
    _: family: lib.mkOption { apply = addInterface family; }
  ) families;

  config.systemd.network.networks = {
    "40-nix8s".routes = map (address: {
      Gateway = address;
      GatewayOnLink = true;
    }) (lib.concatMap listMovedGateways (builtins.attrNames families));
  }
  # networkd prefers these files to 40-nix8s, so they also have to keep the cluster's virtual address.
  // lib.genAttrs (map (name: "40-${name}") (listAddressed "ipv4")) (_: {
    networkConfig = lib.mkIf (node.role == "control-plane" && cluster.ha.vip != null) {
      KeepConfiguration = preferred "static";
    };
  });
}
