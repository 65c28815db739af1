{
  lib,
  cluster,
  node,
  nodeIndex,
  ...
}:
{
  services.k3s = {
    enable = true;
    role = "server";
    tokenFile = "${../join-token}";
    clusterInit = nodeIndex == 0;
    serverAddr = lib.optionalString (nodeIndex > 0) "https://${cluster.vip}:6443";
    extraFlags = [
      "--node-ip=${node.ip}"
      "--tls-san=${cluster.vip}"
      "--disable=local-storage,metrics-server,servicelb,traefik"
    ];
  };
  services.keepalived = {
    enable = true;
    openFirewall = true;
    vrrpInstances.k8s_vip = {
      interface = "eth0";
      virtualRouterId = 51;
      priority = 150 - nodeIndex;
      virtualIps = [ { addr = "${cluster.vip}/24"; } ];
    };
  };
}
