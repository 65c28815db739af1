//! `nix8s update`: newer inputs for the systems of a project in YAML.

use std::fs;

use clap::Args;
use nix8s_core::project_flake::LOCK;
use nix8s_core::tool::nix;

use crate::computer::nix_failure;
use crate::computer::user_file;
use crate::context::Cx;
use crate::context::project;
use crate::context::state_dir;
use crate::context::systems;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  nix8s update
  git diff nix8s.lock")]
pub struct UpdateArgs {}

/// Updates the inputs.
pub fn run(cx: &Cx<'_>, _: &UpdateArgs) -> Result<Exit, CliError> {
    let unfound =
        |error| systems::explain_file_error("could not find the directory of the configuration", error);
    if let Some(directory) = systems::find_user_flake(cx).map_err(unfound)? {
        let message = format!("the systems are in your own flake, {}", directory.display());
        return Err(CliError::new(ErrorKind::Usage, message).hint("`nix flake update` updates its inputs."));
    }
    let fleet = project::load_fleet(cx)?;
    let Some(cluster) = fleet.clusters.values().next() else {
        return Err(CliError::new(ErrorKind::Configuration, "the configuration has no clusters"));
    };
    nix_failure::ensure_version(nix::OLDEST_SUPPORTED)?;
    let project = systems::require_project_directory(cx)?;
    let dir = systems::locate_generated_flake(cx, &cluster.name)?;
    let history = state_dir::read_history(&*state_dir::open_to_read(cx, &cluster.name)?)?;
    systems::write_flake(cx, cluster, &history, &project, &dir)?;
    let lock = project.join(LOCK);
    let before = fs::read_to_string(&lock).ok();
    systems::run_nix(
        &nix::update(&nix::directory(&dir.display().to_string())),
        "could not look up newer inputs",
    )?;
    let made = dir.join("flake.lock");
    let text = fs::read_to_string(&made)
        .map_err(|error| systems::explain_file_error(format!("could not read {}", made.display()), error))?;
    user_file::replace_file(&lock, text.as_bytes())?;
    cx.out.say(&match before {
        Some(before) if before == text => format!("{LOCK} is up to date: {}.", systems::describe_lock(&text)),
        Some(before) => {
            let (had, has) = (systems::describe_lock(&before), systems::describe_lock(&text));
            format!("{LOCK} had {had}.\nIt now has {has}. `nix8s plan` shows what that changes.")
        }
        None => format!("Wrote {LOCK}: {}.", systems::describe_lock(&text)),
    });
    Ok(Exit::Done)
}
