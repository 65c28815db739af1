//! The configuration of a command, and the clusters and machines that its arguments name.

use std::sync::Arc;

use nix8s_core::config::input::Source;
use nix8s_core::model::Cluster;
use nix8s_core::model::Fleet;
use nix8s_core::model::Machine;
use nix8s_core::model::MachineName;
use nix8s_core::model::selector::Selector;
use nix8s_core::model::selector::is_selector;
use nix8s_core::value::syntax::Diagnostic;
use nix8s_core::value::syntax::Severity;
use serde_json::Value;

use crate::context::Cx;
use crate::context::sources;
use crate::context::suggest;
use crate::context::vm_records;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::output::Detail;
use crate::output::Format;
use crate::report::diagnostic;
use crate::report::words::format_sentence_list;

/// Loads the configuration. Errors are printed to stderr and fail the call; warnings are only counted.
pub fn load_fleet(cx: &Cx<'_>) -> Result<Fleet, CliError> {
    let sources = sources::read_and_report(cx)?;
    let loaded = sources::load_configuration(cx)?;
    ensure_valid(cx, loaded.fleet.clone(), loaded.diagnostics.clone(), &sources)
        .map(|fleet| vm_records::add_vm_addresses(cx, fleet))
}

/// Returns a loaded value, or an error with all problems that prevent it.
pub fn ensure_valid<T>(
    cx: &Cx<'_>,
    value: Option<T>,
    problems: Vec<Diagnostic>,
    sources: &[Source],
) -> Result<T, CliError> {
    let Some(value) = value else {
        // The messages quote lines of the configuration.
        let _ = sources::load_configuration(cx);
        let errors: Vec<_> = problems.into_iter().filter(|p| p.severity == Severity::Error).collect();
        cx.out
            .print_message(diagnostic::render(&errors, sources, cx.out.detail, cx.out.paint_err).trim_end());
        let counts = diagnostic::format_counts(&errors).unwrap_or_else(|| "problems".to_owned());
        let wrong = CliError::new(ErrorKind::Configuration, format!("the configuration has {counts}"));
        return Err(CliError { problems: errors, ..wrong });
    };
    if let Some(counts) = diagnostic::format_counts(&problems)
        && cx.out.detail != Detail::Quiet
    {
        let head = cx.out.paint_err.yellow("warning:");
        cx.out.print_message(&format!(
            "{head} the configuration has {counts}; run `nix8s validate` for details."
        ));
    }
    Ok(value)
}

/// The clusters for a command that only reads: the named one, or all.
pub fn select_clusters(fleet: &Fleet, name: Option<&str>) -> Result<Vec<Arc<Cluster>>, CliError> {
    match name {
        None => Ok(fleet.clusters.values().cloned().collect()),
        Some(name) => find_cluster(fleet, name).map(|cluster| vec![cluster]),
    }
}

/// The cluster for a command that makes changes: the named one, or the only one.
pub fn select_cluster(fleet: &Fleet, name: Option<&str>) -> Result<Arc<Cluster>, CliError> {
    match (name, fleet.clusters.len()) {
        (Some(name), _) => find_cluster(fleet, name),
        (None, 1) => Ok(Arc::clone(fleet.clusters.values().next().expect("there is exactly one"))),
        (None, 0) => {
            let message = "the configuration has no clusters: there is nothing to change";
            Err(CliError::new(ErrorKind::Usage, message).hint(
                "`nix8s plan` lists clusters that still have machines. To remove a cluster, run `nix8s destroy CLUSTER`.",
            ))
        }
        (None, number) => {
            let names = fleet.clusters.keys().map(ToString::to_string).collect();
            let message = format!("the configuration has {number} clusters: specify which cluster to change");
            Err(suggest::add_known_names(CliError::new(ErrorKind::Usage, message), names))
        }
    }
}

fn find_cluster(fleet: &Fleet, name: &str) -> Result<Arc<Cluster>, CliError> {
    if let Some((_, cluster)) = fleet.clusters.iter().find(|(key, _)| key.as_str() == name) {
        return Ok(Arc::clone(cluster));
    }
    let keys = || fleet.clusters.keys().map(ToString::to_string);
    let error = suggest::explain_unknown_name("cluster", name, keys().collect());
    let has = |cluster: &&Arc<Cluster>| {
        let is_it = |machine: &Arc<Machine>| machine.name.as_str() == name || machine.member.as_str() == name;
        cluster.machines.values().any(is_it)
    };
    if let Some(cluster) = fleet.clusters.values().find(has) {
        return Err(CliError {
            hints: vec![suggest::suggest_node_flag(name, cluster.name.as_str())],
            ..error
        });
    }
    Err(match suggest::suggest_config_flag(name) {
        Some(hint) => CliError { hints: vec![hint], ..error },
        None => error,
    })
}

