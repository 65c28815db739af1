//! `nix8s backup check`: restores the newest backup into a temporary directory, to show that it is usable.

use jiff::Timestamp;
use nix8s_core::backup::BackupCheck;
use nix8s_core::backup::with_checked;
use nix8s_core::tool::backup::ARCHIVE;
use nix8s_core::tool::backup::check;
use serde_json::Value;
use serde_json::json;

use super::Of;
use super::find;
use super::record;
use crate::computer::askpass;
use crate::computer::real_time;
use crate::context::Cx;
use crate::context::access::run_for_output;
use crate::context::environment;
use crate::context::project;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::output::Format;

const EXAMPLES: &str = "\
Examples:
  nix8s backup check                    the newest
  nix8s backup check prod --from FILE

The backup is read completely and restored into a temporary directory on a control plane, where etcd's own tool counts its keys. The cluster is not affected.";

/// Check that a backup can be restored
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct CheckArgs {
    #[command(flatten)]
    of: Of,
    /// A file, a name from `backup list`, or `newest`
    #[arg(long, value_name = "BACKUP", default_value = "newest")]
    from: String,
}

/// Checks a backup.
pub fn run(cx: &Cx<'_>, args: &CheckArgs) -> Result<Exit, CliError> {
    let CheckArgs { of, from } = args;
    let cluster = project::select_cluster(&project::load_fleet(cx)?, of.cluster.as_deref())?;
    let opened = find::open(cx, &cluster, from, record::last(cx, &cluster)?.as_ref())?;
    let (plain, digest) = opened.plain()?;
    askpass::ask_sudo_password(cx.global)?;
    let machines = environment::connect_machines(cx, &cluster)?;
    let mut why = Vec::new();
    for machine in cluster.managed_control_planes() {
        let outcome = real_time::block_on(async {
            let sent = machines.send(machine, &plain, &digest, ARCHIVE).await;
            match sent {
                Ok(output) if output.status == 0 => {
                    run_for_output(&machines, &check(machine)).await.map(|(reported, _)| reported)
                }
                Ok(output) => Err(output.stderr),
                Err(error) => Err(error.to_string()),
            }
        })?;
        let reported = match outcome {
            Ok(reported) => reported,
            Err(error) => {
                why.push(format!("{}: {}", machine.name, error.trim()));
                continue;
            }
        };
        let keys =
            serde_json::from_str::<Value>(&reported).ok().and_then(|status| status["totalKey"].as_u64());
        let keys = keys.filter(|keys| *keys > 0).ok_or_else(|| {
            CliError::new(
                ErrorKind::MachineFailed,
                format!("{} contains no keys after a test restore", opened.name),
            )
        })?;
        let checked = BackupCheck { at: Timestamp::now(), name: opened.name, keys };
        match cx.out.format {
            Format::Json => cx
                .out
                .json(&json!({ "version": 1, "name": checked.name, "keys": checked.keys, "at": checked.at })),
            Format::Text => cx.out.data(&format!("{} can be restored: {keys} keys\n", checked.name)),
        }
        let last = with_checked(record::last(cx, &cluster)?, checked);
        last.map_or(Ok(()), |last| record::note(cx, &cluster, &last))?;
        return Ok(Exit::Done);
    }
    let message = format!("{} is complete, but no control plane could test restoring it", opened.name);
    Err(CliError::new(ErrorKind::MachineFailed, message).with_output(why))
}
