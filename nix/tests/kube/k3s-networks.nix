# k3s: the networks and interfaces in its flags.
{ lib, t, ... }:
let
  unit = given: (t.config given).systemd.units."k3s.service".text;
  all = builtins.foldl' (found: next: if found != null then found else next) null;
  # Only one interface has its address.
  known.member.network.mac = "aa:bb:cc:dd:ee:01";
in
{
  "pods' packets take the interface that has the machine's address" = all [
    (t.contains (unit { member.network.interface = "eno1"; }) "--flannel-iface=eno1")
    (t.contains (unit {
      member.network = {
        interface = "eno1";
        bonds.bond0.interfaces = [
          "eno1"
          "eno2"
        ];
      };
    }) "--flannel-iface=bond0")
    (t.lacks (unit { }) "--flannel-iface")
  ];

  "encryption between machines is the network's" =
    let
      given.cluster.network.mesh = "wireguard";
    in
    all [
      (t.contains (unit given) "--flannel-backend=wireguard-native")
      (t.equal (t.config given).networking.firewall.allowedUDPPorts [
        51820
        51821
      ])
    ];

  "the port of VXLAN is the members' alone, whichever they are" =
    let
      config = t.config known;
      service = config.systemd.services.nix8s-vxlan;
      file = config.nix8s.membership.files."vxlan.nft";
    in
    all [
      (t.equal config.networking.firewall.allowedUDPPorts [ 8472 ])
      (t.contains file.jq "udp dport 8472 meta nfproto")
      (t.equal file.reload "nix8s-vxlan.service")
      (t.contains service.serviceConfig.ExecStart "/bin/nft --file /run/nix8s/membership/vxlan.nft")
      (t.equal service.serviceConfig.ExecReload service.serviceConfig.ExecStart)
      (t.equal service.before [ "k3s.service" ])
      (t.holds "it comes after what it is made of" (
        builtins.elem "nix8s-membership.service" service.after
      ))
      # Other members are not part of the system.
      (t.lacks file.jq "10.0.0.1")
    ];
  "the port of VXLAN stays open where packets come from other addresses, and is closed without VXLAN" =
    let
      of =
        given:
        let
          config = t.config (lib.recursiveUpdate known given);
        in
        {
          open = builtins.elem 8472 config.networking.firewall.allowedUDPPorts;
          membersOnly = config.systemd.services ? nix8s-vxlan;
        };
      openToAll = {
        open = true;
        membersOnly = false;
      };
      closed = {
        open = false;
        membersOnly = false;
      };
      others = addresses: {
        members.w = {
          role = "worker";
          ip = "10.0.0.12";
          install.disk = "/dev/disk/by-id/nvme-system";
          network.bonds.bond0 = {
            interfaces = [ "eno1" ];
            inherit addresses;
          };
        };
      };
    in
    all [
      (t.equal (of { cluster.k3s.config.flannel-iface = "eno2"; }) openToAll)
      (t.equal (of { cluster.k3s.extraArgs.worker = [ "--node-external-ip=203.0.113.9" ]; }) openToAll)
      (t.equal (of (others [ "10.1.0.12/24" ])) openToAll)
      (t.equal (of { member.network.mac = null; }) openToAll)
      (t.equal (of (others [ ])) {
        open = true;
        membersOnly = true;
      })
      (t.equal (of { member.nixos.networking.firewall.enable = false; }) openToAll)
      (t.equal (of { cluster.network.mesh = "wireguard"; }) closed)
      (t.equal (of { cluster.k3s.config.flannel-backend = "none"; }) closed)
    ];
  "DNS is where k3s's own words have the services" = all [
    (t.contains (unit { cluster.k3s.config.service-cidr = "10.96.0.0/16"; }) "--cluster-dns=10.96.0.10")
    (t.contains (unit {
      cluster.k3s.config = {
        service-cidr = "10.96.0.0/16";
        cluster-dns = "10.96.0.99";
      };
    }) "--cluster-dns=10.96.0.99")
  ];
  "both versions of IP need both addresses of the machine" =
    let
      given.cluster.k3s.config = {
        cluster-cidr = "10.42.0.0/16,fd42::/56";
        service-cidr = "10.43.0.0/16,fd43::/112";
      };
      network.cluster.network = {
        podCidr = "10.42.0.0/16,fd42::/56";
        serviceCidr = [
          "10.43.0.0/16"
          "fd43::/112"
        ];
      };
      flags.cluster.k3s.extraArgs.control-plane = [
        "--cluster-cidr"
        "10.42.0.0/16,fd42::/56"
        "--v=2"
        "--service-cidr=10.43.0.0/16,fd43::/112"
      ];
      both = given: lib.recursiveUpdate given { member.ip = "10.0.0.11,2001:db8::11"; };
      is =
        given:
        all [
          (t.evaluates (both given))
          (t.contains (unit (both given)) "--cluster-cidr=10.42.0.0/16,fd42::/56 \\\n --cluster-dns=10.43.0.10")
          (t.contains (unit (both given)) "--service-cidr=10.43.0.0/16,fd43::/112")
          (t.contains (unit (both given)) "--node-ip=10.0.0.11,2001:db8::11")
          # k3s finds the other one itself.
          (t.lacks (unit given) "--node-ip")
        ];
    in
    all [
      (is given)
      (is network)
      (is flags)
      (t.lacks (unit flags) "--cluster-cidr \\")
      (t.refuses (lib.recursiveUpdate given {
        cluster.k3s.config.node-ip = "10.0.0.11";
      }) "clusters.c.k3s.config.node-ip: the pod network has IPv4 and IPv6")
      (t.contains
        (t.config (
          lib.recursiveUpdate (both network) {
            member.network = {
              interface = "eno1";
              prefixLength = 20;
              gateway = "10.0.0.1";
            };
          }
        )).systemd.network.units."40-nix8s.network".text
        "Address=10.0.0.11/20\nAddress=2001:db8::11/64"
      )
    ];
}
