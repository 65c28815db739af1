//! `nix8s reset`: moves the recorded state of a cluster aside.

use clap_complete::engine::ArgValueCandidates;
use nix8s_core::model::ClusterName;
use nix8s_engine::state::dir::StateDir;

use crate::context::Cx;
use crate::context::complete;
use crate::context::known_clusters;
use crate::context::state_dir;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::json::clusters::ResetOutput;
use crate::operations::reset::LocalState;
use crate::operations::reset::inspect_local_state;
use crate::operations::reset::move_state_aside;
use crate::output::Format;
use crate::report::json::VERSION;

const EXAMPLES: &str = "\
Examples:
  nix8s reset prod                   only show what would be moved; exits with 4
  nix8s reset prod --confirm prod    move the state aside
  nix8s reset prod --confirm prod --simulate --machines
                                     also delete the simulated machines

The machines are not touched, and the next `apply` adopts the machines that it finds. The cluster's state directory is only renamed, so you \
can move it back. To remove the cluster itself: `nix8s destroy`.";

/// Forget a cluster on this computer: move its recorded state aside; the cluster keeps running
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct ResetArgs {
    /// The cluster
    #[arg(add = ArgValueCandidates::new(complete::list_recorded_clusters))]
    cluster: String,
    /// Confirm with the cluster's name; without this flag, the command only shows what it would do
    #[arg(long, value_name = "NAME")]
    confirm: Option<String>,
    /// Also delete simulated machines
    #[arg(long)]
    machines: bool,
}

/// Moves the local state of a cluster aside.
pub fn run(cx: &Cx<'_>, args: &ResetArgs) -> Result<Exit, CliError> {
    let ResetArgs { cluster, confirm, machines } = args;
    if *machines && !cx.global.simulate {
        return Err(CliError::new(ErrorKind::Usage, "--machines needs --simulate")
            .hint("To erase a real machine, run `nix8s node reinstall`."));
    }
    let found = known_clusters::open_clusters(cx, Some(cluster))?.remove(0);
    let name = found.name.clone();
    known_clusters::ensure_owned_by_project(cx, known_clusters::try_load_fleet(cx).as_ref(), &found)?;
    let there = inspect_local_state(&found.state)?;
    if there.files.is_empty() {
        return Err(CliError::new(ErrorKind::NotKnownYet, format!("this computer has no state of {name}")));
    }
    if confirm.as_deref() != Some(name.as_str()) {
        return Err(explain_missing_confirmation(&name, &there, confirm.as_deref()));
    }
    let state = state_dir::open_locked(cx, &name, "reset")?;
    let memory = inspect_local_state(&state)?;
    let directory = move_state_aside(&state, &memory, *machines)?;
    if *machines && cx.out.format == Format::Text {
        cx.out.print_data(&format!(
            "{name} and its simulated machines were reset. The state was moved to {}\n",
            directory.display()
        ));
        return Ok(Exit::Done);
    }
    print_result(cx, &name, &memory, &state, &directory);
    Ok(Exit::Done)
}

fn explain_missing_confirmation(name: &ClusterName, memory: &LocalState, confirm: Option<&str>) -> CliError {
    let why = match confirm {
        Some(other) => format!("{name} was not reset: --confirm must be {name}, but is {other:?}"),
        None => format!("{name} was not reset: add --confirm {name}"),
    };
    let heading = std::iter::once("A reset would move this state aside:".to_owned());
    let about = memory.about.iter().map(|line| format!("  {line}"));
    CliError::new(ErrorKind::NotApproved, why).with_output(heading.chain(about).collect()).hint(format!(
        "The cluster keeps running: only this computer forgets it. To remove the cluster itself: `nix8s \
             destroy {name}`."
    ))
}

fn print_result(
    cx: &Cx<'_>,
    name: &ClusterName,
    memory: &LocalState,
    state: &StateDir,
    directory: &std::path::Path,
) {
    if cx.out.format == Format::Json {
        let contexts: Vec<_> = memory.merged.iter().map(|merged| merged.path.as_path()).collect();
        cx.out.print_json(&ResetOutput {
            version: VERSION,
            cluster: name,
            directory,
            files: &memory.files,
            contexts,
        });
        return;
    }
    cx.out.print_data(&format!(
        "{name} was reset on this computer. The state was moved to {}\n",
        directory.display()
    ));
    for line in &memory.about {
        cx.out.print_data(&format!("  {line}\n"));
    }
    cx.out.print_message(&format!(
        "To undo the reset, run this before any other command on {name}: mv {}/* {}/",
        directory.display(),
        state.root().display()
    ));
    for (number, merged) in memory.merged.iter().enumerate() {
        cx.out.print_message(&format!("Then move users-kubeconfig-{number} to {}", merged.path.display()));
    }
    cx.out.print_message(&format!(
        "The cluster keeps running: the next `nix8s apply` adopts its machines, and erases no machine without \
         `--erase NODE`. To remove the cluster itself: `nix8s destroy {name}`."
    ));
}
