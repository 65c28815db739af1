# The configuration of k0s (`ClusterConfig`): the same on every control plane, except for the machine's own
# address and name.
{
  lib,
  config,
  pkgs,
  cluster,
  node,
  ...
}:
let
  path = "clusters.${cluster.name}";
  refused = builtins.fromJSON (builtins.readFile ./refused.json);
  isController = node.role == "control-plane";
  isV6 = lib.hasInfix ":";
  networks = lib.splitString ",";
  ips = lib.optionals (config.nix8s.node.ip != null) (lib.splitString "," config.nix8s.node.ip);
  pods = networks cluster.network.podCidr;
  services = networks cluster.network.serviceCidr;
  isBoth = builtins.length pods > 1;
  tenth = (import ../../lib/addresses.nix { inherit lib; }).at "${path}.network.serviceCidr" 10 (
    builtins.head services
  );

  # Applies `mkDefault` to each value separately, so that the user can override any single value.
  defaults =
    value:
    if builtins.isAttrs value && value != { } then
      lib.mapAttrs (_: defaults) value
    else
      lib.mkDefault value;
  configured = cluster.config.spec or { };
  isExternal = (configured.api.externalAddress or null) != null;

  own = {
    network = {
      podCIDR = builtins.head pods;
      serviceCIDR = builtins.head services;
      inherit (cluster) clusterDomain;
      # Each worker balances its requests over the control planes itself, so it depends neither on a single control plane nor on
      # the VIP.
      nodeLocalLoadBalancing.enabled = !isExternal;
    }
    // lib.optionalAttrs isBoth {
      dualStack = {
        enabled = true;
        IPv6podCIDR = builtins.elemAt pods 1;
        IPv6serviceCIDR = builtins.elemAt services 1;
      };
    };
    storage = {
      type = "etcd";
      # nix8s recognises the member by this name.
      etcd.extraArgs.name = node.name;
    };
    telemetry.enabled = false;
  }
  // lib.optionalAttrs (ips != [ ]) { api.address = builtins.head ips; };
  peer = lib.optionalAttrs (ips != [ ]) {
    storage.etcd.peerAddress = lib.mkDefault (builtins.head ips);
  };

  # Lists are concatenated.
  lists = {
    api.sans = lib.unique (
      builtins.filter (name: name != null) (
        [
          cluster.ha.vip
          cluster.domain
        ]
        ++ cluster.apiServerAddresses
      )
    );
    # k0s validates each profile on its own, so all profiles named `default` are merged into one.
    workerProfiles = [
      {
        name = "default";
        values = lib.foldl' (values: profile: lib.recursiveUpdate values (profile.values or { })) {
          shutdownGracePeriod = "30s";
          shutdownGracePeriodCriticalPods = "10s";
        } (builtins.filter isDefault profiles);
      }
    ]
    ++ builtins.filter (profile: !isDefault profile) profiles;
  };

  profiles = configured.workerProfiles or [ ];
  isDefault = profile: profile.name or null == "default";

  # A worker reads these settings from its profile when it starts.
  fromControlPlanes = lib.filterAttrs (_: set: set != null) {
    workerProfiles = configured.workerProfiles or null;
    images = configured.images or null;
    nodeLocalLoadBalancing = configured.network.nodeLocalLoadBalancing or null;
    externalAddress = configured.api.externalAddress or null;
  };

  isConfigured = key: lib.hasAttrByPath (lib.splitString "." key) configured;
  flags = cluster.extraArgs.control-plane ++ cluster.extraArgs.worker ++ node.k0s.extraArgs;
  nameOf = flag: builtins.head (lib.splitString "=" flag);
  unknown = lib.subtractLists refused.components cluster.disable;
in
{
  options.nix8s.k0s.spec = lib.mkOption {
    internal = true;
    type = lib.types.attrsOf (pkgs.formats.json { }).type;
    default = { };
    description = "The `spec` of k0s's configuration.";
  };

  config = {
    nix8s.k0s.spec = lib.mkMerge [
      (defaults own)
      peer
      lists
      (lib.mkIf (config.nix8s.apiServer.flags != { }) {
        api.extraArgs = defaults config.nix8s.apiServer.flags;
      })
      (removeAttrs configured [ "workerProfiles" ])
    ];

    # The k0s commands read the configuration from this path. JSON is valid YAML.
    environment.etc = lib.mkIf isController {
      "k0s/k0s.yaml".text = builtins.toJSON {
        apiVersion = "k0s.k0sproject.io/v1beta1";
        kind = "ClusterConfig";
        metadata.name = "k0s";
        inherit (config.nix8s.k0s) spec;
      };
    };
    systemd.services.k0s.restartTriggers =
      if isController then
        [ config.environment.etc."k0s/k0s.yaml".source ]
      else
        lib.optional (fromControlPlanes != { }) (builtins.toJSON fromControlPlanes);
    nix8s.settings = { inherit fromControlPlanes; };

    assertions =
      map (key: {
        assertion = key == "spec";
        message = "${path}.k0s.config.${key}: not a part of k0s's configuration that you can set. Write settings under spec.";
      }) (builtins.attrNames cluster.config)
      ++ map (key: {
        assertion = !(isConfigured key);
        message = "${path}.k0s.config.spec.${key}: this key cannot be set: ${refused.settings.${key}}. Remove it.";
      }) (builtins.attrNames refused.settings)
      ++ map (flag: {
        assertion = !(refused.flags ? ${nameOf flag});
        message = "${path}.k0s.extraArgs: ${nameOf flag} cannot be set: ${
          refused.flags.${nameOf flag} or ""
        }. Remove it.";
      }) flags
      ++ [
        {
          assertion = unknown == [ ] && !(builtins.elem "control-api" cluster.disable);
          message = "${path}.k0s.disable: ${lib.concatStringsSep ", " cluster.disable}: k0s can disable only ${lib.concatStringsSep ", " (lib.remove "control-api" refused.components)}.";
        }
        {
          assertion = !(isV6 (builtins.head pods) || isV6 (builtins.head services));
          message = "${path}.network: k0s supports IPv6 networks only in addition to IPv4. Put one of IPv4 first.";
        }
        {
          assertion = isV6 (builtins.head services) || cluster.network.clusterDns == tenth;
          message = "${path}.network.clusterDns: k0s always gives DNS the tenth address of serviceCidr, ${tenth}. Remove it.";
        }
      ];
  };
}
