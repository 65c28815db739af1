# Holds back the user's Kubernetes units until nix8s lets the machine create the cluster or join it. Otherwise, control
# planes would join etcd all at once, and a removed machine would come back.
{
  distribution,
  units,
  role,
  ...
}:
{
  lib,
  config,
  pkgs,
  ...
}:
let
  isK3s = distribution == "k3s";
  turn = if isK3s then "/var/lib/nix8s/k3s.yaml" else "/var/lib/nix8s/turn";
  # A machine outside of the cluster must not hold the cluster's virtual address.
  holders = lib.optional config.services.keepalived.enable "keepalived";
  # A member has only the distribution's own files if it joined before nix8s adopted it, or has lost /var/lib/nix8s.
  conditions = [
    turn
  ]
  ++ lib.optional isK3s "/var/lib/rancher/k3s/agent/client-kubelet.crt"
  ++ lib.optionals (!isK3s) [
    "/etc/kubernetes/kubelet.conf"
    "/var/lib/k0s/kubelet.conf"
  ];
  environment = "/run/nix8s-k3s.env";
in
{
  # With this file, nix8s-node only admits the machine by writing the turn file, and does not run kubeadm or k0s itself.
  environment.etc."nix8s/own-kubernetes".text = distribution;
  environment.systemPackages = [
    pkgs.curl
  ]
  ++ lib.optional (!isK3s) pkgs.etcd
  ++ lib.optional (distribution == "k0s") (
    pkgs.writeShellScriptBin "nix8s-clean-k0s" ''
      systemctl stop ${toString units}
      ${import ../distributions/k0s/clean.nix { inherit lib; }}
    ''
  );

  systemd.paths.nix8s-turn = {
    wantedBy = [ "multi-user.target" ];
    pathConfig.PathChanged = turn;
  };
  systemd.services = lib.mkMerge [
    (lib.genAttrs (units ++ holders) (_: {
      unitConfig.ConditionPathExists = map (path: "|${path}") conditions;
    }))
    {
      nix8s-turn = {
        description = "Start Kubernetes when nix8s admits this machine to the cluster";
        serviceConfig.Type = "oneshot";
        script = ''
          if [ -e ${turn} ]; then verb=start; else verb=stop; fi
          systemctl --no-block $verb ${toString (units ++ holders)}
        '';
      };
    }
    # A server with `clusterInit` that has lost its disk would create a second cluster. With a URL, it joins instead.
    (lib.mkIf (isK3s && role == "control-plane") {
      k3s.serviceConfig = {
        ExecStartPre = lib.mkBefore [
          (pkgs.writeShellScript "nix8s-k3s-url" ''
            if [ -e ${turn} ] && [ ! -e /var/lib/rancher/k3s/server/db/etcd/member ]; then
              sed -n 's/^server: /K3S_URL=/p' ${turn}
            fi >${environment}
          '')
        ];
        # Without `environmentFile`, NixOS writes an empty value, which makes systemd forget all earlier files.
        EnvironmentFile = lib.mkAfter [ "-${environment}" ];
      };
    })
  ];
}
