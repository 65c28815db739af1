{ cluster, ... }:
{
  services.k3s = {
    enable = true;
    role = "agent";
    tokenFile = "${../join-token}";
    serverAddr = "https://${cluster.vip}:6443";
  };
}
