# Makes changed settings take effect on a running control plane. kubeadm reads its configuration only when it initialises
# or joins a machine. This unit runs in every switch, so the rollout's order, health checks and rollback cover it.
{
  lib,
  config,
  pkgs,
  cluster,
  node,
  ...
}:
let
  inherit (config.nix8s.kubeadm) files package;
  isControlPlane = node.role == "control-plane";
  problem = "/run/nix8s/kubeadm-problem";

  # kubeadm uses these settings once, and no command of kubeadm changes their result.
  fixedKeys = [
    "caCertificateValidityPeriod"
    "encryptionAlgorithm"
    "InitConfiguration.localAPIEndpoint"
    "InitConfiguration.nodeRegistration.kubeletExtraArgs"
    "InitConfiguration.patches"
    "InitConfiguration.skipPhases"
    "JoinConfiguration.controlPlane"
    "JoinConfiguration.nodeRegistration.kubeletExtraArgs"
    "JoinConfiguration.patches"
  ];
  describe =
    key:
    let
      value = lib.attrByPath (lib.splitString "." key) null (
        cluster.config // cluster.config.ClusterConfiguration or { }
      );
      isArguments = lib.hasSuffix "ExtraArgs" key;
      inherit (import ./arguments.nix { inherit lib; }) toList;
    in
    lib.optionalAttrs (value != null) {
      "kubeadm.config.${key}" = builtins.toJSON (if isArguments then toList value else value);
    };
in
{
  config = lib.mkIf isControlPlane {
    nix8s.settings.fixed = lib.mergeAttrsList (map describe fixedKeys);
    # Static pods restart when this file changes.
    nix8s.parts.kubernetes.kubeadm = files."kubeadm.yaml";

    systemd.services.nix8s-reconfigure = {
      description = "Apply changed settings to kubeadm's static pods, certificates and ConfigMaps";
      wantedBy = [ "multi-user.target" ];
      after = [
        "kubelet.service"
        "nix8s-kubeadm.service"
      ];
      path = [
        package
        pkgs.cri-tools
        pkgs.diffutils
        pkgs.jq
        pkgs.kubectl
        pkgs.openssl
      ];
      # kubeadm copies these variables into the static pods.
      environment = config.networking.proxy.envVars;
      serviceConfig = {
        Type = "oneshot";
        RuntimeDirectory = "nix8s-reconfigure";
        RuntimeDirectoryMode = "0700";
        ExecStart = "${pkgs.runtimeShell} ${./reconfigure.sh} ${node.name} ${problem}";
      };
    };

    nix8s.healthChecks."kubeadm-settings" = pkgs.writeShellScript "nix8s-check-kubeadm-settings" ''
      ${config.systemd.package}/bin/systemctl start nix8s-reconfigure.service 2>/dev/null
      if [ -s ${problem} ]; then
        ${pkgs.coreutils}/bin/cat ${problem}
        exit 1
      fi
    '';

    nix8s.images.command = ''
      ${package}/bin/kubeadm config images list --config ${
        pkgs.writeText "kubeadm.yaml" files."kubeadm.yaml"
      }
    '';
  };
}
