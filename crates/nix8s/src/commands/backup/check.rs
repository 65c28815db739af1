//! `nix8s backup check`: restores the newest backup into a temporary directory, to show that it is usable.

use nix8s_core::secret::backup::BackupCheck;

use super::ClusterArgument;
use crate::backups;
use crate::cluster::OpenCluster;
use crate::context::Cx;
use crate::error::CliError;
use crate::error::Exit;
use crate::json::backups::BackupCheckOutput;
use crate::output::Format;
use crate::report::json::VERSION;

const EXAMPLES: &str = "\
Examples:
  nix8s backup check                    check the newest backup
  nix8s backup check prod --from FILE

nix8s reads the whole backup, restores it into a temporary directory on a control plane, and counts the etcd keys. The cluster is not affected.";

/// Check that a backup can be restored
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct CheckArgs {
    #[command(flatten)]
    of: ClusterArgument,
    /// The backup: a file, a name from `backup list`, or `newest`
    #[arg(long, value_name = "BACKUP", default_value = "newest")]
    from: String,
}

/// Checks a backup.
pub fn run(cx: &Cx<'_>, args: &CheckArgs) -> Result<Exit, CliError> {
    let CheckArgs { of, from } = args;
    let cluster = of.select_cluster(cx)?;
    OpenCluster::open(cx, &cluster)?.import_latest_record()?;
    let BackupCheck { at, name, keys } = backups::check_backup(cx, &cluster, from)?;
    match cx.out.format {
        Format::Json => cx.out.print_json(&BackupCheckOutput { version: VERSION, name: &name, keys, at }),
        Format::Text => cx.out.print_data(&format!("{name} can be restored: {keys} keys\n")),
    }
    Ok(Exit::Done)
}
