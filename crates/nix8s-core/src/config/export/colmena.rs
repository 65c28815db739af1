//! Exports a cluster as a colmena hive: how to connect to each machine, and its NixOS options.

use serde_json::Map;
use serde_json::Value;
use serde_json::json;

use super::Exported;
use super::SupportedKeys;
use super::nix;
use crate::config::import::Note;
use crate::config::import::Why;

/// The keys that a hive can express.
const SUPPORTED_KEYS: SupportedKeys = SupportedKeys {
    tool: "a hive",
    cluster: &["members", "build"],
    ha: &[],
    machine: &[
        "name",
        "ip",
        "role",
        "node",
        "extends",
        "ssh",
        "boot",
        "network",
        "nixos",
        "nixosModules",
        "stateVersion",
        "disko",
    ],
};

/// The comment at the top of a hive. Without this warning, readers might think that the hive describes the machines completely.
const WARNING: &str = "\
# How these machines are reached, and their own NixOS options. What nix8s adds is missing here: Kubernetes, users, keys, and the disks
# that it partitioned. Deploying this hive removes all of that from the machines. For a complete hive, use the output `colmena` of a
# flake with nix8s.
";

/// Exports a resolved cluster as a colmena hive. Unsupported keys get a note only if they are in `written`, the configuration
/// before defaults are applied.
pub fn export_hive(name: &str, cluster: &Value, written: &Value) -> Exported {
    let mut notes = Vec::new();
    let nixpkgs = match written["nixpkgs"].as_str() {
        Some(release) => {
            let url = format!("https://channels.nixos.org/{release}/nixexprs.tar.xz");
            format!("import (fetchTarball {}) {{ }}", crate::tool::nix::quote_string(&url))
        }
        None => "<nixpkgs>".to_owned(),
    };
    let mut text = format!("{WARNING}{{\n  meta.nixpkgs = {nixpkgs};\n");
    let remote = cluster["build"].as_str() == Some("remote");
    for (key, member) in super::list_sorted_members(cluster) {
        let path = format!("clusters.{name}.members.{key}");
        text.push_str(&format!("\n  {} = {{\n", nix::format_key(member["name"].as_str().unwrap_or(key))));
        text.push_str(&render_machine(name, member, remote, &path, &mut notes));
        text.push_str("  };\n");
    }
    text.push_str("}\n");
    notes.push(Note {
        path: format!("clusters.{name}"),
        why: Why::Left,
        message: "deploying this hive removes Kubernetes, users and disk settings from the machines"
            .to_owned(),
        help: "for a complete hive, use the output `colmena` of a flake with nix8s".to_owned(),
    });
    super::note_unsupported_keys(name, written, &SUPPORTED_KEYS, &mut notes);
    notes.sort();
    Exported { text, notes }
}

