//! nixos-anywhere: installs over SSH, from any system that answers; boots an installer with kexec unless one
//! is running.

use super::COMMON_SETTINGS;
use super::FirstSystem;
use super::Provisioner;
use super::ProvisionerRow;
use super::SystemDisk;
use crate::model::setting::form;
use crate::model::setting::Key;
use crate::model::setting::Kind;
use crate::model::setting::TEXTS;
use crate::model::setting::key;
use crate::model::setting::key_with_default;
use crate::model::setting::deprecated_key;

pub(super) const ROW: ProvisionerRow = ProvisionerRow {
    provisioner: Provisioner::NixosAnywhere,
    name: "nixos-anywhere",
    about: "Install over SSH from any running Linux, with kexec.",
    settings: &[COMMON_SETTINGS, SETTINGS],
    first_system: FirstSystem::Installed,
    disk: SystemDisk::Named,
    needs_mac: false,
    learns_address: false,
    creates: false,
    expects: "boot the machine into any Linux system with SSH, such as a NixOS installer, that is reachable at the machine's address",
};

const SETTINGS: &[Key] = &[
    key("kexec", Kind::Either(&[Kind::Flag, Kind::Text(&form::FILE), KEXEC]), "The installer that is booted with kexec: a file or a URL. Set `false` if the machines already run an installer."),
    key_with_default("copyHostKeys", Kind::Flag, "false", "Keep the SSH host keys of the system that runs before the installation, instead of installing new keys."),
    key("phases", Kind::List(&Kind::Words(&["kexec", "disko", "install", "reboot"], &[])), "The phases of nixos-anywhere to run. `install` must be one of them."),
    key("extraFlags", TEXTS, "Additional arguments of nixos-anywhere, except those that nix8s sets."),
    key("build", Kind::Words(&["auto", "local", "remote"], &[]), "Where systems are built for an installation. The default is the cluster's `build`."),
    deprecated_key("buildOnRemote", Kind::Flag, "provisioning.nixos-anywhere.build: remote"),
];

const KEXEC: Kind = Kind::Table(&[&[
    deprecated_key("enable", Kind::Flag, "provisioning.nixos-anywhere.kexec"),
]]);
