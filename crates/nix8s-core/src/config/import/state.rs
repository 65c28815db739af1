//! Reads the state directory of cozystack-bootstrap, in any of its three layouts, and turns it into an event.
//!
//! The files are trusted only where that makes nix8s more careful: a machine that any file marks as installed is never erased
//! without approval. Everything else is checked on the machines.

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use serde_json::Value;

use super::note::Note;
use super::note::Why;
use crate::model::Cluster;
use crate::model::MachineName;
use crate::model::Role;
use crate::state::event::Migrated;
use crate::state::event::What;

/// The file that marks an initialised cluster in the layout with marker files.
const INIT_MARK: &str = "kubeadm-init.done";

/// The files of a state directory: content by path, with `/` as separator.
pub type Files = BTreeMap<String, String>;

/// The result of a migration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Migration {
    /// The event to record. A single event ensures that the migration is recorded completely or not at all. `None` if there is
    /// nothing to migrate.
    pub what: Option<What>,
    /// The notes about files and machines that were not migrated.
    pub notes: Vec<Note>,
}

/// What the files say about a machine.
#[derive(Debug, Default)]
struct ImportedMachine {
    provisioned: bool,
    joined: bool,
    delete: bool,
    role: Option<Role>,
}

/// Reads `files` from the directory `from`, for the cluster as it is configured today.
pub fn migrate_files(cluster: &Cluster, from: &str, files: &Files) -> Migration {
    let (mut machines, mut notes) = (BTreeMap::<String, ImportedMachine>::new(), Vec::new());
    let mut initialized = false;
    for (path, text) in files {
        match interpret_file(path, text) {
            FileMeaning::Machine(name, says) => says(machines.entry(name.to_owned()).or_default(), text),
            FileMeaning::Initialized => initialized = true,
            FileMeaning::Both(name, says) => {
                initialized = true;
                says(machines.entry(name.to_owned()).or_default(), text);
            }
            FileMeaning::Left(why, help) => notes.push(build_left_out_note(path, why, help)),
            FileMeaning::Secret => notes.push(Note {
                why: Why::Secret,
                ..build_left_out_note(
                    path,
                    "the file contains join credentials, and is not imported",
                    "delete the file: nix8s creates join credentials on demand, and does not store them",
                )
            }),
            FileMeaning::Silent => {}
        }
    }
    let mut known = BTreeMap::new();
    for (older, record) in machines {
        if !(record.provisioned || record.joined || record.delete) {
            continue;
        }
        let Some(name) = find_machine_by_old_name(cluster, &older) else {
            let message = "the current configuration of this cluster does not contain the machine";
            let help = "nix8s does not manage the machine: add it to the configuration and migrate again, or remove it yourself";
            notes.push(build_left_out_note(&format!("nodes/{older}"), message, help));
            continue;
        };
        known.insert(name.clone(), record);
    }
    if files.contains_key(INIT_MARK) {
        mark_first_server_joined(cluster, &mut known);
    }
    let first_server = initialized.then(|| find_first_server(cluster, &known)).flatten();
    let machines: BTreeMap<MachineName, Migrated> = known
        .into_iter()
        .map(|(name, record)| {
            let configured = cluster.machines.get(&name).map(|machine| machine.role);
            let role = record.role.or(configured).filter(|_| record.joined);
            (name, Migrated { joined: role, delete: record.delete })
        })
        .collect();
    let is_nothing = machines.is_empty() && !initialized;
    let what = What::Migrated { from: from.to_owned(), initialized, first_server, machines };
    Migration { what: (!is_nothing).then_some(what), notes }
}

fn build_left_out_note(path: &str, message: &str, help: &str) -> Note {
    let (message, help) = (message.to_owned(), help.to_owned());
    Note { path: path.to_owned(), why: Why::Left, message, help }
}

/// A function that updates a machine's record from a file's content.
type RecordUpdate = fn(&mut ImportedMachine, &str);

