//! `nix8s backup list`: shows the backups in all destinations.

use nix8s_core::secret::backup::BackupCheck;
use nix8s_core::secret::backup::is_in_future;
use nix8s_core::value::format_age;

use super::ClusterArgument;
use crate::backups;
use crate::context::Cx;
use crate::context::project;
use crate::error::CliError;
use crate::error::Exit;
use crate::json::backups::BackupListOutput;
use crate::json::backups::ListedBackup;
use crate::output::Format;
use crate::report::failure;
use crate::report::json::VERSION;
use crate::report::table;
use crate::report::table::Cell;

const EXAMPLES: &str = "\
Examples:
  nix8s backup list
  nix8s backup list prod -o json";

/// List the backups of a cluster, newest first
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct ListArgs {
    #[command(flatten)]
    of: ClusterArgument,
}

/// Lists the backups.
pub fn run(cx: &Cx<'_>, args: &ListArgs) -> Result<Exit, CliError> {
    let cluster = project::select_cluster(&project::load_fleet(cx)?, args.of.cluster.as_deref())?;
    let (all, mut errors) = backups::list_backups(cx, &cluster)?;
    let now = backups::read_clock(cx, &cluster)?;
    let checked = backups::read_last_backup(cx, &cluster)?.and_then(|last| last.checked);
    match cx.out.format {
        Format::Json => {
            let backups: Vec<_> = all
                .iter()
                .map(|one| ListedBackup { name: &one.name, at: one.at, size: one.size, places: &one.places })
                .collect();
            cx.out.print_json(&BackupListOutput {
                version: VERSION,
                cluster: &cluster.name,
                backups,
                checked,
            });
        }
        Format::Text if all.is_empty() && !errors.is_empty() => {}
        Format::Text if all.is_empty() => {
            cx.out.print_message(&format!(
                "There is no backup of {0}. To make a backup, run `nix8s backup now {0}`.",
                cluster.name
            ));
        }
        Format::Text => {
            let row = |one: &backups::FoundBackup| {
                let age =
                    if is_in_future(one.at, now) { "future".to_owned() } else { format_age(now, one.at) };
                let texts = [&one.name, &age, &backups::format_size(one.size), &one.places.join(", ")];
                texts.map(|text| Cell::new(text.as_str())).into()
            };
            let rows: Vec<_> = all.iter().map(row).collect();
            let lines = table::render(&["BACKUP", "AGE", "SIZE", "WHERE"], &rows, "", cx.out.paint);
            let checked = match checked {
                Some(BackupCheck { at, name, .. }) => {
                    format!("last successful check: {} ago ({name})", format_age(now, at))
                }
                None => format!(
                    "no backup has been checked from this computer yet: run `nix8s backup check {}`",
                    cluster.name
                ),
            };
            cx.out.print_data(&format!("{}\n\n{checked}\n", lines.join("\n")));
        }
    }
    backups::warn_about_future_dates(
        cx,
        all.iter().filter(|one| is_in_future(one.at, now)).map(|one| one.name.as_str()),
    );
    let Some(last) = errors.pop() else { return Ok(Exit::Done) };
    errors.iter().for_each(|error| failure::print_error(cx.out, error));
    Err(last)
}
