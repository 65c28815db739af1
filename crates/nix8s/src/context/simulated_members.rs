//! Machines that were added in a simulation. Their files stay with the simulation, so practising never changes the real configuration.

use std::path::Path;
use std::path::PathBuf;

use nix8s_core::config::input::DocumentPart;
use nix8s_core::config::input::Source;
use nix8s_core::config::input::load_written_document;
use nix8s_engine::state::dir::StateKind;
use nix8s_engine::state::layout::SIMULATED_MEMBERS;

use crate::context::Cx;
use crate::context::state_dir;
use crate::error::CliError;
use crate::error::ErrorKind;

/// Adds the machines that were approved in a simulation, for the clusters that are still configured.
pub fn add_simulated_members(cx: &Cx<'_>, mut sources: Vec<Source>) -> Result<Vec<Source>, CliError> {
    if !cx.global.simulate {
        return Ok(sources);
    }
    let Ok(base) = state_dir::find_state_base(cx.global) else { return Ok(sources) };
    // Parsing a large configuration once more is slow, and most simulations have no such machine.
    if !list_directory(&base).iter().any(|state| state.join(SIMULATED_MEMBERS).is_dir()) {
        return Ok(sources);
    }
    let document = load_written_document(&sources).0.map(|written| written.document).unwrap_or_default();
    let clusters =
        document["clusters"].as_object().into_iter().flatten().filter_map(|(name, _)| name.parse().ok());
    let directories = clusters
        .map(|cluster| base.join(StateKind::Simulated.directory_name(&cluster)).join(SIMULATED_MEMBERS));
    for path in directories
        .flat_map(|directory| list_directory(&directory))
        .filter(|path| path.extension().is_some_and(|end| end == "yaml"))
    {
        let name = path.display().to_string();
        let bytes = std::fs::read(&path).map_err(|error| {
            CliError::new(ErrorKind::File, format!("could not read {name}")).because(error)
        })?;
        sources.push(Source { name, at: DocumentPart::Document, bytes });
    }
    Ok(sources)
}

fn list_directory(directory: &Path) -> Vec<PathBuf> {
    let mut paths: Vec<PathBuf> =
        std::fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path()).collect();
    paths.sort();
    paths
}
