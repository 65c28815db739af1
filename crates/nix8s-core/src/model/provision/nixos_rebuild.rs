//! nixos-rebuild: adopts a machine that runs NixOS already; never erases anything.

use super::COMMON_SETTINGS;
use super::FirstSystem;
use super::Provisioner;
use super::ProvisionerRow;
use super::SystemDisk;
use crate::model::setting::form;
use crate::model::setting::Key;
use crate::model::setting::Kind;
use crate::model::setting::key_with_default;

pub(super) const ROW: ProvisionerRow = ProvisionerRow {
    provisioner: Provisioner::NixosRebuild,
    name: "nixos-rebuild",
    about: "Adopt machines that already run NixOS, and switch them to the configured system.",
    settings: &[COMMON_SETTINGS, SETTINGS],
    first_system: FirstSystem::TakenOver,
    disk: SystemDisk::HasSystem,
    needs_mac: false,
    learns_address: false,
    creates: false,
    expects: "the machine must already run NixOS and be reachable over SSH at its address",
};

const SETTINGS: &[Key] = &[
    key_with_default("flakeRef", Kind::Text(&form::FLAKE), ".", "The flake that defines the cluster's systems, if the systems are not in the project directory. The flake must use the nix8s module."),
    key_with_default("action", Kind::Words(&["switch", "boot", "test"], &[]), "switch", "Activate the system now (`switch`), at the next boot (`boot`), or only until the next boot (`test`)."),
];
