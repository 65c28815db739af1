# Machines on Hetzner Cloud: nix8s writes the Terraform files, then creates and installs the servers. Set HCLOUD_TOKEN first.
nixpkgs: nixos-26.11

nodes:
  cloud:
    # Some Hetzner server types boot with BIOS, others with UEFI. GRUB works with both.
    boot: { loader: grub }
    install: { disk: /dev/sda }
    terraform: { server_type: cpx32 }

clusters:
  shop:
    version: "1.36"
    provisioner: terraform
    # The servers have public addresses. Without WireGuard, anyone on the internet could reach every pod.
    network: { mesh: wireguard }
    members:
      cp1: { node: cloud, role: control-plane }
      w1: { node: cloud, role: worker }
      w2: { node: cloud, role: worker, terraform: { server_type: cpx42 } }

provisioning:
  terraform:
    provider: hcloud
    binary: tofu
    defaults: { location: fsn1 }
