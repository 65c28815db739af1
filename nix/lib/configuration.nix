# The outputs that nix8s reads, for one machine whose system is in the user's own flake, and is not made by nix8s.
# The machine is outside Kubernetes; its system only gets what nix8s needs on it: who the machine is, and the way
# back from a switch.
{
  nixosConfigurations,
  # Which of them it is.
  name,
  cluster,
  machine,
  version,
  # How nix8s installs it.
  provisioner,
}:
let
  found =
    nixosConfigurations.${name}
      or (throw "the flake has no nixosConfigurations.${name}; it has: ${toString (builtins.attrNames nixosConfigurations)}");

  # What an installation erases, if the system lays out disks with disko.
  disks = builtins.mapAttrs (_: disk: { inherit (disk) device; }) (
    found.config.disko.devices.disk or { }
  );
  disko = if disks == { } then null else { devices.disk = disks; };

  # Systems of `nix8s.lib` have all of it.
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
