# libvirt virtual machines for nix8s. nix8s sets the variables and reads the output.

terraform {
  required_providers {
    libvirt = {
      source  = "dmacvicar/libvirt"
      version = "~> 0.8.0"
    }
  }
}

provider "libvirt" {
  uri = "qemu:///system" # or qemu+ssh://root@host/system
}

variable "machines" {
  description = "By name: what `terraform` says of the machine in the configuration"
  type = map(object({
    memory = number # MiB
    cpus   = number
    disk   = number # GiB
  }))
}

variable "user_data" {
  description = "By name: what cloud-init does at the first start, so that nix8s can log in"
  type        = map(string)
  sensitive   = true
}

resource "libvirt_volume" "image" {
  name   = "debian-12.qcow2"
  source = "https://cloud.debian.org/images/cloud/bookworm/latest/debian-12-genericcloud-amd64.qcow2"
}

resource "libvirt_volume" "disk" {
  for_each       = var.machines
  name           = "${each.key}.qcow2"
  base_volume_id = libvirt_volume.image.id
  size           = each.value.disk * 1024 * 1024 * 1024
}

resource "libvirt_cloudinit_disk" "first_boot" {
  for_each  = var.machines
  name      = "${each.key}.iso"
  user_data = var.user_data[each.key]

  # user_data is only needed until NixOS is installed. Without this rule, a change would replace the machine.
  lifecycle {
    ignore_changes = [user_data]
  }
}

# The machines boot with BIOS, because the provider attaches the cloud-init disk by IDE, and cloud-init cannot find it under UEFI.
resource "libvirt_domain" "machine" {
  for_each  = var.machines
  name      = each.key
  memory    = each.value.memory
  vcpu      = each.value.cpus
  cloudinit = libvirt_cloudinit_disk.first_boot[each.key].id

  # QEMU's default processor lacks instructions that many container images need.
  cpu {
    mode = "host-passthrough"
  }

  # Debian's cloud image panics at its first boot if its disk was enlarged and it has no serial console.
  console {
    type        = "pty"
    target_type = "serial"
    target_port = "0"
  }

  disk {
    volume_id = libvirt_volume.disk[each.key].id
  }

  network_interface {
    network_name   = "default"
    wait_for_lease = true
  }
}

output "machines" {
  value = { for name, machine in libvirt_domain.machine : name => machine.network_interface[0].addresses[0] }
}
