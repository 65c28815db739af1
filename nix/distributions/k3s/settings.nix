# Translates the nix8s configuration into k3s settings.
#
# The settings do not depend on the other members, because a changed flag restarts k3s. So `tls-san` lists the API endpoint and the
# configured names, but not each control plane. k3s adds the names and addresses of server Nodes by itself (tls-san-security, which
# is enabled by default, refuses all other names).
{
  lib,
  config,
  cluster,
  node,
  ...
}:
let
  inherit (lib) types;
  path = "clusters.${cluster.name}.k3s";
  flags = import ./flags.nix { inherit lib; };
  inherit (flags) nameOf;
  # Short flags are accepted in the configuration file, too.
  isRefused = key: flags.refused ? ${nameOf "--${key}"};
  value = types.nullOr (
    types.oneOf [
      types.bool
      types.int
      types.str
      (types.listOf (
        types.oneOf [
          types.int
          types.str
        ]
      ))
    ]
  );
  # A machine's own settings replace those of the cluster, except for the flags that can be repeated.
  configured =
    cluster.config
    // lib.mapAttrs (
      key: own:
      if builtins.elem key flags.added && (cluster.config.${key} or null) != null then
        lib.toList cluster.config.${key} ++ lib.toList own
      else
        own
    ) node.k3s.config;
  readFlag = flags.valueOf cluster config.nix8s.k3s.settings;
  isOn =
    flag:
    builtins.elem (readFlag flag) [
      true
      "true"
    ];
  # k3s switches profiling off itself. The flag replaces all thresholds, so it repeats those of k3s for the disks.
  kubeletDefaults =
    let
      inherit (cluster.production) kubelet;
    in
    [
      "system-reserved=memory=${kubelet.systemReserved}"
      "eviction-hard=memory.available<${kubelet.evictionMemory},imagefs.available<5%,nodefs.available<5%"
      "seccomp-default=${lib.boolToString kubelet.seccompDefault}"
    ]
    ++ lib.optional (node.role == "control-plane") "kube-reserved=memory=${kubelet.serverReserved}";
  isBoth = lib.hasInfix ",";
  # Only one load balancer may assign addresses to Services: that is MetalLB, if it is configured.
  balancer = lib.optional (cluster.metallb.enable && !cluster.cozystack.enable) "servicelb";
  inherit (config.nix8s.node) ip;
  nodeIp = config.nix8s.k3s.settings.node-ip or null;
  wireguard = cluster.network.mesh == "wireguard";
  # The interface with the machine's address. By default flannel uses the interface with the default route, which may be a
  # different interface.
  inherit (config.nix8s.node) interface;
  inherit (node.network) bonds;
  link = lib.findFirst (bond: builtins.elem interface (bonds.${bond}.interfaces or [ ])) interface (
    builtins.attrNames bonds
  );
  # The kernel numbers interfaces in the order in which it finds them, so the card with the configured MAC address may be eth2.
  # That card has the default route, unless several cards are configured.
  isByMac =
    node.network.mac != null
    && node.network.interfaces == { }
    && builtins.match "eth[0-9]+" (toString link) != null;
