//! `nix8s update`: updates the locked flake inputs of a YAML project.

use clap::Args;
use nix8s_core::config::project_flake::LOCK_FILE;

use crate::context::Cx;
use crate::context::systems::generated;
use crate::error::CliError;
use crate::error::Exit;
use crate::operations::update::update_lock;

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  nix8s update
  git diff nix8s.lock")]
pub struct UpdateArgs {}

/// Updates the inputs.
pub fn run(cx: &Cx<'_>, _: &UpdateArgs) -> Result<Exit, CliError> {
    crate::context::access::refuse_simulated(cx, "update")?;
    let (before, text) = update_lock(cx)?;
    cx.out.print_message(&match before {
        Some(before) if before == text => {
            format!("{LOCK_FILE} is up to date: {}.", generated::describe_lock(&text))
        }
        Some(before) => {
            let (had, has) = (generated::describe_lock(&before), generated::describe_lock(&text));
            format!("{LOCK_FILE} had {had}.\nThe file now has {has}. Run `nix8s plan` to see the resulting changes.")
        }
        None => format!("Wrote {LOCK_FILE}: {}.", generated::describe_lock(&text)),
    });
    Ok(Exit::Done)
}
