//! The block devices that lsblk(8) lists in the probe, and what they contain.

use std::collections::BTreeSet;

use serde::Deserialize;
use serde_json::Value;

use crate::model::hardware::DiskContent;
use crate::model::hardware::DiskDetails;
use crate::model::hardware::DiskKind;
use crate::model::hardware::DiskRole;

/// The prefix of the labels that nix8s gives to partitions and file systems.
const LABEL_PREFIX: &str = "nix8s-";

/// The prefix of the partition labels of data disks (`dataDisks` in nix/disko/parts.nix).
const DATA_LABEL_PREFIX: &str = "nix8s-data";

/// Block devices in memory, on the network or on other disks, which lsblk also calls disks.
const VIRTUAL: [&str; 6] = ["/dev/zram", "/dev/ram", "/dev/drbd", "/dev/nbd", "/dev/rbd", "/dev/zd"];

#[derive(Default, Deserialize)]
pub(super) struct BlockDevices {
    pub(super) blockdevices: Vec<BlockDevice>,
}

#[derive(Deserialize)]
pub(super) struct BlockDevice {
    pub(super) path: String,
    #[serde(rename = "type")]
    pub(super) kind: String,
    #[serde(deserialize_with = "number")]
    pub(super) size: u64,
    pub(super) serial: Option<String>,
    pub(super) wwn: Option<String>,
    fstype: Option<String>,
    pttype: Option<String>,
    ptuuid: Option<String>,
    partlabel: Option<String>,
    label: Option<String>,
    model: Option<String>,
    tran: Option<String>,
    #[serde(default)]
    rota: Value,
    #[serde(default)]
    ro: Value,
    #[serde(default)]
    children: Vec<Self>,
}

/// lsblk of util-linux before 2.33 prints numbers as strings.
fn number<'de, D: serde::Deserializer<'de>>(from: D) -> Result<u64, D::Error> {
    #[derive(Deserialize)]
    #[serde(untagged)]
    enum Either {
        Number(u64),
        Text(String),
    }
    match Either::deserialize(from)? {
        Either::Number(number) => Ok(number),
        Either::Text(text) => text.parse().map_err(serde::de::Error::custom),
    }
}

/// Old versions of lsblk print `"1"` for true.
fn read_flag(value: &Value) -> Option<bool> {
    value.as_bool().or_else(|| value.as_str().map(|text| text == "1"))
}

/// The firmware of a disk chooses this text, which reaches terminals and comments in the configuration.
fn keep_printable(text: &str) -> String {
    text.trim().chars().filter(|c| matches!(c, ' '..='~')).take(60).collect()
}

fn parse_role(label: &str) -> Option<DiskRole> {
    match label {
        "nix8s-ESP" | "nix8s-ESP2" => Some(DiskRole::System),
        "nix8s-etcd" => Some(DiskRole::Etcd),
        "nix8s-new" => Some(DiskRole::Unfinished),
        _ => label.strip_prefix(DATA_LABEL_PREFIX)?.parse().ok().map(DiskRole::Data),
    }
}

impl BlockDevice {
    pub(super) fn classify_content(&self, unread: &[&str]) -> DiskContent {
        if self.has_matching_device(&|device| unread.contains(&device.path.as_str())) {
            return DiskContent::Foreign;
        }
        let is_managed =
            |label: &Option<String>| label.as_deref().is_some_and(|label| label.starts_with(LABEL_PREFIX));
        if self.has_matching_device(&|device| is_managed(&device.partlabel) || is_managed(&device.label)) {
            return DiskContent::Managed;
        }
        let bare = self.fstype.is_none() && self.pttype.is_none() && self.children.is_empty();
        if bare { DiskContent::Empty } else { DiskContent::Foreign }
    }

    pub(super) fn read_details(&self) -> DiskDetails {
        let kind = match (self.tran.as_deref(), read_flag(&self.rota)) {
            (Some("usb"), _) => Some(DiskKind::Usb),
            _ if self.path.starts_with("/dev/nvme") => Some(DiskKind::Nvme),
            (_, rotates) => rotates.map(|rotates| if rotates { DiskKind::Hdd } else { DiskKind::Ssd }),
        };
        let devices = std::iter::once(self).chain(&self.children);
        let file_systems: BTreeSet<String> =
            devices.filter_map(|device| device.fstype.as_deref()).map(keep_printable).collect();
        let role = self.children.iter().find_map(|partition| parse_role(partition.partlabel.as_deref()?));
        DiskDetails {
            role,
            table: role.and(self.ptuuid.as_deref()).map(keep_printable).unwrap_or_default(),
            model: keep_printable(self.model.as_deref().unwrap_or_default()),
            kind,
            is_unusable: read_flag(&self.ro) == Some(true)
                || file_systems.contains("iso9660")
                || VIRTUAL.iter().any(|prefix| self.path.starts_with(prefix)),
            file_systems: file_systems.into_iter().collect(),
            has_data_partition: self.has_matching_device(&|device| {
                device.partlabel.as_deref().is_some_and(|label| label.starts_with(DATA_LABEL_PREFIX))
            }),
        }
    }

    fn has_matching_device(&self, holds: &dyn Fn(&Self) -> bool) -> bool {
        holds(self) || self.children.iter().any(|child| child.has_matching_device(holds))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_data_disk_is_known_by_its_partition_label() {
        for (label, is_data) in
            [("nix8s-data0", true), ("nix8s-data12", true), ("nix8s-root", false), ("data", false)]
        {
            let partition =
                serde_json::json!({ "path": "/dev/sda1", "type": "part", "size": 1, "partlabel": label });
            let disk =
                serde_json::json!({ "path": "/dev/sda", "type": "disk", "size": 1, "children": [partition] });
            assert_eq!(
                BlockDevice::deserialize(disk).unwrap().read_details().has_data_partition,
                is_data,
                "{label}"
            );
        }
    }
}
