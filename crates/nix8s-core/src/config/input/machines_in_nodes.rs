//! Recognises machines that are listed under `nodes`, where the templates are, and shows the corrected configuration.

use super::get;
use crate::model::setting::form;
use crate::value::syntax::code;
use crate::value::syntax::report::Path;
use crate::value::syntax::report::Problem;
use crate::value::syntax::report::Report;
use crate::value::syntax::tree::Entry;
use crate::value::syntax::tree::Tree;
use crate::value::syntax::tree::Value;

/// How many machines the corrected configuration shows.
const SHOWN_MAX: usize = 5;

/// Reports the machines under `nodes` in one error, and removes them from the document, so that their keys cause no further
/// errors.
pub fn report_and_remove(document: &mut Tree, report: &mut Report) {
    let Some(nodes) = document.get("nodes") else { return };
    let in_map = nodes.entries().iter().map(|entry| (Some(entry.key.to_string()), &entry.tree));
    let in_list = nodes.items().iter().map(|item| (get::text(item, &["name"]), item));
    let machines: Vec<(Option<String>, &Tree)> =
        in_map.chain(in_list).filter(|(_, tree)| tree.get("ip").is_some()).collect();
    // If a member uses the entry, the entry is a template with a wrong key, and not a misplaced machine.
    let clusters = document.get("clusters").map(Tree::entries).unwrap_or_default();
    let mut members =
        clusters.iter().filter_map(|cluster| cluster.tree.get("members")).flat_map(Tree::entries);
    let is_used = |member: &Entry| {
        get::text(&member.tree, &["node"])
            .is_some_and(|used| machines.iter().any(|(name, _)| name.as_ref() == Some(&used)))
    };
    let Some(ip) = machines.first().and_then(|(_, tree)| tree.entry("ip")).filter(|_| !members.any(is_used))
    else {
        return;
    };
    let cluster = clusters.first().map(|entry| &*entry.key).filter(|name| (form::LABEL.check)(name).is_ok());
    let mut help = format!(
        "move the machines to the members of a cluster:\nclusters:\n  {}:\n    members:",
        cluster.unwrap_or("home")
    );
    for (number, (name, machine)) in (1..).zip(machines.iter().take(SHOWN_MAX)) {
        let name = name.clone().filter(|name| (form::LABEL.check)(name).is_ok());
        help.push_str(&format!(
            "\n      {}: {}",
            name.unwrap_or_else(|| format!("machine{number}")),
            summarise_machine(machine)
        ));
    }
    help.extend((machines.len() > SHOWN_MAX).then_some("\n      …"));
    let (span, path) = (ip.key_span, &Path::Root.key("nodes"));
    let message = "`nodes` contains templates, and a template cannot have an ip".to_owned();
    report.add_unknown_key(path, Problem { code: code::UNKNOWN_KEY, span, path, message, help: Some(help) });
    let Some(mut nodes) = document.take("nodes") else { return };
    match &mut nodes.tree.value {
        Value::Map(entries) => entries.retain(|entry| entry.tree.get("ip").is_none()),
        other => *other = Value::Null,
    }
    document.entries_mut().into_iter().for_each(|entries| entries.push(nodes.clone()));
}

/// The main settings of a machine. Other settings may be long or secret, and are left out.
fn summarise_machine(machine: &Tree) -> String {
    let read = |path: &[&str]| {
        get::text(machine, path).filter(|text| text.len() < 100 && !text.contains(char::is_control))
    };
    // A suggested disk would override the disk of the machine's template.
    let disk = read(&["install", "disk"]).or_else(|| read(&["disk"]));
    let disk = disk.map(|disk| format!(", install: {{ disk: {disk} }}"));
    let template = read(&["extends"]).map(|name| format!("node: {name}, ")).unwrap_or_default();
    let is_shown = |entry: &Entry| match &*entry.key {
        "install" | "disk" => disk.is_some() && entry.tree.entries().len() <= 1,
        key => ["name", "extends", "role", "ip"].contains(&key),
    };
    format!(
        "{{ {template}role: {}, ip: {}{}{} }}",
        read(&["role"]).unwrap_or_else(|| "control-plane".to_owned()),
        read(&["ip"]).unwrap_or_else(|| "…".to_owned()),
        disk.as_deref().unwrap_or_default(),
        if machine.entries().iter().all(is_shown) { "" } else { ", …" }
    )
}
