# The command line and nix8s-node, the static program that machines get. With `forMachines`, only nix8s-node.
{
  rustPlatform,
  lib,
  stdenv,
  glibc,
  runCommand,
  forMachines,
  # Packages with `forMachines`, for machines whose architecture differs from that of this package.
  onMachines,
}:
let
  root = ../..;
  inherit ((lib.importTOML (root + "/Cargo.toml")).workspace.package) version;
  # The flake is part of the source because `nix8s init --format flake` names this directory as an input.
  src = lib.fileset.toSource {
    inherit root;
    fileset = lib.fileset.unions (
      map (name: root + "/${name}") [
        "Cargo.lock"
        "Cargo.toml"
        "crates"
        "examples"
        "flake.lock"
        "flake.nix"
        "nix"
        "templates"
        "xtask"
      ]
    );
  };
  package = rustPlatform.buildRustPackage {
    pname = if forMachines then "nix8s-on-machines" else "nix8s";
    inherit version src;
    cargoLock.lockFile = root + "/Cargo.lock";
    cargoBuildFlags = [
      "--package=nix8s"
    ]
    ++ lib.optional forMachines "--bin=nix8s-node";
    env = {
      NIX8S_FLAKE = "path:${src}";
      NIX8S_BUILD = "nix-${builtins.substring 0 10 (baseNameOf "${src}")}";
    }
    # crates/nix8s/build.rs links only nix8s-node with this directory. As a build input, the static C library would
    # also be linked into build scripts and procedural macros, which then fail (NixOS/nixpkgs#59267).
    // lib.optionalAttrs stdenv.hostPlatform.isGnu { NIX8S_STATIC_LIBC = "${glibc.static}/lib"; };
    postInstall =
      # Images and earlier flakes call the program for machines by this name.
      lib.optionalString forMachines "ln -s nix8s-node $out/bin/nix8s\n"
      + lib.concatMapStrings (program: ''
        install -D ${lib.getExe program} \
          $out/libexec/nix8s/nix8s-${program.stdenv.hostPlatform.uname.processor}-linux
      '') onMachines;
    # The tests need network namespaces, systemd and an API server, which a Nix build does not have.
    doCheck = false;
    # Installer images contain only the small program.
    passthru.node = runCommand "nix8s-node" { } "install -D ${package}/bin/nix8s-node $out/bin/nix8s";
    meta = {
      description = "From bare metal to a Ready Kubernetes cluster on NixOS, from one declaration";
      mainProgram = "nix8s";
      license = lib.licenses.asl20;
      platforms = lib.platforms.linux ++ lib.optionals (!forMachines) lib.platforms.darwin;
    };
  };
in
package