in
{
  options.nix8s.k3s.settings = lib.mkOption {
    internal = true;
    type = types.attrsOf value;
    default = { };
    example = {
      flannel-backend = "none";
    };
    description = "Settings of k3s by the names in its configuration file. Lists of several modules add up.";
  };

  options.nix8s.k3s.asksOriginalRegistry = lib.mkOption {
    internal = true;
    readOnly = true;
    type = types.bool;
    default = !isOn "disable-default-registry-endpoint";
    example = false;
    description = "Whether containerd asks the original registry after its mirrors.";
  };

  options.nix8s.k3s.sharesAllImages = lib.mkOption {
    internal = true;
    readOnly = true;
    type = types.bool;
    # The embedded registry serves only the registries under `mirrors` (pkg/spegel/spegel.go), so without a mirror it would serve nothing.
    # With `disable-default-registry-endpoint`, an entry for all registries would cut the machines off from them.
    default =
      isOn "embedded-registry"
      && !isOn "disable-default-registry-endpoint"
      && !lib.any (registry: registry == { } || registry ? mirror) (
        builtins.attrValues cluster.registries
      );
    example = true;
    description = "Whether the embedded registry of k3s gets a mirror entry for all registries.";
  };

  config = {
    nix8s.k3s.settings = lib.mkMerge [
      (lib.mapAttrs (_: lib.mkDefault) {
        # If only one of two addresses is configured, k3s finds both itself.
        node-ip = if isBoth cluster.network.podCidr && !isBoth (toString ip) then null else ip;
        flannel-iface = if isByMac then null else link;

        # These settings must be the same on every server, or the second server cannot join.
        agent-token-file = "/var/lib/nix8s/secrets/agent-token";
        cluster-cidr = cluster.network.podCidr;
        service-cidr = cluster.network.serviceCidr;
        cluster-dns = cluster.network.clusterDns;
        cluster-domain = cluster.clusterDomain;
        disable = lib.naturalSort (lib.unique (cluster.disable ++ balancer));
        flannel-backend = if wireguard then "wireguard-native" else null;
        kube-apiserver-arg = lib.mapAttrsToList (
          name: text: "${name}=${text}"
        ) config.nix8s.apiServer.flags;
        kubelet-arg = lib.optionals (cluster.production != null) kubeletDefaults;
        etcd-expose-metrics =
          if cluster.production != null && cluster.monitoring.enable then true else null;
        secrets-encryption = if cluster.secrets.encryptionAtRest then true else null;

        tls-san = builtins.filter (name: name != null) (
          [
            cluster.ha.vip
            cluster.domain
          ]
          ++ cluster.apiServerAddresses
        );
      })
      # The user's settings override these, and lists are concatenated; settings that nix8s depends on are
      # refused below.
      (lib.mapAttrs (
        key: value:
        if value != null && builtins.elem key flags.added then
          lib.mkDefault (lib.mkAfter (lib.toList value))
        else
          value
      ) (lib.filterAttrs (key: _: !(isRefused key || builtins.elem key flags.kept)) configured))
      # nix8s does not recognise a Node with another name.
      { node-name = node.name; }
    ];

    nix8s.settings = {
      # The address of CoreDNS's Service cannot be changed.
      fixed."network.clusterDns" = toString (readFlag "cluster-dns");
      fromControlPlanes = lib.filterAttrs (_: set: set != null) (lib.genAttrs flags.fromServers readFlag);
    };

    # The ports of flannel's WireGuard backend, which authenticates members by key. For the unauthenticated backend, see vxlan.nix.
    networking.firewall.allowedUDPPorts = lib.mkIf (readFlag "flannel-backend" == "wireguard-native") [
      51820
      51821
    ];

    # With the embedded registry of k3s, every machine requests images from the others, workers too.
    networking.firewall.allowedTCPPorts = lib.mkIf (isOn "embedded-registry") [
      5001
      6443
    ];

    assertions =
      map (key: {
        assertion = false;
        message = "${path}.config.${key}: this key cannot be set: ${
          flags.refused.${nameOf "--${key}"}
        }. Remove it.";
      }) (builtins.filter isRefused (builtins.attrNames configured))
      ++ map (flag: {
        assertion = !(flags.refused ? ${nameOf flag});
        message = "${path}.extraArgs: ${builtins.head (lib.splitString "=" flag)} cannot be set: ${
          flags.refused.${nameOf flag} or ""
        }. Remove it.";
      }) (cluster.extraArgs.control-plane ++ cluster.extraArgs.worker ++ node.k3s.extraArgs)
      ++ [
        {
          assertion = nodeIp == null || !(isBoth cluster.network.podCidr) || isBoth (toString nodeIp);
          message = "${path}.config.node-ip: the pod network has IPv4 and IPv6, and this is one address. Remove it, and set the member's ip to both: \"10.0.0.11,2001:db8::11\".";
        }
      ];
  };
}
