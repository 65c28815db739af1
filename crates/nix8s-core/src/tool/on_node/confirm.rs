//! What a machine must confirm about itself before a disk is erased (rules 2, 15 and 23).

use serde::Deserialize;
use serde::Serialize;

use crate::model::hardware::DiskContent;
use crate::model::hardware::Hardware;
use crate::model::hardware::RULE_DISK;
use crate::state::observed::IdentityMark;
use crate::state::observed::Probe;

/// The facts that the plan was based on.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExpectedMachine {
    /// The hardware that was observed.
    pub hardware: Hardware,
    /// Device paths that will be erased.
    pub erase: Vec<String>,
    /// Whether the disks to erase may contain data that nix8s did not create.
    pub foreign: bool,
    /// Whether the disks to erase may contain the disk layout of an installation by nix8s.
    #[serde(rename = "ours")]
    pub managed: bool,
    /// Whether the disks to erase may be data disks of nix8s.
    #[serde(default)]
    pub data: bool,
    /// The cluster that the machine is installed for.
    #[serde(default)]
    pub cluster: String,
    /// The identity mark that the machine may have; `None` for a machine that was never provisioned.
    pub mark: Option<IdentityMark>,
    /// Whether the machine may have any identity mark, or run Kubernetes, because the user has named it with `--erase`.
    pub any_mark: bool,
}

impl ExpectedMachine {
    /// The differences between the planned machine and this machine; empty if they are the same.
    pub fn list_differences(&self, found: &Probe) -> Vec<String> {
        let here = &found.hardware;
        let mut differs = Vec::new();
        if here.uuid != self.hardware.uuid {
            differs.push(format!("this machine's UUID is {}, not {}", here.uuid, self.hardware.uuid));
        }
        // Network cards are replaced now and then, so a machine counts as different only if it has none of the planned cards.
        let shares = here.macs.iter().any(|mac| self.hardware.macs.contains(mac));
        if !shares && !self.hardware.macs.is_empty() {
            differs.push("this machine has none of the planned machine's network cards".to_owned());
        }
        if !self.any_mark && found.mark.is_some() && found.mark != self.mark {
            differs.push("this machine already has a nix8s installation".to_owned());
        }
        let has_kubernetes = found.kubelet || found.datastore || found.distribution_state;
        if !self.erase.is_empty() && !self.any_mark && has_kubernetes {
            differs.push(
                "this machine belongs to a Kubernetes cluster, and `--erase` does not name it".to_owned(),
            );
        }
        // `foreign` gives up the data of another cluster. No approval of an installation gives up this cluster's data.
        let is_ours = found.mark.as_ref().is_some_and(|mark| mark.cluster == self.cluster);
        if !self.erase.is_empty() && (found.datastore || found.etcd.is_some()) && (is_ours || !self.foreign) {
            differs.push("this machine still has etcd data, and must leave its cluster first (if it was removed with `--lost`, boot it into an installer)".to_owned());
        }
        for path in &self.erase {
            differs.extend(self.find_disk_difference(path, here));
        }
        differs
    }

