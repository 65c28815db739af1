# Modules for computers that do not belong to a cluster, and `nix flake check`.
{
  lib,
  t,
  nixpkgs,
  self,
  ...
}:
let
  pkgs = nixpkgs.legacyPackages.x86_64-linux;
  computer =
    modules:
    (nixpkgs.lib.nixosSystem {
      modules = modules ++ [
        {
          nixpkgs.hostPlatform = "x86_64-linux";
          boot.loader.grub.enable = false;
          fileSystems."/" = {
            device = "/dev/disk/by-label/root";
            fsType = "ext4";
          };
          system.stateVersion = "24.11";
        }
      ];
    }).config;
  keeps = computer [
    self.nixosModules.run
    {
      services.nix8s = {
        package = pkgs.hello // {
          meta.mainProgram = "nix8s";
        };
        clusters.prod = {
          configuration = "/srv/with blank/100%";
          listen = "127.0.0.1:9108";
          user = "deploy";
          environmentFile = "/run/secrets/nix8s.env";
          boot.enable = true;
          extraArgs = [ "--color=never" ];
        };
        clusters.lab.configuration = ../../../examples/minimal.yaml;
      };
    }
  ];
  inherit (keeps.systemd.services) nix8s-lab;
  inherit (keeps.systemd.units."nix8s-prod.service") text;
in
{
  "nixosModules.run keeps clusters, as `nix8s run --unit` would" = t.equal (lib.filter
    (part: !(lib.hasInfix part text))
    [
      "Type=notify"
      ''"run" "prod" "--config" "/srv/with blank/100%%" "--listen" "127.0.0.1:9108" "--color=never"''
      "User=deploy"
      "EnvironmentFile=/run/secrets/nix8s.env"
      "StateDirectory=nix8s-run/prod"
      "WatchdogSec=2min"
      "After=network-online.target"
    ]
  ) [ ];
  "machines boot from a service that may do little else" = t.equal (lib.filter
    (part: !(lib.hasInfix part keeps.systemd.units."nix8s-prod-boot.service".text))
    [
      ''"pxe" "serve" "--cluster" "prod" "--config" "/srv/with blank/100%%"''
      "AmbientCapabilities=CAP_NET_BIND_SERVICE CAP_NET_RAW"
      "ProtectSystem=strict"
      "StateDirectory=nix8s-run/prod"
      "User=deploy"
    ]
  ) [ ];
  "machines boot from nowhere unless that is configured" = t.holds "they do" (
    !(keeps.systemd.services ? nix8s-lab-boot)
  );
  "the service finds a shell, Helm and kubectl" = t.equal (lib.subtractLists nix8s-lab.path [
    pkgs.bash
    pkgs.kubectl
    pkgs.kubernetes-helm
  ]) [ ];
  "each cluster has state of its own" =
    t.equal nix8s-lab.environment.NIX8S_STATE_DIR "/var/lib/nix8s-run/lab";
  "a configuration that is a path of Nix is in the store" =
    t.contains nix8s-lab.serviceConfig.ExecStart builtins.storeDir;
  "secrets from the environment are not asked for where there are none" = t.holds "they are" (
    !(nix8s-lab.serviceConfig ? EnvironmentFile)
  );
  "a computer that keeps clusters has a system" = t.holds "it has none" (
    keeps.system.build.toplevel.drvPath != ""
  );
  "nixosModules.minimal goes onto any computer" =
    t.contains (computer [ self.nixosModules.minimal ]).systemd.units."nix8s-clean.service".text
      "k3s.service";
  "there are checks" = t.equal (builtins.attrNames self.checks.x86_64-linux) [ "evaluations" ];
}
