# Snapshots of etcd, for distributions without that feature: a timer on each control plane.
{
  lib,
  pkgs,
  cluster,
  node,
  ...
}:
let
  inherit (cluster.etcd) snapshot;
  path = "clusters.${cluster.name}.etcd.snapshot";
  every = import ./interval.nix { inherit lib; };
  directory = if snapshot.dir == null then "/var/lib/nix8s/etcd-snapshots" else snapshot.dir;
  # A file that exists once the machine is an etcd member.
  key =
    {
      kubeadm = "/etc/kubernetes/pki/etcd/healthcheck-client.key";
      k0s = "/var/lib/k0s/pki/apiserver-etcd-client.key";
    }
    .${cluster.distribution};
  isWanted = node.role == "control-plane" && snapshot.interval != null;
in
{
  systemd.services.nix8s-etcd-snapshot = lib.mkIf isWanted {
    description = "A snapshot of etcd";
    unitConfig.ConditionPathExists = key;
    path = [
      pkgs.curl
      pkgs.etcd
    ];
    serviceConfig = {
      Type = "oneshot";
      # A snapshot contains all Secrets.
      UMask = "0077";
    };
    environment.ETCDCTL_API = "3";
    script = builtins.readFile ./etcd.sh + ''
      etcd_find "" || {
        echo "etcd does not answer on this machine" >&2
        exit 1
      }
      mkdir -p ${lib.escapeShellArg directory}
      cd ${lib.escapeShellArg directory}
      name=etcd-$(date --utc +%Y%m%dT%H%M%SZ).db
      etcd_ctl snapshot save ".$name"
      mv ".$name" "$name"
      # Sorting by name sorts by age.
      printf '%s\n' etcd-*.db | head --lines=-${toString snapshot.retention} | xargs --no-run-if-empty rm --
    '';
  };
  systemd.timers.nix8s-etcd-snapshot = lib.mkIf isWanted {
    description = "Snapshots of etcd";
    wantedBy = [ "timers.target" ];
    timerConfig = {
      # Machines that reboot more often than the snapshot interval get snapshots, too.
      OnBootSec = "15min";
      OnUnitActiveSec = every.seconds snapshot.interval;
      RandomizedDelaySec = 60;
    };
  };

  assertions = [
    {
      assertion = snapshot.s3 == null;
      message = "${path}.s3: nix8s copies snapshots to a bucket with k3s only. Remove it, and copy ${directory} with another tool.";
    }
  ];
}
