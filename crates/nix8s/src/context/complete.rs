//! Shell completions: names from the configuration and from the state directory.
//!
//! A shell asks while the user is typing, so nothing here prints messages, and an unreadable file counts as empty.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::io;
use std::path::PathBuf;

use clap_complete::engine::CompletionCandidate;
use nix8s_core::config::input;
use nix8s_core::model::ClusterName;
use nix8s_core::model::Fleet;
use nix8s_engine::source;
use nix8s_engine::source::Search;
use nix8s_engine::state::layout;
use serde::Deserialize;

use crate::context::state_dir;
use crate::explain;

/// The variable that marks a request for completions; the scripts of `completions` set it.
pub const COMPLETION_VARIABLE: &str = "COMPLETE";

/// Names of the configured clusters. If the configuration is a flake or cannot be loaded, names of the clusters with state.
pub fn list_clusters() -> Vec<CompletionCandidate> {
    match TypedOptions::read_from_shell().load_fleet() {
        Some(fleet) => to_candidates(fleet.clusters.keys().map(ToString::to_string)),
        None => list_recorded_clusters(),
    }
}

/// Names of clusters with state, for commands that do not read the configuration.
pub fn list_recorded_clusters() -> Vec<CompletionCandidate> {
    to_candidates(
        TypedOptions::read_from_shell().list_state_directories().into_iter().map(|(cluster, _)| cluster),
    )
}

/// Names of machines.
pub fn list_machines() -> Vec<CompletionCandidate> {
    to_candidates(collect_machine_names().into_iter())
}

/// Names of machines, and of the clusters that they are in.
pub fn list_machines_and_clusters() -> Vec<CompletionCandidate> {
    list_machines().into_iter().chain(list_clusters()).collect()
}

/// The ids of recorded runs, and `last`.
pub fn list_runs() -> Vec<CompletionCandidate> {
    /// The start of a run. Requests between runs have an id too, but no report.
    #[derive(Deserialize)]
    struct Began {
        run: String,
        #[serde(rename = "what")]
        _what: Started,
    }
    #[derive(Deserialize)]
    struct Started {
        #[serde(rename = "run-started")]
        _command: serde::de::IgnoredAny,
    }
    let text = |(_, directory): (String, PathBuf)| std::fs::read_to_string(directory.join(layout::LOG)).ok();
    let texts: Vec<String> =
        TypedOptions::read_from_shell().list_state_directories().into_iter().filter_map(text).collect();
    let events = texts
        .iter()
        .flat_map(|text| text.lines())
        .filter_map(|line| serde_json::from_str::<Began>(line).ok());
    to_candidates(events.map(|event| event.run).chain(["last".to_owned()]))
}

/// Names of phases.
pub fn list_phases() -> Vec<CompletionCandidate> {
    let line = TypedOptions::read_from_shell();
    let clusters = || line.load_fleet().into_iter().flat_map(|fleet| fleet.clusters.into_values());
    let names: BTreeSet<String> = clusters()
        .flat_map(|cluster| {
            cluster.bootstrap.phases.iter().map(|phase| phase.name.clone()).collect::<Vec<_>>()
        })
        .collect();
    to_candidates(names.into_iter())
}

/// The values of `--erase`.
pub fn list_erase_values() -> Vec<CompletionCandidate> {
    let names = collect_machine_names();
    let scopes = names.iter().flat_map(|name| [format!("{name}:foreign"), format!("{name}:all")]);
    to_candidates(names.iter().cloned().chain(scopes).chain(["all-new".to_owned()]))
}

/// The ids of the pages of `explain`.
pub fn list_pages() -> Vec<CompletionCandidate> {
    explain::build_all_pages()
        .into_iter()
        .map(|page| CompletionCandidate::new(page.id.replace(' ', "-")).help(Some(page.title.into())))
        .collect()
}

