//! iso: the machine boots an image that nix8s has built, and is installed from it: over SSH by nixos-anywhere, or by a
//! person at its console.

use super::COMMON_SETTINGS;
use super::FirstSystem;
use super::Provisioner;
use super::ProvisionerRow;
use super::SystemDisk;
use crate::model::setting::Key;
use crate::model::setting::Kind;
use crate::model::setting::file::FileKind;
use crate::model::setting::form;
use crate::model::setting::key;
use crate::model::setting::key_with_default;

pub(super) const ROW: ProvisionerRow = ProvisionerRow {
    provisioner: Provisioner::Iso,
    name: "iso",
    about: "Machines that boot from an ISO image built by nix8s.",
    settings: &[COMMON_SETTINGS, SETTINGS],
    first_system: FirstSystem::Installed,
    disk: SystemDisk::Named,
    needs_mac: false,
    learns_address: false,
    creates: false,
    expects: "boot the machine from the image that `nix8s iso build` writes",
};

const SETTINGS: &[Key] = &[
    key_with_default(
        "system",
        Kind::Words(&["full", "minimal"], &[]),
        "full",
        "The system that `setup` installs: the machine's \
     `full` system, or a `minimal` system without Kubernetes, for a smaller image.",
    ),
    key(
        "admin",
        ADMIN,
        "An additional user who may log in to the installer. root can log in with the machine's authorized keys.",
    ),
    key(
        "scripts",
        INSTALLER_SCRIPTS,
        "Your own scripts, run before and after `setup`, the command to install a machine from the image.",
    ),
    key(
        "files",
        Kind::Named(&form::ABSOLUTE, &Kind::Text(&form::FILE)),
        "Additional files for the image: each key is a path in the image, and each value is a local file.",
    )
    .with_file(FileKind::ImageFile),
];

const ADMIN: Kind = Kind::Table(&[&[
    key("user", Kind::Text(&form::USER), "The name of the user."),
    key("authorizedKeys", Kind::List(&Kind::Text(&form::PUBLIC_KEY)), "SSH public keys of the user."),
]]);

const INSTALLER_SCRIPTS: Kind = Kind::Table(&[&[
    key("before", Kind::List(&Kind::Text(&form::FILE)), "Scripts to run before `setup`.")
        .with_file(FileKind::ImageFile),
    key("after", Kind::List(&Kind::Text(&form::FILE)), "Scripts to run after `setup`.")
        .with_file(FileKind::ImageFile),
]]);
