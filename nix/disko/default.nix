# The disk layouts: `install.profile` of a machine selects one, or none if nix8s does not partition its disks.
{
  lib,
  config,
  cluster,
  node,
  ...
}:
{
  # The building blocks that all layouts share.
  _module.args.parts = import ./parts.nix {
    inherit
      lib
      config
      cluster
      node
      ;
  };

  imports = [
    ./custom.nix
    ./lvm.nix
    ./none.nix
    ./raid.nix
    ./simple.nix
    ./thin.nix
    ./zfs.nix

    ./before.nix
    ./checks.nix
    ./data.nix
    ./encryption.nix
    ./etcd.nix
    ./loader.nix
    ./present.nix
    ./rule.nix
    ./unlock.nix
  ];
}
