# One declaration of machines and clusters. `nix8s validate` says what is wrong with it, `nix8s plan` what would be
# done. After you edit this file, nix8s compares it with the machines, and changes them to match.
#
#   nix8s apply --simulate      carries it out on simulated machines: try it before you touch a real one
#
# Commented-out settings are optional. Remove the `#` to use such a setting.

# The release of NixOS that the machines run.
nixpkgs: nixos-26.11

# ── nodes: templates, which say what hardware and operating system a kind of machine has ────────────────────────────
nodes:
  # What all machines have in common. Other templates take it over with `extends`; maps are merged key by key.
  base:
    network:
      interface: eno1
      # Each machine uses the static `ip` under `members`, not DHCP.
      dhcp: false
      prefixLength: 24
      gateway: 192.168.1.1
      nameservers: [192.168.1.1]
    install:
      # simple, lvm, zfs, raid, etcd-optimized, thin; or lay it out yourself under `disko`.
      profile: simple
      # encryption: { unlock: tpm }
    # ssh:
    #   user: root
    #   keyFile: ~/.ssh/id_ed25519

  # A control plane runs the API server and etcd. Three of them survive the loss of one.
  server:
    extends: base
    role: control-plane

  # A worker runs what you deploy.
  worker:
    extends: base
    role: worker
    # Labels and taints stay as they are written here, whatever happens to the node.
    kubernetes:
      labels: { example.com/pool: general }

# ── clusters: which machine does what ───────────────────────────────────────────────────────────────────────────────
clusters:
  home:
    # k3s, kubeadm or k0s, and the version of Kubernetes. A higher version here is an upgrade: one machine at a time,
    # one minor version at a time.
    distribution: k3s
    version: "1.36"

    # One address for the API, which moves to another control plane when one is down. It must be free.
    ha:
      vip: 192.168.1.10

    # The machines. nix8s adds the cluster's name: server1 becomes home-server1. If you delete a member,
    # nix8s plans to drain and remove that machine.
    # The disk is erased when the machine is installed; nix8s asks first. `ls -l /dev/disk/by-id` on the machine shows
    # its name, which contains its serial number.
    members:
      server1: { node: server, ip: 192.168.1.11, install: { disk: /dev/disk/by-id/nvme-example-1 } }
      server2: { node: server, ip: 192.168.1.12, install: { disk: /dev/disk/by-id/nvme-example-2 } }
      server3: { node: server, ip: 192.168.1.13, install: { disk: /dev/disk/by-id/nvme-example-3 } }
      worker1: { node: worker, ip: 192.168.1.21, install: { disk: /dev/disk/by-id/nvme-example-4 } }
      # Every setting of a template can be overridden here.
      worker2:
        node: worker
        ip: 192.168.1.22
        install: { disk: /dev/disk/by-id/nvme-example-5 }
        kubernetes:
          labels: { example.com/disk: fast }

    # How changes roll through the cluster.
    upgrade:
      # Workers that may be down at the same time. Control planes are always taken one by one.
      maxUnavailable: 1
      drainTimeout: 5m

    # What must hold on a machine after each change; otherwise it is rolled back, and the rest is left alone.
    gates:
      ready: true
      soak: 30s
      # http: [{ url: "http://192.168.1.10:10256/healthz", expect: 200 }]

    # Snapshots of etcd, kept on the control planes.
    etcd:
      snapshot: { interval: 6h, retention: 5 }

    # Backups survive the loss of the machines. Store them on this or another computer, or in a bucket.
    # backup: { schedule: 24h, to: [/srv/backups] }

    # Secrets (join tokens, keys) are made by nix8s and kept in an encrypted file, secrets/home.yaml. They do not
    # belong in this file. `recipients` lists the age keys that can decrypt them; by default, only yours.
    # secrets: { recipients: [RECIPIENT] }

# ── provisioning: how machines get their first system ───────────────────────────────────────────────────────────────
provisioning:
  # Over SSH, from any Linux or from an installer. Others: nixos-rebuild (machines that run NixOS already), manual
  # (machines that you install yourself), pxe, iso, lima and terraform.
  nixos-anywhere:
    ssh: { user: root }

# What `apply --yes` may do without asking. Removing a machine needs `remove`, and erasing an installed
# machine always needs `--erase NODE`.
policy:
  interrupt: true
  remove: false
