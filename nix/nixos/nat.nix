# Lets members reach each other through NAT. Kubernetes, etcd and the pod network use only the members' own addresses. For a member
# in another network, each machine rewrites that address to the member's public address, and back.
#
# The rules are stateless, because kube-proxy has already used conntrack's only translation for packets to a Service.
{
  lib,
  config,
  pkgs,
  cluster,
  node,
  ...
}:
let
  table = "ip nix8s-nat";
  file = config.nix8s.membership.files."nat.nft".path;
  nft = lib.getExe' pkgs.nftables "nft";
in
lib.mkIf cluster.network.hasPublicAddresses {
  nix8s.membership.files."nat.nft" = {
    jq = ''
      def network: split(".") | reduce (.[] | tonumber) as $byte (0; . * 256 + $byte)
        | . / pow(2; 32 - ${toString node.network.prefixLength}) | floor;
      def pairs(from; to): map("\(from) : \(to)") | join(", ");
      ([.hosts[] | select(.name == $machine) | .ip | values | select(contains(":") | not) | network] | first) as $own
      | [.hosts[], { ip: .vip, publicIp } | select(.ip != null and .publicIp != null and (.ip | network) != $own)] as $remote
      | "table ${table}", "delete table ${table}",
        if $remote == [] then empty else
          "table ${table} {",
          "chain incoming {", "type filter hook prerouting priority raw - 10; policy accept;",
          "ip saddr set ip saddr map { \($remote | pairs(.publicIp; .ip)) }", "}",
          # Replies come from a member's own address, so connections to its public address have to go there, too.
          ("output", "prerouting" | "chain to-public-\(.) {", "type nat hook \(.) priority -110; policy accept;",
            "dnat to ip daddr map { \($remote | pairs(.publicIp; .ip)) }", "}"),
          "chain outgoing {", "type filter hook postrouting priority srcnat + 200; policy accept;",
          "ip daddr set ip daddr map { \($remote | pairs(.ip; .publicIp)) }", "}",
          "}"
        end
    '';
    reload = "nix8s-nat.service";
  };

  systemd.services.nix8s-nat = {
    description = "Reach members in other networks at their public addresses";
    wantedBy = [ "multi-user.target" ];
    before = (import ../distributions).${cluster.distribution}.units;
    # nftables.service may flush the whole ruleset when it starts.
    partOf = [ "nftables.service" ];
    after = [
      "nftables.service"
      "nix8s-membership.service"
    ];
    unitConfig.ReloadPropagatedFrom = "nftables.service";
    # A restart would cut the connections between the members for a moment.
    reloadIfChanged = true;
    serviceConfig = {
      Type = "oneshot";
      RemainAfterExit = true;
      ExecStart = "${nft} --file ${file}";
      ExecReload = "${nft} --file ${file}";
      ExecStop = "-${nft} delete table ${table}";
    };
  };
}
