//! Checks the SSH access, the clock and the disk space of one machine.

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::Check;
use super::Finding;
use super::ProbeResult;
use super::SpaceRequirement;
use super::examine_free_space;
use super::join_with_commas;
use crate::health::silence::explain_silence;
use crate::health::silence::format_address;
use crate::model::Cluster;
use crate::model::Machine;
use crate::model::MachineName;
use crate::state::observed::DiskSpace;
use crate::state::observed::Os;
use crate::state::observed::Probe;
use crate::state::observed::SshReachability;

/// The free disk space that a machine needs in each directory.
const SPACE_REQUIREMENTS: [SpaceRequirement; 4] = [
    SpaceRequirement {
        path: "/nix",
        // One new system with another kernel and another Kubernetes.
        least: 1 << 30,
        // A whole system with its kernel, firmware and Kubernetes.
        enough: 5 << 30,
        advice: "Free disk space with `nix-collect-garbage -d` on the machine, or give `/nix` a larger disk.",
    },
    SpaceRequirement {
        path: "/boot",
        // A kernel and its initrd.
        least: 64 << 20,
        // Three kernels with their initrds.
        enough: 192 << 20,
        advice: "Keep fewer systems on the machine: lower `boot.loader.systemd-boot.configurationLimit`, then run `nix-collect-garbage -d`.",
    },
    SpaceRequirement {
        path: "/tmp",
        // Temporary files of programs.
        least: 16 << 20,
        enough: 256 << 20,
        advice: "Delete old files in /tmp on the machine, or restart the machine.",
    },
    SpaceRequirement {
        path: "/var/lib",
        // nix8s itself is copied there, and etcd stops writing when its disk is full.
        least: 256 << 20,
        // etcd at its largest size, and images.
        enough: 4 << 30,
        advice: "Free disk space: container images and logs are below /var (`crictl rmi --prune`, `journalctl --vacuum-size=1G`).",
    },
];

/// The clock skew, in seconds, at which etcd starts to warn about its peers' clocks.
const SKEW_WARNING_S: i64 = 1;

/// The clock skew, in seconds, at which other machines reject new certificates and tokens as not yet valid.
const SKEW_PROBLEM_S: i64 = 60;

/// Checks one machine. The clock and the disks are checked only if the machine answers.
pub fn check_machine(cluster: &Cluster, name: &MachineName, probed: &ProbeResult) -> Vec<Finding> {
    let machine = cluster.machines.get(name).map(AsRef::as_ref);
    let mut findings = vec![examine_ssh(name, machine, probed)];
    if let Some(probe) = &probed.seen.probe {
        findings.extend(examine_clock(name, probe, probed.between));
        findings.extend(examine_disk_space(name, probe));
    }
    findings.into_iter().map(|finding| finding.with_machine(name)).collect()
}

fn examine_ssh(name: &MachineName, machine: Option<&Machine>, probed: &ProbeResult) -> Finding {
    let Some(machine) = machine else {
        let text =
            format!("{name} is no longer in the configuration, and {}", describe_reach(&probed.seen.reach));
        return match probed.seen.reach {
            SshReachability::Answered => Finding::ok(Check::Ssh, text),
            _ => {
                let advice = format!("If it is gone for good: `nix8s node delete --lost {name}`.");
                Finding::warning(Check::Ssh, text, advice)
            }
        };
    };
    if probed.seen.reach == SshReachability::Answered {
        let runs = probed.seen.probe.as_ref().map(|probe| describe_os(&probe.os)).unwrap_or_default();
        return Finding::ok(Check::Ssh, format!("{name} answers at {}{runs}", format_address(machine)));
    }
    let (text, advice) = explain_silence(machine, &probed.seen.reach, probed.why.as_deref());
    Finding::problem(Check::Ssh, text, advice)
}

fn describe_reach(reach: &SshReachability) -> &'static str {
    match reach {
        SshReachability::Answered => "answers",
        SshReachability::Unknown
        | SshReachability::Refused
        | SshReachability::Locked
        | SshReachability::TimedOut
        | SshReachability::WrongKey { .. }
        | SshReachability::UnknownKey { .. }
        | SshReachability::Denied { .. } => "does not answer",
    }
}

fn describe_os(os: &Os) -> String {
    match os {
        Os::NixOs { release } => format!(" (NixOS {release})"),
        Os::Installer => " (an installer)".to_owned(),
        Os::Foreign(name) => format!(" ({name})"),
    }
}

/// Checks the clock skew. The machine reports whole seconds, at an unknown moment between request and response, so only the skew
/// that exceeds this uncertainty is reported.
fn examine_clock(
    name: &MachineName,
    probe: &Probe,
    (asked, answered): (Timestamp, Timestamp),
) -> Option<Finding> {
    let shown = probe.clock?;
    let ahead = shown.saturating_sub(answered.as_second());
    // The reported second may be almost over when the request arrives.
    let behind = asked.as_second().saturating_sub(shown);
    let (by, way) = if ahead > behind { (ahead, "ahead of") } else { (behind, "behind") };
    if by <= SKEW_WARNING_S {
        return Some(Finding::ok(Check::Clock, format!("the clock of {name} is in sync")));
    }
    let text = format!("the clock of {name} is {by} s {way} this computer's");
    let advice = "etcd and certificates need correct clocks. Enable NTP on both (NixOS: `services.timesyncd.enable`), and check with `timedatectl`.";
    Some(if by < SKEW_PROBLEM_S {
        Finding::warning(Check::Clock, text, advice)
    } else {
        Finding::problem(Check::Clock, text, advice)
    })
}

/// Checks disk space. Installers, and systems that will be erased, are not checked.
fn examine_disk_space(name: &MachineName, probe: &Probe) -> Vec<Finding> {
    if !matches!(probe.os, Os::NixOs { .. }) {
        return Vec::new();
    }
    // Several of these paths may share a disk. Such a disk is reported once, for the path with the worst verdict.
    let mut short: BTreeMap<(u64, u64), Finding> = BTreeMap::new();
    for place in &probe.space {
        let Some(wanted) = SPACE_REQUIREMENTS.iter().find(|wanted| place.path.starts_with(wanted.path))
        else {
            continue;
        };
        let Some(found) = examine_free_space(place, wanted) else { continue };
        let there = short.entry((place.size, place.free)).or_insert_with(|| found.clone());
        if there.verdict < found.verdict {
            *there = found;
        }
    }
    if !short.is_empty() {
        return short.into_values().map(|f| Finding { text: format!("{name}: {}", f.text), ..f }).collect();
    }
    // etcd's directory is listed if it has a disk of its own.
    let is_listed = |space: &&DiskSpace| {
        let is_same_disk = |other: &DiskSpace| other.path == "/var/lib" && other.size == space.size;
        !space.path.starts_with("/var/lib/") || !probe.space.iter().any(is_same_disk)
    };
    let free = probe.space.iter().filter(is_listed);
    let free: Vec<String> = free.map(|s| format!("{} in {}", super::format_bytes(s.free), s.path)).collect();
    if free.is_empty() {
        return Vec::new();
    }
    vec![Finding::ok(Check::Space, format!("{name} has enough disk space: {}", join_with_commas(free)))]
}
