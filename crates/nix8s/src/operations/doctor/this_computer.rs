//! Facts about this computer that depend on its files: the state directory, other directories, and the flake with the systems.

use std::path::Path;
use std::path::PathBuf;

use nix8s_core::doctor::StateSeen;
use nix8s_core::doctor::list_needed_programs;
use nix8s_core::model::Cluster;
use nix8s_core::tool::nix;
use nix8s_core::tool::nix::DownloadFailure;
use nix8s_engine::doctor::LocalFacts;
use nix8s_engine::port::Exec;
use nix8s_engine::state::dir::StateDir;
use nix8s_engine::state::layout;
use nix8s_engine::state::lock;

use crate::computer::real_time;
use crate::context::Cx;
use crate::context::sources;
use crate::context::systems;
use crate::error::CliError;

/// Collects the facts about this computer for `nix8s doctor`.
pub fn inspect_this_computer(
    cx: &Cx<'_>,
    cluster: &Cluster,
    state: &StateDir,
    unreadable: Option<String>,
) -> Result<LocalFacts, CliError> {
    let directory = sources::find_project_directory(cx)?;
    let in_git = directory.ancestors().any(|directory| directory.join(".git").exists());
    let simulated = cx.global.simulate;
    let directories = if simulated { vec!["/nix".to_owned()] } else { list_work_directories(state.root()) };
    Ok(LocalFacts {
        programs: list_needed_programs(cluster, in_git),
        node_programs: if simulated { None } else { Some(systems::find_node_programs()?.describe()) },
        nixpkgs: systems::is_flake_generated(cx, cluster).then(|| cluster.nixpkgs.clone()),
        download_failure: if simulated { None } else { try_download(cx, cluster) },
        state: StateSeen {
            path: state.root().display().to_string(),
            unwritable: find_write_obstacle(state.root()),
            unreadable,
            held_by: lock::describe_current_holder(&state.root().join(layout::LOCK)).ok().flatten(),
        },
        directories,
    })
}

/// Lets Nix fetch nixpkgs, and returns the failure if the download fails. Other failures are left to the check for required
/// programs and to `validate --full`.
fn try_download(cx: &Cx<'_>, cluster: &Cluster) -> Option<DownloadFailure> {
    if cluster.machines.values().all(|machine| machine.skip) {
        return None;
    }
    let flake = systems::open_flake(cx, cluster, systems::Purpose::Check).ok()?;
    let output = real_time::block_on(real_time::open_local_exec().run(&nix::list_clusters(&flake.reference)))
        .ok()?
        .ok()?;
    nix::explain_download_failure(&output.stderr)
}

/// The directory, or its nearest parent that exists.
fn find_existing_ancestor(path: &Path) -> PathBuf {
    path.ancestors().find(|path| path.exists()).unwrap_or(Path::new("/")).to_owned()
}

fn list_work_directories(state: &Path) -> Vec<String> {
    let nix = Some(PathBuf::from("/nix")).filter(|nix| nix.is_dir());
    let all =
        [nix, Some(find_existing_ancestor(state)), Some(std::env::temp_dir()).filter(|temp| temp.is_dir())];
    let mut directories: Vec<String> =
        all.into_iter().flatten().map(|path| path.display().to_string()).collect();
    directories.dedup();
    directories
}

/// Why the directory is not writable, as far as that can be determined without writing.
fn find_write_obstacle(state: &Path) -> Option<String> {
    let access = rustix::fs::Access::WRITE_OK | rustix::fs::Access::EXEC_OK;
    let tried = rustix::fs::access(find_existing_ancestor(state), access);
    tried.err().map(|error| std::io::Error::from(error).to_string())
}
