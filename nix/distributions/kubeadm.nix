# kubeadm: containerd and a kubelet from the system; the control plane consists of static pods that kubeadm
# creates.
{
  module = ./kubeadm;
  ports = {
    control-plane.tcp = [
      2379
      2380
      6443
      10250
    ];
    worker.tcp = [ 10250 ];
  };
  cleanup = [
    "/var/lib/etcd"
    "/etc/kubernetes"
    "/var/lib/containerd"
    "/run/containerd"
  ];
  units = [
    "kubelet.service"
    "containerd.service"
  ];
  swapAllowed = false;
  # kubeadm includes no pod network. These are the interfaces of the most common CNIs.
  interfaces = [
    "cni0"
    "flannel.1"
    "cilium_host"
    "cilium_net"
    "cilium_vxlan"
    "cilium_geneve"
    "cilium_wg0"
    "tunl0"
    "vxlan.calico"
    "wireguard.cali"
    "ovn0"
  ];
  # The API server's readiness check needs no credentials.
  api = {
    ca = "/etc/kubernetes/pki/ca.crt";
    login = null;
  };
  secret = "/etc/kubernetes/pki/sa.key";
}
