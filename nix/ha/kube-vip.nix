# kube-vip on the control planes: the machine that holds a Lease has the VIP. With kubeadm, kube-vip is a static pod, because nodes
# reach the API through the VIP from the beginning. With k3s, kube-vip is a DaemonSet, because k3s starts without the VIP.
{
  lib,
  config,
  pkgs,
  cluster,
  node,
  ...
}:
let
  interface = import ./interface.nix {
    inherit
      lib
      pkgs
      cluster
      node
      config
      ;
  };
  patient = import ./patient.nix;
  image = lib.escapeShellArg config.nix8s.kubeVip.image;
  isV6 = cluster.ha.vip != null && lib.hasInfix ":" cluster.ha.vip;

  environment = {
    cp_enable = "true";
    cp_namespace = "kube-system";
    svc_enable = "false";
    vip_arp = "true";
    address = toString cluster.ha.vip;
    port = toString cluster.ha.port;
    vip_subnet = if isV6 then "128" else "32";
    vip_leaderelection = "true";
    vip_leasename = "plndr-cp-lock";
    # These are the lease timings of the Kubernetes components, so a busy etcd does not move the VIP.
    vip_leaseduration = "15";
    vip_renewdeadline = "10";
    vip_retryperiod = "2";
    prometheus_server = "127.0.0.1:2112";
  };
  # The API server on the same machine, whose certificate is valid for this address. The address of the
  # Service does not work without kube-proxy, or before there is a pod network.
  localApiServer = {
    KUBERNETES_SERVICE_HOST = "127.0.0.1";
    KUBERNETES_SERVICE_PORT = "6443";
  };
  variables = lib.mapAttrsToList (name: value: { inherit name value; });

  container = {
    name = "kube-vip";
    inherit (config.nix8s.kubeVip) image;
    imagePullPolicy = "IfNotPresent";
    args = [ "manager" ];
    securityContext.capabilities = {
      add = [
        "NET_ADMIN"
        "NET_RAW"
      ];
      drop = [ "ALL" ];
    };
  };

  account = {
    name = "kube-vip";
    namespace = "kube-system";
  };
  named =
    apiVersion: kind: name: rest:
    {
      inherit apiVersion kind;
      metadata = name;
    }
    // rest;
  role = "rbac.authorization.k8s.io";
  binding = kind: {
    roleRef = {
      apiGroup = role;
      inherit kind;
      name = "kube-vip";
    };
    subjects = [ (account // { kind = "ServiceAccount"; }) ];
  };
  selector.app = "kube-vip";
  objects = [
    (named "v1" "ServiceAccount" account { })
    (named "${role}/v1" "Role" account {
      rules = [
        {
          apiGroups = [ "coordination.k8s.io" ];
          resources = [ "leases" ];
          verbs = [
            "get"
            "list"
            "watch"
            "create"
            "update"
          ];
        }
      ];
    })
    (named "${role}/v1" "RoleBinding" account (binding "Role"))
    (named "${role}/v1" "ClusterRole" { name = "kube-vip"; } {
      rules = [
        {
          apiGroups = [ "" ];
          resources = [ "nodes" ];
          verbs = [
            "get"
            "list"
            "watch"
          ];
        }
      ];
    })
    (named "${role}/v1" "ClusterRoleBinding" { name = "kube-vip"; } (binding "ClusterRole"))
    (named "apps/v1" "DaemonSet" account {
      spec = {
        selector.matchLabels = selector;
        template = {
          metadata.labels = selector;
          spec = {
            serviceAccountName = "kube-vip";
            hostNetwork = true;
            nodeSelector."node-role.kubernetes.io/control-plane" = "true";
            priorityClassName = "system-node-critical";
            tolerations = [ { operator = "Exists"; } ];
            # The manifest is the same on every machine, so it contains only cluster-wide settings. Without an interface name,
            # kube-vip uses the interface of the default route.
            containers = [
              (
                container
                // {
                  env =
                    variables (
                      environment
                      // localApiServer
                      // lib.optionalAttrs (cluster.ha.interface != null) { vip_interface = cluster.ha.interface; }
                    )
                    ++ [
                      {
                        name = "vip_nodename";
                        valueFrom.fieldRef.fieldPath = "spec.nodeName";
                      }
                    ];
                }
              )
            ];
          };
        };
      };
    })
  ];

  # The pod uses the machine's kubeconfig, but connects to the local API server, because the vip does not
  # exist before kube-vip runs.
  pod = named "v1" "Pod" account {
    spec = {
      hostNetwork = true;
      priorityClassName = "system-node-critical";
      hostAliases = [
        {
          ip = "127.0.0.1";
          hostnames = [ "kubernetes" ];
        }
      ];
      containers = [
        (
          container
          // {
            env = variables (environment // { vip_nodename = node.name; });
            volumeMounts = [
              {
                name = "kubeconfig";
                mountPath = "/etc/kubernetes/admin.conf";
                readOnly = true;
              }
            ];
          }
        )
      ];
      volumes = [
        {
          name = "kubeconfig";
          hostPath.type = "File";
        }
      ];
    };
  };

  admin = "/etc/kubernetes/admin.conf";
  # On the first control plane admin.conf has no permissions at first.
  superAdmin = "/etc/kubernetes/super-admin.conf";
  # The last kubeconfig that kubeadm writes before it needs the vip, both when it initialises a cluster and
  # when it joins one.
  last = "/etc/kubernetes/scheduler.conf";
in
{
  imports = [
    ./vip.nix
    ./own-port.nix
  ];

  config = lib.mkMerge [
    { nix8s.images.names = [ config.nix8s.kubeVip.image ]; }

    (lib.optionalAttrs (cluster.distribution == "k3s") {
      services.k3s.manifests.kube-vip.content = objects;
    })

    (lib.optionalAttrs (cluster.distribution == "kubeadm") {
      systemd.services.nix8s-kube-vip = {
        description = "The static pod of kube-vip";
        wantedBy = [ "multi-user.target" ];
        path = [ pkgs.jq ];
        serviceConfig = patient;
        script = ''
          if [ ! -e ${last} ]; then exit 0; fi
          kubeconfig=${admin}
          if [ -e ${superAdmin} ]; then kubeconfig=${superAdmin}; fi
          until interface=$(${interface}); do sleep 2; done
          mkdir -p /etc/kubernetes/manifests
          # The kubelet reads every file in this directory, except those that begin with a dot.
          next=/etc/kubernetes/manifests/.kube-vip.yaml
          jq --arg kubeconfig "$kubeconfig" --arg interface "$interface" '
            .spec.volumes[0].hostPath.path = $kubeconfig
            | .spec.containers[0].env += [{ name: "vip_interface", value: $interface }]
          ' ${pkgs.writeText "kube-vip.json" (builtins.toJSON pod)} >"$next"
          mv "$next" /etc/kubernetes/manifests/kube-vip.yaml
        '';
      };
      # Pulls the image in advance, because kubeadm waits for the VIP that kube-vip provides.
      systemd.services.nix8s-kube-vip-image = {
        description = "The image of kube-vip";
        wantedBy = [ "multi-user.target" ];
        wants = [ "network-online.target" ];
        after = [
          "network-online.target"
          "containerd.service"
        ];
        unitConfig.ConditionPathExists = "!${last}";
        path = [ pkgs.cri-tools ];
        serviceConfig = {
          # No unit waits for the pull, because kubelets pull missing images themselves.
          Type = "exec";
          Restart = "on-failure";
          RestartSec = "30s";
        };
        script = "crictl inspecti --quiet ${image} || exec crictl pull ${image}";
      };
      systemd.paths.nix8s-kube-vip = {
        description = "What kube-vip logs in with";
        wantedBy = [ "multi-user.target" ];
        pathConfig.PathChanged = last;
      };
    })
  ];
}
