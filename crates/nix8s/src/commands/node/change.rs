//! `nix8s node delete`, `undelete` and `replace`: select the machines that the next `apply` removes.

use clap_complete::engine::ArgValueCandidates;
use nix8s_core::planner::plan::Remedy;
use nix8s_core::state::event::What;
use nix8s_core::state::request::RemovalMode;
use nix8s_core::state::request::RequestKind;
use nix8s_core::state::request::Work;

use crate::catch_up;
use crate::context::Cx;
use crate::context::complete;
use crate::context::known_clusters;
use crate::context::known_clusters::RecordedMachine;
use crate::context::selection;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::operations::requests::cancel_and_print;
use crate::operations::requests::ensure_configured;
use crate::operations::requests::has_left_configuration;
use crate::operations::requests::open_requests;
use crate::operations::requests::print_request;
use crate::operations::requests::submit_requests;
use crate::operations::requests::warn_if_only_control_plane;
use crate::operations::requests::was_removed;

const DELETE_EXAMPLES: &str = "\
Examples:
  nix8s node delete w3          the next apply drains and removes w3
  nix8s node delete w3 --lost   remove w3 without contacting it";

/// Mark a machine for removal: the next `apply` drains the machine, removes it from etcd and Kubernetes, and deletes the Node
#[derive(Debug, clap::Args)]
#[command(after_help = DELETE_EXAMPLES)]
pub struct DeleteArgs {
    /// A machine, or a selector: label:KEY=VALUE, template:NAME or role:ROLE
    #[arg(add = ArgValueCandidates::new(complete::list_machines))]
    node: String,
    /// Declare the machine permanently lost, so that nix8s removes the machine without contacting it
    #[arg(long)]
    lost: bool,
    /// Cancel the removal
    #[arg(long, conflicts_with = "lost")]
    cancel: bool,
}

const UNDELETE_EXAMPLES: &str = "\
Example:
  nix8s node undelete w3";

/// Add a removed machine again
#[derive(Debug, clap::Args)]
#[command(after_help = UNDELETE_EXAMPLES)]
pub struct UndeleteArgs {
    /// A machine, or a selector: label:KEY=VALUE, template:NAME or role:ROLE
    #[arg(add = ArgValueCandidates::new(complete::list_machines))]
    node: String,
}

const REPLACE_EXAMPLES: &str = "\
Examples:
  nix8s node replace w3    run this after you switch the old machine off
  nix8s apply              removes the old machine, and installs the new machine

Boot the new machine into an installer at the configured address. If the configuration sets `network.mac`, change it to the new machine's \
MAC address.";

/// Replace a machine: the next `apply` removes the old machine from the cluster and installs the new machine
#[derive(Debug, clap::Args)]
#[command(after_help = REPLACE_EXAMPLES)]
pub struct ReplaceArgs {
    /// The machine's name (prod-w1), or its member name (w1) if that name is unique
    #[arg(add = ArgValueCandidates::new(complete::list_machines))]
    node: String,
    /// Cancel the replacement
    #[arg(long)]
    cancel: bool,
}

/// Marks a machine as lost, and frees its name for the replacement.
pub fn replace(cx: &Cx<'_>, args: &ReplaceArgs) -> Result<Exit, CliError> {
    let ReplaceArgs { node, cancel } = args;
    if *cancel {
        return cancel_removals(cx, node);
    }
    let found = catch_up::find_machine(cx, node)?;
    ensure_configured(&found)?;
    open_requests(
        cx,
        std::slice::from_ref(&found),
        "node replace",
        &Work::Remove { mode: RemovalMode::Replaced },
    )?;
    let text = format!(
        "is marked for replacement. The next apply removes the old machine from the cluster, then installs \
         and joins the new machine. To cancel, run `nix8s node replace {} --cancel`",
        found.machine
    );
    print_request(cx, &found, "replaced", &text);
    warn_if_only_control_plane(cx, &found);
    Ok(Exit::Done)
}

/// Marks a machine for removal.
pub fn delete(cx: &Cx<'_>, args: &DeleteArgs) -> Result<Exit, CliError> {
    let DeleteArgs { node, lost, cancel } = args;
    if *cancel {
        return cancel_removals(cx, node);
    }
    if *lost {
        // Only the user can know that a machine is gone, so a selector must match exactly one machine.
        return mark_for_removal(cx, node, true);
    }
    selection::repeat_for_machines(cx, node, |node| mark_for_removal(cx, node, false))
}

fn mark_for_removal(cx: &Cx<'_>, node: &str, lost: bool) -> Result<Exit, CliError> {
    let found = catch_up::find_machine(cx, node)?;
    let (machine, mode) = (&found.machine, RemovalMode::from_flags(lost, false));
    let opened = open_requests(cx, std::slice::from_ref(&found), "node delete", &Work::Remove { mode });
    let text = match opened {
        Err(_) if was_removed(&found)? => {
            format!("was already removed; `nix8s node undelete {machine}` adds it again")
        }
        Err(error) => return Err(error),
        Ok(()) if lost => "is marked as lost: the next apply removes it from the cluster".to_owned(),
        Ok(()) => format!(
            "will be removed by the next apply; to cancel, run `nix8s node delete {machine} --cancel`"
        ),
    };
    print_request(cx, &found, "marked-for-removal", &text);
    let (here, cluster) = (known_clusters::list_configured_names(cx), found.cluster.name.as_str());
    if !here.is_empty() && !here.contains(cluster) {
        cx.out.print_message(&format!(
            "{cluster} is not in this configuration: run `apply` in the project that defines the \
                 cluster."
        ));
    }
    Ok(Exit::Done)
}

/// Withdraws a removal.
pub fn undelete(cx: &Cx<'_>, args: &UndeleteArgs) -> Result<Exit, CliError> {
    let UndeleteArgs { node } = args;
    selection::repeat_for_machines(cx, node, |node| withdraw_removal(cx, node))
}

/// Cancels the pending removals of the selected machines, and fails if there is none.
fn cancel_removals(cx: &Cx<'_>, argument: &str) -> Result<Exit, CliError> {
    let names = selection::expand_selector(cx, None, argument)?;
    let found = catch_up::find_machines(cx, &Vec::from_iter(names.iter().map(String::as_str)))?;
    if let Some(gone) = found.iter().find(|found| has_left_configuration(cx, found)) {
        let error = CliError::new(ErrorKind::Usage, describe_unconfigured(gone));
        return Err(CliError { remedies: vec![Remedy::KeepConfigured], ..error }
            .hint("To keep the machine, add it to the configuration again, and repeat this command."));
    }
    cancel_and_print(cx, &found, RequestKind::Remove)
}

fn describe_unconfigured(found: &RecordedMachine) -> String {
    format!("{} is no longer in the configuration, so it does not stay in the cluster", found.machine)
}

fn withdraw_removal(cx: &Cx<'_>, node: &str) -> Result<Exit, CliError> {
    let found = catch_up::find_machine(cx, node)?;
    if !catch_up::exchange_requests(cx, &found.cluster.name)? {
        cx.out.print_warning("no control plane could be asked, so a removal that another computer has requested may still be open");
    }
    submit_requests(cx, &found, "node undelete", vec![What::Undeleted { machine: found.machine.clone() }])?;
    print_request(
        cx,
        &found,
        "kept",
        "is no longer marked for removal. If the machine was already removed and is still configured, the next apply adds it again",
    );
    if has_left_configuration(cx, &found) {
        cx.out.print_warning(&describe_unconfigured(&found));
    }
    Ok(Exit::Done)
}
