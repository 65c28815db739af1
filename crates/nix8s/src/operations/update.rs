//! Updates nixpkgs and disko in the lock file of a YAML project.

use std::fs;

use nix8s_core::project_flake::LOCK_FILE;
use nix8s_core::tool::nix;

use crate::computer::nix_failure;
use crate::computer::user_file;
use crate::context::Cx;
use crate::context::project;
use crate::context::state_dir;
use crate::context::systems;
use crate::error::CliError;
use crate::error::ErrorKind;

/// Updates nix8s.lock. Returns its previous content, if it existed, and its new content.
pub fn update_lock(cx: &Cx<'_>) -> Result<(Option<String>, String), CliError> {
    if let Some(directory) = systems::find_user_flake(cx)? {
        let message = format!("the systems are in your own flake, {}", directory.display());
        return Err(CliError::new(ErrorKind::Usage, message)
            .hint("To update the flake's inputs, run `nix flake update`."));
    }
    let fleet = project::load_fleet(cx)?;
    let Some(cluster) = fleet.clusters.values().find(|cluster| cluster.systems_from.is_none()) else {
        return Err(CliError::new(
            ErrorKind::Configuration,
            "nix8s does not generate the systems of any configured cluster",
        ));
    };
    nix_failure::ensure_version(nix::OLDEST_SUPPORTED)?;
    let project = systems::require_project_directory(cx)?;
    let dir = systems::locate_generated_flake(cx, &cluster.name)?;
    let history = state_dir::read_history(&*state_dir::open_to_read(cx, &cluster.name)?)?;
    systems::write_flake(cx, cluster, &history, &project, &dir)?;
    let lock = project.join(LOCK_FILE);
    let before = fs::read_to_string(&lock).ok();
    systems::run_nix(
        &nix::update_inputs(&nix::format_directory_url(&dir.display().to_string())),
        "could not look up newer inputs",
    )?;
    let made = dir.join("flake.lock");
    let text = fs::read_to_string(&made)
        .map_err(|error| systems::explain_file_error(format!("could not read {}", made.display()), error))?;
    user_file::replace_file(&lock, text.as_bytes())?;
    Ok((before, text))
}
