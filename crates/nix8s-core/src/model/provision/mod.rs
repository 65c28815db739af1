//! Provisioners: how a machine gets its first system. Each has its own file, and a variant and a row in this one.

use schemars::JsonSchema;
use serde::Deserialize;
use serde::Serialize;

use crate::model::setting::Key;
use crate::model::setting::Kind;
use crate::model::setting::Scope;
use crate::model::setting::file::FileKind;
use crate::model::setting::form;
use crate::model::setting::key;
use crate::model::setting::key_with_default;

// These files are tables with one setting per line, whatever its length.
#[rustfmt::skip]
pub mod external;
#[rustfmt::skip]
mod iso;
#[rustfmt::skip]
pub mod lima;
#[rustfmt::skip]
mod manual;
#[rustfmt::skip]
mod nixos_anywhere;
#[rustfmt::skip]
mod nixos_rebuild;
#[rustfmt::skip]
pub mod pxe;
#[rustfmt::skip]
pub mod terraform;

/// How a machine gets its first system.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[expect(missing_docs, reason = "the row of each says what it is")]
pub enum Provisioner {
    NixosAnywhere,
    NixosRebuild,
    Manual,
    Pxe,
    Lima,
    Terraform,
    Iso,
    External,
}

/// Every provisioner, in the order of the documentation.
pub const ROWS: &[ProvisionerRow] = &[
    nixos_anywhere::ROW,
    nixos_rebuild::ROW,
    manual::ROW,
    pxe::ROW,
    lima::ROW,
    terraform::ROW,
    iso::ROW,
    external::ROW,
];

/// The properties of a provisioner.
#[derive(Debug)]
pub struct ProvisionerRow {
    /// The provisioner.
    pub provisioner: Provisioner,
    /// The name of the provisioner in the configuration.
    pub name: &'static str,
    /// A description of the provisioner, in one sentence.
    pub about: &'static str,
    /// The tables with the keys of `provisioning.<name>`.
    pub settings: &'static [&'static [Key]],
    /// Where the first system comes from.
    pub first_system: FirstSystem,
    /// How the system disk is chosen.
    pub disk: SystemDisk,
    /// Whether the provisioner identifies machines by their MAC addresses.
    pub needs_mac: bool,
    /// Whether the provisioner discovers the addresses of its machines, so that `ip: auto` is allowed.
    pub learns_address: bool,
    /// Whether nix8s creates the machines, through Terraform or Lima.
    pub creates: bool,
    /// The advice that is shown while a new machine does not answer.
    pub expects: &'static str,
}

/// Where the first system of a machine comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FirstSystem {
    /// nixos-anywhere installs the system.
    Installed,
    /// The machine already has a system, which nix8s adopts.
    TakenOver,
}

/// The disk that a system is installed on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SystemDisk {
    /// The configuration must name the disk.
    Named,
    /// The default disk, because all virtual machines of the provisioner are alike. `nix/lib/fleet.nix` has the same default.
    Usual(&'static str),
    /// The machine has its system already.
    HasSystem,
}

/// The keys of `ssh` that provisioners have too, as defaults for their machines.
#[rustfmt::skip]
pub const SSH_LOGIN: &[Key] = &[
    key_with_default("port", Kind::Int(1, 65_535), "22", "The SSH port."),
    key_with_default("user", Kind::Text(&form::USER), "root", "The user to log in as."),
    key_with_default("sudo", Kind::Words(&["none", "passwordless", "password"], &[]), "none", "How `user` becomes root."),
    key("keyFile", Kind::Text(&form::FILE), "The private key to log in with.").with_file(FileKind::Credential),
    key("passwordFile", Kind::Text(&form::FILE), "The local file with the SSH password, for a machine that does not accept an SSH key yet.").with_file(FileKind::Credential),
    key("jump", Kind::Text(&form::JUMP), "A jump host to connect through."),
    key("authorizedKeys", Kind::List(&Kind::Text(&form::PUBLIC_KEY)), "SSH public keys that may log in.").with_scope(Scope::System),
    key_with_default("rootLogin", Kind::Words(&["key", "no"], &["false"]), "key", "Whether root may log in: with a `key`, or not at all (`no`).").with_scope(Scope::System),
];

/// The settings that all provisioners have.
#[rustfmt::skip]
pub const COMMON_SETTINGS: &[Key] = &[
    key("ssh", Kind::Table(&[SSH_LOGIN]), "How nix8s connects to these machines until NixOS is installed."),
    key("hardwareConfig", Kind::Either(&[Kind::Flag, Kind::Text(&form::INSIDE)]), "The directory with each machine's hardware \
     module, as written by `nix8s node hardware`. The default is `hardware`. Set `false` to disable these modules."),
];

/// The names of all provisioners in the configuration.
pub const NAMES: &[&str] = &{
    let mut names = [""; ROWS.len()];
    let mut at = 0;
    while at < ROWS.len() {
        names[at] = ROWS[at].name;
        at += 1;
    }
    names
};

/// The keys of `provisioning`: all provisioners, each with its settings.
pub const KEYS: &[Key] = &{
    let mut keys = [ROWS[0].key(); ROWS.len()];
    let mut at = 1;
    while at < ROWS.len() {
        keys[at] = ROWS[at].key();
        at += 1;
    }
    keys
};

impl ProvisionerRow {
    const fn key(&self) -> Key {
        key(self.name, Kind::Table(self.settings), self.about)
    }
}

impl Provisioner {
    /// The provisioner with this name in the configuration.
    pub fn from_name(name: &str) -> Option<Self> {
        ROWS.iter().find(|row| row.name == name).map(|row| row.provisioner)
    }

    /// The provisioner's row in [`ROWS`].
    pub fn row(self) -> &'static ProvisionerRow {
        ROWS.iter().find(|row| row.provisioner == self).expect("every provisioner has a row")
    }

    /// The name of the provisioner in the configuration.
    pub fn as_str(self) -> &'static str {
        self.row().name
    }

    /// Whether nix8s creates the machine, through Terraform or Lima.
    pub fn creates_machines(self) -> bool {
        self.row().creates
    }

    /// Whether nixos-anywhere installs the system.
    pub fn uses_nixos_anywhere(self) -> bool {
        self.row().first_system == FirstSystem::Installed
    }

    /// Whether the provisioner adopts the running NixOS, and erases nothing.
    pub fn adopts_machines(self) -> bool {
        self.row().first_system == FirstSystem::TakenOver
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_those_that_are_stored() {
        for row in ROWS {
            assert_eq!(serde_json::to_value(row.provisioner).unwrap(), row.name);
            assert_eq!(Provisioner::from_name(row.name), Some(row.provisioner));
        }
    }
}
