# Selects the package for the cluster's Kubernetes version, from this nixpkgs or an earlier revision, and returns it with
# assertions and warnings.
#
# nixpkgs has one kubeadm release at a time, and only a few k3s releases. A cluster may start at any version, and upgrades by one
# minor release at a time, so the intermediate versions are needed too.
{
  lib,
  earlier ? import ./earlier.nix,
  getFlake ? builtins.getFlake,
}:
{
  cluster,
  # The packages in this nixpkgs, the default last.
  own,
  system,
  # The machine's `nixpkgs.config`.
  nixpkgsConfig ? { },
}:
let
  inherit (cluster) distribution minor;
  minorOf = found: lib.versions.majorMinor found.version;
  default = lib.last own;
  attribute =
    {
      kubeadm = "kubernetes";
      k3s = "k3s_${lib.replaceStrings [ "." ] [ "_" ] minor}";
    }
    .${distribution};

  here = lib.findFirst (found: minorOf found == minor) null own;
  place = earlier.${minor}.${distribution} or null;
  isElsewhere = cluster.package == null && here == null && place != null;
  # An earlier nixpkgs may mark its package as insecure too, and the user permits that in the same way.
  permitted = nixpkgsConfig.permittedInsecurePackages or [ ];
  earlierPackages =
    if permitted == [ ] then
      (getFlake place).legacyPackages.${system}
    else
      import (getFlake place).outPath {
        inherit system;
        config.permittedInsecurePackages = permitted;
        overlays = [ ];
      };
  package =
    if cluster.package != null then
      cluster.package
    else if here != null then
      here
    else if place != null then
      earlierPackages.${attribute} or default
    else
      default;

  # 1.34.1 and v1.34.1 are the same version.
  written = "v${lib.removePrefix "v" package.version}";
  path = "clusters.${cluster.name}.version";
  elsewhere = builtins.attrNames (lib.filterAttrs (_: found: found ? ${distribution}) earlier);
  available = lib.naturalSort (lib.unique (map minorOf own ++ elsewhere));
in
{
  inherit package;
  text = written;
  assertions = [
    {
      assertion = minorOf package == minor;
      message = "${path}: nixpkgs has no package of ${distribution} ${minor}. It has ${lib.concatStringsSep ", " available}. Use one of these, or another release of nixpkgs.";
    }
  ];
  warnings =
    # Only versions with a patch release are compared; a minor release alone matches any.
    lib.optional (minorOf package == minor && cluster.version != minor && cluster.version != written)
      "${path}: ${cluster.version} is configured, but the available package is ${written}, which is installed."
    # Intermediate versions of an upgrade run only for a short time.
    ++
      lib.optional (isElsewhere && cluster.version == cluster.configured)
        "${path}: this nixpkgs has no ${distribution} ${minor}, so ${written} comes from an older one, which gets no security fixes. ${minorOf default} comes from this one.";
}
