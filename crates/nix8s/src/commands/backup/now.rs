//! `nix8s backup now`: makes a backup on a control plane, and copies the backup to every destination.

use nix8s_core::model::Machine;
use nix8s_core::state::roster::Roster;

use super::ClusterArgument;
use crate::backups;
use crate::cluster::OpenCluster;
use crate::context::Cx;
use crate::context::project;
use crate::context::state_dir;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::json::backups::BackupNowOutput;
use crate::operations::refusal::ensure_no_restore_is_unfinished;
use crate::output::Format;
use crate::report::json::VERSION;
use crate::report::words::format_sentence_list;

const EXAMPLES: &str = "\
Examples:
  nix8s backup now
  nix8s backup now prod --from cp2    back up from the control plane cp2

A backup causes no downtime. nix8s verifies the stored backup, and then deletes the oldest backups beyond `backup.keep`.";

/// Make a backup and store it in the configured destinations
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct NowArgs {
    #[command(flatten)]
    of: ClusterArgument,
    /// The control plane to back up from [default: the first control plane with a healthy etcd]
    #[arg(long, value_name = "NODE")]
    from: Option<String>,
}

/// Makes a backup.
pub fn run(cx: &Cx<'_>, args: &NowArgs) -> Result<Exit, CliError> {
    let NowArgs { of, from } = args;
    let fleet = project::load_fleet(cx)?;
    let cluster = project::select_cluster(&fleet, of.cluster.as_deref())?;
    let state = state_dir::open_to_read(cx, &cluster.name)?;
    OpenCluster::new(cx, &cluster, &state).import_latest_record()?;
    let history = state_dir::read_history(&state)?;
    let roster = Roster::from_history(&cluster, &history);
    let named = from.as_deref().map(|name| project::find_machine(&fleet, name)).transpose()?;
    // The backup of a former etcd would become `newest`.
    let is_candidate = |machine: &&Machine| {
        !roster.is_gone(&machine.name)
            && named.as_ref().map_or(!machine.skip, |it| it.machine.name == machine.name)
    };
    let candidates: Vec<&Machine> =
        cluster.control_planes().map(AsRef::as_ref).filter(is_candidate).collect();
    if candidates.is_empty() {
        let message = format!(
            "{} has no such control plane, apart from those that were removed or declared lost",
            cluster.name
        );
        return Err(CliError::new(ErrorKind::Usage, message));
    }
    ensure_no_restore_is_unfinished(cx, &cluster)?;
    let last = backups::create_backup(cx, &cluster, &candidates)?;
    match cx.out.format {
        Format::Json => cx.out.print_json(&BackupNowOutput { version: VERSION, backup: &last }),
        Format::Text => cx.out.print_data(&format!(
            "{} ({}) is stored in {}\n",
            last.name,
            backups::format_size(last.size),
            format_sentence_list(&last.places)
        )),
    }
    Ok(Exit::Done)
}
