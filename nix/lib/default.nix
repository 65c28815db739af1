# The functions for flakes: `nix8s.lib.…`.
{
  nixpkgs,
  disko,
  # The nix8s package for each platform; null if it cannot be built on this computer.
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
    removeAttrs all [
      "fleet"
      "tracked"
    ]
    // {
      nix8s = plain args.document;
    };
  clusterNix = import ./cluster-nix.nix { inherit lib; };
  clusterConfigDocument = import ./cluster-config.nix { inherit lib; };
  ofClusterConfig =
    root: clusterConfig: outputs root (checked [ { nix8s = clusterConfigDocument clusterConfig; } ]);

  # The apps of cozystack-bootstrap, in which `reset` removes the cluster. They read the flake in the current directory.
  listClusterApps =
    { clusterConfig, pkgs }:
    let
      inherit
        (systems { inherit (checked [ { nix8s = clusterConfigDocument clusterConfig; } ]) document; })
        fleet
        ;
    in
    import ../outputs/apps.nix {
      inherit lib pkgs fleet;
      nix8s = package pkgs.stdenv.hostPlatform.system;
      overrides.reset = "destroy ${toString (builtins.attrNames fleet.clusters)}";
    };

  # The directory of the flake.nix that passes these arguments.
  findCaller =
    args:
    let
      file = (builtins.unsafeGetAttrPos "clusterConfig" args).file or "";
    in
    if lib.hasPrefix "/" file && baseNameOf file == "flake.nix" then
      /. + builtins.unsafeDiscardStringContext (dirOf file)
    else
      null;

  # This library, built on another nixpkgs.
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
      root ? findCaller args,
      ...
    }@args:
    if args ? nixpkgs then
      (on args.nixpkgs).mkClusterNodes { inherit clusterConfig root; }
    else
      let
        all = ofClusterConfig root clusterConfig;
        versions = builtins.head (builtins.attrValues all.nix8sConfigurations);
      in
      # An upgrade over several minor releases needs the systems in between.
      lib.mapAttrs (
        name: system: system // { nix8sVersions = lib.mapAttrs (_: machines: machines.${name}) versions; }
      ) all.nixosConfigurations;
  mkClusterPackages =
    { clusterConfig, pkgs }@args:
    # `nix run` also finds packages, so the flake needs no further apps.
    lib.mapAttrs (name: app: pkgs.writeShellScriptBin name ''exec ${app.program} "$@"'') (
      listClusterApps args
    )
    // {
      nix8s = package pkgs.stdenv.hostPlatform.system;
      config-yaml = pkgs.writeText "nix8s.yaml" (
        builtins.toJSON (
          import ./without-credentials.nix { inherit lib; } (ofClusterConfig null clusterConfig).nix8s
        )
      );
    };
  # The test has two machines of its own, because the project's members expect their disks, cards and secrets.
  mkClusterChecks =
    { clusterConfig, system, ... }@args:
    let
      inherit (checked [ { nix8s = clusterConfigDocument clusterConfig; } ]) document;
      tests = import ../tests/vm {
        inherit disko system;
        nixpkgs = args.nixpkgs or nixpkgs;
        kubeadmSettings = lib.filterAttrs (
          key: _:
          builtins.elem key [
            "cozystack"
            "network"
            "version"
          ]
        ) (builtins.head (builtins.attrValues document.clusters));
      };
    in
    {
      vm-cluster = tests.kubeadm;
    };
  mkBootstrapApp = args: (listClusterApps args).bootstrap;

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

  # The outputs of the flake that nix8s generates in `directory` for a project in YAML. Not for users' flakes.
  fromGeneratedFiles =
    directory:
    let
      read = name: builtins.readFile (directory + "/${name}");
      all = systems {
        inherit (checked [ { nix8s = builtins.fromJSON (read "document.json"); } ]) document;
        root = directory + "/project";
        visibleFiles = lib.mapAttrs (_: it: it.files) (builtins.fromJSON (read "sources.json")).machines;
      };
    in
    removeAttrs all [
      "fleet"
      "tracked"
    ]
    // {
      nix8s = plain all.fleet.document;
      nix8sTracked = all.tracked // {
        # Nix itself rewrites a lock file that does not fit the inputs.
        state = builtins.hashString "sha256" (read "sources.json" + read "flake.lock");
      };
    };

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
