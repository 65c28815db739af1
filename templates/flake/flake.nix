# One declaration of machines and clusters. `nix8s validate` says what is wrong with it, `nix8s plan` what would be
# done. After you edit this file, nix8s compares it with the machines, and changes them to match.
#
#   nix8s apply --simulate      carries it out on simulated machines: try it before you touch a real one
#
# The keys are those of `nix8s.yaml`; `nix8s explain clusters.members` and the like say what each means.
{
  description = "Clusters";

  inputs = {
    # The release of NixOS that the machines run.
    nixpkgs.url = "github:NixOS/nixpkgs/nixos-26.11";
    flake-parts.url = "github:hercules-ci/flake-parts";
    flake-parts.inputs.nixpkgs-lib.follows = "nixpkgs";
    # Your clone of nix8s. To share this project with other computers, name a Git server that has the clone.
    nix8s.url = "git+file:///path/to/nix8s";
    nix8s.inputs.nixpkgs.follows = "nixpkgs";
  };

  outputs = inputs: inputs.flake-parts.lib.mkFlake { inherit inputs; } {
    # Brings the options below, and makes of them the output `nix8s`, which the program reads, and a NixOS
    # configuration for each machine: nixosConfigurations.home-server1 and so on.
    imports = [ inputs.nix8s.flakeModules.default ];

    systems = [ "x86_64-linux" "aarch64-linux" ];

    # ── nodes: templates, which say what hardware and operating system a kind of machine has ──────────────────────
    nix8s.nodes = {
      # What all machines have in common. Other templates take it over with `extends`; maps are merged key by key.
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
          # simple, lvm, zfs, raid, etcd-optimized, thin; or lay it out yourself under `disko`.
          profile = "simple";
        };
        # The release of NixOS that the machines are installed with. It stays as it is, whatever they run later.
        stateVersion = "26.11";
        # NixOS modules of your own have the last word on everything.
        # nixosModules = [ ./modules/base.nix ];
      };

      # A control plane runs the API server and etcd. Three of them survive the loss of one.
      server = {
        extends = "base";
        role = "control-plane";
      };

      # A worker runs what you deploy.
      worker = {
        extends = "base";
        role = "worker";
        # Labels and taints stay as they are written here, whatever happens to the node.
        kubernetes.labels."example.com/pool" = "general";
      };
    };

    # ── clusters: which machine does what ─────────────────────────────────────────────────────────────────────────
    nix8s.clusters.home = {
      # k3s or kubeadm, and the version of Kubernetes. A higher version here is an upgrade: one machine at a
      # time, one minor version at a time.
      distribution = "k3s";
      version = "1.36";

      # One address for the API, which moves to another control plane when one is down. It must be free.
      ha.vip = "192.168.1.10";

      # The machines. nix8s adds the cluster's name: server1 becomes home-server1. If you delete a member,
      # nix8s plans to drain and remove that machine.
      # The disk is erased when the machine is installed; nix8s asks first. `ls -l /dev/disk/by-id` on the machine
      # shows its name, which contains its serial number.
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

      # How changes roll through the cluster. Control planes are always taken one by one.
      upgrade = {
        maxUnavailable = 1;
        drainTimeout = "5m";
      };

      # What must hold on a machine after each change; otherwise it is rolled back, and the rest is left alone.
      gates = {
        ready = true;
        soak = "30s";
      };

      # Snapshots of etcd, kept on the control planes.
      etcd.snapshot = { interval = "6h"; retention = 5; };

      # Backups survive the loss of the machines. Store them on this or another computer, or in a bucket.
      # backup = { schedule = "24h"; to = [ "/srv/backups" ]; };

      # Secrets (join tokens, keys) are made by nix8s and kept in an encrypted file, secrets/home.yaml. They do not
      # belong in this file: a flake is copied to the Nix store, which every user of the computer can read. Who can
      # decrypt them, as recipients of age; if none is named, only you can.
      # secrets.recipients = [ "RECIPIENT" ];
    };

    # ── provisioning: how machines get their first system ─────────────────────────────────────────────────────────
    # Over SSH, from any Linux or from an installer. Others: nixos-rebuild, for machines that run NixOS already, and
    # manual, for those that you install by hand.
    nix8s.provisioning.nixos-anywhere.ssh.user = "root";

    # What `apply --yes` may do without asking. Removing a machine needs `remove`, and erasing an installed
    # machine always needs `--erase NODE`.
    nix8s.policy = {
      interrupt = true;
      remove = false;
    };
  };
}
