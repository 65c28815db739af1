# An HTTP readiness endpoint for the machine's API server, for clients without credentials. The endpoint returns only the status
# 200 or 503.
port:
{
  lib,
  pkgs,
  cluster,
  ...
}:
let
  ready = import ./ready.nix {
    inherit lib pkgs;
    inherit ((import ../distributions).${cluster.distribution}) api;
    port = "6443";
  };
in
{
  systemd.sockets.nix8s-api-is-ready = {
    description = "Where other machines ask whether the API of this one is ready";
    wantedBy = [ "sockets.target" ];
    socketConfig = {
      ListenStream = port;
      Accept = true;
    };
  };

  systemd.services."nix8s-api-is-ready@" = {
    description = "Whether the API of this machine is ready";
    unitConfig.CollectMode = "inactive-or-failed";
    serviceConfig = {
      StandardInput = "socket";
      StandardError = "journal";
      # Each control plane sends a request every two seconds, and systemd logs each of them.
      LogLevelMax = "notice";
      RuntimeMaxSec = 10;
    };
    # If the connection is closed before the request was read, the client loses the answer.
    script = ''
      while read -r line && [ "$line" != $'\r' ]; do :; done
      if ${ready}; then status="200 OK"; else status="503 Service Unavailable"; fi
      printf 'HTTP/1.0 %s\r\nContent-Length: 0\r\n\r\n' "$status"
    '';
  };

  networking.firewall.allowedTCPPorts = [ port ];
}
