//! Rewrites deprecated keys to their current names before templates are resolved, and warns if a setting is given under both
//! names.

use std::sync::Arc;
use std::sync::LazyLock;

use super::schema::cluster::CLUSTER;
use crate::model::setting::KeyStatus;
use crate::model::setting::Kind;
use crate::value::syntax::code;
use crate::value::syntax::report::Path;
use crate::value::syntax::report::Problem;
use crate::value::syntax::report::Report;
use crate::value::syntax::tree::Entry;
use crate::value::syntax::tree::Span;
use crate::value::syntax::tree::Tree;
use crate::value::syntax::tree::Value;

/// The deprecated and the current path of a setting. An empty current path means a table whose keys have all moved.
pub type Rename = (Vec<&'static str>, Vec<&'static str>);

/// The renamed settings of clusters. Nix reads them from nix/options/renames.json.
pub static RENAMED_CLUSTER_KEYS: LazyLock<Vec<Rename>> = LazyLock::new(|| list_renames(&CLUSTER, &[]));

/// Settings of templates and members: the deprecated path, and the current one.
const RENAMED_MACHINE_KEYS: &[(&[&str], &[&str])] =
    &[(&["install", "disk"], &["install", "disks", "main"]), (&["linstor"], &["extensions", "linstor"])];

/// Rewrites the whole document.
pub fn rewrite_document(document: &mut Tree, report: &mut Report) {
    let root = &Path::Root;
    for template in list_entries_mut(document, "nodes") {
        rewrite_machine(&mut template.tree, &root.key("nodes").key(&template.key), report);
    }
    for cluster in list_entries_mut(document, "clusters") {
        rewrite_cluster(&mut cluster.tree, &root.key("clusters").key(&cluster.key), report);
    }
    if let Some(provisioning) = find_child_mut(document, "provisioning") {
        rewrite_provisioning(provisioning, &root.key("provisioning"), report);
    }
}

/// Lists the deprecated keys whose rows name a current key with the same kind of value. Other deprecated keys need code.
fn list_renames(table: &Kind, above: &[&'static str]) -> Vec<Rename> {
    let mut renames = Vec::new();
    for key in table.keys() {
        let (from, below) = ([above, &[key.name]].concat(), key.kind.keys());
        let KeyStatus::Older(Some(now)) = key.note else {
            renames.extend(list_renames(&key.kind, &from));
            continue;
        };
        if !below.is_empty() && below.iter().all(|key| matches!(key.note, KeyStatus::Older(_))) {
            renames.extend(list_renames(&key.kind, &from));
            renames.push((from, Vec::new()));
            continue;
        }
        // The distributions share rows, which name their replacement without the distribution.
        let places =
            [&[], &from[..1]].map(|start| Vec::from_iter(start.iter().copied().chain(now.split('.'))));
        let find_kind = |path: &[&str]| path.iter().try_fold(&CLUSTER, |kind, key| kind.find_value_kind(key));
        let to = places.into_iter().find(|to| {
            find_kind(to).is_some_and(|kind| matches!(kind, Kind::Flag) == matches!(key.kind, Kind::Flag))
        });
        renames.extend(to.map(|to| (from, to)));
    }
    renames
}

fn list_entries_mut<'t>(tree: &'t mut Tree, key: &str) -> impl Iterator<Item = &'t mut Entry> {
    find_child_mut(tree, key).and_then(Tree::entries_mut).into_iter().flatten()
}

fn find_child_mut<'t>(tree: &'t mut Tree, key: &str) -> Option<&'t mut Tree> {
    tree.entries_mut()?.iter_mut().find(|entry| &*entry.key == key).map(|entry| &mut entry.tree)
}

fn rewrite_cluster(cluster: &mut Tree, path: &Path<'_>, report: &mut Report) {
    let haproxy = cluster.get_path(&["ha", "haproxy", "enable"]).and_then(Tree::as_bool) == Some(true);
    for (from, to) in &*RENAMED_CLUSTER_KEYS {
        move_value(cluster, from, to, path, report);
    }
    let mode = |word: &str, span| Entry {
        key: "mode".into(),
        key_span: span,
        tree: Tree { value: to_text_value(word), span },
    };
    let removed = find_child_mut(cluster, "ha").and_then(|ha| ha.take("haproxy"));
    if let Some(entry) = removed.filter(|_| haproxy) {
        insert_entry(
            cluster,
            &["ha", "haproxy"],
            &["ha", "mode"],
            mode("haproxy", entry.key_span),
            path,
            report,
        );
    }
    let enable = find_child_mut(cluster, "ha").and_then(|ha| ha.take("enable"));
    if let Some(entry) = enable.filter(|entry| entry.tree.as_bool() == Some(false)) {
        insert_entry(cluster, &["ha", "enable"], &["ha", "mode"], mode("none", entry.key_span), path, report);
    }
    let members = path.key("members");
    for member in list_entries_mut(cluster, "members") {
        let path = members.key(&member.key);
        rewrite_machine(&mut member.tree, &path, report);
        if let Some(inline) = find_child_mut(&mut member.tree, "node") {
            rewrite_machine(inline, &path.key("node"), report);
        }
    }
}

