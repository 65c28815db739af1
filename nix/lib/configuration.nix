# The outputs that nix8s reads, for one machine whose system is defined in the user's own flake. The machine is outside Kubernetes,
# so nix8s adds only the machine's identity and automatic rollback to the system.
{
  nixosConfigurations,
  # The name of the system in `nixosConfigurations`.
  name,
  cluster,
  machine,
  version,
  # The provisioner that installs the machine.
  provisioner,
}:
let
  found =
    nixosConfigurations.${name}
      or (throw "the flake has no nixosConfigurations.${name}; it has: ${toString (builtins.attrNames nixosConfigurations)}");

  # The disks that an installation erases, if the system lays out disks with disko.
  disks = builtins.mapAttrs (_: disk: { inherit (disk) device; }) (
    found.config.disko.devices.disk or { }
  );
  disko = if disks == { } then null else { devices.disk = disks; };

  # Systems from `nix8s.lib` already have the nix8s modules.
  system =
    if found.config ? nix8s.system then
      found
    else
      found.extendModules {
        modules = import ../own/guest.nix { inherit disko; };
      };

  only = value: { ${cluster}.${version}.${machine} = value; };
in
{
  nix8s.provisioning.${provisioner} = { };
  nix8s.clusters.${cluster} = {
    inherit version;
    members.${machine} = {
      role = "none";
    }
    // (if disko == null then { } else { inherit disko; });
  };
  nix8sConfigurations = only system;
  nix8sBuilds = only system.config.system.build.toplevel;
  nix8sSystems = only {
    path = system.config.system.build.toplevel.outPath;
    inherit (system.config.nix8s.system) parts version layout;
  };
}
