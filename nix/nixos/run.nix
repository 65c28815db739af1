# Runs `nix8s run` on the computer that manages clusters, with one service for each cluster.
{ package }:
{
  config,
  lib,
  pkgs,
  utils,
  ...
}:
let
  inherit (lib) mkOption types;
  cfg = config.services.nix8s;

  cluster = {
    options = {
      configuration = mkOption {
        type = types.either types.path types.str;
        description = ''
          The file or directory with the configuration (`--config`). A string is read at run time, and changes are applied without a
          rebuild. A Nix path is copied to the store, where every user can read it: keep private keys elsewhere, and `nix8s.lock` next
          to the configuration.
        '';
        example = "/srv/clusters";
      };
      listen = mkOption {
        type = types.nullOr types.str;
        default = null;
        description = "ADDRESS:PORT for metrics and health checks, without authentication. Off by default.";
        example = "127.0.0.1:9108";
      };
      user = mkOption {
        type = types.str;
        default = "root";
        description = "The user whose SSH configuration, keys and age identity the service uses. The service has no ssh-agent.";
        example = "deploy";
      };
      environmentFile = mkOption {
        type = types.nullOr types.str;
        default = null;
        description = "A root-only file with secrets or other variables, one NAME=value per line (`EnvironmentFile=` in systemd.exec(5)).";
        example = "/run/secrets/nix8s.env";
      };
      boot.enable = lib.mkEnableOption "the boot server for the cluster's machines (`nix8s pxe serve`). Open UDP 67, 69 and 4011 and TCP 8080 and 8443 in the firewall";
      extraArgs = mkOption {
        type = types.listOf types.str;
        default = [ ];
        description = "Additional arguments of `nix8s run`.";
        example = [ "--color=never" ];
      };
    };
  };

  environment = name: { NIX8S_STATE_DIR = "/var/lib/nix8s-run/${name}"; };

  # Matches the unit that `nix8s pxe serve --unit` prints.
  boot =
    name: cluster:
    lib.nameValuePair "nix8s-${name}-boot" {
      description = "nix8s boots the machines of ${name} over the network";
      wantedBy = [ "multi-user.target" ];
      wants = [ "network-online.target" ];
      after = [ "network-online.target" ];
      path = [
        config.nix.package
        pkgs.age
        pkgs.git
        pkgs.openssh
        pkgs.sops
      ];
      environment = environment name;
      serviceConfig = {
        Type = "notify";
        ExecStart = utils.escapeSystemdExecArgs [
          (lib.getExe cfg.package)
          "pxe"
          "serve"
          # The state directory has the state of this cluster only.
          "--cluster"
          name
          "--config"
          "${cluster.configuration}"
        ];
        User = cluster.user;
        StateDirectory = "nix8s-run/${name}";
        StateDirectoryMode = "0700";
        Restart = "always";
        RestartSec = "10s";
        RestartPreventExitStatus = 64;
        AmbientCapabilities = "CAP_NET_BIND_SERVICE CAP_NET_RAW";
        CapabilityBoundingSet = "CAP_NET_BIND_SERVICE CAP_NET_RAW";
        # Approval writes next to the configuration, unless that is in the store.
        ReadWritePaths = lib.optional (builtins.isString cluster.configuration) (
          if lib.hasSuffix ".yaml" cluster.configuration then
            dirOf cluster.configuration
          else
            cluster.configuration
        );
        ProtectSystem = "strict";
        ProtectHome = "read-only";
        LockPersonality = true;
        MemoryDenyWriteExecute = true;
        NoNewPrivileges = true;
        PrivateDevices = true;
        PrivateTmp = true;
        ProtectClock = true;
        ProtectControlGroups = true;
        ProtectHostname = true;
        ProtectKernelLogs = true;
        ProtectKernelModules = true;
        ProtectKernelTunables = true;
        RestrictAddressFamilies = "AF_INET AF_INET6 AF_NETLINK AF_UNIX";
        RestrictNamespaces = true;
        RestrictRealtime = true;
        RestrictSUIDSGID = true;
        SystemCallArchitectures = "native";
        SystemCallFilter = "@system-service";
        UMask = "0077";
      }
      // lib.optionalAttrs (cluster.environmentFile != null) {
        EnvironmentFile = cluster.environmentFile;
      };
    };

  service =
    name: cluster:
    lib.nameValuePair "nix8s-${name}" {
      description = "nix8s keeps the cluster ${name} as it is configured";
      wantedBy = [ "multi-user.target" ];
      wants = [ "network-online.target" ];
      after = [ "network-online.target" ];
      path = [ config.nix.package ] ++ import ../lib/operator-programs.nix pkgs;
      environment = environment name;
      # Matches the unit that `nix8s run --unit` prints.
      serviceConfig = {
        Type = "notify";
        ExecStart = utils.escapeSystemdExecArgs (
          [
            (lib.getExe cfg.package)
            "run"
            name
            "--config"
            # Nix copies the path to the store.
            "${cluster.configuration}"
          ]
          ++ lib.optionals (cluster.listen != null) [
            "--listen"
            cluster.listen
          ]
          ++ cluster.extraArgs
        );
        User = cluster.user;
        StateDirectory = "nix8s-run/${name}";
        StateDirectoryMode = "0700";
        Restart = "always";
        RestartSec = "10s";
        RestartPreventExitStatus = 64;
        WatchdogSec = "2min";
        KillMode = "mixed";
        TimeoutStopSec = "15min";
        NoNewPrivileges = true;
        PrivateTmp = true;
        ProtectSystem = "full";
      }
      // lib.optionalAttrs (cluster.environmentFile != null) {
        EnvironmentFile = cluster.environmentFile;
      };
    };
in
{
  options.services.nix8s = {
    package = mkOption {
      type = types.package;
      default = package pkgs.stdenv.hostPlatform.system;
      defaultText = lib.literalMD "`packages.nix8s` of the flake of nix8s";
      description = "The nix8s package to use.";
    };
    clusters = mkOption {
      type = types.attrsOf (types.submodule cluster);
      default = { };
      description = "The clusters that this computer reconciles, by name.";
    };
  };

  config.systemd.services =
    lib.mapAttrs' service cfg.clusters
    // lib.mapAttrs' boot (lib.filterAttrs (_: cluster: cluster.boot.enable) cfg.clusters);
}
