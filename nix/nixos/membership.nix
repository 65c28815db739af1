# Files that depend on the cluster's members: generated on the machine from the membership data that nix8s
# writes, so that a new member changes no machine's system.
{
  lib,
  config,
  pkgs,
  node,
  cluster,
  ...
}:
let
  inherit (lib) mkOption types;
  cfg = config.nix8s.membership;
  source = "/var/lib/nix8s/membership.json";
  directory = "/run/nix8s/membership";
  # Before nix8s has written the data, there are no other members.
  noMembers = builtins.toJSON {
    hosts = [ ];
    port = cluster.ha.port;
    version = 1;
    vip = null;
  };

  file =
    { name, ... }:
    {
      options = {
        path = mkOption {
          type = types.str;
          default = "${directory}/${name}";
          readOnly = true;
          description = "Where it is. It is there from early in the boot.";
        };
        jq = mkOption {
          type = types.lines;
          example = ".hosts[] | .name";
          description = "A jq program that turns the membership into strings, one for each line. `$machine` is the machine's own name.";
        };
        append = mkOption {
          type = types.listOf types.path;
          default = [ ];
          example = lib.literalExpression "config.networking.hostFiles";
          description = "Files that follow as they are.";
        };
        reload = mkOption {
          type = types.nullOr types.str;
          default = null;
          example = "haproxy.service";
          description = "A unit that reads it again whenever it has changed.";
        };
      };
    };

  render = name: file: ''
    next=${directory}/.${name}
    if jq --raw-output --arg machine ${node.name} --from-file ${pkgs.writeText "${name}.jq" file.jq} <"$members" >"$next" &&
      cat /dev/null ${lib.escapeShellArgs file.append} >>"$next"; then
      if cmp --quiet "$next" ${file.path}; then
        rm "$next"
      else
        mv "$next" ${file.path}
        ${lib.optionalString (
          file.reload != null
        ) "systemctl --no-block try-reload-or-restart ${file.reload}"}
      fi
    else
      echo "${file.path} stays as it was" >&2
      failed=1
    fi
  '';
in
{
  options.nix8s.membership.files = mkOption {
    internal = true;
    type = types.attrsOf (types.submodule file);
    default = { };
    description = "Files made of /var/lib/nix8s/membership.json whenever it changes.";
  };

  config = {
    nix8s.membership.files.hosts = {
      jq = ''
        .hosts[] | select(.ip != null) | "\(.ip) ${
          lib.optionalString (cluster.domain != null) "\\(.name).${cluster.domain} "
        }\(.name)"
      '';
      append = config.networking.hostFiles;
    };
    # Until /etc/hosts is generated, nss-myhostname resolves the machine's own names.
    environment.etc.hosts.source = lib.mkForce cfg.files.hosts.path;

    systemd.services.nix8s-membership = {
      description = "What depends on who the members of the cluster are";
      # A switch waits for sysinit-reactivation.target before it starts a new unit, which may need a new file.
      wantedBy = [
        "sysinit.target"
        "sysinit-reactivation.target"
      ];
      before = [
        "sysinit.target"
        "sysinit-reactivation.target"
        "shutdown.target"
      ];
      conflicts = [ "shutdown.target" ];
      unitConfig = {
        DefaultDependencies = false;
        RequiresMountsFor = "/var/lib/nix8s";
      };
      path = [
        pkgs.jq
        pkgs.diffutils
        config.systemd.package
      ];
      serviceConfig = {
        Type = "oneshot";
        UMask = "0022";
      };
      script = ''
        mkdir -p ${directory}
        failed=
        members=${source}
        if [ ! -e "$members" ]; then members=${pkgs.writeText "nobody.json" noMembers}; fi
        ${lib.concatStringsSep "\n" (lib.mapAttrsToList render cfg.files)}
        [ -z "$failed" ]
      '';
    };

    systemd.paths.nix8s-membership = {
      description = "Changes of who the members of the cluster are";
      wantedBy = [ "multi-user.target" ];
      # A path unit starts before its service. This service runs earlier in the boot than ordinary path units, so the default
      # dependencies are off.
      before = [ "shutdown.target" ];
      conflicts = [ "shutdown.target" ];
      unitConfig.DefaultDependencies = false;
      pathConfig.PathChanged = source;
    };
  };
}
