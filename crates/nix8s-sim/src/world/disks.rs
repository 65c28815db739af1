//! The partition labels of simulated disks, and the program that adds a data disk.

use nix8s_core::model::MachineName;
use nix8s_core::model::hardware::DiskDetails;
use nix8s_core::model::hardware::DiskRole;

use super::World;
use super::host::Content;
use super::host::Host;
use super::host::SimDisk;

impl World {
    /// What lsblk shows of a disk. Earlier releases have saved worlds without labels, which follow from the order of the disks.
    pub fn describe_disk(&self, host: &Host, disk: &SimDisk) -> DiskDetails {
        let details = DiskDetails { role: None, table: String::new(), ..disk.details.clone() };
        let Content::Managed(installation) = &disk.content else { return details };
        let etcd = self.fleet.machines.get(&host.name).and_then(|machine| machine.disks.etcd.as_ref());
        let role = disk.details.role.unwrap_or_else(|| match disk.data {
            true => {
                DiskRole::Data(host.disks.iter().filter(|it| it.data).take_while(|it| *it != disk).count())
            }
            false if etcd.is_some_and(|path| disk.paths.contains(path)) => DiskRole::Etcd,
            false => DiskRole::System,
        });
        DiskDetails {
            role: Some(role),
            table: installation.clone(),
            has_data_partition: disk.data,
            ..details
        }
    }

    /// Formats a disk, and returns whether it exists.
    pub fn format_data_disk(&mut self, name: &MachineName, path: &str, number: usize, table: &str) -> bool {
        let Some(disk) = self.host_mut(name).and_then(|host| host.disk_mut(path)) else { return false };
        let before = std::mem::replace(&mut disk.content, Content::Managed(table.to_owned()));
        (disk.data, disk.details.role) = (true, Some(DiskRole::Data(number)));
        if before != Content::Empty {
            self.record_violation("r15", name, format!("{path} was formatted, and was not blank"));
        }
        true
    }
}
