//! Checks scripts: their commands, their dependencies and the order of their phases.

use std::collections::BTreeMap;

use super::super::fleet::member::Member;
use super::super::fleet::script::list_built_in_phases;
use super::super::get;
use super::super::resolve::suggest_name;
use super::content::check_command_not_empty;
use super::content::check_exactly_one_key;
use super::content::check_required_key;
use super::context::CheckContext;
use crate::model::EXTENSION_RECONCILER;
use crate::model::PHASE_DEFAULT;
use crate::value::syntax::code;
use crate::value::syntax::report::Path;
use crate::value::syntax::report::Problem;
use crate::value::syntax::report::Report;
use crate::value::syntax::report::quote_for_message;
use crate::value::syntax::tree::Entry;
use crate::value::syntax::tree::Tree;

/// The names that users' reconcilers may depend on: the built-in reconcilers and extensions. A test in `reconcile` checks that
/// this list matches the list of reconcilers there.
pub const RECONCILERS: &[&str] = &[
    "secrets",
    "creation",
    "power",
    "machine",
    "control-plane",
    "worker",
    "metadata",
    "system",
    "version",
    "removal",
    "membership-data",
    "secret-files",
    "kubeconfig",
    "platform",
    "objects",
    "backup",
    "datastore",
    EXTENSION_RECONCILER,
    "script",
];

/// A script or reconciler with dependencies.
struct DependencyNode<'d> {
    name: &'d str,
    tree: &'d Tree,
    path: String,
    /// The order of its phase, if it has one.
    order: Option<i64>,
    /// The key that lists its dependencies.
    after: &'static str,
}

/// Checks the scripts of a cluster.
pub fn check_scripts(document: &Tree, cx: &CheckContext<'_>, members: &[Member<'_>], report: &mut Report) {
    let phases = read_phase_orders(document);
    let mut all = Vec::new();
    let root = Path::Root;
    let bootstrap = root.key("bootstrap");
    let at = |path: &[&str]| document.get_path(path).map(Tree::entries).unwrap_or_default();
    for phase in at(&["bootstrap", "phases"]) {
        let scripts = phase.tree.get("activationScripts").map(Tree::entries).unwrap_or_default();
        let order = phases.get(&*phase.key).copied();
        let above = bootstrap.key("phases");
        let above = above.key(&phase.key);
        for script in scripts {
            let path = above.key("activationScripts").key(&script.key).to_string();
            all.push(DependencyNode { name: &script.key, tree: &script.tree, path, order, after: "deps" });
        }
    }
    for script in at(&["bootstrap", "activationScripts"]) {
        let path = bootstrap.key("activationScripts").key(&script.key).to_string();
        all.push(DependencyNode {
            name: &script.key,
            tree: &script.tree,
            path,
            order: Some(i64::MAX),
            after: "deps",
        });
    }
    collect_listed_scripts(cx.tree.get("scripts"), cx.path, &phases, &mut all, report);
    for script in &all {
        check_script(script, &phases, document, cx, report);
    }
    check_dependencies(&all, &[], report);
    let above = cx.path.key("members");
    for member in members {
        let Some(scripts) = member.entry.tree.get("scripts") else { continue };
        let mut own = Vec::new();
        collect_listed_scripts(Some(scripts), &above.key(&member.entry.key), &phases, &mut own, report);
        own.iter().for_each(|script| check_script(script, &phases, document, cx, report));
        let others: Vec<(&str, Option<i64>)> = all.iter().map(|script| (script.name, script.order)).collect();
        check_dependencies(&own, &others, report);
        check_unique_names(&own, &all, report);
    }
    check_reconcilers(document, report);
    check_phase_order(document, &phases, report);
}

/// Checks that the built-in phases keep their order, because each phase depends on the previous phase.
fn check_phase_order(document: &Tree, phases: &BTreeMap<&str, i64>, report: &mut Report) {
    let names: Vec<&str> = list_built_in_phases().map(|(name, _)| name).collect();
    for pair in names.windows(2) {
        let (earlier, later) = (phases[pair[0]], phases[pair[1]]);
        if earlier < later {
            continue;
        }
        let written = |name: &str| {
            document
                .get_path(&["bootstrap", "phases", name, "order"])
                .map(|tree| (name.to_owned(), tree.span))
        };
        let Some((name, span)) = written(pair[1]).or_else(|| written(pair[0])) else { continue };
        let message =
            format!("{} must have a higher order than {}, whose order is {earlier}", pair[1], pair[0]);
        let path = Path::Root;
        let (bootstrap, key) = (path.key("bootstrap"), "order");
        let all = bootstrap.key("phases");
        let path = all.key(&name);
        report.add_error(Problem { code: code::RANGE, span, path: &path.key(key), message, help: None });
    }
}

