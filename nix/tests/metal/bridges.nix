# Bridges, DHCP on VLANs, and addresses in a VPN.
{ t, ... }:
let
  all = builtins.foldl' (found: next: if found != null then found else next) null;
  config = network: t.config { member = { inherit network; }; };
  bridged =
    (config {
      interface = "br0";
      bridges.br0.interfaces = [ "eno1" ];
      vlans.iot = {
        id = 30;
        interface = "eno1";
        dhcp = true;
      };
    }).systemd.network;
  onVpn = config {
    interface = "wg0";
    interfaces.eno1.dhcp = true;
  };
in
{
  "a bridge has the machine's address, and its port has none" = all [
    (t.equal bridged.networks."40-nix8s".matchConfig { Name = "br0"; })
    (t.equal bridged.networks."30-eno1".networkConfig {
      Bridge = "br0";
      DHCP = "no";
    })
    (t.contains bridged.units."20-br0.netdev".text "MACAddress=none")
  ];
  "a VLAN can use DHCP" = all [
    (t.equal bridged.networks."30-eno1".vlan [ "iot" ])
    (t.equal bridged.networks."30-iot".networkConfig.DHCP "yes")
  ];
  "a port of a bridge cannot have the machine's address" = t.refuses {
    member.network = {
      interface = "eno1";
      bridges.br0.interfaces = [ "eno1" ];
    };
  } "name the bridge";
  "Kubernetes waits for the address in a VPN, whose interface networkd leaves alone" = all [
    (t.equal onVpn.systemd.services.nix8s-vpn.before [ "k3s.service" ])
    (t.equal onVpn.systemd.network.networks."40-nix8s".matchConfig.Kind "!*")
    (t.equal onVpn.systemd.network.networks."30-eno1".linkConfig.RequiredForOnline "routable")
  ];
}
