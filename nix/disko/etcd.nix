# Makes services wait for etcd's dedicated disk. Otherwise they could start with the empty directory under the mount point, and so
# with an empty etcd.
{
  lib,
  config,
  cluster,
  node,
  pkgs,
  parts,
  ...
}:
let
  service =
    {
      k3s = "k3s";
      kubeadm = "kubelet";
      k0s = "k0s";
    }
    .${cluster.distribution};
in
lib.mkIf
  (
    config.nix8s.install != null
    && config.nix8s.disko == null
    && parts.etcd != null
    && node.role == "control-plane"
  )
  {
    systemd.services = {
      ${service}.unitConfig.RequiresMountsFor = [ parts.etcdFolder ];

      # Every user can read the root directory of a new file system, and systemd-tmpfiles may run before it is
      # mounted.
      nix8s-etcd-folder = {
        description = "Only root can read etcd's directory";
        wantedBy = [ "${service}.service" ];
        before = [ "${service}.service" ];
        unitConfig.RequiresMountsFor = [ parts.etcdFolder ];
        serviceConfig = {
          Type = "oneshot";
          RemainAfterExit = true;
          ExecStart = "${lib.getExe' pkgs.coreutils "chmod"} 0700 ${parts.etcdFolder}";
        };
      };
    };
  }