/// Rewrites the deprecated keys of a template, an inline template or a member.
fn rewrite_machine(tree: &mut Tree, path: &Path<'_>, report: &mut Report) {
    for (from, to) in RENAMED_MACHINE_KEYS {
        expand_null_parent(tree, from, to);
        move_value(tree, from, to, path, report);
    }
    if let Some(role) = find_child_mut(tree, "role") {
        match role.text().as_deref() {
            Some("server") => role.value = to_text_value("control-plane"),
            Some("agent") => role.value = to_text_value("worker"),
            _ => {}
        }
    }
    if let Some(login) = find_child_mut(tree, "ssh").and_then(|ssh| find_child_mut(ssh, "rootLogin"))
        && login.as_bool() == Some(false)
    {
        login.value = to_text_value("no");
    }
    let nvidia = find_child_mut(tree, "extensions").and_then(|extensions| extensions.take("nvidia"));
    if let Some(mut entry) = nvidia {
        let vendor = Entry {
            key: "vendor".into(),
            key_span: entry.key_span,
            tree: Tree { value: to_text_value("nvidia"), span: entry.key_span },
        };
        if let Some(keys) = entry.tree.entries_mut()
            && !keys.iter().any(|key| &*key.key == "vendor")
        {
            keys.push(vendor);
        }
        insert_entry(tree, &["extensions", "nvidia"], &["extensions", "gpu"], entry, path, report);
    }
}

/// Replaces `disks: null` next to `disk` with a map of nulls. That map still removes the template's other disks after `disk` has
/// moved into it.
fn expand_null_parent(tree: &mut Tree, from: &[&str], to: &[&str]) {
    let has_older_key = from.iter().try_fold(&*tree, |tree, key| Some(&tree.entry(key)?.tree)).is_some();
    let parents = &to[..to.len() - 1];
    let kind = parents.iter().try_fold(&super::schema::node::NODE, |kind, key| kind.find_value_kind(key));
    if let (Some(parent), Some(kind)) =
        (parents.iter().try_fold(tree, |tree, key| find_child_mut(tree, key)), kind)
        && has_older_key
        && parent.value == Value::Null
    {
        let nulls = kind.keys().into_iter().map(|key| Entry {
            key: key.name.into(),
            key_span: parent.span,
            tree: parent.clone(),
        });
        parent.value = Value::Map(nulls.collect());
    }
}

fn rewrite_provisioning(provisioning: &mut Tree, path: &Path<'_>, report: &mut Report) {
    move_value(provisioning, &["pxe", "server", "dhcp"], &["pxe", "dhcp"], path, report);
    // A `pxe` map is on by default; `enable: false` removes it.
    let enable = find_child_mut(provisioning, "pxe").and_then(|pxe| pxe.take("enable"));
    if enable.is_some_and(|entry| entry.tree.as_bool() == Some(false)) {
        provisioning.take("pxe");
    }
    if let Some(kexec) =
        find_child_mut(provisioning, "nixos-anywhere").and_then(|kind| find_child_mut(kind, "kexec"))
        && let Some(enable) = kexec.take("enable")
    {
        *kexec = enable.tree;
    }
    let remote = find_child_mut(provisioning, "nixos-anywhere").and_then(|kind| kind.take("buildOnRemote"));
    if let Some(mut entry) = remote {
        entry.tree.value = to_text_value(if entry.tree.as_bool() == Some(true) { "remote" } else { "local" });
        insert_entry(
            provisioning,
            &["nixos-anywhere", "buildOnRemote"],
            &["nixos-anywhere", "build"],
            entry,
            path,
            report,
        );
    }
}

fn to_text_value(word: &str) -> Value {
    Value::Text(Arc::from(word))
}

/// Moves the value of one path to another. With an empty target path, removes the map if nothing is left in it.
fn move_value(tree: &mut Tree, from: &[&str], to: &[&str], path: &Path<'_>, report: &mut Report) {
    let (last, parents) = from.split_last().expect("paths in the tables are not empty");
    let parent = parents.iter().try_fold(&mut *tree, |tree, key| find_child_mut(tree, key));
    let Some(parent) = parent else { return };
    if to.is_empty() {
        if find_child_mut(parent, last)
            .is_some_and(|left| left.entries_mut().is_some_and(|entries| entries.is_empty()))
        {
            parent.take(last);
        }
    } else if let Some(entry) = parent.take(last) {
        insert_entry(tree, from, to, entry, path, report);
    }
}

/// Inserts an entry under its new path, unless that path already has a value.
fn insert_entry(
    tree: &mut Tree,
    from: &[&str],
    to: &[&str],
    mut entry: Entry,
    path: &Path<'_>,
    report: &mut Report,
) {
    let (last, parents) = to.split_last().expect("paths in the tables are not empty");
    let mut at = tree;
    for key in parents {
        let span = entry.key_span;
        match at.entries_mut() {
            Some(entries) if !entries.iter().any(|e| *e.key == **key && e.tree.value != Value::Null) => {
                entries.retain(|e| *e.key != **key);
                entries.push(Entry { key: Arc::from(*key), key_span: span, tree: Tree::empty(span) });
            }
            Some(_) => {}
            None => return,
        }
        at = find_child_mut(at, key).expect("it was there or has just been put there");
    }
    if let Some(now) = at.get(last) {
        return warn_about_both_spellings(&entry, [from, to], now.span, path, report);
    }
    at.take(last);
    entry.key = Arc::from(*last);
    if let Some(entries) = at.entries_mut() {
        entries.push(entry);
    }
}

fn warn_about_both_spellings(
    entry: &Entry,
    [from, to]: [&[&str]; 2],
    now: Span,
    path: &Path<'_>,
    report: &mut Report,
) {
    let to = to.join(".");
    let message = format!(
        "is an older spelling of {to}, which is also set {} and takes precedence",
        report.format_span(now)
    );
    let help = Some("remove the older key".to_owned());
    let path = format!("{path}.{}", from.join("."));
    let path = &Path::Printed(&path);
    report.add_warning(Problem { code: code::OLDER_SPELLING, span: entry.key_span, path, message, help });
}
