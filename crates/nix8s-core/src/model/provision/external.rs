//! external: the user's own program starts the machine, for example through IPMI, and nixos-anywhere installs it.

use super::COMMON_SETTINGS;
use super::FirstSystem;
use super::Provisioner;
use super::ProvisionerRow;
use super::SystemDisk;
use crate::model::setting::Key;
use crate::model::setting::Kind;
use crate::model::setting::Scope;
use crate::model::setting::TEXTS;
use crate::model::setting::file::FileKind;
use crate::model::setting::form;
use crate::model::setting::key;
use crate::model::setting::key_with_default;

pub(super) const ROW: ProvisionerRow = ProvisionerRow {
    provisioner: Provisioner::External,
    name: "external",
    about: "Machines that your own program creates or switches on.",
    settings: &[COMMON_SETTINGS, PROGRAM],
    first_system: FirstSystem::Installed,
    disk: SystemDisk::Named,
    needs_mac: false,
    learns_address: false,
    creates: false,
    expects: "the program in `external.run` has to boot the machine into a Linux system with SSH",
};

/// The keys that `provisioning.external` shares with `external` of a machine.
pub const PROGRAM: &[Key] = &[
    key("run", TEXTS, "The program and its arguments. nix8s appends `create` or `delete`.")
        .with_file(FileKind::Script)
        .with_scope(Scope::Nix8s),
    key("settings", Kind::AnyMap, "Your own settings, which the program gets as JSON in `NIX8S_SETTINGS`.")
        .with_secrets()
        .with_scope(Scope::Nix8s),
    key_with_default("timeout", Kind::Text(&form::DURATION), "15m", "How long the program may take."),
];
