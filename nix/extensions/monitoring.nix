# Prometheus' node exporter.
{
  lib,
  config,
  cluster,
  ...
}:
let
  cfg = config.nix8s.extensions.monitoring;
in
lib.mkMerge [
  # Above the default, and below all other definitions.
  {
    nix8s.extensions.monitoring.enable = lib.mkIf cluster.monitoring.enable (lib.mkOverride 900 true);
  }

  (lib.mkIf (cfg.enable && cfg.nodeExporter) {
    services.prometheus.exporters.node = {
      enable = lib.mkDefault true;
      # Prometheus connects from another machine.
      openFirewall = lib.mkDefault true;
      enabledCollectors = [
        "processes"
        "systemd"
      ];
    };
  })
]
