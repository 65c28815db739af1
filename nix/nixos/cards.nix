# Keeps a machine on the network when one of its cards is renamed or replaced.
{
  lib,
  config,
  pkgs,
  node,
  ...
}:
let
  inherit (config.systemd.network) networks netdevs;
  inherit (node.network) interface mac;
  created = lib.mapAttrsToList (_: netdev: netdev.netdevConfig.Name or null) netdevs;
  isCard =
    name:
    builtins.isString name
    && builtins.match "e[nt][a-zA-Z0-9]+" name != null
    && !(builtins.elem name created);
  byMac = builtins.attrNames (
    lib.filterAttrs (_: it: mac != null && it.matchConfig.MACAddress or null == mac) networks
  );
  # k3s and keepalived use the name even if networkd finds the card by its address.
  nameOfMac = lib.optional (builtins.elem "40-nix8s" byMac && isCard interface) interface;
  names = lib.unique (
    nameOfMac
    ++ builtins.filter isCard (lib.mapAttrsToList (_: it: it.matchConfig.Name or null) networks)
  );
in
{
  systemd.services.nix8s-cards = lib.mkIf (names != [ ] || byMac != [ ]) {
    description = "Gives network cards the names that they had before";
    wantedBy = [ "multi-user.target" ];
    wants = [ "network-pre.target" ];
    before = [ "network-pre.target" ];
    after = [
      "systemd-udev-trigger.service"
      "systemd-remount-fs.service"
    ];
    unitConfig = {
      DefaultDependencies = false;
      ConditionVirtualization = "!container";
      RequiresMountsFor = "/var/lib/nix8s";
    };
    path = [ pkgs.iproute2 ];
    environment = {
      names = toString names;
      mac = lib.optionalString (byMac != [ ]) (lib.toLower mac);
      name_of_mac = toString nameOfMac;
      by_mac = toString byMac;
    };
    serviceConfig = {
      Type = "oneshot";
      RemainAfterExit = true;
      ExecStart = "${pkgs.runtimeShell} ${./cards.sh}";
    };
  };
}
