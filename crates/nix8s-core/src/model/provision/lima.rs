//! lima: Lima creates virtual machines on this computer, and nixos-anywhere installs them.

use super::COMMON_SETTINGS;
use super::FirstSystem;
use super::Provisioner;
use super::ProvisionerRow;
use super::SystemDisk;
use crate::model::setting::form;
use crate::model::setting::Key;
use crate::model::setting::Kind;
use crate::model::setting::key;
use crate::model::setting::key_with_default;

pub(super) const ROW: ProvisionerRow = ProvisionerRow {
    provisioner: Provisioner::Lima,
    name: "lima",
    about: "Virtual machines on this computer.",
    settings: &[COMMON_SETTINGS, MACHINE, SETTINGS],
    first_system: FirstSystem::Installed,
    disk: SystemDisk::Usual("/dev/vda"),
    needs_mac: false,
    learns_address: true,
    creates: true,
    expects: "Lima will create and start the machine",
};

/// The settings of a single Lima machine.
pub const MACHINE: &[Key] = &[
    key_with_default("cpus", Kind::Int(1, 512), "2", "CPUs of the virtual machine."),
    key_with_default("memory", Kind::Text(&form::MACHINE_SIZE), "4GiB", "Memory of the virtual machine."),
    key_with_default("disk", Kind::Text(&form::MACHINE_SIZE), "30GiB", "The disk size of the virtual machine."),
    key("vmType", Kind::Words(&["qemu", "vz"], &[]), "The hypervisor. By default, Lima chooses the hypervisor."),
    key("image", Kind::Text(&form::WORD), "The image to boot before NixOS is installed: a URL or a file. Debian by default."),
];

const SETTINGS: &[Key] = &[
    key("network", Kind::Words(&["192.168.104.0/24", "192.168.105.0/24", "192.168.106.0/24", "bridged"], &[]), "The network of the virtual machines: 192.168.104.0/24 by default. The other networks need macOS with socket_vmnet, and let this computer reach the virtual machines directly. `bridged` is this computer's own network."),
];
