# k3s: one binary with its own containerd, whose version is that of the system.
{
  module = ./k3s;
  # The ports that are open to other machines and API clients, by role. The pod network opens its own ports.
  ports = {
    control-plane.tcp = [
      2379
      2380
      6443
      10250
    ];
    worker.tcp = [ 10250 ];
  };
  # The state to remove from a machine that leaves its cluster, without crossing into other file systems.
  # Volumes are in `storage`, next to these directories.
  cleanup = [
    "/var/lib/rancher/k3s/server/db"
    "/var/lib/rancher/k3s/server"
    "/var/lib/rancher/k3s/agent"
    "/var/lib/rancher/k3s/data"
    "/etc/rancher"
    "/run/k3s"
    "/run/flannel"
  ];
  units = [ "k3s.service" ];
  swapAllowed = true;
  # The interfaces of the built-in pod network.
  interfaces = [
    "cni0"
    "flannel.1"
    "flannel-v6.1"
    "flannel-wg"
    "flannel-wg-v6"
  ];
  # The CA certificate of a machine's API server, and the credentials for the readiness check. k3s refuses this check without
  # credentials, and its `/ping` answers even if the API does not work.
  api = {
    ca = "/var/lib/rancher/k3s/server/tls/server-ca.crt";
    login = "/var/lib/rancher/k3s/server/tls/client-admin";
  };
  # A file that only the control planes of a cluster have.
  secret = "/var/lib/nix8s/secrets/token";
}
