# Functions for writing cases.
{
  nixpkgs,
  disko,
  lib,
}:
let
  nix8s = import ../lib { inherit nixpkgs disko; };
  pkgs = nixpkgs.legacyPackages.x86_64-linux;
  show = value: builtins.toJSON value;
  # Available from 25.05 on.
  hasChecks = builtins.pathExists (nixpkgs + "/nixos/modules/system/activation/pre-switch-check.nix");
in
rec {
  inherit nix8s;

  # nixpkgs keeps the name of a removed package, with a value that throws, and refuses a package that is marked insecure.
  hasPackage = name: pkgs ? ${name} && (builtins.tryEval pkgs.${name}.meta.available).value;

  # A bootable machine without missing settings, in a cluster of its own, with some settings changed: the
  # argument of `of`. `document { cluster.ha.vip = "10.0.0.10"; member.install.profile = "lvm"; }`
  document =
    {
      member ? { },
      cluster ? { },
      members ? { },
      ...
    }@given:
    removeAttrs given [
      "member"
      "cluster"
      "members"
      "machine"
    ]
    // {
      clusters.c =
        lib.recursiveUpdate {
          distribution = "k3s";
          # Facts are written for this version; a nixpkgs that no longer has it shows them with its own.
          version =
            if cluster.distribution or "k3s" == "kubeadm" then
              lib.versions.majorMinor pkgs.kubernetes.version
            else if hasPackage "k3s_1_32" then
              "1.32"
            else
              lib.versions.majorMinor pkgs.k3s.version;
          provisioner = "nixos-anywhere";
        } cluster
        // {
          members = {
            m = lib.recursiveUpdate {
              role = "control-plane";
              ip = "10.0.0.11";
              install.disk = "/dev/disk/by-id/nvme-system";
              stateVersion = "24.11";
            } member;
          }
          // members;
        };
    };

  # The configuration of the machine `c-m`, or of the named one.
  config = given: named given "c-m";
  named = given: name: (nix8s.fromDocument (document given) { }).nixosConfigurations.${name}.config;

  # The check of nix8s, if any, among those that NixOS runs before it switches to this machine's system.
  preSwitchChecks =
    member:
    lib.filterAttrs (name: _: name == "nix8s")
      (config {
        member = member // {
          nixosModules = [
            {
              options.system = lib.optionalAttrs (!hasChecks) {
                preSwitchChecks = lib.mkOption {
                  type = lib.types.attrsOf lib.types.str;
                  default = { };
                };
              };
            }
          ];
        };
      }).system.preSwitchChecks;

  # Null if both are equal.
  equal = got: wanted: if got == wanted then null else "is ${show got}, and should be ${show wanted}";
  holds = what: truth: if truth then null else what;
  contains =
    text: part: if lib.hasInfix part text then null else "${show part} is not in ${show text}";
  lacks = text: part: if lib.hasInfix part text then "${show part} is in ${show text}" else null;

  # The reasons for which a system is refused: assertions, or an exception during the evaluation (whose
  # message is not visible here).
  refusals =
    given:
    map (assertion: assertion.message) (
      builtins.filter (a: !a.assertion) (named given (given.machine or "c-m")).assertions
    );
  refuses =
    given: part:
    let
      messages = refusals given;
    in
    if lib.any (lib.hasInfix part) messages then
      null
    else
      "no assertion says ${show part}; what fires: ${show messages}";
  throws =
    value:
    if (builtins.tryEval (builtins.deepSeq value true)).success then
      "evaluates, and should not"
    else
      null;
  warns =
    given: part:
    let
      inherit (config given) warnings;
    in
    if lib.any (lib.hasInfix part) warnings then
      null
    else
      "no warning says ${show part}: ${show warnings}";

  # The machine as a worker, with a control plane in its cluster.
  worker =
    given:
    {
      member.role = "worker";
      members.cp = {
        role = "control-plane";
        ip = "10.0.0.12";
        install.disk = "/dev/disk/by-id/nvme-system";
        stateVersion = "24.11";
      };
    }
    // given;

  # A disk in the format of disko, with a boot partition and a root file system: a custom layout of a user.
  ownDisk = device: {
    type = "disk";
    inherit device;
    content = {
      type = "gpt";
      partitions = {
        ESP = {
          size = "1G";
          type = "EF00";
          content = {
            type = "filesystem";
            format = "vfat";
            mountpoint = "/boot";
          };
        };
        root = {
          size = "100%";
          content = {
            type = "filesystem";
            format = "ext4";
            mountpoint = "/";
          };
        };
      };
    };
  };

  # Evaluates the whole system, with all assertions.
  evaluates =
    given: if (config given).system.build.toplevel.drvPath != "" then null else "has no derivation";
}
