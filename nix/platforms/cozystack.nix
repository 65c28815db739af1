# Requirements of Cozystack on its hosts: a Kubernetes without a pod network, modules and services for storage
# and networks, and limits that are high enough for its many pods.
{
  lib,
  config,
  pkgs,
  cluster,
  node,
  ...
}:
let
  inherit (import ../lib/priority.nix { inherit lib; }) needed preferred;
  inherit (cluster) cozystack;
  path = "clusters.${cluster.name}";
  everywhere = "bind-address";
  isV4 = lib.versionAtLeast cluster.minor "1.31";
  listening =
    if isV4 then
      [
        {
          name = everywhere;
          value = "0.0.0.0";
        }
      ]
    else
      { ${everywhere} = "0.0.0.0"; };

  k3s.nix8s.k3s.settings = {
    flannel-backend = needed "none";
    flannel-iface = needed null;
    disable-network-policy = needed true;
    disable-kube-proxy = needed true;
    disable = lib.mkDefault [
      "local-storage"
      "metrics-server"
      "servicelb"
      "traefik"
    ];
    # Cozystack's monitoring scrapes the controller manager and the scheduler from other machines.
    kube-controller-manager-arg = lib.mkDefault [ "${everywhere}=0.0.0.0" ];
    kube-scheduler-arg = lib.mkDefault [ "${everywhere}=0.0.0.0" ];
    kubelet-arg = lib.mkDefault [ "max-pods=${toString cozystack.maxPods}" ];
    # Virtual machines use block devices, and do not run as root.
    nonroot-devices = needed true;
  };

  kubeadm = {
    nix8s.kubeadm.documents = {
      ClusterConfiguration = {
        controllerManager.extraArgs = lib.mkDefault listening;
        scheduler.extraArgs = lib.mkDefault listening;
      }
      // lib.optionalAttrs isV4 { proxy.disabled = needed true; };
      InitConfiguration = lib.optionalAttrs (!isV4) {
        skipPhases = lib.mkDefault [ "addon/kube-proxy" ];
      };
      KubeletConfiguration.maxPods = lib.mkDefault cozystack.maxPods;
    };
    virtualisation.containerd.settings.plugins."io.containerd.grpc.v1.cri".device_ownership_from_security_context =
      true;
  };

  same = key: {
    assertion = cozystack.network.${key} == null || cozystack.network.${key} == cluster.network.${key};
    message = "${path}.cozystack.network.${key}: ${
      toString cozystack.network.${key}
    } differs from ${path}.network.${key}, ${cluster.network.${key}}. Remove it, or set both to the same network.";
  };
in
{
  # Cozystack's pod networks install themselves.
  imports = lib.optional cozystack.enable ../distributions/cni.nix;

  config = lib.mkIf cozystack.enable (
    lib.mkMerge [
      (lib.optionalAttrs (cluster.distribution == "k3s") k3s)
      (lib.optionalAttrs (cluster.distribution == "kubeadm") kubeadm)
      {
        # Cozystack includes LINSTOR, which replicates with DRBD.
        nix8s.extensions.drbd.enable = needed true;

        services = {
          openiscsi = {
            enable = preferred true;
            name = needed "iqn.2024-01.io.cozystack:${node.name}";
          };
          multipath = {
            enable = preferred true;
            pathGroups = [ ];
            # Volumes of the cluster are not paths to disks of this machine.
            blacklist = preferred ''devnode "^(drbd|zd|loop|rbd|nbd)[0-9]*"'';
          };
          lvm.boot.thin.enable = preferred true;
        };

        boot = {
          supportedFilesystems = [ "nfs" ];
          kernelModules = [
            "dm_thin_pool"
            "geneve"
            "iscsi_tcp"
            "openvswitch"
            "vhost_net"
          ];
          kernel.sysctl = lib.mapAttrs (_: needed) {
            "fs.aio-max-nr" = 1048576;
            "fs.file-max" = 2097152;
            "fs.inotify.max_queued_events" = 65536;
            "net.ipv4.neigh.default.gc_thresh1" = 4096;
            "net.ipv4.neigh.default.gc_thresh2" = 8192;
            "net.ipv4.neigh.default.gc_thresh3" = 16384;
            "vm.swappiness" = 1;
          };
        };

        environment.systemPackages = [
          pkgs.lvm2
          pkgs.multipath-tools
          pkgs.nfs-utils
        ];

        # Piraeus mounts /etc/lvm in a container, in which a link to the store would lead nowhere.
        environment.etc."lvm/lvm.conf".mode = "0644";
        # The host's LVM must ignore volume groups on tenants' disks. The machine's own volume groups may be on LUKS devices, which
        # stay visible.
        environment.etc."lvm/lvm.conf".text =
          let
            own = map (name: ''"a|^/dev/mapper/${name}$|"'') (
              builtins.attrNames config.boot.initrd.luks.devices
            );
            foreign = map (name: ''"r|^/dev/${name}.*|"'') [
              "drbd"
              "zd"
              "loop"
              "dm-"
            ];
            # For each name of a device the first matching pattern counts; one accepted name is enough.
            others = lib.optional (own != [ ]) ''"r|^/dev/mapper/.*|"'';
          in
          ''
            devices/global_filter = [ ${lib.concatStringsSep ", " (own ++ others ++ foreign)} ]
            backup/backup = 0
            backup/archive = 0
          '';

        # For traffic between machines. The first port is for traffic of tenants.
        networking.firewall = {
          allowedUDPPorts = [
            6081
            7946
          ];
          allowedTCPPorts = [
            # Cilium: health checks, and Hubble.
            4240
            4244
            # OVN's databases.
            6641
            6642
            6643
            6644
            # MetalLB, and the webhook of its FRR.
            7946
            19443
            # Metrics of the machine, of DRBD, of Kubernetes' controllers and of Kube-OVN, for monitoring.
            9100
            9942
            10257
            10259
            10660
            10661
            10665
            # LINSTOR.
            3366
            3367
            3370
            3371
          ];
          # DRBD: one port for each volume.
          allowedTCPPortRanges = [
            {
              from = 7000;
              to = 7999;
            }
          ];
        };

        assertions = [
          (same "podCidr")
          (same "serviceCidr")
        ];
      }
    ]
  );
}
