//! Finds the disks of a machine by their partition labels and by the machine's record, and compares them with the configuration.
//! A name such as `/dev/sda` is only trusted for a disk that is blank.

use super::LocalVolume;
use super::Probe;
use super::System;
use crate::model::Disks;
use crate::model::Machine;
use crate::model::hardware::Disk;
use crate::model::hardware::DiskContent;
use crate::model::hardware::DiskRole;
use crate::model::hardware::Firmware;
use crate::model::hardware::NewDataDisk;
use crate::model::hardware::RULE_DISK;
use crate::model::hardware::RecordedDisk;
use crate::value::digest;

/// The key of a system's layout that has the number of its data disks.
pub(super) const DATA_KEY: &str = "install.disks.data";

/// How the disks of a running machine relate to its configuration.
#[derive(Debug, Default)]
pub struct DiskSurvey<'a> {
    /// The disks to format.
    pub blank: Vec<NewDataDisk>,
    /// The first problem, with the configured path that it concerns.
    pub problem: Option<(&'a str, DiskProblem)>,
    /// Whether the machine must keep its system until the problem is solved.
    pub holds_update: bool,
}

/// Why a disk cannot be used as it is configured.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DiskProblem {
    /// The path leads to another disk than the label, and that matters.
    Moved,
    /// No disk is at the path, or the recorded disk is gone.
    Missing,
    /// The disk at the path has data.
    NotBlank,
    /// Two disks have the same label or the same serial number.
    Ambiguous,
    /// The disk has the right label, but is not in the machine's record.
    Stranger,
    /// The disk would enter or leave a pool in a way that nix8s does not handle.
    Pool,
}

/// Whether another disk can get this path.
pub fn may_move(path: &str) -> bool {
    !path.starts_with("/dev/disk/by-id/")
}

/// The configured paths with their roles.
pub fn list_roles(disks: &Disks) -> impl Iterator<Item = (&str, DiskRole)> {
    let system = disks
        .main
        .iter()
        .chain(&disks.mirror)
        .filter(|path| *path != RULE_DISK)
        .map(|path| (path, DiskRole::System));
    let data = disks.data.iter().enumerate().map(|(number, path)| (path, DiskRole::Data(number)));
    system
        .chain(disks.etcd.iter().map(|path| (path, DiskRole::Etcd)))
        .chain(data)
        .map(|(path, role)| (path.as_str(), role))
}

fn read_layout<'a>(system: &'a System, key: &str) -> Option<&'a str> {
    system.layout.as_ref()?.get(key).map(String::as_str)
}

fn count_data_disks(system: &System) -> usize {
    let listed: usize = read_layout(system, DATA_KEY).and_then(|count| count.parse().ok()).unwrap_or(0);
    listed.saturating_sub(usize::from(read_layout(system, "install.profile") == Some("raid")))
}

/// A change of systems that may leave a data disk unmounted.
#[derive(Debug, Clone, Copy)]
pub struct Unmounting<'a> {
    running: &'a System,
    /// The profile and the number of data disks afterwards.
    after: (Option<&'a str>, usize),
}

impl Unmounting<'_> {
    /// Whether a volume of the machine loses its disk.
    pub fn cuts_off(&self, volume: &LocalVolume) -> bool {
        let profile = read_layout(self.running, "install.profile");
        // A CSI driver may keep the data on any disk.
        let Some(path) = &volume.path else { return profile.is_some() };
        let was_mounted = match profile {
            Some(_) => Disks::is_mounted_by(profile, count_data_disks(self.running), path),
            // A pool has all directories that any profile mounts.
            None => Disks::is_mounted_by(Some("lvm"), 1, path),
        };
        was_mounted && !Disks::is_mounted_by(self.after.0, self.after.1, path)
    }
}

impl Probe {
    /// The physical disks. The volume of a virtual machine may have the labels of another cluster.
    pub fn list_real_disks(&self) -> impl Iterator<Item = &Disk> {
        self.hardware.disks.iter().filter(|disk| !disk.details.is_unusable)
    }

    /// The disk at a path.
    pub fn find_disk(&self, path: &str) -> Option<&Disk> {
        self.hardware.disks.iter().find(|disk| disk.has_path(path))
    }

    /// Whether another disk has the same serial number.
    pub fn has_twin(&self, disk: &Disk) -> bool {
        !disk.serial.is_empty()
            && self.list_real_disks().filter(|other| other.serial == disk.serial).nth(1).is_some()
    }

