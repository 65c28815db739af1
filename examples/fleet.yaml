# Several clusters in one fleet: k3s and kubeadm in production, k3s for staging, and machines outside Kubernetes.
# Each cluster has its own plan, lock and state; templates and provisioning are shared.
nixpkgs: nixos-26.11

nodes:
  base:
    network:
      interface: eno1
    install:
      disk: /dev/disk/by-id/nvme-SAMSUNG_MZVL2512HCJQ
    ssh:
      authorizedKeys:
        - ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIExampleExampleExampleExampleExampleExample ops@example.com

  server:
    extends: base
    role: control-plane
    install:
      profile: etcd-optimized
      disks:
        etcd: /dev/disk/by-id/nvme-INTEL_SSDPE21D280GA

  worker:
    extends: base
    role: worker

  storage-worker:
    extends: worker
    kubernetes:
      labels: { example.com/storage: "true" }
      taints: ["example.com/storage=only:NoSchedule"]
    extensions:
      drbd:
        enable: true
        devices:
          - /dev/disk/by-id/ata-ST8000NM0055_A
          - /dev/disk/by-id/ata-ST8000NM0055_B

  gateway:
    extends: base
    role: none

clusters:
  prod-k3s:
    version: v1.36.3+k3s1
    domain: prod.example.com
    ha: { vip: 10.10.0.5, interface: eno1 }
    upgrade: { maxUnavailable: 2 }
    members:
      cp1: { node: server, ip: 10.10.0.11 }
      cp2: { node: server, ip: 10.10.0.12 }
      cp3: { node: server, ip: 10.10.0.13 }
      w1: { node: worker, ip: 10.10.0.21 }
      w2: { node: worker, ip: 10.10.0.22 }
      s1: { node: storage-worker, ip: 10.10.0.31 }
      s2: { node: storage-worker, ip: 10.10.0.32 }

  prod-kubeadm:
    distribution: kubeadm
    version: v1.36.3
    network: { podCidr: 10.244.0.0/16, serviceCidr: 10.96.0.0/12 }
    ha: { vip: 10.20.0.5, interface: eno1 }
    members:
      cp1: { node: server, ip: 10.20.0.11 }
      cp2: { node: server, ip: 10.20.0.12 }
      cp3: { node: server, ip: 10.20.0.13 }
      w1: { node: worker, ip: 10.20.0.21 }
      w2: { node: worker, ip: 10.20.0.22 }

  staging:
    version: "1.36"
    members:
      cp: { node: server, ip: 10.30.0.11 }
      w1: { node: worker, ip: 10.30.0.21 }

  # NixOS machines without Kubernetes. nix8s installs, updates and rolls them back like any other machine.
  edge:
    version: "1.36"
    members:
      gw1: { node: gateway, ip: 10.40.0.1 }
      gw2: { node: gateway, ip: 10.40.0.2 }

provisioning:
  nixos-anywhere:
    ssh: { user: root, keyFile: ~/.ssh/id_ed25519 }

reconciler:
  interval: 1m

policy:
  maxAffected: 5
