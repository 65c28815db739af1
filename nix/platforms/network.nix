# Prepares machines for a pod network that is installed through the API (`network.cni`): disables the distribution's built-in
# network, and provides the ports and kernel modules that the CNI needs.
{
  lib,
  cluster,
  ...
}:
let
  inherit (import ../lib/priority.nix { inherit lib; }) needed;
  inherit (cluster) distribution;
  inherit (cluster.network) cni;
  # Whether the distribution's default applies. k3s has flannel built in.
  isBrought = cni == null || (distribution == "k3s" && cni == "flannel");

  needs = {
    flannel = {
      tunnel = 8472;
      tcp = [ ];
      modules = [ ];
    };
    # The TCP ports are for health checks and Hubble.
    cilium = {
      tunnel = 8472;
      tcp = [
        4240
        4244
      ];
      modules = [ ];
    };
    # The TCP port is for Typha, which relays datastore updates to the nodes.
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
