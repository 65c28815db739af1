//! Derives the configuration from Nix files that were not written for nix8s, whenever a command reads them.

use std::fs;
use std::path::Path;

use nix8s_core::digest;
use nix8s_core::import;
use nix8s_core::import::Design;
use nix8s_core::import::Imported;
use nix8s_core::import::Why;
use nix8s_core::input::At;
use nix8s_core::input::Source;
use nix8s_core::tool::Command;
use nix8s_core::tool::nix;
use nix8s_core::tool::nix::Earlier;
use nix8s_engine::source::SourceError;
use nix8s_engine::source::evaluate;
use serde_json::Value;

use super::explain_source_error;
use crate::computer::real_time;
use crate::error::CliError;
use crate::error::ErrorKind;

/// Converts the machine files of a Staged Hive.
pub fn read_hive(directory: &Path) -> Result<Source, CliError> {
    let name = directory.display().to_string();
    let json = evaluate_json(&name, &nix::read_earlier(Earlier::Directory(&name)))?;
    let json =
        nix::make_paths_relative(&json, &directory.parent().unwrap_or(directory).display().to_string());
    Ok(build_source(&name, convert(Design::Hive, &name, &json)?))
}

fn evaluate_json(name: &str, command: &Command) -> Result<String, CliError> {
    real_time::block_on(evaluate::evaluate(command, &real_time::open_local_exec()))?
        .map_err(|source| explain_source_error(SourceError::Flake { name: name.to_owned(), source }))
}

fn convert(design: Design, name: &str, json: &str) -> Result<Imported, CliError> {
    import::import(design, name, json.as_bytes()).map_err(|problems| {
        CliError::new(ErrorKind::Configuration, format!("could not read {name}"))
            .with_output(problems.into_iter().map(|problem| problem.message).collect())
    })
}

/// Validation reports missing values itself, unless a fragment supplies them.
fn build_source(name: &str, Imported { document, notes, .. }: Imported) -> Source {
    let notes = notes.into_iter().filter(|note| !matches!(note.why, Why::Added | Why::Missing));
    let at = At::Derived(notes.map(|note| [note.path, note.message, note.help]).collect());
    Source { name: name.to_owned(), at, bytes: document.to_string().into_bytes() }
}
