# The NixOS configuration of one machine: the modules of its system, and the system. Later modules in the list
# override earlier ones; those of the user are last.
{
  nixpkgs,
  disko,
  lib,
  # The files and directories of the project that each machine's modules refer to; null for a project that is a flake.
  visibleFiles ? null,
}:
let
  distributions = import ../distributions;
  ha = import ../ha;

  # A copy of a machine's own files. The path of the copy does not change when another file of the flake changes.
  copyFiles =
    root: node:
    let
      files = visibleFiles.${node.name} or null;
      isRelated = a: b: lib.hasPrefix "${a}/" "${b}/" || lib.hasPrefix "${b}/" "${a}/";
      prefix = "${toString root}/";
      copy = builtins.path {
        path = root;
        name = "project";
        filter =
          path: _:
          files == null
          || !lib.hasPrefix prefix path
          || lib.any (isRelated (lib.removePrefix prefix path)) (files ++ [ "README" ]);
      };
    in
    # This file evaluates to its directory. A module that is named by a string would differ from the same module in `imports`.
    import "${copy}/README";

  modules =
    {
      fleet,
      cluster,
      node,
      modulesFor ? { },
      # Paths in the configuration are relative to this directory.
      root ? null,
      ...
    }:
    let
      project = if visibleFiles == null then root else copyFiles root node;
      kubernetes = lib.optionals (node.role != "none") (
        [
          distributions.${cluster.distribution}.module
          ../platforms
        ]
        ++ lib.optional (node.role == "control-plane") ha.${cluster.ha.mode}
      );

      # The file from `nix8s node hardware`, or the user's own.
      hardware =
        let
          given = fleet.document.provisioning.${node.provisioner}.hardwareConfig or null;
          dir = if builtins.isString given then given else "hardware";
          file = project + "/${dir}/${node.name}.nix";
          isLaidOut = node.disko != null || (node.install != null && node.install.disks.main != null);
          # Searches the file's text, because option values are known only after all modules are evaluated, and the conflicting
          # definitions would fail that evaluation first.
          hasFileSystems = lib.any (line: builtins.match " *fileSystems.*" line != null) (
            lib.splitString "\n" (builtins.readFile file)
          );
        in
        if root == null || given == false || !builtins.pathExists file then
          [ ]
        else if isLaidOut && hasFileSystems then
          throw "clusters.${cluster.name}.members.${node.member}.install: nix8s partitions this machine's disks, and ${dir}/${node.name}.nix describes file systems from before. Delete that file; after the installation, `nix8s node hardware ${node.name}` writes a new one. To keep the disks as they are, set install.enable: false."
        else
          [ file ];

      # In YAML a module is given by its path.
      user =
        module:
        if !(builtins.isString module) || lib.hasPrefix "/" module then
          module
        else if root == null then
          throw "clusters.${cluster.name}.members.${node.member}.nixosModules: ${module} is a string, relative to an unknown directory. Write a path, ./${module}, or pass root."
        else
          project + "/${module}";
    in
    [
      disko.nixosModules.disko
      ../access
      ../disko
      ../extensions
      ../nixos/control.nix
      ../nixos/identity.nix
      ../nixos/nat.nix
      ../nixos/programs.nix
      ../nixos/vpn.nix
      ../profiles
    ]
    ++ kubernetes
    ++ hardware
    ++ (modulesFor.${node.name} or [ ])
    ++ [
      {
        _file = "clusters.${cluster.name}.members.${node.member}.nixos";
        config = node.nixos;
      }
    ]
    ++ map user node.nixosModules;

  addOlderKeys =
    node:
    node
    // {
      install = lib.mapNullable (install: install // { disk = install.disks.main; }) node.install;
      extensions = node.extensions // {
        nvidia = node.extensions.gpu // {
          enable = node.extensions.gpu.enable && node.extensions.gpu.vendor == "nvidia";
        };
      };
    };

  # A machine with the names that nix8s 0.6 used for roles.
  asBefore =
    node:
    node
    // {
      role =
        {
          control-plane = "server";
          worker = "agent";
        }
        .${node.role} or node.role;
    };
in
rec {
  inherit modules;

  system = given: nixpkgs.lib.nixosSystem (arguments given);

  # The arguments for evaluating a system, for callers that do it themselves.
  arguments =
    {
      fleet,
      cluster,
      node,
      # The modules of an installer image for this machine, which replace the modules of the machine's own system.
      instead ? null,
      # Additional modules for the machine's system. The user's modules come after these.
      also ? [ ],
      # The inputs of the user's flake.
      inputs ? null,
      ...
    }@given:
    {
      specialArgs = {
        inherit fleet cluster node;
        # The arguments that nix8s 0.6 passed to modules, with their old names.
        nix8s = {
          node = addOlderKeys node;
          nodeConfig = addOlderKeys node;
          member = asBefore node;
          cluster = cluster // {
            k3s = cluster.k3s or { } // {
              inherit (cluster) version;
              extraArgs = cluster.extraArgs // {
                server = cluster.extraArgs.control-plane;
                agent = cluster.extraArgs.worker;
              };
            };
            ha = cluster.ha // {
              enable = cluster.ha.mode != "none";
            };
            members = lib.mapAttrs' (
              _: other: lib.nameValuePair other.member (asBefore other)
            ) cluster.machines;
          };
          clusterName = cluster.name;
          memberName = node.member;
          isFirstServer = node.name == cluster.ha.firstServer;
        };
      }
      // lib.optionalAttrs (inputs != null) { inherit inputs; };
      modules = [
        ../nixos
        (import ../nixos/packages.nix { inherit nixpkgs; })
        # The file from `nix8s node hardware` uses the same priority, so a file for another architecture is refused.
        { nixpkgs.hostPlatform = lib.mkDefault node.system; }
      ]
      ++ also
      ++ (if instead == null then modules given else instead);
    };
}
