# The options `nix8s.*` on a machine: its configuration, so that the machine's own modules can override it,
# and values that modules of nix8s exchange.
{
  lib,
  config,
  node,
  ...
}:
let
  inherit (lib) mkOption types;
  schema = import ../lib/schema.nix { inherit lib; };
  document = builtins.fromJSON (builtins.readFile ./schema.json);
  template = document.properties.nodes.additionalProperties.properties;
  # Only current keys: deprecated ones were replaced before.
  known = keys: schema: schema // { properties = removeAttrs schema.properties keys; };
  # Applies `mkDefault` to each value separately, so that any single value can be overridden.
  defaults =
    value:
    if builtins.isAttrs value && value != { } then
      lib.mapAttrs (_: defaults) value
    else
      lib.mkDefault value;
  older =
    let
      configured = config.cozystack.disko;
    in
    if configured == null then
      { }
    else if configured ? devices then
      { disko = configured; }
    else
      (import ../lib/cluster-disko.nix { inherit lib; }).disko configured;
in
{
  imports = [
    ./system.nix
  ]
  ++ map (name: lib.mkAliasOptionModule [ "cozystack" name ] [ "nix8s" name ]) [
    "extensions"
    "node"
  ];

  options.cozystack.disko = mkOption {
    type = types.nullOr schema.any;
    default = null;
    description = "The legacy form of `nix8s.install` (`profile`, `disks`, `partitions` …) and `nix8s.disko` (`rawConfig` or `devices`).";
    example.profile = "simple";
  };

  options.nix8s = {
    install = mkOption {
      type = types.nullOr (
        schema.table (
          known [
            "enable"
            "disk"
          ] template.install
        )
      );
      description = "The disk layout, or null if nix8s does not partition the disks.";
      example.profile = "lvm";
    };
    extensions = mkOption {
      type = schema.table (known [ "nvidia" ] template.extensions);
      description = "The extensions to enable in addition to Kubernetes.";
      example.monitoring.enable = true;
    };
    disko = mkOption {
      type = types.nullOr schema.any;
      description = "A custom disk layout in disko's format. If null, the layout comes from `nix8s.install`.";
      example.devices.disk.main.device = "/dev/disk/by-id/nvme-system";
    };
    node = {
      ip = mkOption {
        type = types.nullOr types.str;
        description = "The machine's IP address, or an IPv4 and an IPv6 address separated by a comma. If null, the address is detected at run time.";
        example = "192.168.1.11";
      };
      interface = mkOption {
        type = types.nullOr types.str;
        description = "The interface that has the machine's address. If null, the interface with the configured MAC address, or the only interface.";
        example = "eno1";
      };
    };

    # Defined here, and not in the module that reads it, because a template may set it for machines without a
    # vip.
    kubeVip.image = mkOption {
      type = types.str;
      # nixpkgs has no package whose version could be used.
      default = "ghcr.io/kube-vip/kube-vip:v1.1.2";
      example = "registry.example.com/kube-vip:v1.1.2";
      description = "The kube-vip container image. Use the same image on all machines of a cluster.";
    };
  };

  config.nix8s = {
    install = lib.mkMerge [
      (if node.install == null then lib.mkDefault null else defaults node.install)
      (lib.mkIf (older ? install) (older.install or { }))
      (lib.mkIf (older ? disko) (lib.mkForce null))
    ];
    extensions = defaults node.extensions;
    disko = lib.mkMerge [
      (lib.mkDefault node.disko)
      (lib.mkIf (older ? disko) (older.disko or null))
    ];
    node.ip = lib.mkDefault (if node.ips == [ ] then null else lib.concatStringsSep "," node.ips);
    node.interface = lib.mkDefault node.network.interface;
  };
}
