# Pod networks that come by way of the API (`network.cni`): the distribution's own is off, and what the other needs is there.
{ t, ... }:
let
  all = builtins.foldl' (found: next: if found != null then found else next) null;
  of = distribution: cni: {
    cluster = {
      inherit distribution;
      network = { inherit cni; };
    };
    # One interface has its address.
    member.network.mac = "aa:bb:cc:dd:ee:01";
  };
  config = distribution: cni: t.config (of distribution cni);
  udp = distribution: cni: (config distribution cni).networking.firewall.allowedUDPPorts;
in
{
  "k3s makes room for another network, and keeps its own flannel" =
    let
      cilium = (config "k3s" "cilium").systemd.units."k3s.service".text;
      flannel = (config "k3s" "flannel").systemd.units."k3s.service".text;
    in
    all [
      (t.contains cilium "--flannel-backend=none")
      (t.contains cilium "--disable-network-policy")
      (t.lacks flannel "--flannel-backend")
      (t.contains (config "k3s" "none").systemd.units."k3s.service".text "--flannel-backend=none")
    ];
  "k0s makes room for another network" = all [
    (t.equal (config "k0s" "calico").nix8s.k0s.spec.network.provider "custom")
    (t.holds "no provider is named" (!((config "k0s" null).nix8s.k0s.spec.network ? provider)))
  ];
  "a network finds the directories of plugins" = all (
    map
      (distribution: t.holds distribution ((config distribution "cilium").systemd.services ? nix8s-cni))
      [
        "k3s"
        "kubeadm"
        "k0s"
      ]
  );
  "the port for packets of pods is the members' alone" =
    let
      calico = config "kubeadm" "calico";
    in
    all [
      (t.equal (udp "k3s" "cilium") [ 8472 ])
      (t.equal (udp "kubeadm" "flannel") [ 8472 ])
      (t.equal (udp "k0s" "kube-ovn") [ 6081 ])
      (t.equal (udp "kubeadm" "none") [ ])
      (t.contains calico.nix8s.membership.files."vxlan.nft".jq "udp dport 4789")
      (t.holds "typha" (builtins.elem 5473 calico.networking.firewall.allowedTCPPorts))
      (t.equal calico.systemd.services.nix8s-vxlan.before [
        "kubelet.service"
        "containerd.service"
      ])
    ];
  "kube-ovn cannot load modules of the kernel itself" = t.holds "openvswitch" (
    builtins.elem "openvswitch" (config "k3s" "kube-ovn").boot.kernelModules
  );
  "a system says what connects its pods" =
    let
      says = distribution: cni: (config distribution cni).nix8s.system.foundation.cni;
    in
    all [
      (t.equal (says "k3s" null) "flannel")
      (t.equal (says "k3s" "cilium") "cilium")
      (t.equal (says "kubeadm" null) "none")
      (t.equal (says "k0s" null) "kube-router")
      (t.equal (says "kubeadm" "flannel") "flannel")
    ];
}
