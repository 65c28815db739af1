//! A disk as its machine reports it, and how nix8s describes the disk to the user.

use std::fmt;

use schemars::JsonSchema;
use serde::Deserialize;
use serde::Serialize;

/// The path of a system disk that a rule selects. The system is evaluated with this path, and nix8s creates the link just before
/// an installation. `nix/lib/fleet.nix` has the same path.
pub const RULE_DISK: &str = "/dev/disk/by-id/nix8s-system";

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
    /// What people recognise the disk by.
    #[serde(default, skip_serializing_if = "DiskDetails::is_unknown")]
    pub details: DiskDetails,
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

/// The model, type and file systems of a disk. Earlier releases did not record these facts.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct DiskDetails {
    /// The model name, which may be empty.
    pub model: String,
    /// The type of the disk.
    pub kind: Option<DiskKind>,
    /// The types of the file systems and other signatures on the disk, such as `ntfs`.
    pub file_systems: Vec<String>,
    /// Whether the disk is read-only, is no physical disk, or holds an installer image.
    pub is_unusable: bool,
    /// Whether nix8s has laid the disk out as a data disk.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_data_partition: bool,
    /// What nix8s has laid the disk out for.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub role: Option<DiskRole>,
    /// The UUID of the partition table, if nix8s has laid the disk out. Unlike a serial number, every such disk has its own.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub table: String,
}

/// What a disk is for, according to its partition labels.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum DiskRole {
    /// The system disk, or either half of its mirror.
    System,
    /// The disk of etcd.
    Etcd,
    /// The data disk with this number.
    Data(usize),
    /// A new data disk whose formatting was interrupted.
    Unfinished,
}

/// A disk that belongs to a machine.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub struct RecordedDisk {
    /// What the disk is for.
    pub role: DiskRole,
    /// The UUID of its partition table.
    pub table: String,
    /// Its serial number, which may be empty.
    pub serial: String,
}

/// A blank disk that becomes a data disk.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NewDataDisk {
    /// Its position in `install.disks.data`, without a mirror of the system disk.
    pub number: usize,
    /// Its configured path.
    pub path: String,
    /// The UUID that its partition table gets.
    pub table: String,
    /// The disk as it was observed.
    pub disk: Disk,
}

/// The type of a disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum DiskKind {
    /// An NVMe drive.
    Nvme,
    /// Any other built-in disk that does not rotate.
    Ssd,
    /// A rotating disk.
    Hdd,
    /// A disk on USB.
    Usb,
}

impl DiskDetails {
    /// Whether the machine has reported none of these facts.
    pub fn is_unknown(&self) -> bool {
        *self == Self::default()
    }
}

impl Disk {
    /// The paths that are still there after the disk has been erased.
    pub fn list_permanent_paths(&self) -> impl Iterator<Item = &str> {
        self.paths
            .iter()
            .map(String::as_str)
            .filter(|path| *path != RULE_DISK && !path.starts_with("/dev/disk/by-id/lvm-pv-uuid-"))
    }

    /// The disk's `/dev/disk/by-id` path, which does not change when other disks are added. Falls back to the first permanent
    /// path.
    pub fn stable_path(&self) -> Option<&str> {
        let paths = || self.list_permanent_paths();
        paths().find(|path| path.starts_with("/dev/disk/by-id/")).or_else(|| paths().next())
    }

    /// Whether this is one of the disk's paths.
    pub fn has_path(&self, path: &str) -> bool {
        self.paths.iter().any(|known| known == path)
    }

    /// Describes the disk for a user who has to choose among several.
    pub fn describe_as_candidate(&self) -> String {
        let content = match self.details.role {
            Some(DiskRole::Data(number)) => format!("the partition nix8s-data{number}"),
            Some(DiskRole::Etcd) => "the partition nix8s-etcd".to_owned(),
            Some(DiskRole::Unfinished) => "the partition nix8s-new".to_owned(),
            Some(DiskRole::System) | None => self.describe_content(),
        };
        let path = self.find_lasting_path();
        let now = self.list_permanent_paths().find(|name| *name != path && !name.starts_with("/dev/disk/"));
        let now = now.map(|name| format!("now {name}, ")).unwrap_or_default();
        format!("{path} ({now}{}, with {content})", format_size(self.size))
    }

    /// The best path to write into a configuration. A disk without a serial number has at least the path of its slot.
    pub fn find_lasting_path(&self) -> &str {
        let below = |directory| self.list_permanent_paths().find(|path| path.starts_with(directory));
        below("/dev/disk/by-id/")
            .or_else(|| below("/dev/disk/"))
            .or_else(|| self.stable_path())
            .unwrap_or_default()
    }

    /// Describes the disk's content, as a phrase that can follow "contains".
    pub fn describe_content(&self) -> String {
        let file_systems = &self.details.file_systems;
        let is_of_windows = file_systems.iter().any(|kind| ["ntfs", "BitLocker"].contains(&kind.as_str()));
        match self.content {
            DiskContent::Empty => "no data".to_owned(),
            DiskContent::Managed if self.details.has_data_partition => "a nix8s data partition".to_owned(),
            DiskContent::Managed => "a nix8s installation".to_owned(),
            DiskContent::Foreign if is_of_windows => format!("Windows data ({})", file_systems.join(", ")),
            DiskContent::Foreign if file_systems.is_empty() => "unknown data".to_owned(),
            DiskContent::Foreign => format!("data ({})", file_systems.join(", ")),
        }
    }
}

/// `Samsung SSD 980 (1.0 TB NVMe, serial S649)`
impl fmt::Display for Disk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let model = Some(self.details.model.as_str()).filter(|model| !model.is_empty());
        let kind = match self.details.kind {
            Some(DiskKind::Nvme) => " NVMe",
            Some(DiskKind::Ssd) => " SSD",
            Some(DiskKind::Hdd) => " HDD",
            Some(DiskKind::Usb) => " USB",
            None => "",
        };
        let name = model.or_else(|| self.stable_path()).unwrap_or("a disk");
        write!(f, "{name} ({}{kind}", format_size(self.size))?;
        if self.serial.is_empty() { f.write_str(")") } else { write!(f, ", serial {})", self.serial) }
    }
}

/// Formats a size in decimal units, as on a disk's label.
fn format_size(bytes: u64) -> String {
    const UNITS: [&str; 4] = ["MB", "GB", "TB", "PB"];
    let mut value = bytes as f64 / 1e6;
    let mut unit = 0;
    while value >= 1000.0 && unit + 1 < UNITS.len() {
        value /= 1000.0;
        unit += 1;
    }
    let digits = usize::from(value < 10.0);
    format!("{value:.digits$} {}", UNITS[unit])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_are_as_printed_on_disks() {
        assert_eq!(
            [64_000_000_000, 1_000_204_886_016, 500_000_000].map(format_size),
            ["64 GB", "1.0 TB", "500 MB"]
        );
    }

    #[test]
    fn a_disk_that_an_earlier_release_recorded_is_read_and_written_unchanged() {
        let recorded = r#"{"paths":["/dev/sda"],"serial":"S1","size":64000000000,"content":"ours"}"#;
        let disk: Disk = serde_json::from_str(recorded).unwrap();
        assert_eq!(serde_json::to_string(&disk).unwrap(), recorded);
        assert_eq!(disk.to_string(), "/dev/sda (64 GB, serial S1)");
    }
}
