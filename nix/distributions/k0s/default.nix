# The k0s unit: controller or worker by role; it waits for the file that says whether the machine initialises
# the cluster or joins it.
{
  lib,
  config,
  pkgs,
  utils,
  cluster,
  node,
  ...
}:
let
  isController = node.role == "control-plane";
  path = "clusters.${cluster.name}";
  inherit (config.nix8s.k0s) package version;

  registration = import ../registration.nix { inherit lib; } node;
  argument = import ../argument.nix { inherit utils; };
  listed = lib.concatStringsSep ",";
  disabled = lib.unique (
    cluster.disable
    # These components install new k0s releases on the machine, but here the NixOS system provides the release.
    ++ [ "autopilot" ]
    ++ lib.optional (lib.versionAtLeast cluster.minor "1.34") "update-prober"
  );
  kubelet = [
    "--hostname-override=${node.name}"
  ]
  ++ lib.optional (config.nix8s.node.ip != null) "--node-ip=${config.nix8s.node.ip}";
  arguments = [
    (if isController then "controller" else "worker")
    # Storage drivers expect the kubelet's directory at this path.
    "--kubelet-root-dir=/var/lib/kubelet"
    "--kubelet-extra-args=${lib.concatStringsSep " " kubelet}"
  ]
  ++ lib.optionals isController [
    "--enable-worker"
    # Only the taints in the configuration count.
    "--no-taints"
    "--disable-components=${listed disabled}"
  ]
  ++ cluster.extraArgs.${node.role}
  ++ node.k0s.extraArgs;

  clean = pkgs.writeShellScriptBin "nix8s-clean-k0s" ''
    export PATH=${
      lib.makeBinPath [
        pkgs.iproute2
        pkgs.iptables
        pkgs.nftables
        pkgs.util-linux
      ]
    }:$PATH
    ${import ./clean.nix { inherit lib; }}
  '';
in
{
  imports = [
    ../host.nix
    ../snapshots.nix
    ./configuration.nix
    ./package.nix
  ]
  # Another pod network installs itself.
  ++ lib.optional (
    cluster.config.spec.network.provider or null == "custom"
    || builtins.elem "network-provider" cluster.disable
  ) ../cni.nix;

  systemd.services.k0s = {
    description = "k0s, a distribution of Kubernetes";
    documentation = [ "https://docs.k0sproject.io" ];
    wantedBy = [ "multi-user.target" ];
    wants = [ "network-online.target" ];
    after = [
      "network-online.target"
      "firewall.service"
    ];
    unitConfig = {
      ConditionPathExists = "/var/lib/nix8s/k0s";
      StartLimitIntervalSec = 0;
    };
    # k0s contains everything else. The tools that format and mount volumes are those of the machine.
    path = [
      pkgs.e2fsprogs
      pkgs.kmod
      pkgs.util-linux
      pkgs.xfsprogs
    ];
    serviceConfig = {
      ExecStart = lib.concatStringsSep " " (
        [
          (pkgs.writeShellScript "nix8s-k0s" (builtins.readFile ./start.sh))
          "${package}/bin/k0s"
        ]
        ++ map argument arguments
      );
      ExecStartPost = pkgs.writeShellScript "nix8s-k0s-has-joined" (builtins.readFile ./joined.sh);
      # Joining includes copying the datastore. The timeout is shorter than the 15 minutes that nix8s allows for a switch.
      TimeoutStartSec = "10min";
      Restart = "always";
      RestartSec = 10;
      # Pods keep running while k0s restarts.
      KillMode = "process";
      Delegate = "yes";
      LimitCORE = "infinity";
      LimitNOFILE = 1048576;
      TasksMax = "infinity";
    };
  };

  environment = {
    etc."nix8s/k0s-registration".text = lib.concatMapStrings (line: "${line}\n") (
      lib.optional (registration.labels != [ ]) "--labels=${listed registration.labels}"
      ++ lib.optional (registration.taints != [ ]) "--taints=${listed registration.taints}"
    );
    systemPackages = [
      package
      clean
    ]
    ++ lib.optionals isController [
      # etcdctl and etcdutl: to remove members, and to make and restore backups.
      pkgs.etcd
      pkgs.kubectl
    ];
  };

  # The users for the control plane components. k0s runs a component as root if its user does not exist.
  users = lib.mkIf isController {
    users =
      lib.genAttrs
        [
          "etcd"
          "konnectivity-server"
          "kube-apiserver"
          "kube-scheduler"
        ]
        (_: {
          isSystemUser = true;
          group = "k0s";
        });
    groups.k0s = { };
  };

  # Between machines in different networks, kube-router encapsulates pod traffic (IP in IP, protocol 4). kube-router has a tunnel
  # for each member, and accepts packets from no other machine.
  networking.firewall = {
    extraCommands = lib.mkIf (
      !config.networking.nftables.enable
    ) "iptables --append nixos-fw --protocol 4 --jump nixos-fw-accept";
    extraInputRules = lib.mkIf config.networking.nftables.enable "ip protocol 4 accept";
  };

  nix8s.kubernetes.version = version;

  nix8s.images.command = lib.mkIf isController ''
    ${package}/bin/k0s airgap list-images --config ${config.environment.etc."k0s/k0s.yaml".source}
  '';

  assertions = [
    {
      assertion = config.networking.firewall.backend or null != "firewalld";
      message = "${path}.distribution: firewalld would drop the IP-in-IP packets of k0s's pod network. Remove services.firewalld.enable.";
    }
    {
      assertion = !cluster.secrets.encryptionAtRest;
      message = "${path}.secrets.encryptionAtRest: nix8s sets it up with k3s only; k0s needs a key file on every control plane. Remove it.";
    }
    {
      assertion = cluster.network.mesh == "none";
      message = "${path}.network.mesh: nix8s encrypts the pod network with k3s only. Remove it; Calico, which comes with k0s, can do that.";
    }
    {
      assertion = cluster.ha.mode != "kube-vip";
      message = "${path}.ha.mode: nix8s supports kube-vip with k3s and kubeadm only. Use keepalived.";
    }
    {
      assertion = !cluster.cozystack.enable;
      message = "${path}.cozystack: nix8s does not support Cozystack with k0s. Use k3s or kubeadm.";
    }
    {
      assertion =
        let
          inherit (config.nix8s.extensions) gpu;
        in
        !(gpu.enable && gpu.vendor == "nvidia" && gpu.containerRuntime);
      message = "${path}.members.${node.member}.extensions.gpu.containerRuntime: nix8s sets it up with k3s and kubeadm only. Set it to false, and configure the runtime in /etc/k0s/containerd.d.";
    }
  ];
}
