# The Kubernetes package for each version in the configuration.
{
  lib,
  t,
  nixpkgs,
  ...
}:
let
  all = builtins.foldl' (found: next: if found != null then found else next) null;
  unit = given: (t.config given).systemd.units."k3s.service".text;
  # Cases use the versions in this nixpkgs.
  packages = nixpkgs.legacyPackages.x86_64-linux;
  minor = lib.versions.majorMinor packages.k3s.version;
  name = "k3s_${lib.replaceStrings [ "." ] [ "_" ] minor}";
  inherit (packages.${name}) version;

  # From a nixpkgs with 1.35 and 1.36; an earlier one had 1.34.
  chosen =
    distribution: given:
    let
      wanted = given.version or given.minor;
    in
    import ../../distributions/package.nix
      {
        inherit lib;
        earlier."1.34" = {
          kubeadm = "flake of kubeadm";
          k3s = "flake of k3s";
        };
        getFlake = flake: {
          legacyPackages.aarch64-linux =
            {
              "flake of kubeadm".kubernetes = {
                version = "1.34.3";
                from = flake;
              };
              "flake of k3s".k3s_1_34 = {
                version = "1.34.9+k3s1";
                from = flake;
              };
            }
            .${flake};
        };
      }
      {
        system = "aarch64-linux";
        own = [
          { version = "1.35.1"; }
          { version = "1.36.2"; }
        ];
        cluster = {
          inherit distribution;
          name = "c";
          package = null;
          version = wanted;
          configured = wanted;
        }
        // given;
      };
  refused = of: map (a: a.message) (builtins.filter (a: !a.assertion) of.assertions);
in
{
  "the version chooses the package" = all [
    (t.equal (t.config { cluster.version = minor; }).nix8s.kubernetes.version "v${version}")
    (t.contains (unit { cluster.version = minor; }) "-${name}/bin/k3s server")
  ];
  "a minor release that this nixpkgs has is its own" =
    let
      of = chosen "kubeadm" { minor = "1.35"; };
    in
    all [
      (t.equal of.package { version = "1.35.1"; })
      (t.equal of.text "v1.35.1")
      (t.equal (of.warnings ++ refused of) [ ])
    ];
  "one that it has no more is taken from where it was" = all [
    (t.equal (chosen "kubeadm" { minor = "1.34"; }).package {
      version = "1.34.3";
      from = "flake of kubeadm";
    })
    (t.equal (chosen "k3s" { minor = "1.34"; }).text "v1.34.9+k3s1")
    (t.equal (chosen "k3s" { minor = "1.34"; }).warnings [
      "clusters.c.version: this nixpkgs has no k3s 1.34, so v1.34.9+k3s1 comes from an older one, which gets no security fixes. 1.36 comes from this one."
    ])
  ];
  "an earlier nixpkgs gets the insecure packages that the user permits" =
    let
      permitted = [ "k3s-1.34.9+k3s1" ];
      outPath = builtins.toFile "nixpkgs.nix" ''
        { config, ... }: { k3s_1_34 = { version = "1.34.9+k3s1"; inherit config; }; }
      '';
      of =
        import ../../distributions/package.nix
          {
            inherit lib;
            getFlake = _: { inherit outPath; };
          }
          {
            system = "x86_64-linux";
            own = [ { version = "1.36.2"; } ];
            nixpkgsConfig.permittedInsecurePackages = permitted;
            cluster = {
              distribution = "k3s";
              minor = "1.34";
              package = null;
            };
          };
    in
    t.equal of.package.config.permittedInsecurePackages permitted;
  "one on the way to another version is no matter of warning" =
    t.equal
      (chosen "kubeadm" {
        minor = "1.34";
        configured = "1.36";
      }).warnings
      [ ];
  "a package of the user's is taken as it is" =
    t.equal
      (chosen "kubeadm" {
        minor = "1.34";
        package.version = "1.34.0";
      }).package
      { version = "1.34.0"; };
  "a minor release that is nowhere is refused with those that there are" = all [
    (t.equal (refused (chosen "k3s" { minor = "1.20"; })) [
      "clusters.c.version: nixpkgs has no package of k3s 1.20. It has 1.34, 1.35, 1.36. Use one of these, or another release of nixpkgs."
    ])
    (t.refuses {
      cluster.version = "1.20";
    } "clusters.c.version: nixpkgs has no package of k3s 1.20. It has 1.28, 1.29, ")
  ];
  "another patch release is a warning" = all [
    (t.warns {
      cluster.version = "v${minor}.99+k3s1";
    } "clusters.c.version: v${minor}.99+k3s1 is configured, but the available package is v${version}")
    (t.equal (builtins.filter (lib.hasInfix "clusters.c.version")
      (t.config { cluster.version = "v${version}"; }).warnings
    ) [ ])
  ];
}
