//! Detects the changes that need a reinstallation: a different disk layout, or a different system disk.

use std::collections::BTreeMap;

use super::Probe;
use super::System;
use super::disks::DATA_KEY;
use super::disks::may_move;
use crate::model::Disks;
use crate::model::hardware::Disk;
use crate::model::hardware::DiskContent;

/// A changed configuration key that cannot take effect without a reinstallation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LayoutChange<'a> {
    /// The key.
    pub key: &'a str,
    /// The configured value.
    pub wanted: &'a str,
    /// The value that the machine was installed with.
    pub is: &'a str,
}

impl Probe {
    /// Finds a change of the disks that prevents the machine from switching to this system without a reinstallation.
    pub fn find_layout_change<'a>(
        &'a self,
        wanted: &'a System,
        disks: &'a Disks,
    ) -> Option<LayoutChange<'a>> {
        let (wanted, is) = (wanted.layout.as_ref()?, self.running.as_ref()?.layout.as_ref()?);
        (wanted != is)
            .then(|| find_changed_key(wanted, is, |key| key != DATA_KEY || !self.has_labelled_disks()))
            .flatten()
            .or_else(|| self.find_system_disk_change(disks))
    }

    /// Detects that the configured system disk exists, but the system is installed on a different disk. An update would write GRUB
    /// to the configured disk, whatever that disk contains.
    fn find_system_disk_change<'a>(&'a self, configured: &'a Disks) -> Option<LayoutChange<'a>> {
        // Mirrors are exempt, because both disks hold the system, even while one disk is being replaced. Disk rules are exempt,
        // because a rule applies only during an installation. A name that may have moved is no change of the configuration.
        let wanted = configured.main.as_deref().filter(|path| {
            configured.mirror.is_none()
                && configured.rule.is_none()
                && !((may_move(path) || self.is_path_of_twins(path)) && self.has_labelled_disks())
        })?;
        let disks = &self.hardware.disks;
        let has = |disk: &Disk, path: &str| disk.paths.iter().any(|known| known == path);
        if disks.iter().find(|disk| has(disk, wanted))?.content == DiskContent::Managed {
            return None;
        }
        let is_for_data =
            |disk: &Disk| configured.data.iter().chain(&configured.etcd).any(|path| has(disk, path));
        let system = disks.iter().find(|disk| disk.content == DiskContent::Managed && !is_for_data(disk))?;
        Some(LayoutChange { key: "install.disk", wanted, is: system.stable_path()? })
    }
}

/// Finds the first key whose value differs between two layouts.
fn find_changed_key<'a>(
    wanted: &'a BTreeMap<String, String>,
    is: &'a BTreeMap<String, String>,
    is_fixed: impl Fn(&str) -> bool,
) -> Option<LayoutChange<'a>> {
    let key = wanted.keys().chain(is.keys()).find(|key| is_fixed(key) && wanted.get(*key) != is.get(*key))?;
    let value = |layout: &'a BTreeMap<String, String>| layout.get(key).map_or("not set", String::as_str);
    Some(LayoutChange { key, wanted: value(wanted), is: value(is) })
}
