# Virtual machines on your own KVM host, created by your own Terraform files (libvirt/main.tf).
nixpkgs: nixos-26.11

nodes:
  kvm:
    # The virtual machines boot with BIOS, which needs no firmware files on the host.
    boot: { loader: grub }
    install: { disk: /dev/vda }
    terraform: { memory: 4096, cpus: 2, disk: 40 }

clusters:
  home:
    version: "1.36"
    provisioner: terraform
    members:
      cp1: { node: kvm, role: control-plane }
      w1: { node: kvm, role: worker, terraform: { memory: 8192 } }

provisioning:
  terraform:
    binary: tofu
    dir: ./libvirt