/// A machine of the configuration, and its cluster.
pub struct ConfiguredMachine {
    pub cluster: Arc<Cluster>,
    pub machine: Arc<Machine>,
}

/// The machines that a name can refer to: the one with this name, or all with this member name.
pub fn match_machines(fleet: &Fleet, name: &str) -> Vec<ConfiguredMachine> {
    let all = || fleet.clusters.values().flat_map(|c| c.machines.values().map(move |m| (c, m)));
    let by_name = all().filter(|(_, machine)| machine.name.as_str() == name);
    let by_member = all().filter(|(_, machine)| machine.member.as_str() == name);
    let mut found: Vec<_> = by_name.collect();
    if found.is_empty() {
        found = by_member.collect();
    }
    let found = found.into_iter();
    found
        .map(|(cluster, machine)| ConfiguredMachine {
            cluster: Arc::clone(cluster),
            machine: Arc::clone(machine),
        })
        .collect()
}

/// The machines that a selector matches, of which there must be at least one.
pub fn match_selector<'c>(
    clusters: impl Iterator<Item = &'c Arc<Cluster>>,
    text: &str,
) -> Result<Vec<ConfiguredMachine>, CliError> {
    let selector = parse_selector(text)?;
    let all = clusters.flat_map(|cluster| cluster.machines.values().map(move |machine| (cluster, machine)));
    let found: Vec<_> = all
        .filter(|(_, machine)| selector.matches(machine))
        .map(|(cluster, machine)| ConfiguredMachine {
            cluster: Arc::clone(cluster),
            machine: Arc::clone(machine),
        })
        .collect();
    if found.is_empty() {
        let error = CliError::new(ErrorKind::Usage, format!("{text} matches no machine"));
        return Err(error.hint(
            "Selectors use the labels and templates in the configuration, which `nix8s config show` prints.",
        ));
    }
    Ok(found)
}

fn parse_selector(text: &str) -> Result<Selector, CliError> {
    text.parse::<Selector>().map_err(|error| CliError::new(ErrorKind::Usage, error.to_string()))
}

/// The machine with this name, or the only machine that this member name or selector matches.
pub fn find_machine(fleet: &Fleet, name: &str) -> Result<ConfiguredMachine, CliError> {
    let mut found = if is_selector(name) {
        match_selector(fleet.clusters.values(), name)?
    } else {
        match_machines(fleet, name)
    };
    match found.len() {
        1 => Ok(found.remove(0)),
        0 => {
            let all = || fleet.clusters.values().flat_map(|cluster| cluster.machines.values());
            let names = all().map(|machine| machine.name.to_string()).collect();
            let members: Vec<String> = all().map(|machine| machine.member.to_string()).collect();
            Err(suggest::explain_unknown_name_among("machine", name, names, &members))
        }
        _ => Err(explain_ambiguous_name(name, found.iter().map(|found| &found.machine.name))),
    }
}

/// The error for a name that matches several machines.
pub fn explain_ambiguous_name<'n>(name: &str, machines: impl Iterator<Item = &'n MachineName>) -> CliError {
    let names: Vec<String> = machines.map(ToString::to_string).collect();
    let error = CliError::new(ErrorKind::Usage, format!("{name:?} matches several machines"));
    error.hint(format!("Choose one: {}.", format_sentence_list(&names)))
}

/// Removes all clusters but one from the document.
pub fn retain_cluster(document: &mut Value, name: &str) -> Result<(), CliError> {
    let Some(Value::Object(clusters)) = document.get_mut("clusters") else {
        return Err(suggest::explain_unknown_name("cluster", name, Vec::new()));
    };
    if !clusters.contains_key(name) {
        return Err(suggest::explain_unknown_name("cluster", name, clusters.keys().cloned().collect()));
    }
    clusters.retain(|key, _| key == name);
    Ok(())
}

/// Tells the user that neither Nix nor Helm has checked the configuration, so that a success does not promise too much.
pub fn print_unchecked_notice(cx: &Cx<'_>) {
    if cx.out.format == Format::Text && cx.out.detail != Detail::Quiet {
        cx.out
            .print_message("Not checked: NixOS systems, charts and manifests. Run `nix8s validate --full`.");
    }
}
