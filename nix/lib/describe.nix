# The description that nix8s reads from an evaluated system.
{ lib }:
{ config, pkgs, ... }@configuration:
let
  inherit (config.system.build) toplevel;
  readUnit = service: config.systemd.units.${service.name}.text or null;
  services = builtins.filter (service: service.enable && readUnit service != null) (
    builtins.attrValues config.systemd.services
  );
  # `nix8s-kubelet` restarts the kubelet in place of the switch.
  isInterrupted =
    service: service.restartIfChanged || service.reloadIfChanged || service.name == "kubelet.service";

  # The name of a derivation follows its hash.
  listUsedPackages =
    service:
    map (file: lib.removeSuffix ".drv" (builtins.substring 33 (-1) (baseNameOf file))) (
      builtins.attrNames (builtins.getContext (readUnit service))
    );
  packages = config.environment.systemPackages ++ [
    config.boot.kernelPackages.kernel
    config.systemd.package
    pkgs.openssl or { }
  ];
in
{
  path = toplevel.outPath;
  inherit (config.nix8s.system) parts version layout;
  foundation = config.nix8s.system.foundation or null;
  needs = import ./needs.nix { inherit lib; } configuration;
  # NixOS prints these only while it evaluates a system, and nix8s caches evaluations.
  inherit (config) warnings;
  # nix8s builds this file, so that the build does not evaluate the system again.
  derivation = toplevel.drvPath;
  # A plan compares these values with the running system before anything is built.
  contents = {
    nixos = config.system.nixos.version;
    packages = builtins.filter (name: builtins.match ".*-[0-9].*" name != null) (
      map (package: package.name or "") packages ++ lib.concatMap listUsedPackages services
    );
    units = lib.listToAttrs (
      map (service: lib.nameValuePair service.name (builtins.hashString "sha256" (readUnit service))) (
        builtins.filter isInterrupted services
      )
    );
  };
}
