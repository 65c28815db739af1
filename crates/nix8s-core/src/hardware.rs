//! What identifies a machine, which disks and other equipment it has, and what a system needs from it.

mod equipment;
mod needs;

use schemars::JsonSchema;
use serde::Deserialize;
use serde::Serialize;

use crate::value::MacAddr;
pub use equipment::Equipment;
pub use equipment::Firmware;
pub use equipment::Interface;
pub use equipment::InterfaceKind;
pub use equipment::normalize_module;
pub use needs::Modules;
pub use needs::Needs;

/// The identity of the hardware.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Hardware {
    /// DMI product UUID.
    pub uuid: String,
    /// Every MAC address.
    pub macs: Vec<MacAddr>,
    /// All of its disks.
    pub disks: Vec<Disk>,
}

/// A disk, as the machine reports it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Disk {
    /// All of its paths: `/dev/sda`, `/dev/disk/by-id/…`.
    pub paths: Vec<String>,
    /// Serial number or WWN.
    pub serial: String,
    /// Its size, in bytes.
    pub size: u64,
    /// What the disk contains.
    pub content: DiskContent,
}

impl Disk {
    /// The path that it keeps when other disks are added, if it has one.
    pub fn lasting_path(&self) -> Option<&str> {
        let lasting = self.paths.iter().find(|path| path.starts_with("/dev/disk/by-id/"));
        lasting.or_else(|| self.paths.first()).map(String::as_str)
    }
}

/// The content of a disk.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum DiskContent {
    /// No partition table and no signature.
    Empty,
    /// Something that was not put there by nix8s.
    Foreign,
    /// Partitions that nix8s created.
    #[serde(rename = "ours")]
    Managed,
}
