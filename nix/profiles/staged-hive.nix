# The options of Staged Hive. nix8s has already derived the network, the SSH keys and the role from them, or warned that they have no
# effect (crates/nix8s-core/src/config/import/hive/own_options.rs).
{
  lib,
  config,
  node,
  ...
}:
let
  inherit (config) admin partitioning;
  option =
    type: default:
    lib.mkOption {
      inherit type default;
      internal = true;
    };
  # These values are never evaluated here, so they may read files outside of the project.
  derived = option lib.types.anything null;
in
{
  options =
    lib.genAttrs [
      "ip"
      "interface"
      "netmask"
      "gateway"
      "subnet"
      "colmena"
      "setup"
      "k3s"
    ] (_: derived)
    // {
      admin = {
        name = option lib.types.str "admin";
        hashedPwd = option (lib.types.nullOr lib.types.str) null;
        sshKeys = derived;
      };
      partitioning = {
        enable_disko = option lib.types.bool false;
        format_disko = option lib.types.anything { };
        additional_disko = option lib.types.anything { };
      };
    };

  config = {
    networking.hostName = lib.mkForce node.name;
    users.users = {
      root.openssh.authorizedKeys.keys = node.ssh.authorizedKeys;
      ${admin.name} = {
        isNormalUser = true;
        extraGroups = [ "wheel" ];
        hashedPassword = admin.hashedPwd;
        openssh.authorizedKeys.keys = node.ssh.authorizedKeys;
      };
    };
    disko.devices = lib.mkIf partitioning.enable_disko (partitioning.format_disko.devices or { });
    assertions = [
      {
        assertion = !partitioning.enable_disko || partitioning.additional_disko == { };
        message = "partitioning.additional_disko: an installation would erase these disks too. Mount them with fileSystems instead.";
      }
    ];
  };
}
