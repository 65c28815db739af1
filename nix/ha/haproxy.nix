# HAProxy runs on the control planes, on a separate port, and balances across all API servers. keepalived holds the VIP.
{
  lib,
  config,
  pkgs,
  cluster,
  ...
}:
let
  row = (import ../distributions).${cluster.distribution};
  haproxy = lib.getExe config.services.haproxy.package;
  inherit (cluster.ha) port;
  # HAProxy has no credentials. If the API server's readiness check needs credentials, each control plane reports the readiness of
  # its own API server on this port.
  says = if port == 6440 then 6441 else 6440;
  isAsked = row.api.login != null;
  servers = config.nix8s.membership.files."haproxy.cfg".path;
  taken = row.ports.control-plane.tcp ++ [
    # The ports of the k3s agent, the kubelet, kube-proxy, the controller manager and the scheduler.
    6444
    10248
    10249
    10256
    10257
    10259
  ];
  files = "-f /etc/haproxy.cfg -f ${servers}";
in
{
  imports = [ ./keepalived.nix ] ++ lib.optional isAsked (import ./answer.nix says);

  services.haproxy = {
    enable = true;
    config = ''
      defaults
        mode tcp
        log stdout format raw local0 notice
        timeout connect 5s
        timeout check 3s
        # Watches of the API may be silent for a long time.
        timeout client 1h
        timeout server 1h
    '';
  };

  # `verify none` applies only to the health check, which contains no secrets; the connections of clients are
  # passed through, and they verify the API server's certificate themselves.
  nix8s.membership.files."haproxy.cfg" = {
    jq = ''
      def bracketed: if contains(":") then "[\(.)]" else . end;
      "frontend api", "  bind :::${toString port} v4v6", "  default_backend control-planes",
      "backend control-planes", "  balance leastconn",
      "  option httpchk GET /readyz", "  http-check expect status 200",
      "  default-server check ${
        if isAsked then "port ${toString says}" else "check-ssl verify none"
      } inter 2s fall 3 rise 2 on-marked-down shutdown-sessions",
      (.hosts[] | select(.role == "control-plane" and .ip != null) | "  server \(.name) \(.ip | bracketed):6443")
    '';
    reload = "haproxy.service";
  };

  systemd.services.haproxy = {
    after = [ "nix8s-membership.service" ];
    # The unit of the NixOS module reads only one configuration file.
    serviceConfig = {
      ExecStartPre = lib.mkForce [
        "${pkgs.coreutils}/bin/ln -sf ${haproxy} /run/haproxy/haproxy"
        "/run/haproxy/haproxy -c ${files}"
      ];
      ExecStart = lib.mkForce "/run/haproxy/haproxy -Ws ${files} -p /run/haproxy/haproxy.pid";
      ExecReload = lib.mkForce [
        "${haproxy} -c ${files}"
        "${pkgs.coreutils}/bin/ln -sf ${haproxy} /run/haproxy/haproxy"
        "${pkgs.coreutils}/bin/kill -USR2 $MAINPID"
      ];
    };
  };

  networking.firewall.allowedTCPPorts = [ port ];

  assertions = [
    {
      assertion = !(builtins.elem port taken);
      message = "clusters.${cluster.name}.ha.port: ${toString port} is used by Kubernetes itself on control planes, where HAProxy runs too. Use another port, such as 8443.";
    }
  ];
}
