# A machine with kubeadm: the container runtime, the kubelet, the programs that kubeadm needs, and assertions against unsupported
# settings.
{
  lib,
  pkgs,
  cluster,
  ...
}:
let
  path = "clusters.${cluster.name}";
  wireguardPorts = {
    flannel = [
      51820
      51821
    ];
    cilium = [ 51871 ];
  };
  hasMesh = cluster.network.mesh == "wireguard";
  kubernetes = import ../package.nix { inherit lib; } {
    inherit cluster;
    inherit (pkgs.stdenv.hostPlatform) system;
    nixpkgsConfig = pkgs.config;
    # nixpkgs has one release.
    own = [ pkgs.kubernetes ];
  };
in
{
  imports = [
    ../host.nix
    ../snapshots.nix
    ./containerd.nix
    ./etcd.nix
    ./configuration.nix
    ./kubelet.nix
    ./reconfigure.nix
    ./runtimes.nix
  ];

  options.nix8s.kubeadm.package = lib.mkOption {
    internal = true;
    type = lib.types.package;
    default = kubernetes.package;
    description = "Where kubeadm and the kubelet come from.";
  };

  config = {
    environment.systemPackages = [
      kubernetes.package
      pkgs.kubectl
      pkgs.cri-tools
      pkgs.etcd
      # Programs that kubeadm requires.
      pkgs.conntrack-tools
      pkgs.ethtool
      pkgs.iproute2
      pkgs.iptables
      pkgs.socat
      pkgs.util-linux
    ];

    boot.kernelModules = lib.optional hasMesh "wireguard";
    networking.firewall.allowedUDPPorts = lib.optionals hasMesh (
      wireguardPorts.${cluster.network.connects} or [ ]
    );

    nix8s.kubernetes.version = kubernetes.text;

    inherit (kubernetes) warnings;
    assertions = kubernetes.assertions ++ [
      {
        assertion = cluster.network.mesh == "none" || wireguardPorts ? ${cluster.network.connects};
        message = "${path}.network.mesh: with kubeadm, nix8s enables WireGuard only in flannel and Cilium. Set network.cni, or remove network.mesh.";
      }
    ];
  };
}
