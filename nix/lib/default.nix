# The functions for flakes: `nix8s.lib.…`.
{
  nixpkgs,
  disko,
  # The program, by system; null if it cannot be built on this computer.
  package ? null,
}:
let
  inherit (nixpkgs) lib;
  systems = import ./systems.nix {
    inherit nixpkgs disko lib;
    package = if package == null then _: null else package;
  };
  plain = import ./plain.nix { inherit lib; };

  # Passes a configuration through the options, which report errors and accept values that only Nix can
  # express.
  checked =
    modules:
    (lib.evalModules {
      modules = [ ../options ] ++ modules;
    }).config.nix8s;

  outputs =
    root: args:
    let
      all = systems {
        inherit root;
        inherit (args) document;
        modulesFor = args.nixosModulesFor;
      };
    in
    removeAttrs all [ "fleet" ] // { nix8s = plain args.document; };
  clusterNix = import ./cluster-nix.nix { inherit lib; };
  clusterConfigDocument = import ./cluster-config.nix { inherit lib; };
  ofClusterConfig =
    root: clusterConfig: outputs root (checked [ { nix8s = clusterConfigDocument clusterConfig; } ]);

  # The same with another nixpkgs.
  on =
    nixpkgs:
    import ./. {
      inherit nixpkgs disko package;
    };
in
{
  inherit on plain systems;

  # The functions of cozystack-bootstrap. A machine uses the given `nixpkgs`, or else that of the calling
  # flake (`inputs.nix8s.inputs.nixpkgs.follows`). `root` is the directory with the files that `nix8s node
  # hardware` writes.
  mkClusterNodes =
    {
      clusterConfig,
      root ? null,
      ...
    }@args:
    if args ? nixpkgs then
      (on args.nixpkgs).mkClusterNodes { inherit clusterConfig root; }
    else
      (ofClusterConfig root clusterConfig).nixosConfigurations;
  mkClusterPackages =
    { clusterConfig, pkgs }:
    {
      nix8s = package pkgs.stdenv.hostPlatform.system;
      config-yaml = pkgs.writeText "nix8s.yaml" (
        builtins.toJSON (
          import ./without-credentials.nix { inherit lib; } (ofClusterConfig null clusterConfig).nix8s
        )
      );
    };
  # The configuration is generated from `clusterConfig` each time, and written to the current directory.
  mkBootstrapApp =
    { clusterConfig, pkgs }:
    let
      nix8s = lib.getExe (package pkgs.stdenv.hostPlatform.system);
      configFile = pkgs.writeText "cluster-config.json" (builtins.toJSON (plain clusterConfig));
    in
    {
      type = "app";
      program = toString (
        pkgs.writeShellScript "bootstrap" ''
          set -eu
          mkdir -p .nix8s
          ${nix8s} config import --from cluster-config ${configFile} > .nix8s/nix8s.yaml.new
          mv .nix8s/nix8s.yaml.new .nix8s/nix8s.yaml
          exec ${nix8s} --config .nix8s/nix8s.yaml apply "$@"
        ''
      );
      meta.description = "nix8s apply, of ${toString (builtins.attrNames (ofClusterConfig null clusterConfig).nix8s.clusters)}";
    };

  # The outputs of a directory with `cluster.nix`: a NixOS configuration for each machine, and `minimal`.
  # `network`, `disk` and `modules` are settings that the file does not contain. The token and the key of the
  # operator in that directory are used.
  fromClusterNix =
    {
      dir,
      version ? lib.versions.majorMinor nixpkgs.legacyPackages.x86_64-linux.k3s.version,
      ...
    }@args:
    let
      document = clusterNix (args // { inherit version; });
      machines = lib.concatMap (cluster: builtins.attrNames cluster.members) (
        builtins.attrValues document.clusters
      );
      injected = import ../nixos/injected.nix { inherit dir; };
    in
    outputs dir (checked [
      {
        nix8s = document // {
          nixosModulesFor = lib.genAttrs machines (_: [ injected ]);
        };
      }
    ]);

  # The outputs of a flake for a configuration from JSON or YAML; `modules` are further modules with the same
  # options, for values that only Nix can express; paths in the configuration are relative to `root`.
  fromDocument =
    document:
    {
      modules ? [ ],
      root ? null,
    }:
    outputs root (checked ([ { nix8s = document; } ] ++ modules));
}
