# Three control planes, three workers and a virtual IP for the API. `make demo` installs this cluster on simulated machines.
#
#   nix8s --config examples/demo-ha.yaml plan --simulate
#   nix8s --config examples/demo-ha.yaml apply --simulate
#
# For real machines, change the addresses and the disks, and omit --simulate.

# The NixOS release, and the templates for the hardware and operating system of each kind of machine.
nixpkgs: nixos-26.11

nodes:
  machine:
    network:
      interface: eno1
    install:
      # A path under /dev/disk/by-id does not depend on the order in which the kernel detects disks.
      disk: /dev/disk/by-id/nvme-SAMSUNG_MZVL2512HCJQ
    hardware:
      cpu:
        vendor: intel
        updateMicrocode: true

  control-plane:
    extends: machine
    role: control-plane
    install:
      # etcd is sensitive to write latency, so it gets a dedicated disk.
      profile: etcd-optimized
      disks:
        etcd: /dev/disk/by-id/nvme-INTEL_SSDPE21D280GA

  worker:
    extends: machine
    role: worker
    kubernetes:
      # nix8s keeps these labels in sync on the Node, also after the machine has registered.
      labels:
        example.com/pool: general

clusters:
  demo:
    distribution: k3s
    # A minor release, which allows any patch release.
    version: "1.35"
    domain: k8s.example.com

    ha:
      # The virtual IP that machines and kubectl connect to. keepalived moves it between the control planes.
      vip: 192.168.10.10
      interface: eno1

    upgrade:
      # How many workers may be down at once, including workers that are already down.
      maxUnavailable: 1
      drainTimeout: 5m
      # How long to wait after updating a machine, before updating the next machine.
      pause: 10s

    gates:
      # Health checks that must keep passing for the `soak` time. If a check fails, nix8s rolls the machine back.
      ready: true
      soak: 30s

    members:
      cp1: { node: control-plane, ip: 192.168.10.11 }
      cp2: { node: control-plane, ip: 192.168.10.12 }
      cp3: { node: control-plane, ip: 192.168.10.13 }
      worker1: { node: worker, ip: 192.168.10.21 }
      worker2: { node: worker, ip: 192.168.10.22 }
      worker3:
        node: worker
        ip: 192.168.10.23
        # A member can override any setting of its template. Maps are merged, and lists are replaced.
        kubernetes:
          labels:
            example.com/zone: b

# Install NixOS over SSH, from any Linux that is running on the machine.
provisioning:
  nixos-anywhere:
    ssh:
      user: root
      keyFile: ~/.ssh/id_ed25519

# The actions that `run` and `apply --yes` may take without asking.
policy:
  interrupt: true
  remove: true
  erase: false
