//! Exports a cluster as a `cluster.nix` for k3s with keepalived: an attribute set that a flake imports.

use serde_json::Value;

use super::Exported;
use super::SupportedKeys;
use crate::config::import::Note;
use crate::config::import::Why;
use crate::tool::nix::quote_string;

/// The keys that this format can express.
const SUPPORTED_KEYS: SupportedKeys = SupportedKeys {
    tool: "cluster.nix",
    cluster: &["members", "ha", "distribution"],
    ha: &["vip", "firstServer"],
    machine: &["name", "ip", "role", "node", "extends"],
};

/// Exports a resolved cluster as a `cluster.nix`. Unsupported keys get a note only if they are in `written`, the configuration
/// before defaults are applied.
pub fn export_cluster(name: &str, cluster: &Value, written: &Value) -> Exported {
    let mut notes = Vec::new();
    let path = format!("clusters.{name}");
    let mut left = |path: String, message: &str, help: &str| {
        notes.push(Note { path, why: Why::Left, message: message.to_owned(), help: help.to_owned() });
    };
    if cluster["distribution"].as_str() != Some("k3s") {
        let help = "the NICO flake cannot run this cluster";
        left(format!("{path}.distribution"), "cluster.nix supports only k3s", help);
    }
    let mut text = format!("{{\n  name = {};\n", quote_string(name));
    match cluster["ha"]["vip"].as_str() {
        Some(vip) => text.push_str(&format!("  vip = {};\n", quote_string(vip))),
        None => left(format!("{path}.ha.vip"), "cluster.nix needs an address for the API", "set ha.vip"),
    }
    let members = super::list_sorted_members(cluster);
    for (list, role) in [("controlPlane", "control-plane"), ("workers", "worker")] {
        text.push_str(&format!("\n  {list} = [\n"));
        for (key, member) in members.iter().filter(|(_, member)| member["role"].as_str() == Some(role)) {
            let path = format!("{path}.members.{key}");
            let machine = member["name"].as_str().unwrap_or(key);
            match member["ip"].as_str().filter(|ip| *ip != "auto") {
                Some(ip) => {
                    text.push_str(&format!(
                        "    {{ name = {}; ip = {}; }}\n",
                        quote_string(machine),
                        quote_string(ip)
                    ));
                }
                None => left(path.clone(), "the machine has no address until it is created", "set ip"),
            }
        }
        text.push_str("  ];\n");
    }
    text.push_str("}\n");
    for (key, member) in &members {
        let path = format!("{path}.members.{key}");
        if member["role"].as_str() == Some("none") {
            left(
                path.clone(),
                "cluster.nix has control planes and workers only",
                "configure this machine elsewhere",
            );
        }
    }
    super::note_unsupported_keys(name, written, &SUPPORTED_KEYS, &mut notes);
    notes.sort();
    Exported { text, notes }
}
