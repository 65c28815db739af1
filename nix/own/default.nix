# The outputs that nix8s reads, for a cluster whose systems are the `nixosConfigurations` of the user's flake.
{ flake, cluster }:
let
  systems = flake.nixosConfigurations;
  path = "clusters.${cluster.name}";
  # Systems by node name, because a system's own name may not be a valid member name. A system that fails to evaluate is an error
  # only if the system is needed.
  byNodeName = builtins.listToAttrs (
    builtins.concatMap (
      value:
      let
        name = builtins.tryEval (import ./find-kubernetes.nix value.config).nodeName or false;
      in
      if name.value == false then
        [ ]
      else
        [
          {
            name = name.value;
            inherit value;
          }
        ]
    ) (builtins.attrValues systems)
  );
  find =
    machine:
    systems.${machine.member} or systems.${machine.name} or byNodeName.${machine.name}
      or (throw "${path}.members.${machine.member}: the flake has no such system in nixosConfigurations. Add the system, or remove the member.");

  # A machine outside of Kubernetes gets `minimal`, if its own system would run Kubernetes.
  extend =
    machine:
    let
      isReleased =
        machine.role == "none"
        && systems ? minimal
        && import ./find-kubernetes.nix (find machine).config != null;
      system = if isReleased then systems.minimal else find machine;
      kubernetes = import ./find-kubernetes.nix system.config;
    in
    system.extendModules {
      modules =
        import ./guest.nix { inherit (cluster) distribution; }
        ++ [
          (import ./member.nix {
            inherit
              cluster
              machine
              kubernetes
              isReleased
              ;
          })
        ]
        ++ (if kubernetes == null then [ ] else [ (import ./turn.nix kubernetes) ]);
    };

  select =
    version: _: machine:
    if version != cluster.version then
      (find machine).nix8sVersions.${version}
        or (throw "${path}.version: the flake has Kubernetes ${cluster.version}, but an upgrade cannot skip ${version}. Deploy a revision of the flake with ${version} first.")
    else if cluster.systemsFrom == "clusterConfig" then
      find machine
    else
      extend machine;

  versions = builtins.listToAttrs (
    map (name: {
      inherit name;
      value = builtins.mapAttrs (select name) cluster.machines;
    }) ([ cluster.version ] ++ builtins.genList (minor: "1.${toString minor}") 100)
  );
  each = make: { ${cluster.name} = builtins.mapAttrs (_: builtins.mapAttrs (_: make)) versions; };
in
{
  nixosConfigurations = systems // versions.${cluster.version};
  nix8sConfigurations = each (system: system);
  nix8sBuilds = each (system: system.config.system.build.toplevel);
  nix8sSystems = each (system: import ../lib/describe.nix { inherit (system.pkgs) lib; } system);
}
