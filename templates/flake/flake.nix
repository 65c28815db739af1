# Your machines and clusters. After you edit this file, run `nix8s validate` to check for errors, `nix8s plan` to
# preview the changes, and `nix8s apply` to apply them to the machines.
#
#   nix8s apply --simulate      installs the cluster on simulated machines; try this before you use real machines
#
# The keys are the same as in `nix8s.yaml`. To look up a key, run for example `nix8s explain ha.vip`.
{
  description = "Clusters";

  inputs = {
    # The release of NixOS that the machines run.
    nixpkgs.url = "github:NixOS/nixpkgs/nixos-26.11";
    flake-parts.url = "github:hercules-ci/flake-parts";
    flake-parts.inputs.nixpkgs-lib.follows = "nixpkgs";
    # Your clone of nix8s. To use this project on other computers, push the clone to a Git server and use that URL.
    nix8s.url = "git+file:///path/to/nix8s";
    nix8s.inputs.nixpkgs.follows = "nixpkgs";
  };

  outputs = inputs: inputs.flake-parts.lib.mkFlake { inherit inputs; } {
    # Defines the options below. From these options, the module generates the flake output `nix8s`, which nix8s reads,
    # and a NixOS configuration for each machine, such as nixosConfigurations.home-server1.
    imports = [ inputs.nix8s.flakeModules.default ];

    systems = [ "x86_64-linux" "aarch64-linux" ];

    # ── nodes: templates for the hardware and operating system of each kind of machine ────────────────────────────
    nix8s.nodes = {
      # Settings for all machines. Other templates inherit them with `extends`; maps are merged key by key.
      base = {
        network = {
          interface = "eno1";
          # Each machine uses the static `ip` under `members`, not DHCP.
          dhcp = false;
          prefixLength = 24;
          gateway = "192.168.1.1";
          nameservers = [ "192.168.1.1" ];
        };
        install = {
          # The disk layout: simple, lvm, zfs, raid, etcd-optimized or thin. For a custom layout, use `disko`.
          profile = "simple";
        };
        # The NixOS release that the machines are first installed with. Do not change it when you upgrade.
        stateVersion = "26.11";
        # Your own NixOS modules, which override the other settings.
        # nixosModules = [ ./modules/base.nix ];
      };

      # A control plane runs the API server and etcd. A cluster with three control planes tolerates one failure.
      server = {
        extends = "base";
        role = "control-plane";
      };

      # A worker runs your workloads.
      worker = {
        extends = "base";
        role = "worker";
        # nix8s keeps the Node's labels and taints in sync with these settings.
        kubernetes.labels."example.com/pool" = "general";
      };
    };

    # ── clusters: the settings and machines of each cluster ───────────────────────────────────────────────────────
    nix8s.clusters.home = {
      # The distribution (k3s, kubeadm or k0s) and the Kubernetes version. To upgrade, raise the version. nix8s then
      # upgrades one machine at a time, through each minor release in turn.
      distribution = "k3s";
      version = "1.36";

      # The production defaults of this date: replicated DNS, reserved memory, the audit log, and more.
      defaults = "2026-12";
      # Encrypts the Kubernetes Secrets in etcd.
      secrets.encryptionAtRest = true;

      # The API's virtual IP, which fails over between the control planes. Choose an unused address.
      ha.vip = "192.168.1.10";
      ha.mode = "keepalived";

      # The machines. Each name is prefixed with the cluster's name: server1 becomes home-server1. If you delete a
      # member, nix8s plans to drain and remove that machine.
      # The installation erases `install.disk`; nix8s asks first. To find the disk's path, which contains the serial
      # number, run `ls -l /dev/disk/by-id` on the machine.
      members = {
        server1 = { node = "server"; ip = "192.168.1.11"; install.disk = "/dev/disk/by-id/nvme-example-1"; };
        server2 = { node = "server"; ip = "192.168.1.12"; install.disk = "/dev/disk/by-id/nvme-example-2"; };
        server3 = { node = "server"; ip = "192.168.1.13"; install.disk = "/dev/disk/by-id/nvme-example-3"; };
        worker1 = { node = "worker"; ip = "192.168.1.21"; install.disk = "/dev/disk/by-id/nvme-example-4"; };
        # Every setting of a template can be overridden here.
        worker2 = {
          node = "worker";
          ip = "192.168.1.22";
          install.disk = "/dev/disk/by-id/nvme-example-5";
          kubernetes.labels."example.com/disk" = "fast";
        };
      };

      # Rollout settings. Control planes are always updated one at a time.
      upgrade = {
        maxUnavailable = 1;
        drainTimeout = "5m";
      };

      # Health checks that run after each change. If a check fails, nix8s rolls the machine back and stops the rollout.
      gates = {
        ready = true;
        soak = "30s";
      };

      # etcd snapshots, stored on the control planes.
      etcd.snapshot = { interval = "6h"; retention = 5; };

      # Backups survive the loss of the machines. Store them on this or another computer, or in a bucket.
      # backup = { schedule = "24h"; to = [ "/srv/backups" ]; };

      # nix8s generates the secrets (join tokens, keys) and stores them encrypted in secrets/home.yaml. Do not put
      # secrets in flake.nix: a flake is copied to the Nix store, which every user of the computer can read.
      # `recipients` lists the age keys that can decrypt the secrets (default: the keys in .sops.yaml, or your key).
      # secrets.recipients = [ "RECIPIENT" ];
    };

    # ── provisioning: how NixOS is installed on the machines ──────────────────────────────────────────────────────
    # Installs over SSH, from any Linux or installer. Other provisioners include nixos-rebuild (machines that already
    # run NixOS) and manual (machines that you install yourself).
    nix8s.provisioning.nixos-anywhere.ssh.user = "root";

    # The actions that `apply --yes` may take without asking. Removing a machine needs `remove`, and erasing an
    # installed machine always needs `--erase NODE`.
    nix8s.policy = {
      interrupt = true;
      remove = false;
    };
  };
}
