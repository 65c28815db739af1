//! Compares the packages and systemd units of a running system with those of a system that has only been evaluated.

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::Deserialize;
use serde::Serialize;

use super::origin::ChangeSource;
use crate::model::MachineName;
use crate::model::Version;

/// The packages that are listed first, in this order.
const IMPORTANT_PACKAGES: [&str; 4] = ["kernel", "Kubernetes", "openssh", "systemd"];

/// The packages that are listed as `Kubernetes`.
const DISTRIBUTIONS: [&str; 3] = ["k3s", "k0s", "kubernetes"];

/// What an evaluated system will contain (`nix/lib/describe.nix`).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Contents {
    /// The NixOS version, which includes the revision of nixpkgs.
    pub nixos: String,
    /// The kernel, the installed packages and the packages that services run, as `name-version`.
    pub packages: BTreeSet<String>,
    /// The SHA-256 of each service that a switch restarts or reloads if the service changes.
    pub units: BTreeMap<String, String>,
}

/// What a running system contains.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RunningContents {
    /// The NixOS version.
    pub nixos: String,
    /// The names of all store paths in the system's closure, without their hashes.
    pub packages: BTreeSet<String>,
    /// The SHA-256 of the unit file and the drop-in file of each active service.
    pub units: BTreeMap<String, Vec<String>>,
}

/// How the new system of some machines differs from their running system.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
pub struct SystemChange {
    /// Where the difference comes from.
    pub sources: Vec<ChangeSource>,
    /// The packages whose versions change, with the kernel, Kubernetes, OpenSSH and systemd first.
    pub packages: Vec<PackageChange>,
    /// Whether the machines reboot, which restarts all units.
    pub reboots: bool,
    /// The active services that the switch restarts or reloads. Empty if the machines reboot.
    pub units: Vec<String>,
    /// The machines with this difference.
    pub machines: Vec<MachineName>,
}

/// A package whose version changes.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
pub struct PackageChange {
    /// The package's name in nixpkgs, or `kernel`, or `Kubernetes`.
    pub name: String,
    /// The running version.
    pub from: String,
    /// The new version.
    pub to: String,
}

/// Lists the packages whose versions change. `kubernetes` has the running and the new Kubernetes version.
pub fn compare_packages(
    running: &RunningContents,
    wanted: &Contents,
    kubernetes: Option<(&Version, &Version)>,
) -> Vec<PackageChange> {
    let [old, new] = [&running.packages, &wanted.packages].map(group_versions);
    let mut changes = Vec::new();
    for (name, versions) in &new {
        let Some(before) = old.get(name).filter(|_| kubernetes.is_none() || !DISTRIBUTIONS.contains(name))
        else {
            continue;
        };
        if let Some(to) = versions.difference(before).last() {
            let replaced: Vec<&str> = before.difference(versions).copied().collect();
            if !replaced.is_empty() {
                let name = if *name == "linux" { "kernel" } else { name };
                changes.push(PackageChange {
                    name: name.to_owned(),
                    from: replaced.join(", "),
                    to: (*to).to_owned(),
                });
            }
        }
    }
    if let Some((from, to)) = kubernetes.filter(|(from, to)| from != to) {
        changes.push(PackageChange {
            name: "Kubernetes".to_owned(),
            from: from.to_string(),
            to: to.to_string(),
        });
    }
    changes.sort_by_key(|change| {
        IMPORTANT_PACKAGES.iter().position(|name| *name == change.name).unwrap_or(IMPORTANT_PACKAGES.len())
    });
    changes
}