enum FileMeaning<'a> {
    Machine(&'a str, RecordUpdate),
    Initialized,
    Both(&'a str, RecordUpdate),
    Left(&'static str, &'static str),
    /// A secret: not migrated, and the user should delete it.
    Secret,
    /// A file that adds nothing.
    Silent,
}

/// Interprets a file of any layout.
fn interpret_file<'a>(path: &'a str, text: &str) -> FileMeaning<'a> {
    let parts: Vec<&str> = path.split('/').collect();
    match parts.as_slice() {
        // The layout with one directory for each reconciler.
        ["nodes", name, "config.json"] => FileMeaning::Machine(name, |record, text| {
            record.provisioned = true;
            record.role = record.role.or(parse_role(text));
        }),
        ["nodes", name, "DELETE"] => FileMeaning::Machine(name, |record, _| record.delete = true),
        ["k8s", "members", name] => {
            FileMeaning::Both(name, |record, _| (record.provisioned, record.joined) = (true, true))
        }
        ["k8s", "initialized" | "kubeconfig"] | ["cluster", "kubeconfig"] => FileMeaning::Initialized,
        // The layout with one state file for each machine.
        ["nodes", name, "desired.json"] => {
            FileMeaning::Machine(name, |record, text| record.role = record.role.or(parse_role(text)))
        }
        ["nodes", name, "state"] => match text.trim() {
            "pending" | "discovered" => FileMeaning::Silent,
            "joined" | "ready" | "updating" | "draining" => {
                FileMeaning::Both(name, |record, _| (record.provisioned, record.joined) = (true, true))
            }
            // This includes interrupted installations, which may have changed the disk.
            _ => FileMeaning::Machine(name, |record, _| record.provisioned = true),
        },
        // The layout with one marker file for each completed step.
        [INIT_MARK | "kubeconfig"] => FileMeaning::Initialized,
        [mark] if mark.ends_with(".done") => parse_done_marker(mark),
        ["k8s", "join-token" | "cert-key"] | ["join-token" | "cert-key"] => FileMeaning::Secret,
        ["cozystack" | "cluster", ..] => {
            FileMeaning::Left("nix8s reads this state from the cluster itself", "nothing to do")
        }
        ["nodes", _, "state.json" | "config-hash" | "ip" | "provisioner"]
        | ["k8s", "ca-hash"]
        | ["ca-hash"]
        | ["pids" | "reconcilers" | "pxe-ready", ..] => FileMeaning::Silent,
        _ => FileMeaning::Left(
            "nix8s does not know this file",
            "keep the old directory if you may still need the file",
        ),
    }
}

fn parse_done_marker<'a>(mark: &'a str) -> FileMeaning<'a> {
    let stem = mark.strip_suffix(".done").unwrap_or(mark);
    let joined = |role: RecordUpdate, name| FileMeaning::Both(name, role);
    if let Some(name) = stem.strip_prefix("provision-") {
        return FileMeaning::Machine(name, |record, _| record.provisioned = true);
    }
    if let Some(name) = stem.strip_prefix("join-cp-") {
        let says: RecordUpdate = |record, _| {
            (record.provisioned, record.joined, record.role) = (true, true, Some(Role::ControlPlane));
        };
        return joined(says, name);
    }
    if let Some(name) = stem.strip_prefix("join-worker-") {
        let says: RecordUpdate = |record, _| {
            (record.provisioned, record.joined, record.role) = (true, true, Some(Role::Worker));
        };
        return joined(says, name);
    }
    FileMeaning::Left("nix8s reads this state from the cluster itself", "nothing to do")
}

fn parse_role(text: &str) -> Option<Role> {
    let value: Value = serde_json::from_str(text).ok()?;
    match value.get("role")?.as_str()? {
        "control-plane" | "server" => Some(Role::ControlPlane),
        "worker" | "agent" => Some(Role::Worker),
        _ => None,
    }
}

/// Finds the configured machine whose name, or whose key in `members`, is the old name.
fn find_machine_by_old_name<'a>(cluster: &'a Cluster, older: &str) -> Option<&'a MachineName> {
    let own = cluster.machines.keys().find(|name| name.as_str() == older);
    let member = || cluster.machines.values().find(|machine| machine.member.as_str() == older);
    own.or_else(|| member().map(|machine| &machine.name))
}

/// Marks the first server as joined. The layout with marker files has no join marker for the first server, which is
/// therefore the only installed control plane without that marker.
fn mark_first_server_joined(cluster: &Cluster, known: &mut BTreeMap<MachineName, ImportedMachine>) {
    let is_control_plane = |name: &MachineName| {
        cluster.machines.get(name).is_some_and(|machine| machine.role == Role::ControlPlane)
    };
    let installed: BTreeSet<MachineName> = known
        .iter()
        .filter(|(name, record)| record.provisioned && !record.joined && is_control_plane(name))
        .map(|(name, _)| name.clone())
        .collect();
    let others = known.iter().any(|(name, record)| record.joined && is_control_plane(name));
    // cozystack-bootstrap chose the first control plane by name. If some control planes have joined and several have not, the
    // first server cannot be determined.
    let first = if others && installed.len() > 1 { None } else { installed.into_iter().next() };
    if let Some(record) = first.and_then(|name| known.get_mut(&name)) {
        record.joined = true;
    }
}

/// The machine that initialised the cluster: the first control plane by name that is a member. cozystack-bootstrap chose the first
/// server by name.
fn find_first_server(
    cluster: &Cluster,
    known: &BTreeMap<MachineName, ImportedMachine>,
) -> Option<MachineName> {
    let mut control_planes = cluster.control_planes().map(|machine| &machine.name);
    control_planes.find(|name| known.get(*name).is_some_and(|record| record.joined)).cloned()
}
