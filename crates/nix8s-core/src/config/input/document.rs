//! The resolved document: the settings after templates, deprecated keys and defaults are applied, with secrets redacted.

use serde_json::Map;
use serde_json::Value as Json;
use serde_json::json;

use super::fleet::distribution_setting::join_texts;
use super::resolve::Templates;
use crate::model::Cluster;
use crate::model::Fleet;
use crate::model::Machine;
use crate::model::Role;
use crate::model::setting::Key;
use crate::model::setting::KeyStatus;
use crate::model::setting::Kind;
use crate::model::setting::Scope;
use crate::value::redacted::MARK;
use crate::value::syntax::json;
use crate::value::syntax::report::Path;
use crate::value::syntax::report::Report;
use crate::value::syntax::tree::Tree;

/// The resolved document of a fleet. Templates are left out: each member has all of its settings.
pub fn build_resolved_document(document: &Tree, templates: &Templates, fleet: &Fleet) -> Json {
    let mut all = match to_redacted_json(document, &super::schema::DOCUMENT) {
        Json::Object(all) => all,
        _ => Map::new(),
    };
    all.remove("nodes");
    let mut report = Report::default();
    let mut clusters = Map::new();
    for (name, cluster) in &fleet.clusters {
        let Some(tree) = document.get_path(&["clusters", name.as_str()]) else { continue };
        let mut shown = to_redacted_json(tree, &super::schema::cluster::CLUSTER);
        super::hide::redact_cluster(&mut shown);
        add_enable_flags(&mut shown, &["cozystack", "linstor", "localStorage", "metallb", "monitoring"]);
        overlay(&mut shown, build_cluster_defaults(cluster));
        let mut members = Map::new();
        for machine in cluster.machines.values() {
            let Some(member) = tree.get_path(&["members", machine.member.as_str()]) else { continue };
            let settings = templates.resolve_member(member, &Path::Root, &mut report);
            let mut shown =
                settings.map_or_else(|| json!({}), |settings| json::convert_without_nulls(&settings));
            for (above, features) in FEATURES {
                shown.get_mut(above).into_iter().for_each(|above| add_enable_flags(above, features));
            }
            overlay(&mut shown, build_machine_defaults(machine, member));
            // Remove a MAC address that comes from a shared template, because it identifies none of the members (N8S-0100).
            if machine.mac.is_none() {
                shown.get_mut("network").and_then(Json::as_object_mut).map(|network| network.remove("mac"));
            }
            members.insert(machine.member.to_string(), shown);
        }
        shown["members"] = Json::Object(members);
        clusters.insert(name.to_string(), shown);
    }
    all.insert("clusters".to_owned(), Json::Object(clusters));
    let mut all = Json::Object(all);
    overlay(&mut all, json!({ "reconciler": fleet.reconciler, "policy": fleet.policy }));
    all
}

/// Features of machines that have the key `enable`, by the map that contains them.
const FEATURES: [(&str, &[&str]); 2] =
    [("extensions", &["drbd", "gpu", "zfs", "monitoring", "storage"]), ("install", &["encryption"])];

/// Adds `enable: true` to features that are configured without it.
fn add_enable_flags(shown: &mut Json, features: &[&str]) {
    for feature in features {
        if let Some(Json::Object(configured)) = shown.get_mut(feature)
            && !configured.is_empty()
        {
            configured.entry("enable").or_insert(true.into());
        }
    }
}

/// The part of a [`build_resolved_document`] document that the NixOS systems of a cluster are built from, without secrets.
pub fn extract_systems_document(resolved: &Json, cluster: &str) -> Json {
    let mut all = resolved.clone();
    all["clusters"]
        .as_object_mut()
        .into_iter()
        .for_each(|clusters| clusters.retain(|name, _| name == cluster));
    remove_redacted_values(&mut all);
    remove_settings_of_nix8s(&mut all, &super::schema::DOCUMENT);
    all
}

fn remove_settings_of_nix8s(value: &mut Json, kind: &Kind) {
    let Json::Object(entries) = value else { return };
    entries.retain(|name, value| {
        kind.find_value_kind(name).into_iter().for_each(|below| remove_settings_of_nix8s(value, below));
        kind.key(name).is_none_or(|key| key.scope != Some(Scope::Nix8s))
    });
}

