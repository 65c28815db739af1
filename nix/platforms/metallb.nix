# Requirements of MetalLB on the machines: its speakers can reach each other, and nothing else assigns
# addresses to Services.
{
  lib,
  cluster,
  ...
}:
let
  inherit (cluster) metallb;
  addresses = metallb.addresses or [ ] ++ map (peer: peer.address or "") (metallb.peers or [ ]);
  # BGP over IPv6 needs frr-k8s, whose webhook listens in the host's network.
  hasFrr =
    metallb.mode or "l2" == "bgp" && lib.any (address: lib.hasInfix ":" (toString address)) addresses;
in
lib.mkIf metallb.enable {
  networking.firewall = {
    # Speakers use port 7946 to detect that another speaker has failed.
    allowedTCPPorts = [ 7946 ] ++ lib.optional hasFrr 19443;
    allowedUDPPorts = [ 7946 ];
  };

  assertions = [
    {
      assertion = metallb.mode or "l2" != "bgp" || metallb.peers or [ ] != [ ];
      message = "clusters.${cluster.name}.metallb.peers: mode bgp announces addresses to routers, and none is configured. Add them, or set mode: l2.";
    }
  ];
}
