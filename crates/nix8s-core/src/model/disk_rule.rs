//! A rule that selects the system disk of a machine by type, model or size.

use schemars::JsonSchema;
use serde::Deserialize;
use serde::Serialize;

use crate::model::hardware::Disk;
use crate::model::hardware::DiskKind;
use crate::model::hardware::RULE_DISK;

/// Smaller disks cannot hold NixOS and Kubernetes. They are boot areas of flash memory, or virtual media of a BMC.
const SYSTEM_BYTES_MIN: u64 = 7_500_000_000;

/// `install.disk` as a map. The default rule matches every built-in disk.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct DiskRule {
    /// The type. A USB disk matches only if the rule asks for this type.
    pub kind: Option<DiskKind>,
    /// A part of the model name, in any case.
    pub model: Option<String>,
    /// The smallest size, in gigabytes of 10⁹ bytes.
    pub min_gb: Option<u64>,
    /// The largest size.
    pub max_gb: Option<u64>,
    /// The disks that the configuration names for other purposes.
    pub reserved: Vec<String>,
}

impl DiskRule {
    /// Whether `maxGb` excludes every disk that can hold a system.
    pub fn is_too_small(&self) -> bool {
        self.max_gb.is_some_and(|max| max < SYSTEM_BYTES_MIN / 1_000_000_000)
    }

    /// Whether the rule matches a disk.
    pub fn matches(&self, disk: &Disk) -> bool {
        let (details, gigabytes) = (&disk.details, disk.size / 1_000_000_000);
        !details.is_unusable
            && disk.size >= SYSTEM_BYTES_MIN
            && self.kind.map_or(details.kind != Some(DiskKind::Usb), |kind| details.kind == Some(kind))
            && self.model.iter().all(|model| details.model.to_lowercase().contains(&model.to_lowercase()))
            && (self.min_gb.unwrap_or(0)..=self.max_gb.unwrap_or(u64::MAX)).contains(&gigabytes)
            && !self.reserved.iter().any(|path| disk.has_path(path))
    }

    /// Gives the only matching disk the path [`RULE_DISK`], by which plans refer to the system disk. If no disk or several disks
    /// match, no disk has that path afterwards.
    pub fn mark_selected_disk(&self, disks: &mut [Disk]) {
        disks.iter_mut().for_each(|disk| disk.paths.retain(|path| path != RULE_DISK));
        let mut matching = disks.iter_mut().filter(|disk| self.matches(disk));
        if let (Some(only), None) = (matching.next(), matching.next()) {
            only.paths.push(RULE_DISK.to_owned());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::hardware::DiskContent;
    use crate::model::hardware::DiskDetails;

    fn select(rule: &DiskRule) -> Option<String> {
        let make_disk = |(serial, kind, model, gigabytes): (&str, DiskKind, &str, u64)| Disk {
            // An earlier attempt has left its link on every disk.
            paths: vec![format!("/dev/{serial}"), RULE_DISK.to_owned()],
            serial: serial.to_owned(),
            size: gigabytes * 1_000_000_000 + 107_862_016,
            content: DiskContent::Empty,
            details: DiskDetails { model: model.to_owned(), kind: Some(kind), ..DiskDetails::default() },
        };
        let mut disks = [
            ("fast", DiskKind::Nvme, "Samsung SSD 980", 500),
            ("large", DiskKind::Hdd, "WDC WD40", 4000),
            ("stick", DiskKind::Usb, "Samsung Flash Drive", 64),
            ("boot", DiskKind::Ssd, "", 0),
        ]
        .map(make_disk);
        rule.mark_selected_disk(&mut disks);
        disks.into_iter().find(|disk| disk.has_path(RULE_DISK)).map(|disk| disk.serial)
    }

    #[test]
    fn a_rule_selects_a_disk_only_if_exactly_one_disk_matches() {
        let any = DiskRule::default;
        for (rule, selected) in [
            (any(), None),
            (DiskRule { kind: Some(DiskKind::Nvme), ..any() }, Some("fast")),
            (DiskRule { kind: Some(DiskKind::Usb), ..any() }, Some("stick")),
            (DiskRule { kind: Some(DiskKind::Ssd), ..any() }, None),
            (DiskRule { model: Some("samsung".to_owned()), ..any() }, Some("fast")),
            (DiskRule { max_gb: Some(500), ..any() }, Some("fast")),
            (DiskRule { min_gb: Some(501), ..any() }, Some("large")),
            (DiskRule { reserved: vec!["/dev/fast".to_owned()], ..any() }, Some("large")),
        ] {
            assert_eq!(select(&rule).as_deref(), selected, "{rule:?}");
        }
    }
}
