# What nix8s reads of an evaluated system.
{ lib }:
{ config, pkgs, ... }@configuration:
let
  inherit (config.system.build) toplevel;
  unitOf = name: config.systemd.units."${name}.service";
  services = lib.filterAttrs (
    name: service: service.enable && (unitOf name).text != null
  ) config.systemd.services;
  # `nix8s-kubelet` restarts the kubelet in place of the switch.
  isInterrupted =
    name: service: service.restartIfChanged || service.reloadIfChanged || name == "kubelet";

  # The name of a derivation follows its hash.
  listUsedPackages =
    name: _:
    map (file: lib.removeSuffix ".drv" (builtins.substring 33 (-1) (baseNameOf file))) (
      builtins.attrNames (builtins.getContext (unitOf name).text)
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
  needs = import ./needs.nix { inherit lib; } configuration;
  # nix8s builds this file, so that the build does not evaluate the system again.
  derivation = toplevel.drvPath;
  # A plan compares these values with the running system before anything is built.
  contents = {
    nixos = config.system.nixos.version;
    packages = builtins.filter (name: builtins.match ".*-[0-9].*" name != null) (
      map (package: package.name or "") packages
      ++ lib.concatLists (lib.mapAttrsToList listUsedPackages services)
    );
    units = lib.mapAttrs' (
      name: _: lib.nameValuePair "${name}.service" (builtins.hashString "sha256" (unitOf name).text)
    ) (lib.filterAttrs isInterrupted services);
  };
}