fn read_phase_orders(document: &Tree) -> BTreeMap<&str, i64> {
    let mut all: BTreeMap<&str, i64> = list_built_in_phases().collect();
    for entry in document.get_path(&["bootstrap", "phases"]).map(Tree::entries).unwrap_or_default() {
        let known = all.get(&*entry.key).copied();
        all.insert(&entry.key, get::number(&entry.tree, &["order"]).or(known).unwrap_or(i64::MAX - 1));
    }
    all
}

/// Collects the scripts of a `scripts` list, in which each script has a `name` key.
fn collect_listed_scripts<'d>(
    scripts: Option<&'d Tree>,
    path: &Path<'_>,
    phases: &BTreeMap<&str, i64>,
    all: &mut Vec<DependencyNode<'d>>,
    report: &mut Report,
) {
    let above = path.key("scripts");
    for (index, tree) in scripts.map(Tree::items).unwrap_or_default().iter().enumerate() {
        let path = above.item(index);
        check_required_key(Some(tree), "name", &path, report);
        let name = match tree.get("name").map(|name| &name.value) {
            Some(crate::value::syntax::tree::Value::Text(name)) => &**name,
            _ => "",
        };
        let is_hook = get::text(tree, &["when"]).is_some_and(|when| when != "phase");
        let phase = get::text(tree, &["phase"]);
        let phase = phase.as_deref().unwrap_or(PHASE_DEFAULT);
        let order = phases.get(phase).copied().filter(|_| !is_hook);
        all.push(DependencyNode { name, tree, path: path.to_string(), order, after: "deps" });
    }
}

fn check_script(
    script: &DependencyNode<'_>,
    phases: &BTreeMap<&str, i64>,
    document: &Tree,
    cx: &CheckContext<'_>,
    report: &mut Report,
) {
    let path = Path::Printed(&script.path);
    check_exactly_one_key(script.tree, &["run", "text"], &path, report);
    ["run", "text", "condition"]
        .iter()
        .for_each(|key| check_command_not_empty(script.tree, key, &path, report));
    if get::text(script.tree, &["when"]).as_deref() == Some("phase") {
        check_required_key(Some(script.tree), "phase", &path, report);
    }
    if let Some(phase) = script.tree.get("phase")
        && let Some(name) = phase.text().filter(|name| !phases.contains_key(&**name))
    {
        let message = format!("there is no phase {}", quote_for_message(&name));
        let help = suggest_name(&name, phases.keys().copied());
        report.add_error(Problem {
            code: code::UNKNOWN_NAME,
            span: phase.span,
            path: &path.key("phase"),
            message,
            help,
        });
    }
    // Scripts in `bootstrap` apply to all clusters, and may name machines of any.
    let (clusters, place) = match script.path.starts_with("clusters.") {
        true => (std::slice::from_ref(cx.entry), "in this cluster"),
        false => (document.get("clusters").map(Tree::entries).unwrap_or_default(), "in any cluster"),
    };
    for node in script.tree.get("nodes").map(Tree::items).unwrap_or_default() {
        let Some(name) = node.text() else { continue };
        let is_it = |cluster: &Entry, member: &Entry| {
            *member.key == *name
                || *format!("{}-{}", cluster.key, member.key) == *name
                || get::text(&member.tree, &["name"]).as_deref() == Some(&name)
        };
        let is_there = |cluster: &Entry| list_members(cluster).iter().any(|member| is_it(cluster, member));
        if !clusters.iter().any(is_there) {
            let message = format!("there is no member {} {place}", quote_for_message(&name));
            let all = clusters.iter().flat_map(list_members);
            let help = suggest_name(&name, all.map(|entry| &*entry.key));
            report.add_error(Problem {
                code: code::UNKNOWN_NAME,
                span: node.span,
                path: &path.key("nodes"),
                message,
                help,
            });
        }
    }
}

fn list_members(cluster: &Entry) -> &[Entry] {
    cluster.tree.get("members").map(Tree::entries).unwrap_or_default()
}

fn check_reconcilers(document: &Tree, report: &mut Report) {
    let entries = document.get_path(&["bootstrap", "reconcilers"]).map(Tree::entries).unwrap_or_default();
    let above = Path::Root;
    let above = above.key("bootstrap");
    let mut all = Vec::new();
    for entry in entries {
        let path = above.key("reconcilers");
        let path = path.key(&entry.key);
        check_required_key(Some(&entry.tree), "run", &path, report);
        let has_trigger = entry.tree.get("interval").is_some()
            || entry.tree.get("watchPaths").is_some_and(|paths| !paths.items().is_empty());
        if let Some(daemon) =
            entry.tree.get("daemon").filter(|it| it.as_bool() == Some(false) && !has_trigger)
        {
            report.add_error(Problem {
                code: code::UNFIT,
                span: daemon.span,
                path: &path.key("daemon"),
                message: "is false, but nothing says when the program starts".to_owned(),
                help: Some("set `interval` or `watchPaths`".to_owned()),
            });
        }
        all.push(DependencyNode {
            name: &entry.key,
            tree: &entry.tree,
            path: path.to_string(),
            order: None,
            after: "after",
        });
    }
    let managed: Vec<(&str, Option<i64>)> = RECONCILERS.iter().map(|name| (*name, None)).collect();
    check_dependencies(&all, &managed, report);
}

