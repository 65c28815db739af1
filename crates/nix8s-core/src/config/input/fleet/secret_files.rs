//! Reads `secrets.files`, and derives the files with the keys of k3s's snapshot bucket and the passwords of registries and proxies.

use std::collections::BTreeSet;

use super::access::list_registries;
use crate::config::input::get;
use crate::config::input::get::Table;
use crate::config::input::schema::cluster::SECRET_FILE;
use crate::model::Distribution;
use crate::model::Machine;
use crate::model::MachineName;
use crate::model::Role;
use crate::model::SecretFile;
use crate::value::redacted::reference::has_reference;
use crate::value::syntax::code;
use crate::value::syntax::report::Path;
use crate::value::syntax::report::Problem;
use crate::value::syntax::report::Report;
use crate::value::syntax::tree::Tree;

/// The secret files of a cluster.
pub fn read_secret_files(
    cluster: &Tree,
    distribution: Distribution,
    machines: &[&Machine],
    path: &Path<'_>,
    report: &mut Report,
) -> Vec<SecretFile> {
    let mut files: Vec<SecretFile> = derive_snapshot_keys(cluster, machines).into_iter().collect();
    files.extend(derive_password_files(cluster, distribution, machines));
    for entry in cluster.get_path(&["secrets", "files"]).map(Tree::entries).unwrap_or_default() {
        let (tree, path) = (&entry.tree, format!("{path}.secrets.files.{}", entry.key));
        let (table, path) = (Table::new(Some(tree), &SECRET_FILE), &Path::Printed(&path));
        let mut refuse =
            |code, message| report.add_error(Problem { code, span: tree.span, path, message, help: None });
        if tree.get("content").is_none() {
            refuse(code::MISSING, "has no content".to_owned());
        }
        let nodes = get::texts(tree, &["nodes"]);
        for node in nodes
            .iter()
            .filter(|node| parse_role(node).is_none() && select_machines(machines, node).is_empty())
        {
            refuse(
                code::UNKNOWN_NAME,
                format!("names {node}, which is neither a member of this cluster nor a role"),
            );
        }
        let file = SecretFile {
            path: get::text(tree, &["path"])
                .unwrap_or_else(|| format!("/var/lib/nix8s-secrets/{}", entry.key)),
            content: get::text(tree, &["content"]).unwrap_or_default(),
            owner: table.parsed("owner"),
            group: table.parsed("group"),
            mode: u32::from_str_radix(&table.parsed::<String>("mode"), 8).unwrap_or_default(),
            units: get::texts(tree, &["restartUnits"]),
            machines: match tree.get("nodes") {
                Some(_) => nodes.iter().flat_map(|node| select_machines(machines, node)).collect(),
                None => machines.iter().map(|machine| machine.name.clone()).collect(),
            },
        };
        if files.iter().any(|other| other.path == file.path && !other.machines.is_disjoint(&file.machines)) {
            refuse(
                code::UNUSABLE_SECRET,
                format!("has the same path, {}, as another file on the same machine", file.path),
            );
        }
        files.push(file);
    }
    files
}

fn parse_role(name: &str) -> Option<Role> {
    [("control-plane", Role::ControlPlane), ("worker", Role::Worker)]
        .into_iter()
        .find_map(|(word, role)| (word == name).then_some(role))
}

fn select_machines(machines: &[&Machine], name: &str) -> BTreeSet<MachineName> {
    let named = machines.iter().filter(|machine| {
        machine.name.as_str() == name
            || machine.member.as_str() == name
            || Some(machine.role) == parse_role(name)
    });
    named.map(|machine| machine.name.clone()).collect()
}

/// The secret file with the S3 keys for etcd snapshots. `nix/distributions/k3s/snapshots.nix` uses this file as the environment of
/// k3s.
fn derive_snapshot_keys(cluster: &Tree, machines: &[&Machine]) -> Option<SecretFile> {
    let read_key = |key| get::text(cluster, &["etcd", "snapshot", "s3", key]);
    let (access, secret) = (read_key("accessKey")?, read_key("secretKey").filter(|key| has_reference(key))?);
    Some(SecretFile {
        path: "/var/lib/nix8s/secrets/etcd-s3.env".to_owned(),
        content: format!("AWS_ACCESS_KEY_ID={access}\nAWS_SECRET_ACCESS_KEY={secret}\n"),
        owner: "root".to_owned(),
        group: "root".to_owned(),
        mode: 0o600,
        units: vec!["k3s.service".to_owned()],
        machines: select_machines(machines, "control-plane"),
    })
}

/// The secret files with the passwords of registries and the proxy. The modules in `nix/access` read these files when the
/// container runtime or the Nix daemon starts.
fn derive_password_files(
    cluster: &Tree,
    distribution: Distribution,
    machines: &[&Machine],
) -> Vec<SecretFile> {
    let runtime = distribution.row().units.last().expect("a distribution has a unit");
    let describe = |name: &str, settings: &Tree, units: &[&str], is_for: fn(Role) -> bool| {
        Some(SecretFile {
            path: format!("/var/lib/nix8s/secrets/{name}"),
            content: get::text(settings, &["password"])?,
            owner: "root".to_owned(),
            group: "root".to_owned(),
            mode: 0o600,
            units: units.iter().map(|unit| (*unit).to_owned()).collect(),
            machines: machines.iter().filter(|it| is_for(it.role)).map(|it| it.name.clone()).collect(),
        })
    };
    let of_registries = list_registries(cluster).filter_map(|entry| {
        describe(&format!("registry-{}", entry.key.replace('*', "all")), &entry.tree, &[runtime], |role| {
            role != Role::None
        })
    });
    let of_proxy = cluster
        .get("proxy")
        .and_then(|proxy| describe("proxy-password", proxy, &[runtime, "nix-daemon.service"], |_| true));
    of_registries.chain(of_proxy).collect()
}