/// The versions of each package. As in Nix, a version begins at the first dash before a digit. Suffixes such as `-bin` and
/// `-modules` name outputs of the same version.
fn group_versions(names: &BTreeSet<String>) -> BTreeMap<&str, BTreeSet<&str>> {
    let mut all: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    let starts_with_digit = |text: &str| text.starts_with(|c: char| c.is_ascii_digit());
    for name in names {
        let Some((at, _)) = name.match_indices('-').find(|(at, _)| starts_with_digit(&name[at + 1..])) else {
            continue;
        };
        let mut version = &name[at + 1..];
        while let Some((rest, _)) =
            version.rsplit_once('-').filter(|(_, last)| last.chars().all(char::is_alphabetic))
        {
            version = rest;
        }
        all.entry(&name[..at]).or_default().insert(version);
    }
    all
}

/// Lists the active services whose unit files change.
pub fn list_restarted_units(running: &RunningContents, wanted: &Contents) -> Vec<String> {
    let changes = |(name, digest): &(&String, &String)| {
        running.units.get(*name).is_some_and(|files| !files.contains(digest))
    };
    wanted.units.iter().filter(changes).map(|(name, _)| name.clone()).collect()
}

/// Merges the changes that differ only in their machines.
pub fn merge_equal_changes(changes: impl IntoIterator<Item = SystemChange>) -> Vec<SystemChange> {
    let mut groups: BTreeMap<SystemChange, Vec<MachineName>> = BTreeMap::new();
    for mut change in changes {
        let machines = std::mem::take(&mut change.machines);
        groups.entry(change).or_default().extend(machines);
    }
    let mut merged: Vec<_> =
        groups.into_iter().map(|(change, machines)| SystemChange { machines, ..change }).collect();
    merged.iter_mut().for_each(|change| change.machines.sort());
    merged.sort_by(|a, b| a.machines.cmp(&b.machines));
    merged
}

#[cfg(test)]
mod tests {
    use super::*;

    fn split_names(names: &str) -> BTreeSet<String> {
        names.split(' ').map(str::to_owned).collect()
    }

    #[test]
    fn important_packages_come_first_and_outputs_are_no_versions() {
        let packages = "curl-8.1-bin curl-8.1 jq-1.7-man systemd-257.2 openssh-9.9p1 linux-6.12.1 linux-6.12.1-modules-shrunk \
            util-linux-2.40 k3s-1.34.1+k3s1 etc python3-3.12.1";
        let running = RunningContents { packages: split_names(packages), ..RunningContents::default() };
        let packages = "curl-8.2 jq-1.7 systemd-257.3 openssh-10.0p2 linux-6.12.9 util-linux-2.40 k3s-1.35.0+k3s1 htop-3.4 \
            python3-3.12.1 python3-3.13.0";
        let wanted =
            Contents { nixos: String::new(), packages: split_names(packages), units: BTreeMap::new() };
        let [from, to] = ["v1.34.1+k3s1", "v1.35.0+k3s1"].map(|version| version.parse::<Version>().unwrap());
        let changes = compare_packages(&running, &wanted, Some((&from, &to)));
        let lines: Vec<String> =
            changes.iter().map(|it| format!("{} {} {}", it.name, it.from, it.to)).collect();
        let expected = [
            "kernel 6.12.1 6.12.9",
            "Kubernetes v1.34.1+k3s1 v1.35.0+k3s1",
            "openssh 9.9p1 10.0p2",
            "systemd 257.2 257.3",
            "curl 8.1 8.2",
        ];
        assert_eq!(lines, expected);
    }

    #[test]
    fn only_active_services_with_another_file_restart() {
        let units = [("same", vec!["upstream", "1"]), ("changed", vec!["1"]), ("kept", vec!["1"])];
        let units =
            units.map(|(name, files)| (name.to_owned(), files.into_iter().map(str::to_owned).collect()));
        let running = RunningContents { units: units.into(), ..RunningContents::default() };
        let units = [("same", "1"), ("changed", "2"), ("inactive", "2")]
            .map(|(name, file)| (name.to_owned(), file.to_owned()));
        let wanted = Contents { nixos: String::new(), packages: BTreeSet::new(), units: units.into() };
        assert_eq!(list_restarted_units(&running, &wanted), ["changed"]);
    }
}
