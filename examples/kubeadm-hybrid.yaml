# The hybrid cluster of cozystack-bootstrap: machines that are installed over SSH, over the network in another data centre,
# that run NixOS already, and that were installed by hand.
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

      # Machines that have a system keep their disks. How these are laid out only they know: `nix8s node hardware legacy-node`
      # writes it down, if it is not configured here.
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
