# k0s: one binary with its own containerd, whose version is that of the system. Control planes run pods, too.
{
  module = ./k0s;
  ports = {
    control-plane.tcp = [
      # kube-router: exchanges the routes to the machines' pods.
      179
      2380
      6443
      # konnectivity: workers open the tunnels through which the API server reaches them.
      8132
      # The join API for control planes.
      9443
      10250
    ];
    worker.tcp = [
      179
      10250
    ];
  };
  cleanup = [
    "/var/lib/k0s/etcd"
    "/var/lib/k0s"
    "/run/k0s"
  ];
  units = [ "k0s.service" ];
  swapAllowed = true;
  interfaces = [
    "kube-bridge"
    "vxlan.calico"
  ];
  # k0s disables anonymous requests.
  api = {
    ca = "/var/lib/k0s/pki/ca.crt";
    login = "/var/lib/k0s/pki/admin";
  };
  secret = "/var/lib/k0s/pki/sa.key";
}
