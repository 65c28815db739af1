# One cluster with five provisioners: bare metal (over SSH, by network boot and from a USB stick), a cloud server and a local Lima VM.
# All machines must be able to reach each other: the cloud server needs a VPN to the other machines, and the Lima VM is bridged.
nixpkgs: nixos-26.11

nodes:
  metal: { role: worker, install: { disk: /dev/disk/by-id/ata-example } }
  cloud: { role: worker, install: { disk: /dev/sda }, boot: { loader: grub }, terraform: { server_type: cpx32 } }

clusters:
  mixed:
    version: "1.36"
    # Encrypt pod traffic, because one machine has a public address.
    network: { mesh: wireguard }
    members:
      cp1: { node: metal, role: control-plane, ip: 192.168.1.11, provisioner: nixos-anywhere }
      boot: { node: metal, ip: 192.168.1.21, provisioner: pxe, network: { mac: "52:54:00:12:34:56" } }
      stick: { node: metal, ip: 192.168.1.22, provisioner: iso }
      cloud1: { node: cloud, provisioner: terraform }
      local: { node: metal, install: { disk: /dev/vda }, ip: 192.168.1.101, provisioner: lima }

provisioning:
  nixos-anywhere: {}
  pxe: {}
  iso: {}
  lima: { network: bridged }
  terraform: { provider: hcloud, defaults: { location: fsn1 } }