/// Checks that scripts of a member and of its cluster have different names, because finished scripts are recorded by name.
fn check_unique_names(own: &[DependencyNode<'_>], all: &[DependencyNode<'_>], report: &mut Report) {
    for one in own.iter().filter(|one| !one.name.is_empty()) {
        let Some(other) = all.iter().find(|other| other.name == one.name) else { continue };
        let message = format!("{} is also the name of {}", quote_for_message(one.name), other.path);
        let (span, path) = (one.tree.span, &Path::Printed(&one.path));
        report.add_error(Problem { code: code::SCRIPT_TWICE, span, path, message, help: None });
    }
}

/// Checks that dependencies exist, run earlier, and have no cycle.
fn check_dependencies(all: &[DependencyNode<'_>], others: &[(&str, Option<i64>)], report: &mut Report) {
    let mut by_name: BTreeMap<&str, usize> = BTreeMap::new();
    for (index, one) in all.iter().enumerate().filter(|(_, one)| !one.name.is_empty()) {
        if let Some(first) = by_name.insert(one.name, index) {
            let message = format!("{} is also the name of {}", quote_for_message(one.name), all[first].path);
            let (span, path) = (one.tree.span, &Path::Printed(&one.path));
            report.add_error(Problem { code: code::SCRIPT_TWICE, span, path, message, help: None });
        }
    }
    let mut waits: Vec<Vec<usize>> = vec![Vec::new(); all.len()];
    for (index, one) in all.iter().enumerate() {
        let path = Path::Printed(&one.path);
        for dep in one.tree.get(one.after).map(Tree::items).unwrap_or_default() {
            let Some(name) = dep.text() else { continue };
            let own = by_name.get(&*name).copied();
            waits[index].extend(own);
            let own = own.map(|other| all[other].order);
            match own.or_else(|| others.iter().find(|(other, _)| *other == name).map(|(_, order)| *order)) {
                Some(order) => check_dependency_phase(one, &name, order, dep, &path, report),
                None => {
                    let message = format!("depends on {}, which does not exist", quote_for_message(&name));
                    let help = suggest_name(
                        &name,
                        by_name.keys().copied().chain(others.iter().map(|(name, _)| *name)),
                    );
                    let path = &path.key(one.after);
                    report.add_error(Problem {
                        code: code::SCRIPT_UNKNOWN,
                        span: dep.span,
                        path,
                        message,
                        help,
                    });
                }
            }
        }
    }
    report_cycle(all, waits, report);
}

fn check_dependency_phase(
    one: &DependencyNode<'_>,
    other: &str,
    order: Option<i64>,
    dep: &Tree,
    path: &Path<'_>,
    report: &mut Report,
) {
    if let (Some(own), Some(its)) = (one.order, order)
        && its > own
    {
        let message = format!("depends on {other}, which runs in a later phase");
        let help = Some("phases run in order: move one of the two scripts to another phase".to_owned());
        let path = &path.key(one.after);
        report.add_error(Problem { code: code::SCRIPT_LATER, span: dep.span, path, message, help });
    }
}

/// Reports a dependency cycle. Scripts without dependencies are removed repeatedly, until only cycles and their dependents remain.
fn report_cycle(all: &[DependencyNode<'_>], mut waits: Vec<Vec<usize>>, report: &mut Report) {
    let mut left: Vec<usize> = (0..all.len()).collect();
    loop {
        let free: Vec<usize> = left.iter().copied().filter(|one| waits[*one].is_empty()).collect();
        if free.is_empty() {
            break;
        }
        left.retain(|one| !free.contains(one));
        waits.iter_mut().for_each(|deps| deps.retain(|dep| !free.contains(dep)));
    }
    let Some(mut at) = left.first().copied() else { return };
    let mut chain = Vec::new();
    while !chain.contains(&at) {
        chain.push(at);
        at = waits[at][0];
    }
    chain.drain(..chain.iter().position(|one| *one == at).expect("the walk ended where it had been"));
    let names: Vec<&str> = chain.iter().chain([&at]).map(|one| all[*one].name).collect();
    let message = format!("is part of a dependency cycle: {}", names.join(" → "));
    let one = &all[chain[0]];
    let (span, path) = (one.tree.span, &Path::Printed(&one.path));
    report.add_error(Problem { code: code::SCRIPT_CYCLE, span, path, message, help: None });
}