fn remove_redacted_values(shown: &mut Json) {
    match shown {
        Json::Object(entries) => {
            entries.retain(|_, value| value.as_str() != Some(MARK));
            entries.values_mut().for_each(remove_redacted_values);
        }
        Json::Array(items) => {
            items.retain(|item| item.as_str() != Some(MARK));
            items.iter_mut().for_each(remove_redacted_values);
        }
        Json::Null | Json::Bool(_) | Json::Number(_) | Json::String(_) => {}
    }
}

/// Merges defaults and parsed values over the written settings.
fn overlay(into: &mut Json, from: Json) {
    match (into, from) {
        (Json::Object(into), Json::Object(from)) => {
            for (key, value) in from {
                match into.get_mut(&key) {
                    Some(there) => overlay(there, value),
                    None if value.is_null() => {}
                    None => drop(into.insert(key, remove_nulls(value))),
                }
            }
        }
        (_, Json::Null) => {}
        (into, from) => *into = from,
    }
}

fn remove_nulls(value: Json) -> Json {
    match value {
        Json::Object(entries) => Json::Object(
            entries.into_iter().filter(|(_, v)| !v.is_null()).map(|(k, v)| (k, remove_nulls(v))).collect(),
        ),
        other => other,
    }
}

/// The name of a role in documents. Output for users has other names.
fn serialize_role(role: Role) -> Json {
    serde_json::to_value(role).expect("a role is a word")
}

fn build_machine_defaults(machine: &Machine, member: &Tree) -> Json {
    json!({
        "name": machine.name,
        "role": serialize_role(machine.role),
        "ip": member.get("ip").and_then(join_texts).unwrap_or_else(|| "auto".to_owned()),
        "provisioner": machine.provisioner.as_str(),
        "skip": machine.skip,
        "scripts": member.get("scripts").map(json::convert_without_nulls),
        "ssh": {
            "host": machine.ssh.host,
            "port": machine.ssh.port,
            "user": machine.ssh.user,
            "sudo": machine.ssh.sudo,
            "keyFile": machine.ssh.key_file,
            "passwordFile": machine.ssh.password_file,
            "jump": machine.ssh.jump,
            "hostKey": machine.ssh.host_key,
        },
    })
}

fn build_cluster_defaults(cluster: &Cluster) -> Json {
    json!({
        "distribution": cluster.distribution,
        "version": cluster.version,
        "clusterDomain": cluster.cluster_domain,
        "network": {
            "podCidr": cluster.network.pod_cidr,
            "serviceCidr": cluster.network.service_cidr,
            "clusterDns": cluster.network.cluster_dns,
            "mesh": cluster.network.mesh,
        },
        "ha": {
            "mode": cluster.ha.mode,
            "port": cluster.ha.port,
            "vrrpId": cluster.ha.vrrp_id,
            "firstServer": cluster.machines.get(&cluster.ha.first_server).map(|machine| &machine.member),
        },
        "secrets": {
            "file": cluster.secrets.file,
            "provider": cluster.secrets.provider,
        },
        "upgrade": cluster.upgrade,
        "backup": cluster.backup.is_on.then(|| json!({ "keep": cluster.backup.keep })),
        "gates": cluster.gates,
    })
}

/// A tree as JSON without the values of secrets.
fn to_redacted_json(tree: &Tree, kind: &Kind) -> Json {
    let mut shown = json::convert_without_nulls(tree);
    redact(&mut shown, kind);
    shown
}

fn redact(shown: &mut Json, kind: &Kind) {
    match (kind, shown) {
        (Kind::Table(tables), Json::Object(entries)) => {
            for (name, value) in entries {
                match tables.iter().flat_map(|table| table.iter()).find(|key| *key.name == **name) {
                    Some(Key { note: KeyStatus::Secret, .. }) => *value = MARK.into(),
                    Some(Key { kind, .. }) => redact(value, kind),
                    None => {}
                }
            }
        }
        (Kind::Named(_, below), Json::Object(entries)) => {
            entries.values_mut().for_each(|value| redact(value, below));
        }
        (Kind::List(below), Json::Array(items)) => items.iter_mut().for_each(|item| redact(item, below)),
        (Kind::Either(kinds), shown) => kinds.iter().for_each(|kind| redact(shown, kind)),
        _ => {}
    }
}
