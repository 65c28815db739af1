# keepalived on the control planes moves the VIP to a machine whose API server answers. Peers and priorities come from the
# membership data, and the password from a cluster secret, so neither is part of the system.
{
  lib,
  config,
  pkgs,
  cluster,
  node,
  ...
}:
let
  inherit (import ../lib/priority.nix { inherit lib; }) preferred;
  row = (import ../distributions).${cluster.distribution};
  interface = import ./interface.nix {
    inherit
      lib
      pkgs
      cluster
      node
      config
      ;
  };
  patient = import ./patient.nix;
  inherit (cluster.ha) vip;
  isV6 = vip != null && lib.hasInfix ":" vip;
  membership = "/var/lib/nix8s/membership.json";
  known = [
    membership
    row.secret
  ];
  environment = "/run/nix8s/keepalived.env";
  port = toString (if cluster.ha.mode == "haproxy" then cluster.ha.port else 6443);

  check = import ./ready.nix {
    inherit lib pkgs port;
    inherit (row) api;
  };
in
{
  imports = [ ./vip.nix ] ++ lib.optional (cluster.ha.mode == "keepalived") ./own-port.nix;

  services.keepalived = {
    enable = true;
    # keepalived runs the check below as root. It then refuses scripts that other users could replace.
    enableScriptSecurity = preferred true;
    # keepalived's unit replaces `''${…}` below with the values in this file.
    secretFile = environment;
    vrrpScripts.nix8s_api = {
      script = toString check;
      interval = 2;
      timeout = 4;
      fall = 3;
      rise = 2;
      # Only root can read the keys of k3s.
      user = "root";
    };
    vrrpInstances.k8s_vip = {
      interface = preferred "\${NIX8S_VIP_INTERFACE}";
      virtualRouterId = cluster.ha.vrrpId;
      # The current holder keeps the vip: it does not move back when a machine returns.
      state = "BACKUP";
      noPreempt = true;
      virtualIps = [ { addr = "${toString vip}/${if isV6 then "128" else "32"}"; } ];
      trackScripts = [ "nix8s_api" ];
      extraConfig =
        # VRRP for IPv6 does not support passwords.
        lib.optionalString (!isV6) ''
          authentication {
            auth_type PASS
            auth_pass ''${NIX8S_VIP_PASSWORD}
          }
        ''
        # After a split, clients may still send to a machine that has given the address up, without the holder ever hearing of it.
        + "garp_master_refresh 10\n"
        + "include ${config.nix8s.membership.files."keepalived.conf".path}";
    };
  };

  nix8s.membership.files."keepalived.conf" = {
    # As long as an address is unknown, all control planes use multicast, so that none is left out.
    jq = ''
      [.hosts[] | select(.role == "control-plane")] | sort_by(.name)
      | (map(.name) | index($machine) // 0) as $place
      | (map(select(.name == $machine)) | first | .ip) as $own
      | map(select(.name != $machine) | .ip) as $others
      | "priority \(150 - ([$place, 100] | min))",
        if $own != null and ($others | length) > 0 and all($others[]; . != null) then
          "unicast_src_ip \($own)", "unicast_peer {", $others[], "}"
        else empty end
    '';
    reload = "keepalived.service";
  };

  systemd.services.nix8s-vip = {
    description = "Interface and password for the address of the API";
    wantedBy = [ "multi-user.target" ];
    after = [ "network-online.target" ];
    wants = [ "network-online.target" ];
    serviceConfig = patient // {
      UMask = "0077";
    };
    # keepalived uses only eight characters of a password.
    script = ''
      for file in ${toString known}; do
        if [ ! -e "$file" ]; then exit 0; fi
      done
      install -d -m 0755 /run/nix8s
      until interface=$(${interface}); do sleep 2; done
      password=$({ echo "nix8s vrrp ${cluster.name}"; cat ${row.secret}; } | sha256sum | cut -c 1-8)
      before=$(cat ${environment} 2>/dev/null || true)
      now=$(printf 'NIX8S_VIP_INTERFACE=%s\nNIX8S_VIP_PASSWORD=%s' "$interface" "$password")
      if [ "$now" = "$before" ] && systemctl --quiet is-active keepalived.service; then exit 0; fi
      echo "$now" >${environment}
      # It reads the password only when it starts; by then peers have the new one, too.
      systemctl --no-block restart keepalived.service
    '';
  };

  # keepalived has no `Requires=` on nix8s-vip, because nix8s-vip starts keepalived.
  systemd.services.keepalived = {
    after = [
      "nix8s-vip.service"
      "nix8s-membership.service"
    ];
    unitConfig.ConditionPathExists = environment;
  };
  # This does not start keepalived directly, because a path unit may miss further changes after its unit was
  # skipped.
  systemd.paths.nix8s-vip = {
    description = "What keepalived has to know before it starts";
    wantedBy = [ "multi-user.target" ];
    pathConfig.PathChanged = known;
  };

  # VRRP is a protocol of its own (112), like TCP and UDP. `services.keepalived.openFirewall`
  # would delete its rules at each reload, which fails on a running machine that does not have them yet (NixOS/nixpkgs#11966).
  networking.firewall.extraCommands = lib.mkIf (
    !config.networking.nftables.enable
  ) "ip46tables --append nixos-fw --protocol 112 --jump nixos-fw-accept";
  networking.firewall.extraInputRules = lib.mkIf config.networking.nftables.enable "meta l4proto 112 accept";

  assertions = [
    {
      assertion = config.networking.firewall.backend or null != "firewalld";
      message = "clusters.${cluster.name}.ha.mode: firewalld would drop the VRRP packets of keepalived, so every control plane would take the virtual IP. Remove services.firewalld.enable, or use another mode.";
    }
  ];
}
