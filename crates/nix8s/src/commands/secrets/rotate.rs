//! `nix8s secrets rotate`: generates new values for secrets.

use std::collections::BTreeSet;
use std::sync::Arc;

use nix8s_core::model::Cluster;
use nix8s_core::secret::Secret;
use nix8s_core::secret::rotation_plan;
use nix8s_core::secret::store::Unchanged;

use super::Of;
use super::as_text;
use super::chosen;
use super::forgotten;
use super::names;
use crate::context::Cx;
use crate::context::environment;
use crate::context::project;
use crate::context::vault;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::json::secrets::SecretsRotateOutput;
use crate::output::Format;
use crate::report::json::VERSION;
use crate::report::words::sentence_list;

const EXAMPLES: &str = "\
Examples:
  nix8s secrets rotate --only agent-token    a new value, and the next step
  nix8s secrets deliver                      delivers it to the machines
  nix8s secrets rotate --only agent-token --delivered
                                             you delivered it yourself

The previous value is kept until the new one is delivered, because machines may still use it.";

/// Generate new values for secrets, and show how to deliver them
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES, group = clap::ArgGroup::new("which").required(true).args(["only", "all"]))]
pub struct RotateArgs {
    #[command(flatten)]
    of: Of,
    /// This one: token, agent-token, deploy-key or host-key/MACHINE; may be repeated
    #[arg(long, value_name = "NAME")]
    only: Vec<Secret>,
    /// All of them
    #[arg(long)]
    all: bool,
    /// The machines have the new value: delete the previous one
    #[arg(long)]
    delivered: bool,
}

/// Gives secrets new values.
pub fn run(cx: &Cx<'_>, args: &RotateArgs) -> Result<Exit, CliError> {
    let RotateArgs { of, delivered, .. } = args;
    let cluster = project::select_cluster(&project::load_fleet(cx)?, of.cluster.as_deref())?;
    let chosen = if cx.global.simulate {
        rotate_simulated(cx, &cluster, args)?
    } else {
        rotate_in_file(cx, &cluster, args)?
    };
    match (cx.out.format, delivered) {
        (Format::Json, _) => {
            let follows = if *delivered { Vec::new() } else { rotation_plan::follows(&cluster, &chosen) };
            cx.out.json(&SecretsRotateOutput {
                version: VERSION,
                file: &cluster.secrets.file,
                delivered: *delivered,
                secrets: names(&chosen),
                follows: &follows,
            });
        }
        (Format::Text, true) => {
            cx.out.data(&forgotten(&chosen));
        }
        (Format::Text, false) => {
            let has = match chosen.len() {
                1 => "has a new value; the previous one is kept until it is delivered",
                _ => "have new values; the previous ones are kept until they are delivered",
            };
            cx.out.data(&format!(
                "{} {has}. What `nix8s secrets deliver` does:\n{}",
                sentence_list(&names(&chosen)),
                as_text(&rotation_plan::follows(&cluster, &chosen)),
            ));
        }
    }
    Ok(Exit::Done)
}

fn rotate_in_file(
    cx: &Cx<'_>,
    cluster: &Arc<Cluster>,
    args: &RotateArgs,
) -> Result<BTreeSet<Secret>, CliError> {
    let RotateArgs { only, delivered, .. } = args;
    let vault = vault::open_vault(cx, cluster)?;
    if vault.is_read_only() {
        return Err(vault.explain_read_only());
    }
    let lock = vault.lock()?;
    let held = vault.read()?;
    let chosen = chosen(only, &held.all())?;
    if let Some(fixed) = chosen.iter().find(|secret| held.fixed.contains_key(*secret)) {
        let message = format!("{fixed} is set in the configuration, which nix8s does not change");
        return Err(
            CliError::new(ErrorKind::Secrets, message).hint("Remove it there, and nix8s generates one.")
        );
    }
    let mut kept = held.kept.clone();
    for secret in &chosen {
        let changed = if *delivered {
            kept.delivered(secret)
        } else {
            kept.rotate(secret, vault::generate_secret(secret)?, vault::read_clock())
        };
        changed.map_err(|why| refused(secret, why))?;
    }
    kept.keep_tokens_of(&held.kept, vault::read_clock());
    vault.write(&kept, &lock)?;
    Ok(chosen)
}

fn rotate_simulated(
    cx: &Cx<'_>,
    cluster: &Arc<Cluster>,
    args: &RotateArgs,
) -> Result<BTreeSet<Secret>, CliError> {
    let rotate = |world: &mut nix8s_sim::world::World| {
        // A refusal for one secret must leave the other secrets unchanged.
        let mut changed = world.clone();
        let chosen = chosen(&args.only, &nix8s_sim::supplies::read_secrets(world))?;
        for secret in &chosen {
            let result = if args.delivered {
                changed.forget_previous_value(secret)
            } else {
                changed.rotate_secret(secret)
            };
            result.map_err(|why| refused(secret, why))?;
        }
        *world = changed;
        Ok(chosen)
    };
    environment::change_environment(cx, cluster, "secrets rotate", async |environment| {
        environment.alter_simulation(rotate).expect("--simulate opens a simulation")
    })
}

fn refused(secret: &Secret, why: Unchanged) -> CliError {
    let error = CliError::new(ErrorKind::Secrets, format!("{secret} {why}"));
    match why {
        Unchanged::Missing => error.hint("`nix8s secrets generate` creates it."),
        Unchanged::NotDelivered => error.hint(format!(
            "`nix8s secrets deliver` delivers it; if you delivered it yourself, run `nix8s secrets rotate \
             --only {secret} --delivered`."
        )),
        Unchanged::NothingBefore => error,
    }
}
