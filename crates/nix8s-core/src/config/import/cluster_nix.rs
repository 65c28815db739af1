//! Imports a `cluster.nix` for k3s with keepalived: a name, an address for the API, control planes and
//! workers.
//!
//! The flake that reads this file hard-codes everything else: one layout for all disks, one interface, and VRRP router 51. The
//! import writes these values into the configuration, so that the machines stay the same.

use serde_json::Value;
use serde_json::json;

use super::draft::Draft;
use super::note::Why;
use super::source::Part;
use super::source::Source;
use crate::model::setting::form;

/// The hard-coded VRRP router id, which running clusters use.
const VRRP_ID: u8 = 51;

/// Imports a cluster.
pub fn import_cluster(source: &mut Source, draft: &mut Draft) {
    let mut all = source.root_part();
    let cluster = import_name(&mut all);
    let at = ["clusters", cluster.as_str()];
    draft.put(&[&at[..], &["distribution"]].concat(), "k3s");
    draft.put(
        &["provisioning", "nixos-anywhere", "ssh"],
        json!({ "user": "root", "keyFile": "./machine-ssh-private-key" }),
    );
    draft.put(&[&at[..], &["provisioner"]].concat(), "nixos-anywhere");
    import_ha(&mut all, &at, draft);
    let mut addresses = Vec::new();
    for (list, role) in [("controlPlane", "control-plane"), ("workers", "worker")] {
        for (index, machine) in all.take_items(&[list]).into_iter().enumerate() {
            let key = format!("{list}[{index}]");
            all.put_back(&key, machine);
            let Some(name) = import_member(&mut all.below(&[&key]), &at, role, draft, &mut addresses) else {
                continue;
            };
            if (role, index) == ("control-plane", 0) {
                draft.put(&[&at[..], &["ha", "firstServer"]].concat(), name);
            }
        }
    }
    draft.put(&["nodes", "metal"], build_template(&addresses));
    note_hard_coded_values(&mut all, &addresses);
    drop_secrets(&mut all);
}

fn import_name(all: &mut Part<'_>) -> String {
    let Some(name) = all.take_text(&["name"]) else {
        let help = "rename clusters.cluster before the first apply";
        all.add_note(Why::Missing, &["name"], "the cluster has no name, so nix8s names it `cluster`", help);
        return "cluster".to_owned();
    };
    if (form::LABEL.check)(&name).is_err() {
        let message = format!("{name:?} is not a DNS label, so the cluster is renamed to `cluster`");
        all.add_note(Why::Changed, &["name"], message, "rename clusters.cluster before the first apply");
        return "cluster".to_owned();
    }
    name
}

fn import_ha(all: &mut Part<'_>, at: &[&str], draft: &mut Draft) {
    let Some(vip) = all.take_value(&["vip"]) else {
        let message = "the Kubernetes API has no virtual IP";
        all.add_note(Why::Missing, &["vip"], message, "set ha.vip, if there is more than one control plane");
        return;
    };
    let ha = json!({ "vip": vip, "mode": "keepalived", "interface": "eth0", "vrrpId": VRRP_ID });
    draft.put(&[at, &["ha"]].concat(), ha);
}

/// Imports one machine. The name is also the host name, so validation reports a name that is not a DNS label.
fn import_member(
    part: &mut Part<'_>,
    at: &[&str],
    role: &str,
    draft: &mut Draft,
    addresses: &mut Vec<std::net::Ipv4Addr>,
) -> Option<String> {
    let Some(name) = part.take_text(&["name"]) else {
        for key in part.keys() {
            part.discard_with_note(&[&key], "the machine has no name", "set the machine's name");
        }
        return None;
    };
    let to = [at, &["members", &name]].concat();
    if draft.get(&to).is_some() {
        let message = format!("{name} is in the list twice; the first entry is used");
        part.take(&["ip"]);
        part.add_note(
            Why::Left,
            &[],
            message,
            "list the machine only once, under controlPlane or under workers",
        );
        return None;
    }
    draft.put(&to, json!({ "node": "metal", "role": role, "name": name }));
    match part.take_value(&["ip"]) {
        Some(ip) => {
            addresses.extend(ip.as_str().and_then(|ip| ip.parse::<std::net::Ipv4Addr>().ok()));
            draft.put(&[&to[..], &["ip"]].concat(), ip);
        }
        None => part.add_note(Why::Missing, &["ip"], "the machine has no address", "set the member's ip"),
    }
    Some(name)
}

/// The hard-coded gateway of every machine.
const GATEWAY: std::net::Ipv4Addr = std::net::Ipv4Addr::new(192, 168, 1, 1);

/// Whether every machine is in the subnet of the hard-coded gateway.
fn is_in_gateway_subnet(addresses: &[std::net::Ipv4Addr]) -> bool {
    !addresses.is_empty() && addresses.iter().all(|ip| ip.octets()[..3] == GATEWAY.octets()[..3])
}

fn build_template(addresses: &[std::net::Ipv4Addr]) -> Value {
    let mut network =
        json!({ "interface": "eth0", "dhcp": false, "prefixLength": 24, "nameservers": ["8.8.8.8"] });
    if is_in_gateway_subnet(addresses) {
        network["gateway"] = GATEWAY.to_string().into();
    }
    json!({
        "network": network,
        "install": { "disk": "/dev/sda", "profile": "thin", "bootSize": "512M", "rootSize": "10G", "swapSize": "none" },
    })
}

/// Adds notes about the values that the NICO flake hard-codes.
fn note_hard_coded_values(all: &mut Part<'_>, addresses: &[std::net::Ipv4Addr]) {
    let gateway = if is_in_gateway_subnet(addresses) {
        "gateway 192.168.1.1"
    } else {
        "no gateway (the flake's gateway is in another subnet)"
    };
    let message = format!(
        "contains the values that the NICO flake hard-codes: disk /dev/sda with 10G for the system and a \
         thin pool on the rest, interface eth0 with /24, {gateway}, DNS 8.8.8.8"
    );
    let help = "before the first apply, check nodes.metal, and use /dev/disk/by-id/… paths for disks";
    all.add_note(Why::Added, &["nodes"], message, help);
    let message = "nix8s logs in with the SSH key next to cluster.nix: ./machine-ssh-private-key";
    let help = "keep the private key out of the repository";
    all.add_note(Why::Added, &["machine-ssh-private-key"], message, help);
}

/// Removes secrets from the document, with a note for each. The token of the running cluster is either in the document or in a
/// file next to it.
fn drop_secrets(all: &mut Part<'_>) {
    for key in all.keys() {
        let Some(text) = all.peek(&[&key]).and_then(|tree| tree.text().map(String::from)) else { continue };
        if super::secret::is_secret(&key, &text) {
            all.take(&[&key]);
            let message = "is a secret in the configuration; its value was not imported";
            let help = "everyone who can read the source file knows this secret; nix8s generates and encrypts its own secrets";
            all.add_note(Why::Secret, &[&key], message, help);
        }
    }
}
