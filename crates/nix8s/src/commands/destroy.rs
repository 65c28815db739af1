//! `nix8s destroy`: removes Kubernetes from all machines of a cluster.

use clap_complete::engine::ArgValueCandidates;
use nix8s_core::model::Cluster;
use nix8s_core::model::MachineName;
use nix8s_core::model::TerraformFiles;
use nix8s_core::planner::plan::Wait;
use nix8s_engine::ending::Ending;
use nix8s_engine::state::created;
use nix8s_engine::state::dir::StateDir;
use nix8s_engine::state::layout;

use crate::cluster::OpenCluster;
use crate::context::Cx;
use crate::context::complete;
use crate::context::confirmation;
use crate::context::confirmation::Approver;
use crate::context::state_dir;
use crate::context::unconfigured;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::operations::apply;
use crate::operations::destroy::describe_destruction;
use crate::operations::destroy::destroy_cluster;
use crate::operations::reset;
use crate::output::Format;
use crate::report::json::Message;
use crate::report::json::VERSION;
use crate::report::names::pluralise;
use crate::report::waits;

const EXAMPLES: &str = "\
Examples:
  nix8s destroy dev                  show the plan, and ask for confirmation
  nix8s destroy dev --confirm dev    skip the prompt
  nix8s destroy dev --simulate       destroy the simulated cluster

Kubernetes and its state are removed from every machine of this cluster: workers first, control planes last. NixOS and \
data disks are not touched. This also works after the cluster was removed from the configuration. Unreachable machines are \
listed; run the command again to continue.";

/// Destroy a cluster: remove Kubernetes from all its machines
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct DestroyArgs {
    /// The cluster
    #[arg(add = ArgValueCandidates::new(complete::list_recorded_clusters))]
    cluster: String,
    /// Confirm with the cluster's name instead of answering the prompt
    #[arg(long, value_name = "NAME")]
    confirm: Option<String>,
}

/// Asks for confirmation, destroys the cluster, and moves its state aside.
pub fn run(cx: &Cx<'_>, args: &DestroyArgs) -> Result<Exit, CliError> {
    let DestroyArgs { cluster, confirm } = args;
    let cluster = unconfigured::find_configured_or_recorded(cx, cluster)?;
    let name = &cluster.name;
    let known = state_dir::open_to_read(cx, name)?;
    OpenCluster::new(cx, &cluster, &known).import_latest_record()?;
    let summary = describe_destruction(&cluster, &known)?;
    confirmation::confirm_by_name(cx.out, name.as_str(), confirm.as_deref(), summary, "destroyed")?;
    let (state, report) = destroy_cluster(cx, &cluster)?;
    match &report.ending {
        Ending::Converged => {}
        Ending::WaitsOutside { waits }
        | Ending::NeedsApproval { waits }
        | Ending::TimedOut { waits }
        | Ending::InPart { waits } => {
            return Err(explain_partial_destruction(cx, &cluster, waits));
        }
        Ending::Interrupted | Ending::Refused { .. } | Ending::Outdated { .. } | Ending::Bug { .. } => {
            return apply::choose_exit_code(&report, Approver::Policy, &cluster);
        }
    }
    let directory = reset::move_state_aside(&state, &reset::inspect_local_state(&state)?, false)?;
    let cleaned = report.done;
    match cx.out.format {
        Format::Json => cx.out.print_json_line(&Message::Destroyed {
            version: VERSION,
            cluster: name,
            cleaned,
            directory: &directory,
        }),
        Format::Text => {
            let machines = pluralise(cleaned, "machine");
            cx.out.print_data(&format!("{name} is destroyed: Kubernetes was removed from {machines}.\n"));
            cx.out.print_message(&format!("The cluster's state was moved to {}", directory.display()));
            // A cluster that was removed from the configuration has no configured machines.
            if !cluster.machines.is_empty() {
                cx.out.print_message(&format!(
                    "{name} is still in the configuration. Remove it, or the next `apply` creates the cluster again."
                ));
            }
            print_remaining_vms(cx, &cluster, &state);
        }
    }
    Ok(Exit::Done)
}

/// Names the virtual machines that still exist, and the command that deletes them.
fn print_remaining_vms(cx: &Cx<'_>, cluster: &Cluster, state: &StateDir) {
    let machines = created::read(state).map(|created| created.machines).unwrap_or_default();
    let (of_lima, of_terraform): (Vec<_>, Vec<_>) =
        machines.iter().partition(|(_, machine)| machine.api.is_some());
    let names =
        |all: Vec<(&MachineName, _)>| all.iter().map(|(name, _)| name.as_str()).collect::<Vec<_>>().join(" ");
    if !of_lima.is_empty() {
        cx.out.print_message(&format!(
            "The cluster's virtual machines still exist: `limactl delete --force {}` destroys them.",
            names(of_lima)
        ));
    }
    if !of_terraform.is_empty() {
        let terraform = cluster.terraform.as_ref();
        let program = terraform.map(|terraform| terraform.program).unwrap_or_default();
        let directory = match terraform.map(|terraform| &terraform.files) {
            Some(TerraformFiles::Own { dir, .. }) => dir.into(),
            Some(TerraformFiles::Written { .. }) | None => state.root().join(layout::TERRAFORM),
        };
        cx.out.print_message(&format!(
            "The virtual machines still exist: {}. `{} -chdir={} destroy -var cluster={} -var 'machines={{}}' -var 'user_data={{}}'` \
             destroys them.",
            names(of_terraform),
            program.as_str(),
            directory.display(),
            cluster.name
        ));
    }
}

/// The error for a cluster that was only partly destroyed.
fn explain_partial_destruction(cx: &Cx<'_>, cluster: &Cluster, open: &[Wait]) -> CliError {
    let name = &cluster.name;
    let message = format!("{name} was only partly destroyed, and its state was kept");
    CliError::new(ErrorKind::NotConverged, message)
        .with_output(waits::render_lines(open, cx.out.detail, crate::output::Paint::PLAIN))
        .hint(format!("Run `nix8s destroy {name}` again to continue."))
}
