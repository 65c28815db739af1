//! `nix8s secrets`: manages the secrets of a cluster.

mod check;
mod deliver;
mod edit;
mod files;
mod first_boot;
mod generate;
mod logins;
mod rotate;
mod settled;
mod show;
mod user;

use std::collections::BTreeSet;
use std::io::IsTerminal;
use std::sync::Arc;

use clap_complete::engine::ArgValueCandidates;
use nix8s_core::model::Cluster;
use nix8s_core::secret::Secret;
use nix8s_core::secret::rotation_plan::Follow;

use crate::context::Cx;
use crate::context::complete;
use crate::context::project;
use crate::context::vault;
use crate::context::vault::Vault;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::output::Format;
use crate::report::words::format_sentence_list;

const EXAMPLES: &str = "\
Examples:
  nix8s secrets generate             create missing secrets
  nix8s secrets check                list existing and missing secrets
  nix8s secrets show --public        print the public keys";

/// Manage a cluster's secrets: tokens, the deploy key, host keys and your own secrets
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct SecretsArgs {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, clap::Subcommand)]
enum Verb {
    Generate(generate::GenerateArgs),
    Check(check::CheckArgs),
    Show(show::ShowArgs),
    /// Store a secret of your own, for `${secret:NAME}` in the configuration
    #[command(after_help = user::EXAMPLES)]
    Set(user::NameArgs),
    /// Remove a secret of your own
    #[command(after_help = user::EXAMPLES)]
    Remove(user::NameArgs),
    Edit(edit::EditArgs),
    Rotate(rotate::RotateArgs),
    Deliver(deliver::DeliverArgs),
    #[command(hide = true)]
    Files(files::FilesArgs),
    #[command(hide = true)]
    FirstBoot(first_boot::FirstBootArgs),
    #[command(hide = true)]
    Logins(logins::LoginsArgs),
    #[command(hide = true)]
    Settled(settled::SettledArgs),
    /// Print your own secrets, as JSON, for another program
    #[command(
        hide = true,
        after_help = "Example:\n  nix8s -o json secrets values prod     read by `nix8s apply`"
    )]
    Values(ClusterArgument),
}

/// Whose secrets.
#[derive(Debug, clap::Args)]
struct ClusterArgument {
    /// The cluster; optional if there is only one cluster
    #[arg(add = ArgValueCandidates::new(complete::list_clusters))]
    cluster: Option<String>,
}

impl ClusterArgument {
    fn open_vault(&self, cx: &Cx<'_>) -> Result<(Arc<Cluster>, Vault), CliError> {
        let cluster = project::select_cluster(&project::load_fleet(cx)?, self.cluster.as_deref())?;
        let vault = vault::open_vault(cx, &cluster)?;
        Ok((cluster, vault))
    }
}

/// Runs a subcommand of `nix8s secrets`.
pub fn run(cx: &Cx<'_>, args: &SecretsArgs) -> Result<Exit, CliError> {
    let SecretsArgs { verb } = args;
    match verb {
        Verb::Generate(args) => generate::run(cx, args),
        Verb::Check(args) => check::run(cx, args),
        Verb::Show(args) => show::run(cx, args),
        Verb::Set(args) => user::set_secret(cx, args),
        Verb::Remove(args) => user::remove_secret(cx, args),
        Verb::Values(of) => user::print_values(cx, of),
        Verb::Edit(args) => edit::run(cx, args),
        Verb::Rotate(args) => rotate::run(cx, args),
        Verb::Deliver(args) => deliver::run(cx, args),
        Verb::Files(args) => files::run(cx, args),
        Verb::FirstBoot(args) => first_boot::run(cx, args),
        Verb::Logins(args) => logins::run(cx, args),
        Verb::Settled(args) => settled::run(cx, args),
    }
}

/// The purpose of a former server token.
const FOR_SNAPSHOTS: &str = "needed to restore snapshots from before the rotation";

/// The display names of secrets.
fn list_secret_names<'a>(secrets: impl IntoIterator<Item = &'a Secret>) -> Vec<String> {
    secrets.into_iter().map(ToString::to_string).collect()
}

/// A message about previous values that were deleted, because all machines have the new ones.
fn describe_deleted_values(come: &BTreeSet<Secret>) -> String {
    if come.is_empty() {
        return String::new();
    }
    let mut text =
        format!("Deleted the previous value of {}.\n", format_sentence_list(&list_secret_names(come)));
    if come.contains(&Secret::Token) {
        text.push_str("The former token stays in the file, for older snapshots.\n");
    }
    text
}

/// Formats the next steps of a rotation, one line each.
fn format_next_steps(follows: &[Follow]) -> String {
    let line = |follow: &Follow| {
        let machines: Vec<String> = follow.machines.iter().map(ToString::to_string).collect();
        format!("  {}: {}\n", format_sentence_list(&machines), follow.does)
    };
    follows.iter().map(line).collect()
}

/// Fails unless the output is JSON and does not go to a terminal: the secret values in it are for programs.
fn ensure_json_pipe(cx: &Cx<'_>, verb: &str) -> Result<(), CliError> {
    if cx.out.format == Format::Json && !std::io::stdout().is_terminal() {
        return Ok(());
    }
    let message = format!("`secrets {verb}` is an internal command that needs `-o json` and a pipe");
    Err(CliError::new(ErrorKind::Usage, message).hint("To see the values: `nix8s secrets show --reveal`."))
}
