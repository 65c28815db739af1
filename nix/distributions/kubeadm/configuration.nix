# The files that `kubeadm init` and `kubeadm join` read. They are regular files, because kubeadm writes its own files to the same
# directory.
{
  lib,
  config,
  pkgs,
  cluster,
  node,
  ...
}:
let
  path = "clusters.${cluster.name}";
  inherit (config.nix8s.kubeadm) documents package;
  # The configured version if it has a patch release, and otherwise the package's version.
  version = if cluster.version == cluster.minor then "v${package.version}" else cluster.version;
  own = import ./documents.nix { inherit lib; } {
    inherit cluster node version;
    inherit (config.nix8s.node) ip;
  };
  kinds = {
    InitConfiguration = own.apiVersion;
    ClusterConfiguration = own.apiVersion;
    JoinConfiguration = own.apiVersion;
    KubeletConfiguration = "kubelet.config.k8s.io/v1beta1";
    KubeProxyConfiguration = "kubeproxy.config.k8s.io/v1alpha1";
  };
  # Applies `mkDefault` to each value separately, so that the user or another module can override any single value.
  defaults =
    value:
    if builtins.isAttrs value && value != { } then
      lib.mapAttrs (_: defaults) value
    else
      lib.mkDefault value;

  # The keys of ClusterConfiguration, which may appear directly under `config`, without the kind.
  keys = [
    "apiServer"
    "caCertificateValidityPeriod"
    "certificateValidityPeriod"
    "certificatesDir"
    "clusterName"
    "controlPlaneEndpoint"
    "controllerManager"
    "dns"
    "encryptionAlgorithm"
    "etcd"
    "featureGates"
    "imageRepository"
    "kubernetesVersion"
    "networking"
    "proxy"
    "scheduler"
  ];
  configured = removeAttrs cluster.config (builtins.attrNames kinds);
  unknown = builtins.filter (key: !(builtins.elem key keys)) (builtins.attrNames configured);
  components = [
    "coredns"
    "kube-proxy"
  ];
  others = lib.subtractLists components cluster.disable;
  serviceCidr = builtins.head (lib.splitString "," cluster.network.serviceCidr);
  # The DNS address, which is the tenth address of the service network. For IPv6 networks, kubeadm computes the address itself.
  tenth =
    if lib.hasInfix ":" serviceCidr then
      cluster.network.clusterDns
    else
      (import ../../lib/addresses.nix { inherit lib; }).at "${path}.network.serviceCidr" 10 serviceCidr;

  arguments = import ./arguments.nix { inherit lib; };
  productionFlags =
    map (component: arguments.addFlags component cluster.production.controlPlane) [
      "apiServer"
      "controllerManager"
      "scheduler"
    ]
    ++ lib.optional (cluster.monitoring.enable && !(documents.ClusterConfiguration.etcd ? external)) (
      arguments.addFlags "etcd.local" { listen-metrics-urls = "http://0.0.0.0:2381"; }
    );
  finish =
    kind:
    lib.pipe
      (
        {
          inherit kind;
          apiVersion = kinds.${kind};
        }
        // lib.filterAttrs (_: value: value != null) documents.${kind}
      )
      (
        lib.optionals (kind == "ClusterConfiguration") (
          [ (arguments.addToApiServer config.nix8s.apiServer) ]
          ++ lib.optionals (cluster.production != null) productionFlags
        )
        ++ [ arguments.convertAll ]
      );
  document = kind: builtins.toJSON (finish kind);
  encryption = "/var/lib/nix8s/encryption";
  # JSON is YAML.
  init = lib.concatMapStringsSep "\n---\n" document (
    [
      "InitConfiguration"
      "ClusterConfiguration"
      "KubeletConfiguration"
    ]
    ++ lib.optional (documents.KubeProxyConfiguration != { }) "KubeProxyConfiguration"
  );
  isControlPlane = node.role == "control-plane";
