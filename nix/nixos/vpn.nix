# Holds Kubernetes back until the VPN that has the machine's address is up. Without the address, etcd cannot listen.
{
  lib,
  pkgs,
  cluster,
  node,
  ...
}:
let
  inherit (node.network) interface;
  inherit ((import ../distributions).${cluster.distribution}) units;
  check = pkgs.writeShellScript "nix8s-check-vpn" ''
    [ -z "$(${lib.getExe' pkgs.iproute2 "ip"} -oneline address show to ${node.ip})" ] || exit 0
    echo "${interface} does not have the address ${node.ip}: check that the VPN is up, and that the VPN assigns this address"
    exit 1
  '';
in
lib.mkIf (import ../lib/is-vpn.nix interface && node.ip != null && node.role != "none") {
  nix8s.healthChecks.vpn = check;
  systemd.services.nix8s-vpn = {
    description = "Wait for the machine's address on ${interface}";
    wantedBy = units;
    before = units;
    # Kubernetes starts after this time in any case, and keeps trying.
    serviceConfig = {
      Type = "oneshot";
      TimeoutStartSec = "2min";
    };
    script = "until ${check} >/dev/null; do sleep 1; done";
  };
}