fn collect_machine_names() -> Vec<String> {
    let line = TypedOptions::read_from_shell();
    let mut names = BTreeSet::new();
    for cluster in line.load_fleet().iter().flat_map(|fleet| fleet.clusters.values()) {
        names.extend(cluster.machines.keys().map(ToString::to_string));
        names.extend(cluster.machines.values().map(|machine| machine.member.to_string()));
    }
    for (_, directory) in line.list_state_directories() {
        names.extend(list_directory(directory.join("nodes")));
    }
    names.into_iter().collect()
}

fn to_candidates(names: impl Iterator<Item = String>) -> Vec<CompletionCandidate> {
    names.collect::<BTreeSet<String>>().into_iter().map(CompletionCandidate::new).collect()
}

/// The options on the typed line that determine where names are read from.
#[derive(Default)]
struct TypedOptions {
    config: Option<PathBuf>,
    state: Option<PathBuf>,
    simulate: bool,
}

impl TypedOptions {
    /// Reads the typed command line from the shell's request. The line follows `--`, and may be incomplete.
    fn read_from_shell() -> Self {
        let words: Vec<OsString> = std::env::args_os().collect();
        let line = words.iter().position(|word| word == "--").map_or(&[][..], |at| &words[at + 1..]);
        let words: Vec<&str> = line.iter().filter_map(|word| word.to_str()).collect();
        Self::parse_words(&words).or_environment()
    }

    fn parse_words(words: &[&str]) -> Self {
        let mut line = Self::default();
        for (at, word) in words.iter().enumerate() {
            let next = || words.get(at + 1).map(PathBuf::from);
            match word.split_once('=') {
                Some(("--config", path)) => line.config = Some(path.into()),
                Some(("--state-dir", path)) => line.state = Some(path.into()),
                Some(_) => {}
                None if *word == "--config" => line.config = next(),
                None if *word == "--state-dir" => line.state = next(),
                None if *word == "--simulate" => line.simulate = true,
                None => {}
            }
        }
        line
    }

    fn or_environment(self) -> Self {
        let from = |name: &str| std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
        let config = self.config.or_else(|| from("NIX8S_CONFIG"));
        let state = self.state.or_else(|| from("NIX8S_STATE_DIR"));
        let state = state_dir::resolve_state_base(state.as_deref(), config.as_deref(), self.simulate);
        Self { config, state, simulate: self.simulate }
    }

    fn load_fleet(&self) -> Option<Fleet> {
        let from = std::env::current_dir().ok()?;
        let search = Search { config: self.config.as_deref(), from: &from };
        // `-` would wait for a document on standard input, which never arrives during a completion.
        let found = source::find_configuration(&search, &mut io::empty()).ok()?;
        // Evaluating a flake may take a minute, which is too long for a completion; names with state are available in
        // any case.
        if found.flake.is_some() {
            return None;
        }
        input::load(&found.texts).fleet
    }

    /// Clusters with state, and their directories.
    fn list_state_directories(&self) -> Vec<(String, PathBuf)> {
        let Some(base) = &self.state else { return Vec::new() };
        let named = |directory: String| {
            let path = base.join(&directory);
            directory.trim_end_matches(".sim").parse::<ClusterName>().ok()?;
            match directory.strip_suffix(".sim") {
                Some(name) if self.simulate => Some((name.to_owned(), path)),
                None if !self.simulate => Some((directory, path)),
                Some(_) | None => None,
            }
        };
        list_directory(base.clone()).into_iter().filter_map(named).collect()
    }
}

fn list_directory(directory: PathBuf) -> Vec<String> {
    let Ok(entries) = std::fs::read_dir(directory) else { return Vec::new() };
    entries.filter_map(|entry| entry.ok()?.file_name().into_string().ok()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flags_are_read_from_an_incomplete_line() {
        let line = TypedOptions::parse_words(&[
            "nix8s",
            "node",
            "show",
            "--config=a.yaml",
            "--simulate",
            "--state-dir",
        ]);
        assert_eq!((line.config, line.state, line.simulate), (Some("a.yaml".into()), None, true));
        let line = TypedOptions::parse_words(&[
            "nix8s",
            "--config",
            "b",
            "--state-dir",
            "c",
            "apply",
            "--erase",
            "w",
        ]);
        assert_eq!((line.config, line.state), (Some("b".into()), Some("c".into())));
    }
}
