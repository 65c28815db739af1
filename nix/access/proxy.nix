# The HTTP proxy of Nix, containerd and Kubernetes.
{
  lib,
  pkgs,
  cluster,
  node,
  ...
}:
let
  inherit (cluster) proxy;
  inherit (import ../lib/priority.nix { inherit lib; }) needed;
  environment = "/run/nix8s/proxy.env";
  password = "/var/lib/nix8s/secrets/proxy-password";

  # Lists the members' networks rather than their addresses, because running services must also reach members that are added later.
  direct = lib.unique (
    [
      "localhost"
      "127.0.0.0/8"
      "::1"
      ".svc"
      ".${cluster.clusterDomain}"
    ]
    ++ lib.concatMap (lib.splitString ",") [
      cluster.network.podCidr
      cluster.network.serviceCidr
    ]
    ++ cluster.network.machineNetworks
    ++ lib.optional (cluster.ha.vip != null) cluster.ha.vip
    ++ lib.optional (cluster.domain != null) cluster.domain
    ++ cluster.apiServerAddresses
    ++ proxy.noProxy
  );
  settings = pkgs.writeText "proxy.json" (
    builtins.toJSON {
      inherit (proxy) url username;
      inherit direct;
    }
  );

  writeEnvironment = pkgs.writeShellScript "nix8s-write-proxy" ''
    set -eu
    export PATH=${
      lib.makeBinPath [
        pkgs.coreutils
        pkgs.jq
      ]
    }
    install -d -m 0755 /run/nix8s
    password=${password}
    [ -e $password ] || password=/dev/null
    # Several services may start at the same moment.
    new=$(mktemp ${environment}.XXXXXX)
    jq --raw-output --rawfile password $password '
      (if .username then "\(.username | @uri):\($password | rtrimstr("\n") | @uri)@" else "" end) as $login
      | (.url | split("://") | join("://\($login)")) as $url
      | ("http_proxy", "https_proxy", "HTTP_PROXY", "HTTPS_PROXY" | "\(.)=\"\($url)\""),
        (("no_proxy", "NO_PROXY") + "=\"\(.direct | join(","))\"")' ${settings} >"$new"
    mv "$new" ${environment}
  '';

  # Any response other than a login challenge shows that the proxy works. The domain is reserved, so no real server is contacted.
  check = pkgs.writeShellScript "nix8s-check-proxy" ''
    url=${lib.escapeShellArg proxy.url}
    ${writeEnvironment} && set -a && . ${environment} || exit
    answer=$(${lib.getExe' pkgs.curl "curl"} --silent --show-error --max-time 20 --noproxy "" --output /dev/null \
      --write-out '%{http_code}' http://nix8s.invalid/ 2>&1)
    case $answer in
      401 | 407) echo "the proxy $url refuses the login (HTTP $answer): check proxy.username and the secret in proxy.password" ;;
      [1-5]?? | *"bytes received"*) exit 0 ;;
      *) echo "the proxy $url is unreachable: ''${answer%$'\n'*}" ;;
    esac
    exit 1
  '';

  services = [
    "nix-daemon"
  ]
  ++ lib.optional (node.role != "none") (
    if cluster.distribution == "kubeadm" then "containerd" else cluster.distribution
  );
in
lib.mkIf (proxy.url != null) {
  systemd.services = lib.genAttrs services (_: {
    serviceConfig = {
      ExecStartPre = [ writeEnvironment ];
      EnvironmentFile = lib.mkAfter [ "-${environment}" ];
    };
  });
  # Without this variable, root's Nix commands bypass the daemon, and therefore the proxy.
  environment.sessionVariables.NIX_REMOTE = needed "daemon";
  nix8s.healthChecks.proxy = check;
}
