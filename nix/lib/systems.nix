# Every system of a fleet, for every Kubernetes version that may be needed.
{
  nixpkgs,
  disko,
  lib,
  # The nix8s package for each platform; null leaves nix8s out of images.
  package ? _: null,
}:
let
  # A generated flake passes nix8s-node itself, or null.
  nodeProgramFor = system: (package system).node or (package system);
  inherit (import ./priority.nix { inherit lib; }) preferred;
  inherit (import ./fleet.nix { inherit lib; }) fleet;
  images = import ../provisioners;
in
{
  document,
  modulesFor ? { },
  root ? null,
  inputs ? null,
  visibleFiles ? null,
}:
let
  assemble = import ./machine.nix {
    inherit
      nixpkgs
      disko
      lib
      visibleFiles
      ;
  };
  machine = args: assemble.system ({ inherit inputs; } // args);
  describe = import ./describe.nix { inherit lib; };
  wanted = fleet { inherit document; };

  configurations =
    fleet: name:
    lib.mapAttrs (
      _: node:
      machine {
        inherit
          fleet
          node
          modulesFor
          root
          ;
        cluster = fleet.clusters.${name};
      }
    ) fleet.clusters.${name}.machines;

  at =
    name: current:
    configurations (fleet {
      inherit document;
      versions.${name} = current;
    }) name;

  # nix8s asks for the configured version, or for an intermediate minor release of an upgrade. Each system
  # reports whether there is a package for it.
  steps = map (minor: "1.${toString minor}") (lib.range 20 99);
  versions = lib.mapAttrs (
    name: cluster:
    lib.genAttrs (lib.unique ([ cluster.version ] ++ steps)) (
      current: if current == cluster.version then configurations wanted name else at name current
    )
  ) wanted.clusters;

  # The SSH keys for an image: the keys in the configuration that can log in to the machine as root.
  keys =
    cluster: node:
    node.ssh.authorizedKeys
    ++ lib.optional ((cluster.secrets.sshPubKey or null) != null) cluster.secrets.sshPubKey
    ++ wanted.users.root.authorizedKeys or [ ];

  # Systems in addition to a machine's own: its installer, and its system after it has left the cluster.
  besides =
    cluster: node:
    let
      image =
        kind:
        machine {
          fleet = wanted;
          inherit cluster node;
          instead = [
            images.${kind}
            {
              _module.args = {
                nix8sTarget = if kind == "iso" then onStick cluster node else configured.${node.name};
                nix8sKeys = keys cluster node;
                nix8sPackage = nodeProgramFor node.system;
              }
              // lib.optionalAttrs (kind == "iso") { nix8sRoot = root; };
            }
          ];
        };
    in
    {
      "${node.name}-installer" = image "installer";
      "${cluster.name}-${node.member}-iso" = image "iso";
      "${node.name}-minimal" = cleaned cluster node modulesFor;
    };

  # The machine files of a hive enable k3s themselves, which would start a cluster on each machine.
  withoutK3s.services.k3s.enable = lib.mkForce false;

  # The system that `setup` installs from an image. This system stays in the boot menu, so it must not be `cleaned`, which would
  # remove the cluster's data when booted.
  onStick =
    cluster: node:
    if wanted.document.provisioning.iso.system or null == "minimal" then
      machine {
        fleet = wanted;
        inherit cluster modulesFor root;
        node = node // {
          role = "none";
        };
        also = [ withoutK3s ];
      }
    else
      configured.${node.name};

  # A machine's system without Kubernetes, but with the user's other settings, such as access and disks.
  cleaned =
    cluster: node: modulesFor:
    machine {
      fleet = wanted;
      inherit cluster modulesFor root;
      node = node // {
        role = "none";
      };
      also = [
        ../nixos/minimal.nix
        withoutK3s
      ];
    };

  # All machines share the minimal system, so the system cannot know which machines have static addresses.
  keepsAddress.systemd.network.networks."40-nix8s".networkConfig.KeepConfiguration =
    lib.mkForce "yes";

  # For fleets whose machines differ only in name and address, like those of cluster.nix.
  minimal =
    let
      cluster = builtins.head (builtins.attrValues wanted.clusters);
      node = builtins.head (builtins.attrValues cluster.machines);
    in
    cleaned cluster (
      node
      // {
        name = "minimal";
        ip = null;
        network = node.network // {
          dhcp = true;
          mac = null;
        };
      }
    ) { minimal = modulesFor.${node.name} or [ ] ++ [ keepsAddress ]; };

  # One discovery image for each CPU architecture in the cluster. The first image, x86_64 if the cluster has that architecture, has
  # no suffix in its name.
  discovery =
    cluster:
    let
      machines = builtins.attrValues cluster.machines;
      found = lib.reverseList (lib.naturalSort (lib.unique (map (node: node.system) machines)));
      all = if found == [ ] then [ "x86_64-linux" ] else found;
      short = lib.removeSuffix "-linux";
      # Machines that boot over the network need an image for their architecture.
      others = lib.remove (builtins.head all) (
        lib.unique (map (node: node.system) (builtins.filter (node: node.provisioner == "pxe") machines))
      );
      image =
        system: others:
        nixpkgs.lib.nixosSystem {
          modules = [
            images.discovery
            {
              nixpkgs.hostPlatform = system;
              _module.args = {
                nix8sPackage = nodeProgramFor system;
                nix8sKeys = lib.unique (lib.concatMap (keys cluster) machines);
                nix8sOthers = lib.listToAttrs (
                  map (system: lib.nameValuePair (short system) (image system [ ])) others
                );
              };
            }
          ];
        };
      name = "${cluster.name}-discovery";
    in
    {
      ${name} = image (builtins.head all) others;
    }
    // lib.listToAttrs (
      map (system: lib.nameValuePair "${name}-${short system}" (image system [ ])) (builtins.tail all)
    );

  # An image that installs any machine of a cluster that has the same CPU architecture as the first machine.
  everyone =
    cluster:
    let
      first = builtins.head (builtins.attrValues cluster.machines);
      machines = lib.filterAttrs (_: node: node.system == first.system) cluster.machines;
    in
    lib.optionalAttrs (cluster.machines != { }) {
      "${cluster.name}-iso" = machine {
        fleet = wanted;
        inherit cluster;
        # The shared image has no static address.
        node = first // {
          ip = null;
          network = first.network // {
            dhcp = true;
            mac = null;
          };
        };
        instead = [
          images.iso
          {
            _module.args = {
              nix8sTargets = lib.mapAttrs (_: onStick cluster) machines;
              nix8sKeys = lib.unique (lib.concatMap (keys cluster) (builtins.attrValues machines));
              nix8sPackage = nodeProgramFor first.system;
              nix8sRoot = root;
            };
          }
        ];
      };
    };

  # A hive for colmena, with which users deploy machines by hand. The hive has the same SSH settings and systems as nix8s.
  hive =
    let
      nodes = lib.concatMapAttrs (
        _: cluster:
        lib.mapAttrs (_: node: {
          inherit (node) ssh;
          arguments = assemble.arguments {
            inherit
              cluster
              node
              modulesFor
              root
              inputs
              ;
            fleet = wanted;
          };
        }) cluster.machines
      ) wanted.clusters;
    in
    lib.mapAttrs (_: node: {
      deployment = {
        targetHost = node.ssh.host;
        targetPort = node.ssh.port;
        targetUser = node.ssh.user;
      };
      imports = node.arguments.modules;
      # colmena does not call `nixosSystem`, which adds these settings. Without them, the systems would differ.
      nixpkgs.flake.source = preferred (nixpkgs.outPath or null);
      system.nixos = {
        versionSuffix = preferred nixpkgs.lib.trivial.versionSuffix;
        revision = preferred (nixpkgs.lib.trivial.revisionWithDefault null);
      };
    }) nodes
    // {
      meta = {
        nixpkgs = nixpkgs.legacyPackages.x86_64-linux;
        nodeSpecialArgs = lib.mapAttrs (_: node: node.arguments.specialArgs) nodes;
      };
    };

  # Reports modules for machines that do not exist, which would otherwise be ignored silently.
  unknown = lib.subtractLists (lib.concatMap (cluster: builtins.attrNames cluster.machines) (
    builtins.attrValues wanted.clusters
  )) (builtins.attrNames modulesFor);

  each = make: lib.mapAttrs (_: lib.mapAttrs (_: lib.mapAttrs (_: make))) versions;
  configured = lib.concatMapAttrs (
    name: cluster: versions.${name}.${cluster.version}
  ) wanted.clusters;
in
{
  fleet = wanted;
  colmena = hive;
  # The system of a machine has priority over a generated name.
  nixosConfigurations =
    if unknown != [ ] then
      throw "nixosModulesFor.${builtins.head unknown}: there is no machine with this name. Names consist of the cluster and the member, such as prod-server1."
    else
      lib.concatMapAttrs (
        _: cluster:
        discovery cluster // everyone cluster // lib.concatMapAttrs (_: besides cluster) cluster.machines
      ) wanted.clusters
      // lib.optionalAttrs (wanted.clusters != { }) { inherit minimal; }
      // configured;
  nix8sConfigurations = each lib.id;
  nix8sBuilds = each (configuration: configuration.config.system.build.toplevel);
  nix8sSystems = each describe;
  tracked = import ./tracked.nix {
    resolve =
      name: current:
      fleet {
        inherit document;
        versions.${name} = current;
      };
    describe = arguments: describe (machine (arguments // { inherit modulesFor root; }));
  };
}
