# The flake modules: `default` contains all of them, and each part is also available on its own.
{ nix8sLib, package }:
let
  modules = {
    # The configuration as options.
    core = ./options;
    # NixOS configurations, and the outputs that nix8s reads.
    outputs = import ./outputs { inherit nix8sLib; };
    # The program, apps, a development shell.
    tools = import ./outputs/tools.nix { inherit nix8sLib package; };
    # The platforms for which the tools are provided. A flake may override the list.
    systems =
      { lib, ... }:
      {
        systems = lib.mkDefault [
          "x86_64-linux"
          "aarch64-linux"
        ];
      };
  };
  parts = builtins.attrValues modules;
  # Modules of nix8s 0.6 that the nix8s binary has replaced. The binary reads the same configuration.
  older = builtins.listToAttrs (
    map
      (name: {
        inherit name;
        value.imports = [
          modules.core
          modules.tools
        ];
      })
      [
        "pxe"
        "helm"
        "manifests"
        "upgrade"
        "cozystack"
        "devshell"
        "gen-secrets"
        "fetch-kubeconfig"
      ]
  );
in
modules // older // { default.imports = parts; }
