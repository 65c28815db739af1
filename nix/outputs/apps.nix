# Apps with the names of earlier tools. Each app runs nix8s on the flake in the current directory.
{
  lib,
  pkgs,
  nix8s,
  fleet,
  # Command lines that replace the usual command lines, by app.
  overrides ? { },
}:
let
  # The earlier tools document `nix run .#kubeconfig-prod >FILE`. Pipes and logs get only its path, because they must not get credentials.
  fillEmptyFile = ''
    if [ $# = 0 ] && [ -f /dev/stdout ] && [ ! -s /dev/stdout ] && [ ! /dev/stdout -ef /dev/stderr ]; then
      ${pkgs.coreutils}/bin/chmod 600 /dev/stdout || exit
      set -- --out -
    fi
  '';

  # The last command line gets the user's arguments.
  app =
    name: given:
    let
      lines = lib.toList given;
    in
    {
      type = "app";
      program = toString (
        pkgs.writeShellScript "nix8s-${name}" (
          lib.concatMapStrings (line: "${lib.getExe nix8s} ${line} || exit\n") (lib.init lines)
          + lib.optionalString (lib.hasPrefix "kubeconfig" name) fillEmptyFile
          + "exec ${lib.getExe nix8s} ${lib.last lines} \"$@\"\n"
        )
      );
      meta.description = "nix8s ${lib.last lines}";
    };

  everywhere = {
    default = "apply";
    nix8s = "";
    bootstrap = "apply";
    validate = "validate";
    dry-run = "plan";
    status = "status";
    kubeconfig = "kubeconfig";
    reset = "reset";
    destroy = "destroy";
    node-delete = "node delete";
    node-rebuild = "node rebuild";
    gen-secrets = "secrets generate";
    # This command also creates the directory for secrets.
    init-secrets = "secrets generate";
    fetch-kubeconfig = "kubeconfig";
  };

  ofCluster = name: {
    "kubeconfig-${name}" = "kubeconfig ${name}";
    "rebuild-${name}-all" = "node rebuild --now --cluster ${name} --all";
    "nixos-anywhere-${name}-all" = "apply ${name}";
    "pxe-server-${name}" = [
      "pxe images ${name}"
      "apply ${name} --serve --serve-all"
    ];
    "lima-up-${name}" = "lima up ${name}";
    "lima-down-${name}" = "lima down ${name}";
    "lima-status-${name}" = "lima status ${name}";
  };

  ofMachine =
    cluster: node:
    {
      "deploy-${node.name}" = "apply ${cluster} --node ${node.name}";
      "rebuild-${node.name}" = "node rebuild --now ${node.name}";
    }
    // lib.mapAttrs' (app: lib.nameValuePair "${app}-${cluster}-${node.member}") {
      # An installed machine is not changed: erasing needs --erase with its name.
      nixos-anywhere = "apply ${cluster} --node ${node.name}";
      rebuild = "node rebuild --now ${node.name}";
      ssh = "ssh ${node.name}";
    };
in
lib.mapAttrs app (
  everywhere
  // lib.concatMapAttrs (
    name: cluster: ofCluster name // lib.concatMapAttrs (_: ofMachine name) cluster.machines
  ) fleet.clusters
  // overrides
)
