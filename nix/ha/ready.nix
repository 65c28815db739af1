# A script that succeeds if the API server on a local port is ready: the server has started and can reach etcd. With k3s, only root
# can read the credentials for this check.
{
  lib,
  pkgs,
  # From the distribution's row.
  api,
  port,
}:
# Connects to the local API server rather than the VIP. Every API server's certificate is valid for the name kubernetes.
pkgs.writeShellScript "nix8s-api-is-ready-at-${port}" ''
  exec ${lib.getExe pkgs.curl} --noproxy '*' --silent --fail --max-time 2 --output /dev/null --cacert ${api.ca} \
    ${
      lib.optionalString (api.login != null) "--cert ${api.login}.crt --key ${api.login}.key "
    }--connect-to kubernetes:${port}:127.0.0.1:${port} https://kubernetes:${port}/readyz
''
