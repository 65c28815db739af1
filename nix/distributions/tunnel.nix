# The UDP port of the tunnel that carries pod traffic between machines. The tunnel has neither encryption nor authentication, so
# any host that can send packets to the port can reach every pod. The port is therefore open only to members, whose addresses the
# machine gets at run time.
{
  lib,
  config,
  pkgs,
  cluster,
  ...
}:
let
  inherit (config.nix8s.tunnel) port isFromMembers;
  table = "inet nix8s-vxlan";
  file = config.nix8s.membership.files."vxlan.nft".path;
  nft = lib.getExe' pkgs.nftables "nft";

  isElsewhere = !isFromMembers || cluster.network.hasUnlistedAddresses;
in
{
  options.nix8s.tunnel = {
    port = lib.mkOption {
      internal = true;
      type = lib.types.nullOr lib.types.port;
      default = null;
      description = "The UDP port; null: there is none, or it asks for a key.";
    };
    isFromMembers = lib.mkOption {
      internal = true;
      type = lib.types.bool;
      default = true;
      description = "Whether packets come from the addresses that members are known by.";
    };
  };

  config = lib.mkMerge [
    (lib.mkIf (port != null) { networking.firewall.allowedUDPPorts = [ port ]; })

    # A separate nftables table, which works with any kind of system firewall: no other rule can accept a packet that this table
    # drops.
    (lib.mkIf (port != null && !isElsewhere && config.networking.firewall.enable) {
      nix8s.membership.files."vxlan.nft" = {
        # As long as an address is unknown, or there are no members yet, all hosts are accepted.
        jq = ''
          def members($family; $addresses):
            if $addresses == [] then empty else
              "udp dport ${toString port} \($family) saddr { \($addresses | unique | join(", ")) } accept",
              "udp dport ${toString port} meta nfproto \({ ip: "ipv4", ip6: "ipv6" }[$family]) drop"
            end;
          (.hosts | map(.ip)) as $hosts
          # Packets may come from the address of the API, which one of the members has.
          | ($hosts + [.vip] | map(select(. != null))) as $addresses
          | "table ${table}", "delete table ${table}",
            if $hosts == [] or any($hosts[]; . == null) then empty else
              "table ${table} {", "chain input {", "type filter hook input priority filter - 10; policy accept;",
              members("ip"; $addresses | map(select(contains(":") | not))),
              members("ip6"; $addresses | map(select(contains(":")))),
              "}", "}"
            end
        '';
        reload = "nix8s-vxlan.service";
      };

      systemd.services.nix8s-vxlan = {
        description = "The network between pods is the members' alone";
        wantedBy = [ "multi-user.target" ];
        before = (import ./.).${cluster.distribution}.units;
        # nftables.service may flush the whole ruleset when it starts.
        partOf = [ "nftables.service" ];
        after = [
          "firewall.service"
          "nftables.service"
          "nix8s-membership.service"
        ];
        unitConfig.ReloadPropagatedFrom = "nftables.service";
        serviceConfig = {
          Type = "oneshot";
          RemainAfterExit = true;
          ExecStart = "${nft} --file ${file}";
          ExecReload = "${nft} --file ${file}";
          ExecStop = "-${nft} delete table ${table}";
        };
      };
    })
  ];
}
