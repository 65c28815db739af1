# The host requirements of LINSTOR, which itself runs in the cluster: DRBD, and the tools and kernel modules for storage pools.
# Piraeus creates the pools, on disks that nix8s leaves unformatted.
{
  lib,
  config,
  cluster,
  node,
  ...
}:
let
  inherit (import ../lib/priority.nix { inherit lib; }) needed;
  inherit (cluster) linstor;
  # LINSTOR runs only on Kubernetes nodes.
  isNode = linstor.enable && node.role != "none";
  own = config.nix8s.extensions.linstor;
  hasDisks =
    own != null
    && (own.disk or null != null || own.disks or [ ] != [ ] || own.partitionFromRoot or false != false);
in
lib.mkMerge [
  # This priority overrides the option's default, but no other definition.
  { nix8s.extensions.drbd.enable = lib.mkIf isNode (needed true); }

  (lib.mkIf ((isNode || hasDisks) && lib.hasPrefix "lvm" linstor.storage.type) {
    boot.kernelModules = [ "dm_thin_pool" ];
    services.lvm.boot.thin.enable = true;
  })
]
