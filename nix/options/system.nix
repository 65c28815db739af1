# The options `nix8s.*` that describe a system to nix8s. nix8s compares two such descriptions to find out what a change interrupts.
{ lib, ... }:
let
  inherit (lib) mkOption types;
  schema = import ../lib/schema.nix { inherit lib; };
  part = mkOption {
    type = types.attrsOf schema.any;
    default = { };
    example.firmware = "1.2";
    description = "Additional values to include in the digest of this part of the system.";
  };
in
{
  options.nix8s = {
    parts = lib.genAttrs [ "kernel" "initrd" "kubernetes" "disks" "network" ] (_: part);
    kubernetes.version = mkOption {
      type = types.nullOr types.str;
      default = null;
      example = "v1.34.1+k3s1";
      description = "The version of the Kubernetes package in this system, or null if the system has no Kubernetes.";
    };
    settings = {
      fixed = mkOption {
        internal = true;
        type = types.attrsOf types.str;
        default = { };
        description = "Settings that cannot take effect on a running cluster, by configuration key. nix8s blocks a change.";
      };
      fromControlPlanes = mkOption {
        internal = true;
        type = types.attrsOf schema.any;
        default = { };
        description = "Settings that a worker fetches from a control plane when it starts. nix8s changes the control planes first.";
      };
    };
    healthChecks = mkOption {
      internal = true;
      type = types.attrsOf types.path;
      default = { };
      description = "Programs that nix8s runs among the health checks. The last line of a failed program's output names the cause.";
    };
    images = {
      names = mkOption {
        internal = true;
        type = types.listOf types.str;
        default = [ ];
        description = "The container images that this system starts by itself.";
      };
      command = mkOption {
        internal = true;
        type = types.lines;
        default = "";
        description = "Shell commands that print the images of the Kubernetes distribution.";
      };
    };
    system = mkOption {
      type = types.raw;
      readOnly = true;
      description = "The Kubernetes version and the digests of the system's parts. nix8s compares these to determine the impact of a change.";
    };
  };
}