fn render_machine(cluster: &str, member: &Value, remote: bool, path: &str, notes: &mut Vec<Note>) -> String {
    let mut text = String::new();
    let modules = member["nixosModules"].as_array().into_iter().flatten().filter_map(Value::as_str);
    let modules: String = modules.map(|module| format!(" {}", nix::format_path(module))).collect();
    if !modules.is_empty() {
        text.push_str(&format!("    imports = [{modules} ];\n"));
    }
    let mut options = member["nixos"].as_object().cloned().unwrap_or_default();
    let mut set = |at: &[&str], value: Value| merge_option(&mut options, at, value);
    set(&["networking", "hostName"], member["name"].clone());
    set(&["deployment"], build_deployment(cluster, member, remote, path, notes));
    for (from, to) in [
        (&["boot", "kernelParams"][..], &["boot", "kernelParams"][..]),
        (&["boot", "kernelModules"], &["boot", "kernelModules"]),
        (&["network", "nameservers"], &["networking", "nameservers"]),
        (&["network", "gateway"], &["networking", "defaultGateway"]),
        (&["network", "dhcp"], &["networking", "useDHCP"]),
        (&["disko"], &["disko"]),
        (&["stateVersion"], &["system", "stateVersion"]),
        (&["ssh", "authorizedKeys"], &["users", "users", "root", "openssh", "authorizedKeys", "keys"]),
    ] {
        if let Some(value) = from.iter().try_fold(member, |at, key| at.get(*key)) {
            set(to, value.clone());
        }
    }
    let network = &member["network"];
    if let (Some(interface), Some(length)) = (network["interface"].as_str(), network["prefixLength"].as_i64())
        && network["dhcp"].as_bool() == Some(false)
    {
        let addresses = json!([{ "address": member["ip"], "prefixLength": length }]);
        set(&["networking", "interfaces", interface, "ipv4", "addresses"], addresses);
    }
    let boot = &member["boot"];
    let left = [
        ("network", network, "vlans"),
        ("network", network, "bonds"),
        ("network", network, "bridges"),
        ("boot", boot, "loader"),
    ];
    for (above, _, key) in left.iter().filter(|(_, map, key)| map.get(*key).is_some()) {
        notes.push(Note {
            path: format!("{path}.{above}.{key}"),
            why: Why::Left,
            message: "is not exported to a hive".to_owned(),
            help: "set the equivalent NixOS options in a module".to_owned(),
        });
    }
    for (key, value) in &options {
        text.push_str(&format!("    {} = {};\n", nix::format_key(key), nix::format_expression(value, 2)));
    }
    text
}

fn build_deployment(cluster: &str, member: &Value, remote: bool, path: &str, notes: &mut Vec<Note>) -> Value {
    let ssh = &member["ssh"];
    let known = |value: &Value| value.as_str().filter(|text| *text != "auto").map(str::to_owned);
    let host = known(&ssh["host"]).or_else(|| known(&member["ip"]));
    let mut all = json!({ "tags": [cluster, member["role"]], "buildOnTarget": remote, "targetHost": host });
    if host.is_none() {
        let message = "the machine has no address until it is created".to_owned();
        notes.push(Note {
            path: format!("{path}.ip"),
            why: Why::Missing,
            message,
            help: "set ip".to_owned(),
        });
    }
    for (from, to) in [("port", "targetPort"), ("user", "targetUser")] {
        if let Some(value) = ssh.get(from) {
            all[to] = value.clone();
        }
    }
    match ssh["sudo"].as_str() {
        Some("passwordless") => all["privilegeEscalationCommand"] = json!(["sudo", "-H", "--"]),
        Some("password") => notes.push(Note {
            path: format!("{path}.ssh.sudo"),
            why: Why::Left,
            message: "a hive cannot ask for a password".to_owned(),
            help: "allow that user sudo without a password, or use nix8s".to_owned(),
        }),
        Some(_) | None => {}
    }
    for key in ["keyFile", "passwordFile", "jump", "hostKey", "rootLogin"]
        .iter()
        .filter(|key| ssh.get(**key).is_some())
    {
        notes.push(Note {
            path: format!("{path}.ssh.{key}"),
            why: Why::Left,
            message: "a hive has no such setting".to_owned(),
            help: "add the setting to your ssh_config for this host".to_owned(),
        });
    }
    all
}

/// Merges a value into options, key by key; lists are concatenated, as in NixOS.
fn merge_option(options: &mut Map<String, Value>, at: &[&str], value: Value) {
    let Some((first, rest)) = at.split_first() else { return };
    if rest.is_empty() {
        match (options.get_mut(*first), value) {
            (Some(Value::Array(items)), Value::Array(more)) => items.extend(more),
            (_, value) => drop(options.insert((*first).to_owned(), value)),
        }
        return;
    }
    let below = options.entry(*first).or_insert_with(|| json!({}));
    if let Some(below) = below.as_object_mut() {
        merge_option(below, rest, value);
    }
}
