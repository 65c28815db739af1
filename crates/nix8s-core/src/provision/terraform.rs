//! terraform: Terraform or OpenTofu creates the machine, and nixos-anywhere installs it.

use super::ALL;
use super::FirstSystem;
use super::Provisioner;
use super::ProvisionerRow;
use super::SystemDisk;
use crate::setting::form;
use crate::setting::Key;
use crate::setting::Kind;
use crate::setting::key;
use crate::setting::key_or;

pub(super) const ROW: ProvisionerRow = ProvisionerRow {
    provisioner: Provisioner::Terraform,
    name: "terraform",
    about: "Machines that Terraform or OpenTofu creates.",
    settings: &[ALL, SETTINGS],
    first_system: FirstSystem::Installed,
    disk: SystemDisk::Usual("/dev/sda"),
    needs_mac: false,
    learns_address: true,
    creates: true,
    expects: "Terraform creates it, and it answers when it has started",
};

const SETTINGS: &[Key] = &[
    key("dir", Kind::Text(&form::FILE), "A directory with your own Terraform files, instead of `provider`."),
    key("provider", Kind::Text(&form::PLAIN), "The cloud provider that nix8s writes Terraform files for: `hcloud`."),
    key("backend", Kind::AnyMap, "The backend for the state of Terraform: `type`, and its settings. By default the state is in the state directory of nix8s."),
    key("defaults", Kind::AnyMap, "Settings of all machines. Those of one machine are under its `terraform`."),
    key_or("binary", Kind::Words(&["terraform", "tofu"], &[]), "terraform", "The program to run."),
];
