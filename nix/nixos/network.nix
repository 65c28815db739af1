# The machine's network, with systemd-networkd: one link has its address (by DHCP or static), and there may be
# additional cards, bonds, VLANs and bridges. Interfaces and routes that Kubernetes creates are not managed.
{
  lib,
  config,
  cluster,
  node,
  ...
}:
let
  inherit (lib) optional optionalAttrs;
  inherit (import ../lib/priority.nix { inherit lib; }) needed preferred;
  inherit (node) network;
  inherit (network) vlans interfaces bridges;
  bonds = lib.mapAttrs (_: bond: { interfaces = [ ]; } // bond) network.bonds;

  path = "clusters.${node.cluster}.members.${node.member}.network";
  bonding = import ./bond.nix { inherit lib; };

  bondNames = builtins.attrNames bonds;
  primary = bond: bonds.${bond}.options.primary or null;
  bondOf =
    interface: lib.findFirst (bond: builtins.elem interface bonds.${bond}.interfaces) null bondNames;

  bridgeNames = builtins.attrNames bridges;
  portsOf = bridge: bridges.${bridge}.interfaces or [ ];
  bridgeOf =
    interface: lib.findFirst (bridge: builtins.elem interface (portsOf bridge)) null bridgeNames;
  ports = lib.concatMap portsOf bridgeNames;

  # The link with the machine's address. In order of preference, this is the configured interface (or its bond), the only bond, the
  # card with the configured MAC address, or any card that gets a DHCP lease. `name` is null if the name is known only at run time.
  named = network.interface;
  # The VPN configures its own interface. That interface has a kind, so the main link then matches nothing.
  isOnVpn = import ../lib/is-vpn.nix named;
  main =
    if named != null && bondOf named != null then
      { name = bondOf named; }
    else if isVirtual named || isOnVpn then
      { name = named; }
    else if named == null && bondNames != [ ] then
      { name = builtins.head bondNames; }
    else if network.mac != null then
      {
        name = named;
        match.MACAddress = network.mac;
      }
    else
      { name = named; };

  # Matches only physical cards. Bonds, VLANs and CNI interfaces have a kind, and may share a card's MAC address.
  match =
    main.match or (if main.name == null then { Type = "ether"; } else { Name = main.name; })
    // optionalAttrs (!(isVirtual main.name)) { Kind = "!*"; };
  isVirtual = name: name != null && (bonds ? ${name} || vlans ? ${name} || bridges ? ${name});

  # The configured parent of a VLAN: a bond, if the interface is part of one.
  written =
    vlan:
    let
      given = vlans.${vlan}.interface or null;
    in
    if given == vlan then
      null
    else if given != null && bondOf given != null then
      bondOf given
    else
      given;
  unsaid = builtins.filter (vlan: written vlan == null) (builtins.attrNames vlans);
  # The default parent of VLANs: the link with the machine's address, or that link's parent if the link is a VLAN itself. A card
  # without a configured name is identified by its MAC address.
  base =
    if !(vlans ? ${toString main.name}) then
      main.name
    else if written main.name != null then
      written main.name
    else if builtins.length bondNames == 1 then
      builtins.head bondNames
    else if bondNames == [ ] then
      network.mac
    else
      null;
  # The parent of a VLAN. Null means the link with the machine's address.
  parent =
    vlan:
    let
      on = if builtins.elem vlan unsaid then base else written vlan;
    in
    if on == main.name then null else on;
  vlansOn = interface: builtins.filter (vlan: parent vlan == interface) (builtins.attrNames vlans);

  # A bond with the machine's address uses the configured MAC address. By default networkd derives one from
  # the machine id, which changes with each installation.
  carrier =
    if bonds ? ${toString main.name} then
      main.name
    else if vlans ? ${toString main.name} then
      parent main.name
    else
      null;

  # When networkd restarts, it removes addresses that it does not know, but another program manages the cluster's VIP.
  keepsVip =
    node.role == "control-plane"
    && builtins.elem cluster.ha.mode [
      "keepalived"
      "kube-vip"
      "haproxy"
    ];

  # If SSH uses a different address than the cluster, SSH replies must leave through the card with that address.
  isReachedAside = node.ssh.host != null && node.ssh.host != node.ip;

  mainNetwork = {
    matchConfig = match;
    vlan = vlansOn null;
    networkConfig = {
      DHCP = if network.dhcp then "yes" else "no";
      DNS = network.nameservers;
    }
    // optionalAttrs network.dhcp { IPv6AcceptRA = true; }
    // optionalAttrs keepsVip { KeepConfiguration = "static"; };
    address =
      optional (!network.dhcp && node.ip != null) "${node.ip}/${toString network.prefixLength}"
      ++ lib.optionals (!network.dhcp && node.ips != [ ]) (
        map (ip: "${ip}/${if lib.hasInfix ":" ip then "64" else "24"}") (builtins.tail node.ips)
      )
      ++ own main.name;
    dhcpV4Config = optionalAttrs network.dhcp {
      # Installers use the same identifier. With a different identifier, the DHCP server would assign a different address. The
      # default of networkd is derived from the machine id, which changes with each installation.
      ClientIdentifier = "mac";
      # Configured name servers have priority over those from DHCP.
      UseDNS = network.nameservers == [ ];
      UseGateway = network.gateway == null;
    };
    routes =
      optional (network.gateway != null) (
        {
          Gateway = network.gateway;
          # This also works if the provider's gateway is outside the subnet.
          GatewayOnLink = true;
        }
        # The default for DHCP is 1024.
        // optionalAttrs (isReachedAside && asking != [ ]) { Metric = 1024; }
      )
      ++ routes network
      ++ routes (link main.name);
    linkConfig = {
      RequiredForOnline = "routable";
    }
    // mtu (link main.name)
    // mtu network;
  };

  # The configuration of a link, by name.
  link =
    name:
    bonds.${toString name} or vlans.${toString name} or bridges.${toString name}
    or interfaces.${toString name} or { };
  own = name: (link name).addresses or [ ];
  mtu = given: optionalAttrs (given.mtu or null != null) { MTUBytes = toString given.mtu; };
  routes =
    given:
    map (route: {
      Destination = route.to;
      Gateway = route.via;
      GatewayOnLink = true;
    }) (given.routes or [ ]);
  asking = builtins.filter (name: name != main.name && (link name).dhcp or false == true) (
    builtins.attrNames (interfaces // vlans // bridges)
  );

  # An additional card with a gateway has its own routing table, so replies from the card's addresses leave through that card
  # regardless of the default route.
  aside =
    name:
    let
      gateway = interfaces.${name}.gateway or null;
      table = 4200 + lib.lists.findFirstIndex (other: other == name) 0 (builtins.attrNames interfaces);
      way = {
        Gateway = gateway;
        GatewayOnLink = true;
      };
    in
    optionalAttrs (gateway != null) {
      routes = [
        (way // { Table = table; })
        # Used if there is no other default route.
        (way // { Metric = 2048; })
      ];
      routingPolicyRules = map (address: {
        From = builtins.head (lib.splitString "/" address);
        Table = table;
      }) (builtins.filter (address: lib.hasInfix ":" address == lib.hasInfix ":" gateway) (own name));
    };

  # An additional link: the boot does not depend on it.
  side =
    name:
    {
      matchConfig =
        if name == network.mac then
          {
            MACAddress = name;
            # A VLAN has the MAC address of its parent.
            Kind = "!*";
          }
        else
          { Name = name; };
      vlan = vlansOn name;
      address = own name;
      networkConfig = {
        DHCP = if builtins.elem name asking then "yes" else "no";
      }
      // optionalAttrs (bridgeOf name != null) { Bridge = bridgeOf name; }
      // optionalAttrs isOnVpn { DNS = network.nameservers; };
      linkConfig = {
        RequiredForOnline = if isOnVpn && bridgeOf name == null then "routable" else "no";
      }
      // mtu (link name);
      routes = (aside name).routes or [ ] ++ routes (link name);
      routingPolicyRules = (aside name).routingPolicyRules or [ ];
    }
    // optionalAttrs (builtins.elem name asking) {
      dhcpV4Config = {
        ClientIdentifier = "mac";
        RouteMetric = if isReachedAside then 512 else 2048;
      };
    };

  sides = lib.unique (
    builtins.filter (name: name != null && name != main.name && bondOf name == null) (
      bondNames
      ++ builtins.attrNames vlans
      ++ builtins.attrNames interfaces
      ++ bridgeNames
      ++ ports
      ++ map parent (builtins.attrNames vlans)
    )
  );
  slaves = lib.concatMap (
    bond: map (interface: { inherit bond interface; }) bonds.${bond}.interfaces
  ) bondNames;

  # The names by which networkd matches hardware.
  sought =
    map (slave: slave.interface) slaves
    ++ builtins.attrNames interfaces
    ++ ports
    ++ optional (!(main ? match)) named
    ++ map (vlan: vlan.interface or null) (builtins.attrValues vlans);
  like =
    pattern: names:
    lib.unique (
      builtins.filter (
        name: name != null && !(isVirtual name) && builtins.match pattern name != null
      ) names
    );
  otherNames = like "en[a-zA-Z]+[0-9].*" sought;
  # Kernel names like `eth0` exist only without predictable names. So if other interfaces are matched by predictable names, k3s and
  # keepalived find their interface by address.
  kernelNames = like "eth[0-9]+" (
    sought ++ lib.optionals (otherNames == [ ]) ([ named ] ++ optional keepsVip cluster.ha.interface)
  );

  refuse = when: text: {
    assertion = !when;
    message = "${path}${text}";
  };
  taken = builtins.filter (
    name: name == main.name || name == named || bondOf name != null || isVirtual name
  ) (builtins.attrNames interfaces);
  twice = builtins.filter (interface: lib.count (slave: slave.interface == interface) slaves > 1) (
    lib.unique (map (slave: slave.interface) slaves)
  );
in
{
  assertions = [
    (refuse (!network.dhcp && node.ip != null && main.name == null && !(main ? match))
      ": ${toString node.ip} is a static address, but no interface is configured for it. Set mac or interface."
    )
    (refuse (
      !network.dhcp && node.ip == null && own main.name == [ ]
    ) ".dhcp: it is false, and there is no address. Set the member's ip, or remove dhcp.")
    (refuse (named == null && builtins.length bondNames > 1)
      ".interface: there are several bonds, but none is configured for the machine's address. Set it to one of them."
    )
    (refuse (base == null && !(main ? match) && unsaid != [ ])
      ".vlans: ${lib.concatStringsSep ", " unsaid} has no interface. Set its interface, or network.mac."
    )
    (refuse (kernelNames != [ ] && otherNames != [ ])
      ": ${
        lib.concatStringsSep ", " (kernelNames ++ otherNames)
      } follow different naming schemes, and a machine uses only one. Use the names that `ip link` prints on the machine."
    )
    (refuse (interfaces != { } && main.name == null)
      ".interface: there are several network cards, and none is configured for ${toString node.ip}. Set it to one of them."
    )
    (refuse (taken != [ ])
      ".interfaces: ${lib.concatStringsSep ", " taken} is configured elsewhere: it has the machine's address, is part of a bond, or is a bond or VLAN itself. Write its settings there, and remove it here."
    )
    (refuse (bridges != { } && (named == null || bridgeOf main.name != null))
      ".interface: with bridges, name the interface that has the machine's address. For a port of a bridge, name the bridge."
    )
    (refuse (
      twice != [ ]
    ) ".bonds: ${lib.concatStringsSep ", " twice} is part of two bonds. Name it in one.")
  ]
  ++ map (
    bond:
    refuse (
      bonds.${bond}.interfaces == [ ]
    ) ".bonds.${bond}.interfaces: the bond has no interfaces. Set them."
  ) bondNames
  ++ map (
    bond:
    let
      unknown = lib.subtractLists bonding.known (builtins.attrNames (bonds.${bond}.options or { }));
    in
    refuse (unknown != [ ])
      ".bonds.${bond}.options: ${lib.concatStringsSep ", " unknown} is not a bonding option. Options: ${lib.concatStringsSep ", " bonding.known}"
  ) bondNames
  ++ map (
    bond:
    refuse (!(builtins.elem (primary bond) ([ null ] ++ bonds.${bond}.interfaces)))
      ".bonds.${bond}.options.primary: ${toString (primary bond)} is not an interface of this bond. Use one that is."
  ) bondNames
  ++ map (
    vlan:
    refuse (
      (vlans.${vlan}.id or null) == null
    ) ".vlans.${vlan}.id: a VLAN needs an id. Set it, from 1 to 4094."
  ) (builtins.attrNames vlans);

  warnings =
    optional (kernelNames != [ ] && network.mac == null)
      "${path}: ${lib.concatStringsSep ", " kernelNames}: the kernel numbers interfaces in the order in which it finds them, so with several network cards this may be another one after a restart. Set mac.";

  networking = {
    hostName = node.name;
    domain = lib.mkIf (cluster.domain != null) cluster.domain;
    useNetworkd = true;
    useDHCP = needed false;
    usePredictableInterfaceNames = lib.mkIf (kernelNames != [ ]) (needed false);
    # ZFS uses the host id to identify the owner of a pool.
    hostId = preferred (
      if config.nix8s.extensions.zfs.hostId or null != null then
        config.nix8s.extensions.zfs.hostId
      else
        builtins.substring 0 8 (builtins.hashString "sha256" node.name)
    );
  };

  systemd.network = {
    enable = true;

    # CNIs add routes and rules of their own.
    config.networkConfig = {
      ManageForeignRoutes = false;
      ManageForeignRoutingPolicyRules = false;
    };

    # A machine boots even if its network does not come up, so that the user can find out why.
    wait-online = {
      anyInterface = preferred true;
      timeout = preferred 60;
    };

    netdevs =
      lib.mapAttrs' (
        name: bond:
        lib.nameValuePair "20-${name}" {
          netdevConfig = {
            Name = name;
            Kind = "bond";
          }
          // optionalAttrs (name == carrier && network.mac != null) { MACAddress = network.mac; };
          bondConfig = bonding.config bond;
        }
      ) bonds
      // lib.mapAttrs' (
        name: vlan:
        lib.nameValuePair "20-${name}" {
          netdevConfig = {
            Name = name;
            Kind = "vlan";
          };
          vlanConfig.Id = vlan.id;
        }
      ) vlans
      // lib.mapAttrs' (
        name: _:
        lib.nameValuePair "20-${name}" {
          netdevConfig = {
            Name = name;
            Kind = "bridge";
            # With `none`, the bridge takes the address of a port, so a DHCP server still recognises the machine.
            MACAddress = if name == main.name && network.mac != null then network.mac else "none";
          };
        }
      ) bridges;

    # udev's default policy would give a bridge a generated MAC address.
    links = lib.mapAttrs' (
      name: _:
      lib.nameValuePair "20-${name}" {
        matchConfig.OriginalName = name;
        linkConfig.MACAddressPolicy = "none";
      }
    ) bridges;

    networks = {
      "40-nix8s" = mainNetwork;
    }
    // lib.listToAttrs (
      map (
        { bond, interface }:
        lib.nameValuePair "30-${interface}" {
          matchConfig.Name = interface;
          networkConfig = {
            Bond = bond;
          }
          // optionalAttrs (interface == primary bond) { PrimarySlave = true; };
          linkConfig.RequiredForOnline = "no";
        }
      ) slaves
      ++ map (name: lib.nameValuePair "30-${name}" (side name)) sides
    );
  };
}
