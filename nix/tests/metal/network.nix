# The machine's address, bonds and VLANs, as systemd-networkd reads them.
{ lib, t, ... }:
let
  network = network: { member = { inherit network; }; };
  unit = given: name: (t.config given).systemd.network.units.${name}.text;
  main = given: unit given "40-nix8s.network";
  first = checks: lib.findFirst (check: check != null) null checks;
  static = {
    dhcp = false;
    mac = "aa:bb:cc:dd:ee:01";
    gateway = "10.0.0.1";
    nameservers = [
      "10.0.0.1"
      "9.9.9.9"
    ];
  };
  bond = {
    interfaces = [
      "eno1"
      "eno2"
    ];
    mode = "802.3ad";
    options = {
      miimon = "50";
      lacp_rate = "fast";
      xmit_hash_policy = "layer3+4";
      min_links = "1";
    };
  };
in
{
  "network/DHCP on whatever is hardware, where nothing is configured" =
    let
      text = main { };
    in
    first [
      (t.contains text "Type=ether")
      (t.contains text "Kind=!*")
      (t.contains text "DHCP=yes")
      # The DHCP server recognised the installer by this identifier.
      (t.contains text "ClientIdentifier=mac")
      (t.holds "no DHCP client in addition to networkd" (
        !(t.config { }).networking.dhcpcd.enable || !(t.config { }).networking.useDHCP
      ))
    ];
  "network/a static address by MAC" =
    let
      text = main (network static);
    in
    first [
      (t.contains text "MACAddress=aa:bb:cc:dd:ee:01")
      (t.contains text "Kind=!*")
      (t.contains text "DHCP=no")
      (t.lacks text "ClientIdentifier")
      (t.contains text "Address=10.0.0.11/24")
      (t.contains text "Gateway=10.0.0.1")
      (t.contains text "DNS=10.0.0.1\nDNS=9.9.9.9")
      (t.evaluates (network static))
    ];
  "network/a written address is the machine's where its network is written too" =
    let
      given = {
        prefixLength = 25;
        gateway = "10.0.0.1";
      };
      text = main (network (given // { interface = "eno1"; }));
    in
    first [
      (t.contains text "Address=10.0.0.11/25")
      (t.contains text "DHCP=no")
      (t.contains (main (network (given // { dhcp = true; }))) "DHCP=yes")
      # Without a gateway there would be no route out of that network.
      (t.contains (main (network (removeAttrs given [ "gateway" ]))) "DHCP=yes")
    ];
  "a static address by the name of the interface" = t.contains (main (network {
    dhcp = false;
    interface = "eno1";
    prefixLength = 20;
  })) "Name=eno1";
  "network/a prefix length is honoured" = t.contains (main (
    network (static // { prefixLength = 20; })
  )) "Address=10.0.0.11/20";
  "network/an IPv6 address" = t.contains (main {
    member = {
      ip = "2001:db8::11";
      network = static // {
        gateway = "2001:db8::1";
      };
    };
  }) "Address=2001:db8::11/64";
  "network/what is written counts more than DHCP" =
    let
      text = main (network {
        gateway = "10.0.0.1";
        nameservers = [ "9.9.9.9" ];
      });
    in
    first [
      (t.contains text "UseDNS=false")
      (t.contains text "UseGateway=false")
      (t.contains text "Gateway=10.0.0.1")
    ];
  "network/no interface is configured" =
    t.refuses (network { dhcp = false; })
      "clusters.c.members.m.network: 10.0.0.11 is a static address, but no interface is configured for it";
  "network/no address at all" = t.refuses {
    member = {
      ip = "auto";
      network.dhcp = false;
    };
  } "network.dhcp: it is false, and there is no address";

  "network/a bond has the machine's address" =
    let
      given = network (
        removeAttrs static [ "mac" ]
        // {
          interface = "eno1";
          bonds.bond0 = bond // {
            addresses = [ "10.0.100.10/24" ];
          };
          vlans.storage = {
            id = 200;
            interface = "bond0";
            addresses = [ "10.0.200.10/24" ];
          };
        }
      );
      text = main given;
      made = unit given "20-bond0.netdev";
    in
    first [
      (t.evaluates given)
      (t.contains text "Name=bond0")
      (t.contains text "Address=10.0.0.11/24")
      (t.contains text "Address=10.0.100.10/24")
      (t.contains text "VLAN=storage")
      (t.contains (unit given "30-eno1.network") "Bond=bond0")
      (t.contains (unit given "30-eno2.network") "Bond=bond0")
      (t.contains (unit given "20-storage.netdev") "Id=200")
      (t.contains (unit given "30-storage.network") "Address=10.0.200.10/24")
      (t.contains made "Mode=802.3ad")
      (t.contains made "MIIMonitorSec=50ms")
      (t.contains made "LACPTransmitRate=fast")
      (t.contains made "TransmitHashPolicy=layer3+4")
      (t.contains made "MinLinks=1")
    ];
  "network/the only bond, where no interface is configured" = t.contains (main (network {
    bonds.bond0 = bond;
  })) "Name=bond0";
  "network/DHCP by MAC address over a bond and over a VLAN, too" =
    let
      mac = "aa:bb:cc:dd:ee:01";
      bonds.bond0 = bond;
      over = network {
        inherit mac bonds;
      };
      vlan = network {
        inherit mac bonds;
        interface = "lan";
        vlans.lan = {
          id = 10;
          interface = "bond0";
        };
      };
    in
    first [
      (t.contains (main over) "ClientIdentifier=mac")
      (t.contains (unit over "20-bond0.netdev") "MACAddress=${mac}")
      (t.contains (main vlan) "Name=lan")
      (t.contains (main vlan) "ClientIdentifier=mac")
      (t.contains (unit vlan "20-bond0.netdev") "MACAddress=${mac}")
      # It is unknown which interface comes first, so the default of networkd is used.
      (t.lacks (unit (network { inherit bonds; }) "20-bond0.netdev") "MACAddress")
    ];
  "network/several bonds" = t.refuses (network {
    bonds = {
      bond0 = bond;
      bond1.interfaces = [ "eno3" ];
    };
  }) "network.interface: there are several bonds";
  "network/an interface in two bonds" = t.refuses (network {
    interface = "bond0";
    bonds = {
      bond0 = bond;
      bond1.interfaces = [ "eno1" ];
    };
  }) "network.bonds: eno1 is part of two bonds";
  "network/a second card, by which SSH comes" =
    let
      cards = interfaces: {
        member = {
          ssh.host = "198.51.100.21";
          network = {
            interface = "eth1";
            prefixLength = 24;
            inherit interfaces;
          };
        };
      };
      asking = cards { eth0.dhcp = true; };
      static = cards {
        eth0 = {
          addresses = [ "198.51.100.21/24" ];
          gateway = "198.51.100.1";
          mtu = 1400;
          routes = [
            {
              to = "203.0.113.0/24";
              via = "198.51.100.2";
            }
          ];
        };
      };
      card = unit static "30-eth0.network";
    in
    first [
      (t.contains (main asking) "Name=eth1")
      (t.contains (unit asking "30-eth0.network") "DHCP=yes")
      # Its default route has priority over the other one.
      (t.contains (unit asking "30-eth0.network") "RouteMetric=512")
      (t.contains (t.config asking).systemd.units."k3s.service".text "--flannel-iface=eth1")
      (t.evaluates asking)
      (t.contains card "Address=198.51.100.21/24")
      (t.contains card "MTUBytes=1400")
      (t.contains card "Destination=203.0.113.0/24")
      (t.contains card "From=198.51.100.21")
      (t.contains card "Table=4200")
      (t.evaluates static)
      (t.refuses (cards {
        eth1.dhcp = true;
      }) "network.interfaces: eth1 is configured elsewhere")
      (t.refuses {
        member.network = {
          mac = "aa:bb:cc:dd:ee:01";
          interfaces.eno2.dhcp = true;
        };
      } "network.interface: there are several network cards")
    ];
  "network/MTU and routes of the machine's own link, and of a VLAN" =
    let
      given = network {
        interface = "eno1";
        mtu = 9000;
        routes = [
          {
            to = "172.16.0.0/12";
            via = "10.0.0.2";
          }
        ];
        vlans.storage = {
          id = 200;
          mtu = 1400;
        };
      };
    in
    first [
      (t.contains (main given) "MTUBytes=9000")
      (t.contains (main given) "Destination=172.16.0.0/12\nGateway=10.0.0.2")
      (t.contains (unit given "30-storage.network") "MTUBytes=1400")
      (t.evaluates given)
    ];
  "network/a bond of nothing" = t.refuses (network {
    bonds.bond0.mode = "802.3ad";
  }) "network.bonds.bond0.interfaces: the bond has no interfaces";
  "network/the interface that a bond prefers" =
    let
      given = network {
        bonds.bond0 = {
          interfaces = [
            "eno1"
            "eno2"
          ];
          mode = "active-backup";
          options.primary = "eno2";
        };
      };
    in
    first [
      (t.contains (unit given "30-eno2.network") "PrimarySlave=true")
      (t.lacks (unit given "30-eno1.network") "PrimarySlave")
      (t.evaluates given)
      (t.refuses (network {
        bonds.bond0 = bond // {
          options.primary = "eno3";
        };
      }) "network.bonds.bond0.options.primary: eno3 is not an interface of this bond")
    ];
  "network/an option that no bond has" = t.refuses (network {
    bonds.bond0 = bond // {
      options.mimon = "100";
    };
  }) "network.bonds.bond0.options: mimon is not a bonding option";
  "network/a VLAN on an interface of its own" =
    let
      given = network {
        vlans.storage = {
          id = 200;
          interface = "eno9";
          addresses = [ "10.0.200.10/24" ];
        };
      };
    in
    first [
      (t.contains (unit given "30-eno9.network") "VLAN=storage")
      (t.lacks (main given) "VLAN")
    ];
  "network/a VLAN on the interface with the MAC address" = t.contains (main (
    network (static // { vlans.storage.id = 200; })
  )) "VLAN=storage";
  "network/a VLAN that has the machine's address is on the only bond, or on the interface with the MAC address" =
    let
      vlan = {
        interface = "vlan100";
        vlans = {
          vlan100.id = 100;
          # Next to it, not on it.
          storage.id = 200;
        };
      };
      onBond = network (vlan // { bonds.bond0 = bond; });
      mac = "aa:bb:cc:dd:ee:01";
      onMac = network (vlan // { inherit mac; });
      itself = network (
        lib.recursiveUpdate vlan {
          inherit mac;
          vlans.vlan100.interface = "vlan100";
        }
      );
      link = unit onMac "30-${mac}.network";
      is =
        given: name:
        first [
          (t.contains (main given) "Name=vlan100")
          (t.contains (main given) "Address=10.0.0.11/24")
          (t.lacks (main given) "VLAN=")
          (t.contains (unit given name) "VLAN=storage\nVLAN=vlan100")
          (t.evaluates given)
        ];
      static =
        given:
        lib.recursiveUpdate given {
          member.network = {
            dhcp = false;
            gateway = "10.0.0.1";
          };
        };
    in
    first [
      (is (static onBond) "30-bond0.network")
      (is (static onMac) "30-${mac}.network")
      (is (static itself) "30-${mac}.network")
      (t.contains link "MACAddress=${mac}")
      (t.contains link "Kind=!*")
      (t.contains link "DHCP=no")
      # Others have the same parent as the machine's own.
      (t.contains (unit (network (
        lib.recursiveUpdate vlan { vlans.vlan100.interface = "eno1"; }
      )) "30-eno1.network") "VLAN=storage\nVLAN=vlan100")
      (t.refuses (network vlan) "network.vlans: storage, vlan100 has no interface")
    ];
  "network/a VLAN on nothing" = t.refuses (network {
    vlans.storage.id = 200;
  }) "network.vlans: storage has no interface";
  "network/a VLAN without a number" = t.refuses (network {
    vlans.storage.interface = "eno1";
  }) "network.vlans.storage.id: a VLAN needs an id";

  "network/eth0 is a name where nothing else names" =
    let
      given = network {
        dhcp = false;
        interface = "eth0";
      };
    in
    first [
      (t.equal (t.config given).networking.usePredictableInterfaceNames false)
      (t.warns given "eth0: the kernel numbers interfaces")
    ];
  "network/eth0 is there wherever the document has it" =
    let
      mac = "aa:bb:cc:dd:ee:01";
      has = given: t.equal (t.config given).networking.usePredictableInterfaceNames false;
      vip = {
        vip = "10.0.0.5";
        interface = "eth0";
      };
      k3s = given: (t.config given).systemd.units."k3s.service".text;
      byMac = network {
        inherit mac;
        interface = "eth0";
      };
    in
    first [
      (has byMac)
      # The interface with the MAC address may be another one, and has the default route.
      (t.lacks (k3s byMac) "--flannel-iface")
      (t.contains (k3s (network {
        interface = "eth0";
      })) "--flannel-iface=eth0")
      (has { cluster.ha = vip; })
      (has {
        cluster.ha = vip;
        member.network.mac = mac;
      })
      (has (network {
        inherit mac;
        vlans.storage = {
          id = 200;
          interface = "eth1";
        };
      }))
      # Workers never hold the address of the API.
      (t.equal (t.config (t.worker { cluster.ha = vip; })).networking.usePredictableInterfaceNames true)
      (t.refuses (network {
        interface = "eth0";
        bonds.bond0.interfaces = [ "eno1" ];
      }) "clusters.c.members.m.network: eth0, eno1 follow different naming schemes")
    ];
  "network/other names stay" =
    t.equal
      (t.config (network {
        interface = "eno1";
      })).networking.usePredictableInterfaceNames
      true;

  "network/a machine without network boots" =
    let
      inherit ((t.config { }).systemd.network) wait-online;
    in
    first [
      (t.equal wait-online.timeout 60)
      (t.equal wait-online.anyInterface true)
    ];
  "network/the cluster's address stays when networkd starts again" =
    let
      vip = role: {
        cluster.ha.vip = "10.0.0.5";
        member = {
          inherit role;
          network = static;
        };
        members.cp = {
          role = "control-plane";
          ip = "10.0.0.12";
          install.disk = "/dev/disk/by-id/nvme-system";
        };
      };
    in
    first [
      (t.contains (main (vip "control-plane")) "KeepConfiguration=static")
      (t.lacks (main (vip "worker")) "KeepConfiguration")
    ];
  "network/routes of others stay" = t.equal (t.config { }).systemd.network.config.networkConfig {
    ManageForeignRoutes = false;
    ManageForeignRoutingPolicyRules = false;
  };

  "network/names" =
    let
      config = t.config { cluster.domain = "k8s.example.com"; };
    in
    first [
      (t.equal config.networking.hostName "c-m")
      (t.equal config.networking.fqdn "c-m.k8s.example.com")
    ];
  "network/the host id follows from the name" =
    let
      id = given: (t.config given).networking.hostId;
    in
    first [
      (t.equal (id { }) (builtins.substring 0 8 (builtins.hashString "sha256" "c-m")))
      (t.equal (id { member.extensions.zfs.hostId = "8425e349"; }) "8425e349")
    ];
}
