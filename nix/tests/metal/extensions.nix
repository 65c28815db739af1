# Extensions have the documented effect, and none if they are not configured.
{ lib, t, ... }:
let
  first = checks: lib.findFirst (check: check != null) null checks;
  with' = extensions: { member = { inherit extensions; }; };
  disk = "/dev/disk/by-id/ata-other";
  drbd = with' {
    drbd = {
      enable = true;
      devices = [ disk ];
    };
  };
  gpu =
    more:
    with' {
      gpu = {
        enable = true;
      }
      // more;
    };
in
{
  "drbd is version 9, without a helper" =
    let
      config = t.config drbd;
    in
    first [
      (t.evaluates drbd)
      (t.contains (lib.concatMapStrings lib.getName config.boot.extraModulePackages) "drbd")
      (t.contains config.boot.extraModprobeConfig "options drbd usermode_helper=disabled")
      (t.holds "its modules" (
        lib.all (name: builtins.elem name config.boot.kernelModules) [
          "drbd"
          "drbd_transport_tcp"
        ]
      ))
      (t.equal config.services.drbd.enable false)
      (t.equal (builtins.attrNames config.disko.devices.disk) [ "main" ])
    ];
  "extensions/drbd next to another is refused" = t.refuses (lib.recursiveUpdate drbd {
    member.nixos.services.drbd = {
      enable = true;
      config = "";
    };
  }) "nixos.services.drbd.enable: this option installs the tools of DRBD 8.4";

  "a GPU of NVIDIA, for containers of k3s" =
    let
      config = t.config (gpu {
        package = "beta";
      });
      template =
        config.services.k3s.containerdConfigTemplate
          or config.systemd.tmpfiles.settings.nix8s-gpu."/var/lib/rancher/k3s/agent/etc/containerd/config.toml.tmpl"."L+".argument;
    in
    first [
      (t.evaluates (gpu { }))
      (t.equal config.services.xserver.videoDrivers [ "nvidia" ])
      (t.equal config.hardware.nvidia.open true)
      (t.contains (lib.getName config.hardware.nvidia.package) "beta")
      (t.holds "containers can use it" config.hardware.nvidia-container-toolkit.enable)
      (t.holds "k3s has a template for containerd" (template != ""))
      (t.equal config.services.xserver.enable false)
    ];
  "extensions/a GPU of NVIDIA, for containers of kubeadm" =
    let
      given = lib.recursiveUpdate (gpu { }) { cluster.distribution = "kubeadm"; };
      runtimes =
        (t.config given)
        .virtualisation.containerd.settings.plugins."io.containerd.grpc.v1.cri".containerd.runtimes;
    in
    first [
      (t.equal runtimes.nvidia.runtime_type "io.containerd.runc.v2")
      (t.contains runtimes.nvidia.options.BinaryName "nvidia-container-runtime.cdi")
    ];
  "extensions/a GPU of NVIDIA that containers do not see" =
    t.equal
      (t.config (gpu {
        containerRuntime = false;
      })).hardware.nvidia-container-toolkit.enable
      false;
  "extensions/the older word for a GPU of NVIDIA" =
    t.equal
      (t.config (with' {
        nvidia.enable = true;
      })).services.xserver.videoDrivers
      [ "nvidia" ];
  "extensions/an older GPU" =
    t.equal
      (t.config (lib.recursiveUpdate (gpu { }) { member.nixos.hardware.nvidia.open = false; }))
      .hardware.nvidia.open
      false;
  "extensions/a card before Turing gets the legacy driver, or the stable one of an older nixpkgs" =
    let
      config = t.config (gpu {
        package = "legacy_580";
      });
      drivers = config.boot.kernelPackages.nvidiaPackages;
    in
    first [
      (t.equal config.hardware.nvidia.package.name (drivers.legacy_580 or drivers.stable).name)
      (t.equal config.hardware.nvidia.open false)
    ];
  "extensions/a NixOS module may choose the branch of the driver" =
    let
      declare = { options, ... }: {
        config = lib.optionalAttrs (options.hardware.nvidia ? branch) {
          hardware.nvidia.branch = "legacy_580";
        };
      };
      inherit ((t.config (lib.recursiveUpdate (gpu { }) { member.nixosModules = [ declare ]; })).hardware)
        nvidia
        ;
    in
    t.equal nvidia.open (!(nvidia ? branch));
  "extensions/the closed driver alone no longer supports a card before Turing" =
    let
      closed =
        package: version:
        lib.recursiveUpdate (gpu { inherit package; }) {
          member.nixosModules = [
            ({ config, ... }: {
              hardware.nvidia.open = false;
              hardware.nvidia.package = config.boot.kernelPackages.nvidiaPackages.stable // {
                inherit version;
              };
            })
          ];
        };
      isQuiet = given: t.lacks (toString (t.config given).warnings) "legacy_580";
    in
    first [
      (t.warns (closed "stable" "595.84") "Set legacy_580")
      (isQuiet (closed "stable" "580.119"))
      (isQuiet (closed "production" "595.84"))
    ];
  "extensions/a GPU of AMD" =
    let
      config = t.config (gpu {
        vendor = "amd";
      });
    in
    first [
      (t.evaluates (gpu {
        vendor = "amd";
      }))
      (t.holds "its module" (builtins.elem "amdgpu" config.boot.kernelModules))
      (t.equal config.hardware.nvidia-container-toolkit.enable false)
    ];
  "extensions/a driver that AMD has not" = t.refuses (gpu {
    vendor = "amd";
    package = "beta";
  }) "clusters.c.members.m.extensions.gpu.package: AMD's driver";

  "zfs" =
    let
      config = t.config (with' {
        zfs = {
          enable = true;
          hostId = "8425e349";
        };
      });
    in
    first [
      (t.holds "on" config.boot.zfs.enabled)
      (t.equal config.networking.hostId "8425e349")
      (t.equal config.services.zfs.autoScrub.enable true)
    ];
  "extensions/zfs, because the layout is" =
    t.holds "on"
      (t.config { member.install.profile = "zfs"; }).boot.zfs.enabled;
  "extensions/a root pool that the installer has not exported is imported, whatever NixOS defaults to" =
    let
      document = t.document { member.install.profile = "zfs"; };
      option =
        (t.nix8s.fromDocument document { }).nixosConfigurations.c-m.options.boot.zfs.forceImportRoot;
    in
    t.holds "nix8s sets it" (option.value && option.highestPrio < (lib.mkOptionDefault null).priority);
  "extensions/zfs, because LINSTOR's pools are" =
    t.holds "on"
      (t.config {
        member.extensions.linstor.disk = disk;
        cluster.linstor = {
          enable = true;
          storage.type = "zfs";
        };
      }).boot.zfs.enabled;

  "extensions/monitoring" =
    let
      config = t.config (with' {
        monitoring.enable = true;
      });
    in
    first [
      (t.equal config.services.prometheus.exporters.node.enable true)
      (t.holds "others may ask" (
        builtins.elem 9100 config.networking.firewall.allowedTCPPorts
        || lib.hasInfix "9100" config.networking.firewall.extraCommands
        || lib.hasInfix "9100" config.networking.firewall.extraInputRules
      ))
      (t.equal
        (t.config (with' {
          monitoring = {
            enable = true;
            nodeExporter = false;
          };
        })).services.prometheus.exporters.node.enable
        false
      )
    ];
  "extensions/the monitoring of a cluster runs the exporter, unless a machine says no" =
    let
      runs =
        extensions:
        (t.config (
          lib.recursiveUpdate (with' extensions) { cluster.monitoring.targets = [ "10.0.0.2:9108" ]; }
        )).services.prometheus.exporters.node.enable;
    in
    first [
      (t.equal (runs { }) true)
      (t.equal (runs { monitoring.nodeExporter = false; }) false)
    ];
  "extensions/storage" =
    let
      config = t.config (with' {
        storage.enable = true;
      });
    in
    first [
      (t.evaluates (with' {
        storage.enable = true;
      }))
      (t.equal config.services.openiscsi.enable true)
      (t.equal config.services.lvm.boot.thin.enable true)
      (t.holds "iscsiadm for the kubelet" (
        builtins.elem config.services.openiscsi.package config.systemd.services.k3s.path
      ))
      (t.holds "NFS" config.boot.supportedFilesystems.nfs)
      (t.holds "the tools for Longhorn" (
        config.systemd.tmpfiles.settings.nix8s-storage ? "/usr/local/sbin"
      ))
      (t.holds "multipath" (builtins.elem "dm_multipath" config.boot.kernelModules))
    ];
  "extensions/multipathd starts where multipath is on" =
    let
      starts = given: (t.config given).systemd.services.multipathd.wantedBy or [ ];
      on.services.multipath = {
        enable = true;
        pathGroups = [ ];
      };
    in
    first [
      (t.equal (starts {
        member = {
          extensions.storage.enable = true;
          nixos = on;
        };
      }) [ "multi-user.target" ])
      (t.equal (starts { member.nixos = on; }) [ "multi-user.target" ])
      (t.equal (starts {
        cluster = {
          clusterDomain = "cozy.local";
          cozystack.enable = true;
        };
      }) [ "multi-user.target" ])
      (t.equal (starts (with' {
        storage.enable = true;
      })) [ ])
    ];
  "extensions/what comes with a package starts by NixOS's word" =
    let
      config = t.config (
        lib.recursiveUpdate
          (with' {
            storage.enable = true;
            zfs.enable = true;
            gpu.enable = true;
            monitoring.enable = true;
          })
          {
            cluster = {
              clusterDomain = "cozy.local";
              cozystack.enable = true;
            };
          }
      );
      # Sorted by package name. A new service fails this test until it was reviewed and added here, with the
      # reason for which its units start.
      starts = {
        dbus = config.systemd.services.dbus.enable;
        lvm2 = config.services.lvm.enable;
        multipath-tools = config.systemd.services.multipathd.wantedBy != [ ];
        nfs-utils = config.systemd.targets.nfs-client.wantedBy != [ ];
        nix = config.systemd.sockets.nix-daemon.wantedBy != [ ];
        openiscsi = config.systemd.services.iscsid.wantedBy != [ ];
        rpcbind = config.systemd.services.rpcbind.wantedBy != [ ];
        util-linux = config.systemd.timers.fstrim.wantedBy != [ ];
        zfs = config.systemd.targets.zfs.wantedBy != [ ];
      };
      packages = map lib.getName config.systemd.packages;
    in
    first [
      (t.equal (lib.subtractLists (builtins.attrNames starts) packages) [ ])
      (t.equal (lib.attrNames (lib.filterAttrs (_: on: !on) starts)) [ ])
    ];
  "extensions/linstor has tools for thin pools" =
    t.equal
      (t.config (with' {
        linstor.disk = disk;
      })).services.lvm.boot.thin.enable
      true;

  "extensions/drbd, because the cluster has LINSTOR" =
    let
      config = t.config { cluster.linstor.storage.poolName = "fast"; };
    in
    first [
      (t.equal config.nix8s.extensions.drbd.enable true)
      (t.holds "for thin pools" (builtins.elem "dm_thin_pool" config.boot.kernelModules))
      (t.equal
        (t.config {
          member.role = "none";
          cluster.linstor.enable = true;
        }).nix8s.extensions.drbd.enable
        false
      )
    ];

  "extensions/nothing of it where nothing is configured" =
    let
      config = t.config { };
    in
    first [
      (t.equal config.boot.extraModulePackages [ ])
      (t.equal config.boot.zfs.enabled false)
      (t.equal config.services.openiscsi.enable false)
      (t.equal config.services.prometheus.exporters.node.enable false)
      (t.holds "no NVIDIA" (!(builtins.elem "nvidia" config.services.xserver.videoDrivers)))
      (t.equal config.services.lvm.boot.thin.enable false)
    ];
  "extensions/a module has another word on them" =
    t.equal
      (t.config {
        member.nixosModules = [ { cozystack.extensions.monitoring.enable = true; } ];
      }).services.prometheus.exporters.node.enable
      true;

  "extensions/the list and the directory agree" =
    let
      directory = ../../extensions;
    in
    t.equal (map baseNameOf (import directory).imports) (
      builtins.filter (name: name != "default.nix") (builtins.attrNames (builtins.readDir directory))
    );
}
