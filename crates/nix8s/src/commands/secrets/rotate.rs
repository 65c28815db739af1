//! `nix8s secrets rotate`: generates new values for secrets.

use nix8s_core::secret::Secret;
use nix8s_core::secret::rotation_plan;

use super::ClusterArgument;
use super::describe_deleted_values;
use super::format_next_steps;
use super::list_secret_names;
use crate::context::Cx;
use crate::context::project;
use crate::error::CliError;
use crate::error::Exit;
use crate::json::secrets::SecretsRotateOutput;
use crate::operations::secrets::rotate::Rotation;
use crate::operations::secrets::rotate::rotate_secrets;
use crate::output::Format;
use crate::report::json::VERSION;
use crate::report::words::format_sentence_list;

const EXAMPLES: &str = "\
Examples:
  nix8s secrets rotate --only agent-token    generate a new value
  nix8s secrets deliver                      deliver the value to the machines
  nix8s secrets rotate --only agent-token --delivered
                                             after a manual delivery

The previous value is kept until the new value is delivered, because machines may still use the previous value.";

/// Generate new values for secrets, and show how to deliver them
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES, group = clap::ArgGroup::new("which").required(true).args(["only", "all"]))]
pub struct RotateArgs {
    #[command(flatten)]
    of: ClusterArgument,
    /// Rotate this secret: token, agent-token, deploy-key or host-key/MACHINE; may be repeated
    #[arg(long, value_name = "NAME")]
    only: Vec<Secret>,
    /// Rotate all generated secrets
    #[arg(long)]
    all: bool,
    /// Delete the previous value, because you have delivered the new value yourself
    #[arg(long)]
    delivered: bool,
}

/// Gives secrets new values.
pub fn run(cx: &Cx<'_>, args: &RotateArgs) -> Result<Exit, CliError> {
    let RotateArgs { of, only, delivered, .. } = args;
    let cluster = project::select_cluster(&project::load_fleet(cx)?, of.cluster.as_deref())?;
    let chosen = rotate_secrets(cx, &cluster, &Rotation { only, delivered: *delivered })?;
    match (cx.out.format, delivered) {
        (Format::Json, _) => {
            let follows =
                if *delivered { Vec::new() } else { rotation_plan::list_consequences(&cluster, &chosen) };
            cx.out.print_json(&SecretsRotateOutput {
                version: VERSION,
                file: &cluster.secrets.file,
                delivered: *delivered,
                secrets: list_secret_names(&chosen),
                follows: &follows,
            });
        }
        (Format::Text, true) => {
            cx.out.print_data(&describe_deleted_values(&chosen));
        }
        (Format::Text, false) => {
            let has = match chosen.len() {
                1 => "has a new value; the previous value is kept until the new value is delivered",
                _ => "have new values; the previous values are kept until the new values are delivered",
            };
            cx.out.print_data(&format!(
                "{} {has}. `nix8s secrets deliver` will do the following:\n{}",
                format_sentence_list(&list_secret_names(&chosen)),
                format_next_steps(&rotation_plan::list_consequences(&cluster, &chosen)),
            ));
        }
    }
    Ok(Exit::Done)
}
