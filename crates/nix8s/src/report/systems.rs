//! The part of a plan that says what changes in the machines' systems, and why.

use nix8s_core::model::Cluster;
use nix8s_core::model::evaluation::difference::SystemChange;
use nix8s_core::model::evaluation::origin::ChangeSource;

use crate::output::Detail;
use crate::report::names;
use crate::report::names::format_sentence_list;
use crate::report::names::pluralise;

/// How many packages or units are named without `-v`. A new nixpkgs changes about a hundred packages.
const LISTED_MAX: usize = 8;

/// The lines for the machines that share one change.
pub fn format_change(change: &SystemChange, cluster: &Cluster, detail: Detail) -> Vec<String> {
    let limit = if detail == Detail::Verbose { usize::MAX } else { LISTED_MAX };
    let machines = names::describe_machines(&change.machines.iter().collect::<Vec<_>>(), cluster, detail);
    let mut lines = vec![machines];
    let (unrecorded, sources): (Vec<_>, Vec<_>) =
        change.sources.iter().partition(|it| **it == ChangeSource::Unrecorded);
    if !sources.is_empty() {
        let sources: Vec<String> = sources.into_iter().map(|source| name_source(source).to_owned()).collect();
        lines.push(format!("  changed by {}", format_sentence_list(&sources)));
    }
    lines.extend(
        unrecorded
            .into_iter()
            .map(|source| format!("  the running system was built by {}", name_source(source))),
    );
    let packages = &change.packages[..change.packages.len().min(limit)];
    let width = packages.iter().map(|package| package.name.len()).max().unwrap_or(0);
    lines.extend(packages.iter().map(|it| format!("  {:width$}  {} -> {}", it.name, it.from, it.to)));
    if change.packages.len() > limit {
        lines.push(format!(
            "  and {} (-v shows all)",
            pluralise(change.packages.len() - limit, "more package")
        ));
    }
    let mut units: Vec<String> = change.units.iter().take(limit).cloned().collect();
    if change.units.len() > limit {
        units.push(pluralise(change.units.len() - limit, "more service"));
    }
    lines.push(match (change.reboots, units.is_empty()) {
        (true, _) => "  needs a reboot".to_owned(),
        (false, true) => "  restarts no service".to_owned(),
        (false, false) => format!("  restarts or reloads {}", format_sentence_list(&units)),
    });
    lines
}

fn name_source(source: ChangeSource) -> &'static str {
    match source {
        ChangeSource::Configuration => "the configuration",
        ChangeSource::Flake => "your flake",
        ChangeSource::Nixpkgs => "another nixpkgs",
        ChangeSource::Inputs => "other locked inputs",
        ChangeSource::Nix8s => "another version of nix8s",
        ChangeSource::Unrecorded => "an earlier nix8s or another tool",
    }
}
