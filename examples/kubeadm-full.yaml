# The full cluster of cozystack-bootstrap: every way of installing, every disk profile that it has, Cozystack on top.
# Where that tool was wrong, a comment says what is used instead.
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

  # For machines whose disks are laid out already.
  worker-minimal:
    extends: base
    role: worker
    profiles: [worker]
    install:
      enable: false

clusters:
  prod-cluster:
    distribution: kubeadm
    # That tool has 1.29, on which Cozystack no longer runs.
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
      # The complete node of cozystack-bootstrap: LVM, encryption, bonds and VLANs.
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
          # No swap: the kubelet of kubeadm clusters does not start with it, and that tool switched it off again.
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
            # 10.0.30.10: that tool's 10.0.300.10 is not an address.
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
