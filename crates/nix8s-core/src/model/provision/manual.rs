//! manual: the user installs NixOS; nix8s waits until the machine answers, and adopts and manages it from
//! then on.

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
    provisioner: Provisioner::Manual,
    name: "manual",
    about: "Machines that are installed by hand.",
    settings: &[COMMON_SETTINGS, SETTINGS],
    first_system: FirstSystem::TakenOver,
    disk: SystemDisk::HasSystem,
    needs_mac: false,
    learns_address: false,
    creates: false,
    expects: "install NixOS on the machine by hand, so that `ssh.user` can log in at its address; nix8s continues when the machine answers",
};

const SETTINGS: &[Key] = &[
    key_with_default("waitForSsh", Kind::Flag, "true", "Wait until the machines answer."),
    key_with_default("validateNixos", Kind::Flag, "true", "Check that the machines run NixOS."),
    key("expectedNixosVersion", Kind::Text(&form::STATE_VERSION), "The release of NixOS that the machines must run."),
];
