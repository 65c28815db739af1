//! `nix8s state clean`: deletes the caches.

use std::fs;

use nix8s_engine::state::file;
use nix8s_engine::state::layout;

use crate::context::Cx;
use crate::context::access;
use crate::context::known_clusters;
use crate::context::sources;
use crate::context::systems::explain_file_error;
use crate::context::systems::generated::delete_unused_flakes;
use crate::error::CliError;
use crate::error::Exit;
use crate::operations::objects::locate_chart_cache;

/// Delete all caches: evaluated systems, downloaded charts and unused flakes
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  nix8s state clean\n\nWithout internet access, run `nix8s bundle load` afterwards to get the charts back."
)]
pub struct CleanArgs {}

/// Deletes the caches of all clusters. A running command keeps its flake.
pub fn run(cx: &Cx<'_>) -> Result<Exit, CliError> {
    access::refuse_simulated(cx, "state clean")?;
    let clusters = known_clusters::open_clusters(cx, None)?;
    let mut caches = vec![locate_chart_cache(cx)?];
    caches.extend(
        sources::find_project_directory(cx)?
            .canonicalize()
            .ok()
            .and_then(|project| sources::derived::locate_cache(&project)),
    );
    // Other directories next to the state may belong to the user.
    for cluster in clusters.iter().filter(|cluster| {
        [layout::KIND, layout::EVALUATED].iter().any(|name| cluster.state.root().join(name).is_file())
    }) {
        // A running service may be of an earlier release.
        let names = [layout::EVALUATED, layout::EVALUATIONS, layout::FLAKES]
            .into_iter()
            .chain((!cluster.is_locked()).then_some(layout::FLAKE));
        caches.extend(names.map(|name| cluster.state.root().join(name)));
    }
    for path in caches.iter().filter(|path| path.exists()) {
        let deleted = match path.is_dir() {
            true if path.ends_with(layout::FLAKES) => {
                file::lock_directory(path).and_then(|_lock| delete_unused_flakes(path))
            }
            true => fs::remove_dir_all(path),
            false => fs::remove_file(path),
        };
        deleted.map_err(|error| explain_file_error(format!("could not delete {}", path.display()), error))?;
    }
    cx.out.print_message("Deleted the caches.");
    Ok(Exit::Done)
}
