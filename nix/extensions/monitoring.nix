# Prometheus' node exporter.
{
  lib,
  config,
  cluster,
  node,
  ...
}:
let
  inherit (import ../lib/priority.nix { inherit lib; }) needed preferred;
  cfg = config.nix8s.extensions.monitoring;
in
lib.mkMerge [
  {
    nix8s.extensions.monitoring.enable = lib.mkIf cluster.monitoring.enable (needed true);
  }

  # Cozystack runs its own exporter on the same port of every node.
  (lib.mkIf (cfg.enable && cfg.nodeExporter && !(cluster.cozystack.enable && node.role != "none")) {
    services.prometheus.exporters.node = {
      enable = preferred true;
      # Prometheus connects from another machine.
      openFirewall = preferred true;
      enabledCollectors = [
        "processes"
        "systemd"
      ];
    };
  })
]
