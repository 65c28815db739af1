//! The status of a Machine: its reachability, its hardware, and its applied configuration.

use jiff::SignedDuration;
use jiff::Timestamp;
use serde_json::Map;
use serde_json::Value;
use serde_json::json;

use super::super::Machine;
use super::super::condition::Finding;
use super::super::condition::Truth;
use super::super::condition::truncate_to_seconds;
use super::super::condition::update_conditions;
use super::super::convert::SYSTEM_DISK_FACT;
use super::super::machine::MachineStatus;
use crate::model::DiskRule;
use crate::state::observed::ObservedMachine;
use crate::state::observed::Os;
use crate::state::observed::Probe;
use crate::state::observed::SshReachability;

/// How long a machine may fail to answer before it counts as unreachable. It is probed once a minute, and may miss one probe.
const UNREACHABLE_AFTER: SignedDuration = SignedDuration::from_secs(110);

/// The operator's current knowledge about a machine.
#[derive(Debug, Clone)]
pub struct MachineObservation<'a> {
    /// The latest observation of the machine.
    pub seen: &'a ObservedMachine,
    /// When the machine last answered, if it ever did.
    pub answered: Option<Timestamp>,
    /// The cluster that has claimed the machine.
    pub cluster: Option<&'a str>,
    /// Whether that cluster, or a standalone NixosConfiguration, has installed the machine.
    pub is_installed: bool,
    /// Whether the cluster or NixosConfiguration that installed the machine has since released it.
    pub is_released: bool,
}

/// The current status of a machine.
pub fn build_machine_status(
    machine: &Machine,
    observation: &MachineObservation<'_>,
    now: Timestamp,
) -> MachineStatus {
    let before = &machine.status;
    let mut status = MachineStatus { claimed_by: observation.cluster.map(str::to_owned), ..before.clone() };
    // The identity mark on the disk takes precedence over the status. Without a probe, these fields keep their values.
    if let Some(probe) = &observation.seen.probe {
        let installation = probe.mark.as_ref().map(|mark| &mark.installation);
        let is_released = observation.is_released || installation == before.released_installation.as_ref();
        status.released_installation =
            installation.filter(|_| is_released && !observation.is_installed).cloned();
        status.installed_for = probe.mark.as_ref().map(|mark| mark.cluster.clone());
        status.has_configuration =
            observation.is_installed || (installation.is_some() && status.released_installation.is_none());
    }
    let finding = |truth: Truth, reason, message: &str| Finding::new(REACHABLE, truth, reason, message);
    let found = match &observation.seen.reach {
        SshReachability::Answered => {
            status.discoverable = true;
            status.host_key = None;
            finding(Truth::True, "Answers", "")
        }
        SshReachability::WrongKey { fingerprint } => {
            status.host_key = Some(fingerprint.clone());
            finding(
                Truth::False,
                "WrongHostKey",
                &format!("The machine presents a different SSH host key: {fingerprint}"),
            )
        }
        SshReachability::UnknownKey { fingerprint } => {
            status.host_key = Some(fingerprint.clone());
            let message = format!(
                "The SSH host key is not known: verify {fingerprint} on the machine's console, and set spec.hostKey"
            );
            finding(Truth::False, "UnknownHostKey", &message)
        }
        SshReachability::Denied { message, .. } => finding(Truth::False, "LoginDenied", message),
        SshReachability::Refused
        | SshReachability::Locked
        | SshReachability::TimedOut
        | SshReachability::Unknown => {
            let is_recent = observation.answered.is_some_and(|at| now.duration_since(at) < UNREACHABLE_AFTER);
            if is_recent && before.discoverable {
                // The conditions stay unchanged until the grace period has ended.
                return MachineStatus { conditions: before.conditions.clone(), ..status };
            }
            finding(Truth::Unknown, "NoAnswer", "The machine does not answer over SSH.")
        }
    };
    status.discoverable = found.status == Truth::True;
    if let Some(probe) = &observation.seen.probe {
        status.hardware_facts = collect_hardware_facts(&before.hardware_facts, probe);
    }
    status.conditions = update_conditions(&before.conditions, vec![found], machine.metadata.generation, now);
    status
}

/// Builds the status of a machine that has not been probed yet. The findings of an earlier operator instance are kept.
pub fn build_unchecked_status(machine: &Machine, now: Timestamp) -> MachineStatus {
    let mut status = machine.status.clone();
    if status.conditions.is_empty() {
        let finding = Finding::new(REACHABLE, Truth::Unknown, "NotCheckedYet", "");
        status.conditions = update_conditions(&[], vec![finding], machine.metadata.generation, now);
    }
    status
}

/// The condition that says whether a machine answers.
pub const REACHABLE: &str = "Reachable";

/// Records the configuration and the commit that a machine runs, and the time of the change.
pub fn record_applied_configuration(
    status: &mut MachineStatus,
    configuration: &str,
    commit: &str,
    now: Timestamp,
) {
    if status.applied_configuration.as_deref() != Some(configuration)
        || status.applied_commit.as_deref() != Some(commit)
    {
        status.applied_configuration = Some(configuration.to_owned());
        status.applied_commit = Some(commit.to_owned());
        status.last_applied_time = Some(truncate_to_seconds(now));
    }
}

/// The minimum size of a disk that is automatically chosen as the system disk.
const SYSTEM_DISK_BYTES_MIN: u64 = 30_000_000_000;