    /// Whether a by-id path is made of a serial number that two disks have, so that either disk may get the path.
    pub fn is_path_of_twins(&self, path: &str) -> bool {
        let is_world_wide_name = ["/wwn-", "/scsi-3", "/nvme-eui."].iter().any(|kind| path.contains(kind));
        !may_move(path) && !is_world_wide_name && self.find_disk(path).is_some_and(|disk| self.has_twin(disk))
    }

    fn list_disks_for(&self, role: DiskRole) -> impl Iterator<Item = &Disk> {
        self.list_real_disks().filter(move |disk| disk.details.role == Some(role))
    }

    /// Whether nix8s has partitioned the machine.
    pub(super) fn has_labelled_disks(&self) -> bool {
        self.list_disks_for(DiskRole::System).next().is_some()
    }

    /// Lists the configured paths that do not lead to the disk with the matching label, each with that disk.
    pub fn list_moved_names<'a>(&'a self, disks: &'a Disks) -> impl Iterator<Item = (&'a str, &'a Disk)> {
        let is_elsewhere =
            |(path, role): &(&str, DiskRole)| !self.list_disks_for(*role).any(|disk| disk.has_path(path));
        list_roles(disks).filter(is_elsewhere).filter_map(|(path, role)| {
            let is_named =
                |disk: &Disk| list_roles(disks).any(|(path, other)| other == role && disk.has_path(path));
            Some((path, self.list_disks_for(role).find(|disk| !is_named(disk))?))
        })
    }

    /// All disks with a label, as a record.
    pub fn list_labelled_disks(&self) -> Vec<RecordedDisk> {
        let record = |disk: &Disk| {
            let role = disk
                .details
                .role
                .filter(|role| *role != DiskRole::Unfinished && !disk.details.table.is_empty())?;
            Some(RecordedDisk { role, table: disk.details.table.clone(), serial: disk.serial.clone() })
        };
        let mut all: Vec<RecordedDisk> = self.list_real_disks().filter_map(record).collect();
        all.sort();
        // A disk with several paths appears once for each.
        all.dedup();
        all
    }

    /// Adds the disks that the running system uses to a record. Only the user can put one data disk in the place of another.
    pub fn complete_record(&self, record: &[RecordedDisk]) -> Vec<RecordedDisk> {
        let Some(count) = self.running.as_ref().filter(|_| self.has_labelled_disks()).map(count_data_disks)
        else {
            return record.to_vec();
        };
        let present = self.list_labelled_disks();
        let is_kept = |it: &&RecordedDisk| matches!(it.role, DiskRole::Data(number) if number < count || present.iter().any(|disk| (disk.role, &disk.table) == (it.role, &it.table)));
        let is_added = |it: &&RecordedDisk| match it.role {
            DiskRole::Data(number) => {
                number < count
                    && record.iter().chain(&present).filter(|other| other.role == it.role).count() == 1
            }
            DiskRole::System | DiskRole::Etcd | DiskRole::Unfinished => true,
        };
        let mut all: Vec<_> =
            record.iter().filter(is_kept).chain(present.iter().filter(is_added)).cloned().collect();
        all.sort();
        all
    }

    /// Finds out whether the wanted system has fewer data disks. A running system that reports no layout may have any data disks.
    pub fn find_unmounting<'a>(&'a self, wanted: &'a System, disks: &'a Disks) -> Option<Unmounting<'a>> {
        let running = self.running.as_ref().filter(|running| running.path != wanted.path)?;
        // The system of a rollback may have other disks than the configuration.
        let after = match wanted.layout {
            Some(_) => (read_layout(wanted, "install.profile"), count_data_disks(wanted)),
            None => (disks.layout.get("install.profile").map(String::as_str), disks.data.len()),
        };
        let has_fewer = match running.layout {
            Some(_) => after.1 < count_data_disks(running),
            None => after.0.is_some() && running.parts.disks != wanted.parts.disks,
        };
        has_fewer.then_some(Unmounting { running, after })
    }

    /// Compares the disks with those of the wanted system.
    pub fn survey_disks<'a>(
        &'a self,
        wanted: &System,
        machine: &'a Machine,
        record: &[RecordedDisk],
    ) -> DiskSurvey<'a> {
        let (mut survey, disks) = (DiskSurvey::default(), &*machine.disks);
        let is_ours = |running: &&System| {
            read_layout(running, "install.profile").is_some() && self.has_labelled_disks()
        };
        let Some(has) = self.running.as_ref().filter(is_ours).map(count_data_disks) else { return survey };
        let (wants, profile) = (count_data_disks(wanted), read_layout(wanted, "install.profile"));
        let record = if wants > 0 { self.complete_record(record) } else { Vec::new() };
        for (number, path) in disks.data.iter().enumerate().take(wants) {
            let found = self.find_data_disk(number, path, &record).and_then(|new| match (new, profile) {
                // Another disk may have moved up to the name of a disk with a loose cable.
                (Some(_), _) if number < has && !path.starts_with("/dev/disk/") => Err(DiskProblem::Missing),
                (Some(_), Some("zfs")) => Err(DiskProblem::Pool),
                // After a rollback, the machine would not unlock the new part of its volume.
                (Some(_), Some("lvm"))
                    if number < has
                        || (has > 0 && read_layout(wanted, "install.encryption.enable") == Some("true")) =>
                {
                    Err(DiskProblem::Pool)
                }
                (new, _) => Ok(new),
            });
            match found {
                Ok(new) => survey.blank.extend(new),
                Err(problem) => _ = survey.problem.get_or_insert((path, problem)),
            }
        }
        let changes = wants != has || !survey.blank.is_empty();
        // An update writes GRUB for a BIOS to the configured path, whatever is there now.
        let writes_to_path =
            wanted.needs.as_deref().unwrap_or(&machine.requirements.needs).firmware.contains(&Firmware::Bios);
        for (path, disk) in self.list_moved_names(disks) {
            let is_overwritten = writes_to_path && disk.details.role == Some(DiskRole::System);
            if changes || is_overwritten || (!may_move(path) && self.find_disk(path).is_some()) {
                survey.problem.get_or_insert((path, DiskProblem::Moved));
                survey.holds_update |= is_overwritten;
            }
        }
        let left_in_pool = self.list_real_disks().find(|disk| match disk.details.role {
            Some(DiskRole::Data(number)) => number >= disks.data.len(),
            Some(DiskRole::Unfinished) => !disks.data.iter().any(|path| disk.has_path(path)),
            Some(DiskRole::System | DiskRole::Etcd) | None => false,
        });
        if let Some(disk) = left_in_pool.filter(|_| wants > 0 && matches!(profile, Some("lvm" | "zfs"))) {
            survey.problem.get_or_insert((disk.find_lasting_path(), DiskProblem::Pool));
        }
        if survey.problem.is_some() {
            survey.holds_update |= wants != has;
            survey.blank.clear();
        }
        survey
    }

    /// Returns the disk if it has to be formatted, and `None` if it is ready.
    fn find_data_disk(
        &self,
        number: usize,
        path: &str,
        record: &[RecordedDisk],
    ) -> Result<Option<NewDataDisk>, DiskProblem> {
        let role = DiskRole::Data(number);
        let recorded = || record.iter().filter(move |it| it.role == role);
        let mut labelled = self.list_disks_for(role);
        if let Some(disk) = labelled.next() {
            let table = &disk.details.table;
            let is_other = |other: &Disk| {
                other.serial.is_empty() || (&other.serial, &other.details.table) != (&disk.serial, table)
            };
            let is_ours = table.is_empty()
                || *table == self.derive_table(number, disk)
                || recorded().any(|it| it.table == *table);
            return match (labelled.any(is_other), is_ours) {
                (true, _) => Err(DiskProblem::Ambiguous),
                (false, false) => Err(DiskProblem::Stranger),
                (false, true) => Ok(None),
            };
        }
        // The applications would start without their data, although the disk may only have a loose cable.
        let disk =
            self.find_disk(path).filter(|_| recorded().next().is_none()).ok_or(DiskProblem::Missing)?;
        let table = self.derive_table(number, disk);
        let is_begun = disk.details.role == Some(DiskRole::Unfinished) && disk.details.table == table;
        // The user must never be advised to wipe a disk that the machine uses.
        if record.iter().any(|it| Some(it.role) == disk.details.role && it.table == disk.details.table) {
            return Err(DiskProblem::Moved);
        }
        if disk.details.is_unusable || (disk.content != DiskContent::Empty && !is_begun) {
            return Err(DiskProblem::NotBlank);
        }
        if self.has_twin(disk) && !path.starts_with("/dev/disk/by-path/") {
            return Err(DiskProblem::Ambiguous);
        }
        Ok(Some(NewDataDisk { number, path: path.to_owned(), table, disk: disk.clone() }))
    }

    /// The UUID for a new partition table. It proves that this machine has formatted the disk, even if nix8s was killed meanwhile.
    fn derive_table(&self, number: usize, disk: &Disk) -> String {
        let installation = self.mark.as_ref().map_or("", |mark| &mark.installation);
        let hex = digest::sha256(format!("{installation}/{number}/{}", disk.serial).as_bytes());
        [0..8, 8..12, 12..16, 16..20, 20..32].map(|range| &hex[range]).join("-")
    }
}
