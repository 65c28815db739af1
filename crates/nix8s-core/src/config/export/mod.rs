//! Exports clusters to the formats of other tools, and lists the settings that a format cannot express.

pub mod cluster_nix;
pub mod colmena;
pub mod member;
pub mod nix;
pub mod yaml;

use serde_json::Value;

use crate::config::import::Note;
use crate::config::import::Why;

/// The result of an export.
#[derive(Debug, Clone)]
pub struct Exported {
    /// The content of the file.
    pub text: String,
    /// The settings that the format cannot express, by path.
    pub notes: Vec<Note>,
}

/// The members of a resolved cluster in export order: the first server, the other control planes, the workers, and then all other
/// machines.
fn list_sorted_members(cluster: &Value) -> Vec<(&String, &Value)> {
    let first = cluster["ha"]["firstServer"].as_str().unwrap_or_default();
    let mut all: Vec<_> = cluster["members"].as_object().into_iter().flatten().collect();
    all.sort_by_key(|(key, member)| {
        let role = match member["role"].as_str() {
            Some("control-plane") => 0,
            Some("worker") => 1,
            _ => 2,
        };
        (role, *key != first)
    });
    all
}

/// The keys that a format can express. Every other key gets a note.
struct SupportedKeys {
    tool: &'static str,
    cluster: &'static [&'static str],
    ha: &'static [&'static str],
    machine: &'static [&'static str],
}

/// Adds a note for every key that is written in the configuration and that the format cannot express. Defaults get no note.
fn note_unsupported_keys(name: &str, written: &Value, known: &SupportedKeys, notes: &mut Vec<Note>) {
    note_other_keys(written, "", &["nodes", "clusters", "nixpkgs"], known.tool, notes);
    let cluster = &written["clusters"][name];
    let path = format!("clusters.{name}");
    note_other_keys(cluster, &path, known.cluster, known.tool, notes);
    if known.cluster.contains(&"ha") {
        note_other_keys(&cluster["ha"], &format!("{path}.ha"), known.ha, known.tool, notes);
    }
    let machines =
        [(&cluster["members"], format!("{path}.members")), (&written["nodes"], "nodes".to_owned())];
    for (machines, path) in machines {
        for (key, machine) in machines.as_object().into_iter().flatten() {
            note_other_keys(machine, &format!("{path}.{key}"), known.machine, known.tool, notes);
        }
    }
}

fn note_other_keys(map: &Value, path: &str, carried: &[&str], tool: &str, notes: &mut Vec<Note>) {
    let entries = map.as_object().into_iter().flatten();
    for (key, _) in entries.filter(|(key, value)| !carried.contains(&key.as_str()) && !value.is_null()) {
        let path = if path.is_empty() { key.clone() } else { format!("{path}.{key}") };
        let message = format!("{tool} has no such setting");
        let help = "keep the nix8s configuration next to the exported file".to_owned();
        notes.push(Note { path, why: Why::Left, message, help });
    }
}
