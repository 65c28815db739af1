//! Lines in `known_hosts` for the host keys that nix8s generated (sshd(8), "SSH_KNOWN_HOSTS FILE FORMAT").

use std::collections::BTreeSet;
use std::fmt::Write;

use super::Publics;
use crate::model::Cluster;
use crate::model::Machine;
use crate::model::MachineName;
use crate::model::Ssh;
use crate::secret::Secret;

/// Marks the lines that nix8s writes; text after the key is a comment.
const MARK: &str = "nix8s:";

/// Marks the line with the host key of a machine's installer, which the installer reported itself.
const INSTALLER: &str = "nix8s-installer:";

/// The file with the host key of a machine's installer, which replaces that of an earlier one.
pub fn add_installer_key(existing: &str, machine: &Machine, key: &str) -> String {
    format!(
        "{}{} {key} {INSTALLER}{}\n",
        remove_installer_key(existing, machine),
        names(machine).join(","),
        machine.name
    )
}

/// The file without the host key of a machine's installer.
pub fn remove_installer_key(existing: &str, machine: &Machine) -> String {
    let managed = format!("{INSTALLER}{}", machine.name);
    let kept = existing.lines().filter(|line| line.split_whitespace().next_back() != Some(&*managed));
    kept.flat_map(|line| [line, "\n"]).collect()
}

/// The file with the host key of a virtual machine that was just created, in place of the key of the one before.
pub fn replace_vm_key(existing: &str, machine: &Machine, key: &str) -> String {
    let managed = format!("{MARK}{}", machine.name);
    let kept = existing.lines().filter(|line| line.split_whitespace().next_back() != Some(&*managed));
    add_installer_key(&kept.map(|line| format!("{line}\n")).collect::<String>(), machine, key)
}

/// The file without the keys that were accepted for a machine before it had one that nix8s generated: that of
/// its installer.
pub fn remove_provisional_keys(existing: &str, machine: &Machine) -> String {
    let managed = format!("{MARK}{}", machine.name);
    let is_managed = |line: &str| line.split_whitespace().next_back() == Some(&*managed);
    let names = names(machine);
    let is_its = |line: &str| {
        let hosts = line.split_whitespace().next().unwrap_or_default();
        hosts.split(',').all(|host| names.iter().any(|name| name == host))
    };
    if !existing.lines().any(is_managed) {
        return existing.to_owned();
    }
    let kept =
        existing.lines().filter(|line| is_managed(line) || line.starts_with(['#', '@']) || !is_its(line));
    kept.map(|line| format!("{line}\n")).collect()
}

/// The file with the generated key of a machine that has left the configuration.
pub fn add_former(existing: &str, name: &MachineName, ssh: &Ssh, key: &str) -> String {
    let line = format!("{} {key} {MARK}{name}", list_host_patterns(name, ssh).join(","));
    existing
        .lines()
        .filter(|other| *other != line)
        .chain([line.as_str()])
        .flat_map(|line| [line, "\n"])
        .collect()
}

/// The names of a machine in the file.
fn names(machine: &Machine) -> Vec<String> {
    list_host_patterns(&machine.name, &machine.ssh)
}

fn list_host_patterns(name: &MachineName, ssh: &Ssh) -> Vec<String> {
    let mut names = vec![name.to_string()];
    match (&ssh.host, ssh.port) {
        (None, _) => {}
        (Some(host), 22) => names.push(host.clone()),
        (Some(host), port) => names.push(format!("[{host}]:{port}")),
    }
    names.dedup();
    names
}

/// The file with the current names of machines in the lines of nix8s: a machine with a changed address is
/// still the same one.
pub fn update_host_names(existing: &str, cluster: &Cluster) -> String {
    let line = |line: &str| {
        let name = line.split_whitespace().next_back()?.strip_prefix(MARK)?;
        let machine = cluster.machines.values().find(|machine| machine.name.as_str() == name)?;
        Some(format!("{} {}", names(machine).join(","), line.split_once(' ')?.1))
    };
    existing.lines().map(|old| line(old).unwrap_or_else(|| old.to_owned()) + "\n").collect()
}

/// The file with lines for the machines that have a generated key: `given`, which gets its key now, and those
/// that had lines already. Until a machine has that key, it uses its own, and a line would make it look like
/// an impostor. Lines of other origin stay: the user accepted those keys. So do those of machines that are not configured
/// any more, which leave the cluster only now, unless a configured machine has one of their addresses.
///
/// Each machine is listed by address and by name. After a rotation both keys are listed, because the machine
/// uses the new one as soon as it has it.
pub fn merge_generated_keys(
    existing: &str,
    cluster: &Cluster,
    publics: &Publics,
    given: Option<&MachineName>,
) -> String {
    let owner = |line: &str| line.split_whitespace().next_back()?.strip_prefix(MARK).map(str::to_owned);
    let managed: BTreeSet<String> =
        existing.lines().filter_map(owner).chain(given.map(ToString::to_string)).collect();
    let configured: BTreeSet<String> = cluster.machines.values().flat_map(|machine| names(machine)).collect();
    let stays = |line: &&str| {
        let hosts = line.split_whitespace().next().unwrap_or_default();
        owner(line).is_none() || !hosts.split(',').any(|host| configured.contains(host))
    };
    let mut out = String::new();
    for line in existing.lines().filter(stays) {
        let _ = writeln!(out, "{line}");
    }
    let is_given =
        |machine: &Machine| managed.contains(machine.name.as_str()) && !cluster.keeps_host_key(machine);
    for machine in cluster.machines.values().filter(|machine| is_given(machine)) {
        let Some(public) = publics.get(&Secret::HostKey(machine.name.clone())) else { continue };
        let hosts = names(machine);
        for key in public.all() {
            let _ = writeln!(out, "{} {key} {MARK}{}", hosts.join(","), machine.name);
        }
    }
    out
}