    /// The device of this machine that a disk rule has selected in the plan, if exactly one device has its serial number and size.
    pub fn find_rule_disk<'p>(&self, found: &'p Probe) -> Option<&'p str> {
        let planned = self.hardware.disks.iter().find(|disk| disk.has_path(RULE_DISK))?;
        let mut same = found
            .hardware
            .disks
            .iter()
            .filter(|disk| (&disk.serial, disk.size) == (&planned.serial, planned.size));
        let only = same.next().filter(|_| same.next().is_none())?;
        only.paths.first().map(String::as_str)
    }

    fn find_disk_difference(&self, path: &str, here: &Hardware) -> Option<String> {
        let at =
            |hardware: &Hardware| hardware.disks.iter().find(|d| d.paths.iter().any(|p| p == path)).cloned();
        let Some(found) = at(here) else { return Some(format!("there is no disk {path}")) };
        let Some(planned) = at(&self.hardware) else {
            return Some(format!("the disk {path} has appeared since the plan was made"));
        };
        if found.serial != planned.serial {
            return Some(format!("{path} is the disk {:?}, not {:?}", found.serial, planned.serial));
        }
        if found.size != planned.size {
            return Some(format!("{path} has {} bytes, not {}", found.size, planned.size));
        }
        if found.details.has_data_partition && !self.data {
            return Some(format!("{path} is a data disk, and the approval does not cover data disks"));
        }
        match found.content {
            DiskContent::Foreign if !self.foreign => Some(format!("{path} contains data of another system")),
            DiskContent::Managed if !self.managed => {
                Some(format!("{path} contains the partitions of a nix8s installation"))
            }
            DiskContent::Empty | DiskContent::Foreign | DiskContent::Managed => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::hardware::Disk;
    use crate::state::observed::Os;

    fn disk(serial: &str, content: DiskContent) -> Disk {
        let paths = vec!["/dev/sda".to_owned(), "/dev/disk/by-id/ata".to_owned()];
        Disk { paths, serial: serial.to_owned(), size: 1000, content, details: Default::default() }
    }

    fn hardware(disk: Disk) -> Hardware {
        Hardware {
            uuid: "u1".to_owned(),
            macs: vec!["aa:bb:cc:dd:ee:01".parse().unwrap()],
            disks: vec![disk],
        }
    }

    fn found(hardware: Hardware, mark: Option<IdentityMark>) -> Probe {
        Probe { mark, ..Probe::new(Os::Installer, hardware) }
    }

    fn expected() -> ExpectedMachine {
        ExpectedMachine {
            hardware: hardware(disk("S1", DiskContent::Empty)),
            erase: vec!["/dev/disk/by-id/ata".to_owned()],
            foreign: false,
            managed: false,
            data: false,
            cluster: mark().cluster,
            mark: None,
            any_mark: false,
        }
    }

    fn mark() -> IdentityMark {
        let text = || "x".to_owned();
        IdentityMark { cluster: text(), machine: text(), installation: text(), booted: true }
    }

    #[test]
    fn rule_15_a_disk_is_erased_only_if_it_is_the_planned_one() {
        let differs = |disk: Disk| expected().list_differences(&found(hardware(disk), None)).join("; ");
        assert_eq!(differs(disk("S1", DiskContent::Empty)), "");
        assert_eq!(
            differs(disk("S2", DiskContent::Empty)),
            "/dev/disk/by-id/ata is the disk \"S2\", not \"S1\""
        );
        assert_eq!(
            differs(Disk { size: 1, ..disk("S1", DiskContent::Empty) }),
            "/dev/disk/by-id/ata has 1 bytes, not 1000"
        );
        assert_eq!(
            differs(disk("S1", DiskContent::Foreign)),
            "/dev/disk/by-id/ata contains data of another system"
        );
        let renamed = Disk { paths: vec!["/dev/sda".to_owned()], ..disk("S1", DiskContent::Empty) };
        assert_eq!(differs(renamed), "there is no disk /dev/disk/by-id/ata");
        let layout = "/dev/disk/by-id/ata contains the partitions of a nix8s installation";
        assert_eq!(differs(disk("S1", DiskContent::Managed)), layout);
        let managed = ExpectedMachine { managed: true, ..expected() };
        assert!(
            managed.list_differences(&found(hardware(disk("S1", DiskContent::Managed)), None)).is_empty()
        );
        let foreign = ExpectedMachine { foreign: true, ..expected() };
        assert!(
            foreign.list_differences(&found(hardware(disk("S1", DiskContent::Foreign)), None)).is_empty()
        );
    }

    #[test]
    fn rule_2_a_machine_is_installed_only_if_it_is_the_planned_one_and_was_never_installed() {
        let here = hardware(disk("S1", DiskContent::Empty));
        let other = Hardware { uuid: "u2".to_owned(), ..here.clone() };
        assert_eq!(expected().list_differences(&found(other, None)), ["this machine's UUID is u2, not u1"]);
        let cards = Hardware { macs: vec!["aa:bb:cc:dd:ee:02".parse().unwrap()], ..here.clone() };
        let none = ["this machine has none of the planned machine's network cards"];
        assert_eq!(expected().list_differences(&found(cards, None)), none);
        let marked = found(here, Some(mark()));
        assert_eq!(expected().list_differences(&marked), ["this machine already has a nix8s installation"]);
        assert!(ExpectedMachine { any_mark: true, ..expected() }.list_differences(&marked).is_empty());
        assert!(ExpectedMachine { mark: Some(mark()), ..expected() }.list_differences(&marked).is_empty());
    }

    #[test]
    fn a_machine_with_kubernetes_is_erased_only_by_name_and_can_be_adopted() {
        let worker = Probe { kubelet: true, ..found(hardware(disk("S1", DiskContent::Foreign)), None) };
        let as_new = ExpectedMachine { foreign: true, ..expected() };
        assert_eq!(as_new.list_differences(&worker).len(), 1);
        assert!(ExpectedMachine { any_mark: true, ..as_new.clone() }.list_differences(&worker).is_empty());
        assert!(ExpectedMachine { erase: Vec::new(), ..as_new }.list_differences(&worker).is_empty());
    }

    #[test]
    fn a_data_partition_needs_its_own_approval() {
        let mut data = disk("S1", DiskContent::Managed);
        data.details.has_data_partition = true;
        let (machine, approved) =
            (found(hardware(data), None), ExpectedMachine { managed: true, foreign: true, ..expected() });
        assert_eq!(approved.list_differences(&machine).len(), 1);
        assert!(ExpectedMachine { data: true, ..approved }.list_differences(&machine).is_empty());
    }

    #[test]
    fn no_approval_erases_an_etcd_member_of_this_cluster() {
        let member =
            Probe { datastore: true, ..found(hardware(disk("S1", DiskContent::Managed)), Some(mark())) };
        let widest =
            ExpectedMachine { managed: true, foreign: true, data: true, any_mark: true, ..expected() };
        assert_eq!(widest.list_differences(&member).len(), 1);
        let other = ExpectedMachine { cluster: "other".to_owned(), ..widest };
        assert!(other.list_differences(&member).is_empty());
        assert_eq!(ExpectedMachine { foreign: false, ..other }.list_differences(&member).len(), 1);
    }
}
