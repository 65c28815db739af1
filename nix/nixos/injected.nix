# The files that the NICO operator writes next to cluster.nix: the cluster's token, and a key with which
# machines log in to each other. With them machines form a cluster by themselves, as with the operator's own
# flake. Files that were copied to a machine in another way have priority.
{ dir }:
{
  lib,
  pkgs,
  cluster,
  node,
  ...
}:
let
  first = lib.findFirst (name: builtins.pathExists (dir + "/${name}")) null;
  # The operator's documentation and its code use different names for the key.
  key = first [
    "machine-ssh-private-key"
    "machine-ssh-key"
  ];
  token = if node.role == "none" then null else first [ "join-token" ];
  found = builtins.filter (name: name != null) [
    key
    token
  ];

  secrets = "/var/lib/nix8s/secrets";
  authorized = "/etc/ssh/nix8s_machines_keys";
  isFirst = node.name == cluster.ha.firstServer;
  controlPlanes = builtins.filter (other: other.role == "control-plane" && other.name != node.name) (
    builtins.attrValues cluster.machines
  );
  address = ip: if lib.hasInfix ":" ip then "[${ip}]" else ip;
  role = ''
    file=/var/lib/nix8s/k3s.yaml
    say() { echo "$1" >$file.new && mv $file.new $file; }
  '';
  joinOthers = ''
    for server in ${lib.concatMapStringsSep " " (other: address other.ip) controlPlanes}; do
      if ${lib.getExe pkgs.curl} --silent --insecure --max-time 5 --output /dev/null "https://$server:6443/ping"; then
        say "server: https://$server:6443"
        exit
      fi
    done
  '';
  membership = pkgs.writeText "membership.json" (
    builtins.toJSON {
      hosts = map (other: { inherit (other) ip name role; }) (builtins.attrValues cluster.machines);
      inherit (cluster.ha) port vip;
      version = 1;
    }
  );
in
{
  config = lib.mkMerge [
    {
      warnings = map (
        name:
        "${name} is in the flake's directory, which is copied to the Nix store, where every user on a machine can read it. Put it on the machines under ${secrets} instead."
      ) found;
    }
    (lib.mkIf (key != null) {
      services.openssh.authorizedKeysFiles = [ authorized ];
      systemd.services.nix8s-machines-key = {
        description = "The key by which machines reach each other";
        wantedBy = [ "multi-user.target" ];
        before = [ "sshd.service" ];
        path = [ pkgs.openssh ];
        serviceConfig.Type = "oneshot";
        script = ''
          install -d -m 0700 ${secrets} /root/.ssh
          install -m 0600 ${dir + "/${key}"} ${secrets}/machine-ssh-key
          mkdir -p /etc/ssh
          ssh-keygen -y -f ${secrets}/machine-ssh-key >${authorized}.new
          mv ${authorized}.new ${authorized}
          if [ ! -e /root/.ssh/id_ed25519 ]; then ln -s ${secrets}/machine-ssh-key /root/.ssh/id_ed25519; fi
        '';
      };
    })
    (lib.mkIf (token != null) {
      systemd.services.nix8s-turn-of-all = {
        description = "The cluster's token, who begins the cluster, and whom the others join";
        wantedBy = [ "multi-user.target" ];
        wants = [ "network-online.target" ];
        after = [
          "network-online.target"
          # The path unit must be active in order to notice the new role file.
          "nix8s-turn.path"
        ];
        path = [ pkgs.diffutils ];
        serviceConfig = {
          Type = "oneshot";
          UMask = "0077";
        };
        script = ''
          install -d -m 0700 ${secrets}
          for name in token agent-token; do
            if [ ! -e ${secrets}/$name ]; then install -m 0600 ${dir + "/${token}"} ${secrets}/$name; fi
          done
          if ! cmp --silent ${membership} /var/lib/nix8s/membership.json; then
            install -m 0600 ${membership} /var/lib/nix8s/membership.json
          fi
          ${role}
          if [ -e $file ]; then exit; fi
        ''
        + (
          if isFirst then
            ''
              # After a reinstallation the machine joins the existing ones: it must not initialise another cluster.
              for try in 1 2 3; do
                ${joinOthers}
                sleep 5
              done
              say "cluster-init: true"
            ''
          else
            ''
              say "server: https://${cluster.endpoint}"
            ''
        );
      };
    })
    (lib.mkIf (token != null && isFirst && controlPlanes != [ ]) {
      # The first server must not initialise a new cluster after it has lost its etcd data (k3s-io/k3s#13623).
      systemd.services.k3s.preStart = ''
        ${role}
        if [ -e /var/lib/rancher/k3s/server/db/etcd/member ] || [ "$(cat $file)" != "cluster-init: true" ]; then exit; fi
        ${joinOthers}
      '';
    })
  ];
}
