# Snapshots of k3s's etcd: the schedule, how many are kept, and the bucket that they are copied to.
{
  lib,
  config,
  cluster,
  node,
  ...
}:
let
  inherit (cluster.etcd) snapshot;
  path = "clusters.${cluster.name}.etcd.snapshot";
  every = import ../interval.nix { inherit lib; };
  s3 = if snapshot.s3 == null then { } else snapshot.s3;
  isDelivered = lib.hasInfix "\${secret:" (toString (s3.secretKey or null));
  keys = builtins.filter (key: !isDelivered && (s3.${key} or null) != null) [
    "accessKey"
    "secretKey"
  ];
  isServer = node.role == "control-plane";
in
lib.mkIf isServer {
  nix8s.k3s.settings = lib.mapAttrs (_: lib.mkDefault) (
    {
      etcd-snapshot-schedule-cron =
        if snapshot.interval == null then null else every.cron snapshot.interval;
      etcd-snapshot-retention = snapshot.retention;
      etcd-snapshot-dir = snapshot.dir;
    }
    // lib.optionalAttrs (s3 != { }) {
      etcd-s3 = true;
      etcd-s3-endpoint = s3.endpoint or null;
      etcd-s3-bucket = s3.bucket or null;
      etcd-s3-region = s3.region or null;
      etcd-s3-folder = s3.folder or null;
      etcd-s3-insecure = if s3.insecure or false == true then true else null;
      # Releases from August 2025 on have a separate retention for the bucket, which defaults to 5 (k3s-io/k3s#13769).
      etcd-s3-retention =
        if lib.versionAtLeast config.services.k3s.package.version "1.33.4" then
          snapshot.retention
        else
          null;
    }
  );

  # AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, which k3s uses for the bucket.
  systemd.services.k3s.serviceConfig.EnvironmentFile = lib.mkIf (s3 != { }) (
    lib.mkAfter [ "-/var/lib/nix8s/secrets/etcd-s3.env" ]
  );

  assertions = [
    {
      assertion = snapshot.interval == null || every.cron snapshot.interval != null;
      message = "${path}.interval: k3s makes snapshots at fixed times of the day, and ${toString snapshot.interval} does not divide a day evenly. Use, for example, 30m, 6h or 12h.";
    }
  ];
  warnings =
    lib.optional (keys != [ ])
      "${path}.s3: ${lib.concatStringsSep " and " keys} would be in the Nix store, which every user on the machine can read, so they are ignored. Store the secret key with `nix8s secrets set NAME` and refer to it as \${secret:NAME}: nix8s then delivers /var/lib/nix8s/secrets/etcd-s3.env.";
}
