//! The hardware of a machine: its identity, its disks and other equipment, and a system's hardware requirements.

mod disk;
mod equipment;
mod needs;

use schemars::JsonSchema;
use serde::Deserialize;
use serde::Serialize;

use crate::value::MacAddr;
pub use disk::Disk;
pub use disk::DiskContent;
pub use disk::DiskDetails;
pub use disk::DiskKind;
pub use disk::DiskRole;
pub use disk::NewDataDisk;
pub use disk::RULE_DISK;
pub use disk::RecordedDisk;
pub use equipment::Equipment;
pub use equipment::Firmware;
pub use equipment::Interface;
pub use equipment::InterfaceKind;
pub use equipment::is_vpn_interface;
pub use equipment::normalize_module;
pub use needs::Addresses;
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
