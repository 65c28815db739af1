# The k0s package. nixpkgs has none, so the package is set by the user or comes from an overlay such as
# github:nix-community/k0s-nix, which has a package for each minor release.
{
  lib,
  pkgs,
  cluster,
  ...
}:
let
  path = "clusters.${cluster.name}";
  minorOf = package: lib.versions.majorMinor package.version;
  offered = builtins.filter (package: package != null && minorOf package == cluster.minor) (
    map (name: pkgs.${name} or null) [
      "k0s_${lib.replaceStrings [ "." ] [ "_" ] cluster.minor}"
      "k0s"
    ]
  );
  chosen = if cluster.package != null then cluster.package else lib.findFirst (_: true) null offered;
  # 1.34.1+k0s.0 and v1.34.1+k0s.0 are the same version.
  written = "v${lib.removePrefix "v" chosen.version}";
in
{
  options.nix8s.k0s = {
    package = lib.mkOption {
      internal = true;
      type = lib.types.package;
      # A placeholder: without a package, an assertion fails and nothing is built.
      default = if chosen == null then pkgs.emptyDirectory else chosen;
      description = "Where k0s comes from.";
    };
    version = lib.mkOption {
      internal = true;
      type = lib.types.str;
      # Its kubelet reports v1.34.1+k0s, for every build of that release (embedded-bins/kubernetes).
      default =
        if chosen == null then
          cluster.minor
        else
          builtins.head (builtins.match "([^+]*([+]k0s)?).*" written);
      description = "The version that Nodes report.";
    };
  };

  config = {
    assertions = [
      {
        # Older versions keep the kubelet's files in another directory.
        assertion = lib.versionAtLeast cluster.minor "1.32";
        message = "${path}.version: nix8s does not support k0s ${cluster.minor}. Use 1.32 or later.";
      }
      {
        assertion = chosen != null;
        message = "${path}.k0s.package: there is no package of k0s ${cluster.minor}, because nixpkgs has none. Add the overlay of github:nix-community/k0s-nix to the machines' modules, or set a package in a flake (docs/concepts/kubernetes.md, Packages).";
      }
      {
        assertion = chosen == null || minorOf chosen == cluster.minor;
        message = "${path}.version: there is no package of k0s ${cluster.minor}, only ${written}. Use that version, or another package.";
      }
    ];
    warnings =
      lib.optional
        (
          chosen != null
          && minorOf chosen == cluster.minor
          && cluster.version != cluster.minor
          && cluster.version != written
        )
        "${path}.version: ${cluster.version} is configured, but the available package is ${written}, which is installed.";
  };
}
