# A pod network that comes by way of the API (`network.cni`): the distribution's own is off, and what the other needs of machines is there.
{
  lib,
  cluster,
  ...
}:
let
  inherit (import ../lib/priority.nix { inherit lib; }) needed;
  inherit (cluster) distribution;
  inherit (cluster.network) cni;
  # k3s brings that one itself.
  isBrought = cni == null || (distribution == "k3s" && cni == "flannel");

  needs = {
    flannel = {
      tunnel = 8472;
      tcp = [ ];
      modules = [ ];
    };
    # Health, and what Hubble sees.
    cilium = {
      tunnel = 8472;
      tcp = [
        4240
        4244
      ];
      modules = [ ];
    };
    # Typha, which tells nodes what they need to know.
    calico = {
      tunnel = 4789;
      tcp = [ 5473 ];
      modules = [ ];
    };
    # OVN's databases.
    kube-ovn = {
      tunnel = 6081;
      tcp = [
        6641
        6642
        6643
        6644
      ];
      modules = [
        "geneve"
        "openvswitch"
      ];
    };
    none = {
      tunnel = null;
      tcp = [ ];
      modules = [ ];
    };
  };
  own = needs.${cni};
in
{
  imports = lib.optional (!isBrought) ../distributions/cni.nix;

  config = lib.mkIf (!isBrought) (
    lib.mkMerge [
      (lib.optionalAttrs (distribution == "k3s") {
        nix8s.k3s.settings = {
          flannel-backend = needed "none";
          flannel-iface = needed null;
          disable-network-policy = needed true;
        };
      })
      (lib.optionalAttrs (distribution == "k0s") {
        nix8s.k0s.spec.network.provider = needed "custom";
      })
      {
        boot.kernelModules = own.modules;
        networking.firewall.allowedTCPPorts = own.tcp;
        nix8s.tunnel = lib.mkIf (own.tunnel != null) {
          port = own.tunnel;
          # Flannel takes the card with the default route.
          isFromMembers = cni != "flannel" || !cluster.network.hasFurtherInterfaces;
        };
      }
    ]
  );
}
