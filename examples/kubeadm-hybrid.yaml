# The hybrid example from cozystack-bootstrap. One cluster combines machines installed over SSH, machines installed by network
# boot in another data centre, machines that already run NixOS, and machines installed by hand.
nodes:
  base:
    profiles: [base, kubernetes]

  control-plane:
    extends: base
    role: control-plane
    install:
      profile: etcd-optimized

  worker:
    extends: base
    role: worker
    install:
      profile: simple

clusters:
  hybrid-cluster:
    distribution: kubeadm

    upgrade:
      strategy: rolling

    members:
      cp1:
        node: control-plane
        provisioner: nixos-anywhere
        ip: 192.168.1.10
        install: { disks: { main: /dev/sda, etcd: /dev/nvme0n1 } }
      cp2:
        node: control-plane
        provisioner: nixos-anywhere
        ip: 192.168.1.11
        install: { disks: { main: /dev/sda, etcd: /dev/nvme0n1 } }
      worker1:
        node: worker
        provisioner: nixos-anywhere
        ip: 192.168.1.20
        install: { disk: /dev/sda }

      worker-dc2-01:
        node: worker
        provisioner: pxe
        ip: 10.20.1.50
        network: { mac: "aa:bb:cc:dd:ee:50" }
        install: { disk: /dev/sda }

      # Machines that already run NixOS keep their disk layout. Configure the file systems here, or run
      # `nix8s node hardware legacy-node` to generate a NixOS module from the machine.
      legacy-node:
        node: worker
        provisioner: nixos-rebuild
        ip: 192.168.1.100
        boot: { loader: systemd-boot }
        nixos:
          fileSystems:
            /: { device: /dev/disk/by-label/nixos, fsType: ext4 }
            /boot: { device: /dev/disk/by-label/boot, fsType: vfat }

      special-node:
        node: worker
        provisioner: manual
        ip: 192.168.1.200
        boot: { loader: systemd-boot }
        nixos:
          fileSystems:
            /: { device: /dev/disk/by-label/nixos, fsType: ext4 }
            /boot: { device: /dev/disk/by-label/boot, fsType: vfat }

provisioning:
  nixos-anywhere:
    ssh: { user: root, keyFile: ./keys/deploy }
    buildOnRemote: true
    kexec: true

  pxe:
    ssh: { user: root, keyFile: ./keys/deploy }
    server:
      ip: 10.20.1.1
      interface: eth0
      dhcp:
        range: 10.20.1.100-10.20.1.200
        subnet: 10.20.1.0/24
    discovery:
      enable: true
      ttl: 1h

  nixos-rebuild:
    ssh: { user: root, keyFile: ./keys/deploy }
    action: switch

  manual:
    ssh: { user: root, keyFile: ./keys/deploy }
    waitForSsh: true
    validateNixos: true
