# The full example from cozystack-bootstrap, with all of its installation methods and disk profiles, and Cozystack.
# Comments mark the values that had to be corrected.
nodes:
  base:
    profiles: [base, kubernetes]
    nixos:
      services:
        openssh:
          enable: true
      nix:
        settings:
          experimental-features: [nix-command, flakes]

  control-plane:
    extends: base
    role: control-plane
    profiles: [control-plane]
    install:
      profile: simple

  control-plane-nvme:
    extends: control-plane
    install:
      profile: etcd-optimized
    nixos:
      boot:
        kernelParams: ["intel_idle.max_cstate=1"]

  worker:
    extends: base
    role: worker
    profiles: [worker]
    install:
      profile: simple

  worker-gpu:
    extends: worker
    extensions:
      gpu:
        enable: true
    nixos:
      hardware:
        graphics:
          enable: true

  worker-storage:
    extends: worker
    install:
      profile: lvm
    extensions:
      drbd:
        enable: true

  # For machines whose disks are already partitioned.
  worker-minimal:
    extends: base
    role: worker
    profiles: [worker]
    install:
      enable: false

clusters:
  prod-cluster:
    distribution: kubeadm
    # cozystack-bootstrap uses 1.29, which Cozystack no longer supports.
    version: "1.33"
    domain: k8s.example.com

    network:
      podCidr: 10.244.0.0/16
      serviceCidr: 10.96.0.0/12

    ha:
      vip: 192.168.1.100
      interface: eth0

    cozystack:
      enable: true
      version: latest

    members:
      # The complete node example from cozystack-bootstrap: LVM, encryption, bonds and VLANs.
      cp1:
        node: control-plane-nvme
        provisioner: nixos-anywhere
        ip: 192.168.1.10
        ssh: { host: 192.168.1.10 }
        install:
          profile: lvm
          disks:
            main: /dev/sda
            etcd: /dev/nvme0n1
            data: [/dev/sdb]
          bootSize: 1G
          # No swap: with kubeadm, the kubelet does not start if swap is on. cozystack-bootstrap also disabled swap.
          swapSize: none
          encryption:
            enable: true
            keyFile: ./keys/disk-encryption
        boot:
          kernelModules: [kvm-intel, vfio-pci]
          kernelParams: ["intel_idle.max_cstate=1", "processor.max_cstate=1", "idle=poll"]
        hardware:
          cpu: { vendor: intel, updateMicrocode: true }
        network:
          bonds:
            bond0:
              interfaces: [enp1s0f0, enp1s0f1]
              mode: 802.3ad
          vlans:
            management: { id: 100, interface: bond0, addresses: [10.0.100.10/24] }
            storage: { id: 200, interface: bond0, addresses: [10.0.200.10/24] }
            # cozystack-bootstrap has 10.0.300.10 here, which is not a valid address.
            kubernetes: { id: 300, interface: bond0, addresses: [10.0.30.10/24] }
        extensions:
          drbd: { enable: true }
          monitoring: { enable: true, nodeExporter: true }
        nixos:
          services:
            smartd: { enable: true }
            fstrim: { enable: true }

      cp2:
        node: control-plane-nvme
        provisioner: nixos-anywhere
        ip: 192.168.1.11
        ssh: { host: 192.168.1.11 }
        install: { disks: { main: /dev/sda, etcd: /dev/nvme0n1 } }

      cp3:
        node: control-plane-nvme
        provisioner: nixos-anywhere
        ip: 192.168.1.12
        ssh: { host: 192.168.1.12 }
        install: { disks: { main: /dev/sda, etcd: /dev/nvme0n1 } }

      worker1:
        node: worker-storage
        provisioner: nixos-anywhere
        ip: 192.168.1.20
        ssh: { host: 192.168.1.20 }
        install: { disks: { main: /dev/sda, data: [/dev/sdb, /dev/sdc] } }

      worker-gpu-01:
        node: worker-gpu
        provisioner: nixos-anywhere
        ip: 192.168.1.21
        ssh: { host: 192.168.1.21 }
        install: { disk: /dev/nvme0n1 }
        extensions: { gpu: { vendor: nvidia } }
        nixosModules: [./modules/nvidia.nix]

      worker-dc2-01:
        node: worker
        provisioner: pxe
        ip: 10.20.1.50
        network: { mac: "aa:bb:cc:dd:ee:50" }
        install: { disk: /dev/sda }

      worker-dc2-02:
        node: worker
        provisioner: pxe
        ip: 10.20.1.51
        network: { mac: "aa:bb:cc:dd:ee:51" }
        install: { disk: /dev/sda }

      worker-cloud-01:
        node: worker
        provisioner: terraform
        ip: auto
        terraform: { instance_type: cx21 }

      worker-cloud-02:
        node: worker
        provisioner: terraform
        ip: auto
        terraform: { instance_type: cx21 }

      worker-legacy:
        node: worker-minimal
        provisioner: manual
        ip: 192.168.1.200
        ssh: { host: 192.168.1.200 }

      worker-external:
        node: worker-minimal
        provisioner: manual
        ip: 192.168.1.201
        ssh: { host: 192.168.1.201 }

provisioning:
  nixos-anywhere:
    ssh: { user: root, keyFile: ./keys/deploy }
    buildOnRemote: true
    kexec: true

  pxe:
    ssh: { user: root, keyFile: ./keys/deploy }
    server:
      ip: 192.168.1.1
      interface: eth0
      dhcp:
        range: 192.168.1.100-192.168.1.200
        subnet: 192.168.1.0/24

  terraform:
    provider: hcloud
    backend:
      type: s3
      bucket: terraform-state
    defaults:
      location: fsn1
      ssh_keys: [deploy-key]

  manual:
    ssh: { user: root, keyFile: ./keys/deploy }
    waitForSsh: true
    validateNixos: true

  nixos-rebuild:
    ssh: { user: root, keyFile: ./keys/deploy }
    action: switch