in
{
  options.nix8s.kubeadm = {
    documents = lib.genAttrs (builtins.attrNames kinds) (
      kind:
      lib.mkOption {
        internal = true;
        type = lib.types.attrsOf (pkgs.formats.json { }).type;
        default = { };
        description = "kubeadm's ${kind}.";
      }
    );
    files = lib.mkOption {
      internal = true;
      readOnly = true;
      type = lib.types.attrsOf lib.types.str;
      description = "Contents of the files in /etc/kubernetes, and what of them is the kubelet's.";
    };
  };

  config = {
    nix8s.kubeadm.documents = lib.mkMerge [
      (lib.mapAttrs (kind: _: defaults own.${kind}) kinds)
      (lib.intersectAttrs kinds cluster.config)
      {
        ClusterConfiguration = lib.getAttrs (lib.subtractLists unknown (builtins.attrNames configured)) configured;
      }
    ];

    nix8s.apiServer = lib.mkIf cluster.secrets.encryptionAtRest {
      flags.encryption-provider-config = "${encryption}/config.json";
      # nix8s activates the key of a running cluster without another restart.
      flags.encryption-provider-config-automatic-reload = "true";
      mounts.encryption = {
        hostPath = encryption;
        readOnly = true;
      };
    };

    nix8s.kubeadm.files = {
      "kubeadm-join.json" = document "JoinConfiguration";
      # kubeadm.yaml becomes the configuration of the whole cluster, so only this file has the machine's own settings.
      "kubelet.json" = builtins.toJSON (
        lib.recursiveUpdate (finish "KubeletConfiguration") node.kubeadm.config.KubeletConfiguration
      );
    }
    // lib.optionalAttrs isControlPlane { "kubeadm.yaml" = init; };

    systemd.services.nix8s-kubeadm = {
      description = "What kubeadm reads when it begins a cluster or joins one";
      wantedBy = [ "multi-user.target" ];
      before = [ "kubelet.service" ];
      # The etcd disk may be missing at boot, so the boot itself does not wait for that mount.
      unitConfig = lib.optionalAttrs isControlPlane { RequiresMountsFor = "/var/lib/etcd"; };
      serviceConfig.Type = "oneshot";
      script = ''
        mkdir -p /etc/kubernetes
      ''
      # reconfigure.sh needs the settings of a control plane that an earlier nix8s has set up.
      + lib.optionalString isControlPlane ''
        if [ -e /etc/kubernetes/manifests/kube-apiserver.yaml ] && [ -e /etc/kubernetes/kubeadm.yaml ] && [ ! -e /var/lib/nix8s/kubeadm ]; then
          install -D -m 0644 /etc/kubernetes/kubeadm.yaml /var/lib/nix8s/kubeadm/earlier.yaml
        fi
      ''
      + lib.concatStrings (
        lib.mapAttrsToList (name: text: ''
          install -m 0644 ${pkgs.writeText name text} /etc/kubernetes/.${name}
          mv /etc/kubernetes/.${name} /etc/kubernetes/${name}
        '') (removeAttrs config.nix8s.kubeadm.files [ "kubelet.json" ])
      )
      # kubeadm refuses a directory for etcd that is not empty, and a new file system contains files.
      + lib.optionalString isControlPlane ''
        if [ -d /var/lib/etcd ]; then
          chmod 0700 /var/lib/etcd
          rmdir --ignore-fail-on-non-empty /var/lib/etcd/lost+found 2>/dev/null || true
        fi
      '';
    };

    assertions =
      map (key: {
        assertion = false;
        message = "${path}.kubeadm.config.${key}: neither a kind of kubeadm (${lib.concatStringsSep ", " (builtins.attrNames kinds)}) nor a key of ClusterConfiguration. Write it under its kind.";
      }) unknown
      ++ [
        {
          assertion = others == [ ];
          message = "${path}.kubeadm.disable: ${lib.concatStringsSep ", " others}: only ${lib.concatStringsSep " and " components} can be disabled.";
        }
        {
          assertion = cluster.network.clusterDns == tenth;
          message = "${path}.network.clusterDns: kubeadm always gives DNS the tenth address of serviceCidr, ${tenth}. Remove it.";
        }
      ];
  };
}
