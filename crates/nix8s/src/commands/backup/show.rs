//! `nix8s backup show`: shows what is in a backup.

use nix8s_core::config::export::yaml;

use super::ClusterArgument;
use crate::backups;
use crate::context::Cx;
use crate::error::CliError;
use crate::error::Exit;
use crate::json::backups::BackupShowOutput;
use crate::output::Format;
use crate::report::json::VERSION;
use crate::report::status::format_date;

const EXAMPLES: &str = "\
Examples:
  nix8s backup show                     show the newest backup
  nix8s backup show --from FILE -v      also show the backed-up configuration";

/// Show the cluster, time and versions of a backup
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct ShowArgs {
    #[command(flatten)]
    of: ClusterArgument,
    /// The backup: a file, a name from `backup list`, or `newest`
    #[arg(long, value_name = "BACKUP", default_value = "newest")]
    from: String,
}

/// Prints the content of a backup.
pub fn run(cx: &Cx<'_>, args: &ShowArgs) -> Result<Exit, CliError> {
    let ShowArgs { of, from } = args;
    let cluster = of.select_cluster(cx)?;
    let opened = backups::open_backup(cx, &cluster, from, backups::read_last_backup(cx, &cluster)?.as_ref())?;
    let (held, manifest) = (&opened.held, &opened.held.manifest);
    if cx.out.format == Format::Json {
        cx.out.print_json(&BackupShowOutput {
            version: VERSION,
            name: &opened.name,
            manifest,
            etcd_size: held.etcd,
            configuration: &held.configuration,
        });
        return Ok(Exit::Done);
    }
    let etcd = manifest.etcd.as_ref().map(|version| format!("{version}, ")).unwrap_or_default();
    cx.out.print_data(&format!(
        "{}\n  cluster     {} ({})\n  made        {} from {}\n  Kubernetes  {}\n  etcd        {etcd}{}\n",
        opened.name,
        manifest.cluster,
        manifest.distribution,
        format_date(manifest.at),
        manifest.machine,
        manifest.kubernetes,
        backups::format_size(held.etcd),
    ));
    if cx.global.verbose {
        cx.out.print_data(&format!("\n{}", yaml::render(&held.configuration)));
    }
    Ok(Exit::Done)
}