/// Builds `status.hardwareFacts` from a probe, with the keys that NIO used. The system disk is chosen once, and never changes.
fn collect_hardware_facts(before: &Map<String, Value>, probe: &Probe) -> Map<String, Value> {
    let (name, id) = match &probe.os {
        Os::Foreign(name) => (name.clone(), "other"),
        Os::Installer => ("NixOS installer".to_owned(), "installer"),
        Os::NixOs { release } => (format!("NixOS {release}"), "nixos"),
    };
    let hardware = &probe.hardware;
    let by_id = |paths: &[String]| {
        let id = paths.iter().find(|path| path.starts_with("/dev/disk/by-id/"));
        id.or(paths.first()).cloned().unwrap_or_default()
    };
    let disks: Vec<Value> =
        hardware.disks.iter().map(|disk| json!({ "path": by_id(&disk.paths), "bytes": disk.size })).collect();
    let mut facts = json!({
        "os": { "name": name, "id": id },
        "system": { "uuid": hardware.uuid },
        "network": { "macs": hardware.macs },
        "disks": disks,
    });
    let built_in = hardware.disks.iter().filter(|disk| DiskRule::default().matches(disk));
    let fits = built_in.filter(|disk| disk.size >= SYSTEM_DISK_BYTES_MIN).min_by_key(|disk| disk.size);
    let chosen = before.get(SYSTEM_DISK_FACT).cloned().or_else(|| Some(by_id(&fits?.paths).into()));
    if let Some(disk) = chosen {
        facts[SYSTEM_DISK_FACT] = disk;
    }
    match facts {
        Value::Object(facts) => facts,
        _ => Map::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::hardware::Disk;
    use crate::model::hardware::DiskContent;
    use crate::model::hardware::DiskDetails;
    use crate::model::hardware::DiskKind;
    use crate::model::hardware::Hardware;
    use crate::state::observed::IdentityMark;

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    fn seen(reach: SshReachability) -> ObservedMachine {
        let hardware = Hardware { uuid: "u".to_owned(), macs: Vec::new(), disks: Vec::new() };
        let probe = (reach == SshReachability::Answered).then(|| Probe::new(Os::Installer, hardware));
        ObservedMachine { reach, probe }
    }

    #[test]
    fn a_usb_stick_does_not_become_the_system_disk() {
        let disk = |path: &str, gigabytes: u64, kind| Disk {
            paths: vec![path.to_owned()],
            serial: String::new(),
            size: gigabytes * 1_000_000_000,
            content: DiskContent::Empty,
            details: DiskDetails { kind, ..DiskDetails::default() },
        };
        let disks = vec![disk("/dev/sda", 32, Some(DiskKind::Usb)), disk("/dev/sdb", 500, None)];
        let probe = Probe::new(Os::Installer, Hardware { uuid: "u".to_owned(), macs: Vec::new(), disks });
        assert_eq!(collect_hardware_facts(&Map::new(), &probe)[SYSTEM_DISK_FACT], "/dev/sdb");
    }

    fn after(machine: &Machine, reach: SshReachability, answered: i64, now: i64) -> Machine {
        let seen = seen(reach);
        let observation = MachineObservation {
            seen: &seen,
            answered: Some(at(answered)),
            cluster: None,
            is_installed: false,
            is_released: false,
        };
        Machine { status: super::build_machine_status(machine, &observation, at(now)), ..machine.clone() }
    }

    #[test]
    fn lost_contact_is_unknown_after_a_while_and_changes_nothing_else() {
        let answers = after(&Machine::default(), SshReachability::Answered, 0, 0);
        assert!(answers.status.discoverable);
        let had = Machine {
            status: MachineStatus { has_configuration: true, ..answers.status },
            ..Machine::default()
        };
        let short = after(&had, SshReachability::TimedOut, 0, 60);
        assert_eq!(short.status, had.status);
        let long = after(&had, SshReachability::TimedOut, 0, 120);
        assert_eq!((long.status.discoverable, long.status.has_configuration), (false, true));
        assert_eq!(long.status.conditions[0].status, Truth::Unknown);
    }

    #[test]
    fn a_released_machine_is_free_until_it_is_installed_again() {
        let mut seen = seen(SshReachability::Answered);
        let mut status = |before: &MachineStatus, installation: &str, is_released| {
            let mark = IdentityMark {
                cluster: "prod".to_owned(),
                machine: "m".to_owned(),
                installation: installation.to_owned(),
                booted: true,
            };
            seen.probe.as_mut().unwrap().mark = Some(mark);
            let observation = MachineObservation {
                seen: &seen,
                answered: None,
                cluster: None,
                is_installed: false,
                is_released,
            };
            super::build_machine_status(
                &Machine { status: before.clone(), ..Machine::default() },
                &observation,
                at(0),
            )
        };
        let installed = status(&MachineStatus::default(), "1", false);
        assert!(installed.has_configuration);
        let released = status(&installed, "1", true);
        assert!(!released.has_configuration);
        let later = status(&released, "1", false);
        assert!(!later.has_configuration);
        assert!(status(&later, "2", false).has_configuration);
    }

    #[test]
    fn the_unknown_host_key_is_cleared_when_the_machine_answers() {
        let unknown = after(
            &Machine::default(),
            SshReachability::UnknownKey { fingerprint: "SHA256:a".to_owned() },
            0,
            0,
        );
        assert!(unknown.status.host_key.is_some());
        assert_eq!(after(&unknown, SshReachability::Answered, 60, 60).status.host_key, None);
    }
}
