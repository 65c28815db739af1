//! `nix8s node rebuild`, `reinstall` and `retry`: ask the next `apply` to repeat a deployment, an installation or a failed step.

use clap::ValueEnum;
use clap_complete::engine::ArgValueCandidates;
use nix8s_core::model::Action;
use nix8s_core::model::EraseScope;
use nix8s_core::state::event::What;
use nix8s_core::state::request::RequestKind;
use nix8s_core::state::request::Work;

use crate::catch_up;
use crate::context::Cx;
use crate::context::approval::ApprovalArgs;
use crate::context::complete;
use crate::context::known_clusters;
use crate::context::known_clusters::RecordedMachine;
use crate::context::project;
use crate::context::selection;
use crate::error::CliError;
use crate::error::Exit;
use crate::operations::apply_clusters::Request;
use crate::operations::apply_clusters::apply_clusters;
use crate::operations::requests::cancel_and_print;
use crate::operations::requests::ensure_configured;
use crate::operations::requests::ensure_not_removed;
use crate::operations::requests::explain_unconfigured;
use crate::operations::requests::list_members;
use crate::operations::requests::open_requests;
use crate::operations::requests::print_request;
use crate::operations::requests::submit_requests;
use crate::operations::requests::warn_if_only_control_plane;
use crate::report::words;

const REBUILD_EXAMPLES: &str = "\
Examples:
  nix8s node rebuild w3                  redeploy w3 with the next apply
  nix8s node rebuild --all               redeploy all machines in a rollout
  nix8s node rebuild w3 --action boot    activate at the next reboot
  nix8s node rebuild w3 --action test    activate until the next reboot

Without --action, machines with the nixos-rebuild provisioner use `provisioning.nixos-rebuild.action`, and other machines use `switch`. \
Deleting `nodes/NODE/config-hash` from the state directory also requests a rebuild.";

/// Make the next `apply` deploy a machine's system again, even if the configuration has not changed
#[derive(Debug, clap::Args)]
#[command(after_help = REBUILD_EXAMPLES)]
pub struct RebuildArgs {
    /// A machine, or a selector: label:KEY=VALUE, template:NAME or role:ROLE
    #[arg(required_unless_present = "all", conflicts_with = "all", add = ArgValueCandidates::new(complete::list_machines))]
    node: Option<String>,
    /// All configured machines of the cluster
    #[arg(long)]
    all: bool,
    /// The cluster for --all
    #[arg(long, value_name = "CLUSTER", requires = "all", add = ArgValueCandidates::new(complete::list_clusters))]
    cluster: Option<String>,
    /// When to activate the system: now (switch), at the next reboot (boot), or now but only until the next reboot (test)
    #[arg(long, value_name = "ACTION", value_enum)]
    action: Option<Activation>,
    /// Run `apply` for these machines now, without asking; only the steps that `policy` approves are run
    #[arg(long)]
    now: bool,
    /// Cancel the pending rebuilds of these machines
    #[arg(long, conflicts_with_all = ["action", "now"])]
    cancel: bool,
}

/// The ways to activate a system, for `--action`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Activation {
    /// Activate the system now, and keep it after reboots
    Switch,
    /// Activate the system at the next reboot
    Boot,
    /// Activate the system now, but only until the next reboot
    Test,
}

impl Activation {
    fn action(self) -> Action {
        match self {
            Self::Switch => Action::Switch,
            Self::Boot => Action::Boot,
            Self::Test => Action::Test,
        }
    }
}

const REINSTALL_EXAMPLES: &str = "\
Examples:
  nix8s node reinstall w3                erase its system and etcd disks
  nix8s node reinstall w3 --erase all    erase its data disks too
  nix8s node reinstall w3 --cancel       cancel the reinstallation

The next `apply` shows the plan and asks for approval. It then removes the machine from the cluster, erases and installs the machine, and \
joins it again. With `apply --yes`, this command counts as approval for the removal and for the erasure.";

/// Make the next `apply` erase and reinstall a machine
#[derive(Debug, clap::Args)]
#[command(after_help = REINSTALL_EXAMPLES)]
pub struct ReinstallArgs {
    /// The machine's name (prod-w1), or its member name (w1) if that name is unique
    #[arg(add = ArgValueCandidates::new(complete::list_machines))]
    node: String,
    /// Which disks may be erased
    #[arg(long, value_name = "WHAT", value_enum, default_value = "system")]
    erase: Scope,
    /// Cancel the reinstallation, unless it has already started
    #[arg(long, alias = "undo", conflicts_with = "erase")]
    cancel: bool,
}

/// `--erase` of one machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Scope {
    /// System and etcd disks, if they are empty or contain a nix8s installation
    System,
    /// System and etcd disks, whatever they contain
    Foreign,
    /// All disks, including data disks
    All,
}

impl Scope {
    fn to_erase_scope(self) -> EraseScope {
        match self {
            Self::System => EraseScope::System,
            Self::Foreign => EraseScope::Foreign,
            Self::All => EraseScope::All,
        }
    }
}

const RETRY_EXAMPLES: &str = "\
Example:
  nix8s node retry w3";

/// Retry a machine's failed steps and deployments, after you have fixed the cause
#[derive(Debug, clap::Args)]
#[command(after_help = RETRY_EXAMPLES)]
pub struct RetryArgs {
    /// A machine, or a selector: label:KEY=VALUE, template:NAME or role:ROLE
    #[arg(add = ArgValueCandidates::new(complete::list_machines))]
    node: String,
}

/// Records a request to roll out systems again.
pub fn rebuild(cx: &Cx<'_>, args: &RebuildArgs) -> Result<Exit, CliError> {
    let RebuildArgs { node, all: _, cluster, action, now, cancel } = args;
    let action = action.map(Activation::action);
    let found: Vec<RecordedMachine> = match node {
        Some(node) => {
            let names = selection::expand_selector(cx, cluster.as_deref(), node)?;
            let found = catch_up::find_machines(cx, &names.iter().map(String::as_str).collect::<Vec<_>>())?;
            found.iter().try_for_each(|found| ensure_configured(found).map(drop))?;
            found
        }
        None => list_members(cx, cluster.as_deref())?,
    };
    // The last observation may still list a machine that has left the configuration since.
    let fleet = known_clusters::try_load_fleet(cx);
    let (found, gone): (Vec<_>, Vec<_>) = found.into_iter().partition(|found| {
        let configured = fleet.as_ref().and_then(|fleet| fleet.clusters.get(&found.cluster.name));
        configured.is_none_or(|cluster| cluster.machines.contains_key(&found.machine))
    });
    if let (Some(_), Some(gone)) = (node, gone.first()) {
        return Err(explain_unconfigured(&gone.machine));
    }
    let Some(first) = found.first() else { return Ok(Exit::Done) };
    if *cancel {
        return cancel_and_print(cx, &found, RequestKind::Rebuild);
    }
    open_requests(cx, &found, "node rebuild", &Work::Rebuild { action })?;
    if *now {
        let approval = ApprovalArgs::limit_to(found.iter().map(|found| found.machine.to_string()).collect());
        let request = Request {
            clusters: vec![first.cluster.name.to_string()],
            yes: true,
            approval,
            ..Request::default()
        };
        return apply_clusters(cx, &request, &project::load_fleet(cx)?);
    }
    for found in &found {
        let text = match action {
            None | Some(Action::Switch) => "will be redeployed during the next apply",
            Some(Action::Boot) => {
                "will get its system with the next apply, and activate the system at the following reboot"
            }
            Some(Action::Test) => {
                "will activate its system during the next apply, but only until the next reboot"
            }
        };
        print_request(cx, found, "rebuild", text);
    }
    Ok(Exit::Done)
}

/// Records that a machine may be erased and installed again.
pub fn reinstall(cx: &Cx<'_>, args: &ReinstallArgs) -> Result<Exit, CliError> {
    let ReinstallArgs { node, erase, cancel } = args;
    let found = catch_up::find_machine(cx, node)?;
    ensure_configured(&found)?;
    let (scope, all) = (erase.to_erase_scope(), std::slice::from_ref(&found));
    if *cancel {
        return cancel_and_print(cx, all, RequestKind::Reinstall);
    }
    open_requests(cx, all, "node reinstall", &Work::Reinstall { scope })?;
    let text = format!(
        "will be removed from its cluster by the next apply, which erases {} and reinstalls the machine; \
                 to cancel, run `nix8s node reinstall {} --cancel`",
        words::describe_erase_scope(scope).trim_end_matches(','),
        found.machine
    );
    print_request(cx, &found, "reinstall", &text);
    warn_if_only_control_plane(cx, &found);
    Ok(Exit::Done)
}

/// Records that failed steps may be tried again.
pub fn retry(cx: &Cx<'_>, args: &RetryArgs) -> Result<Exit, CliError> {
    let RetryArgs { node } = args;
    selection::repeat_for_machines(cx, node, |node| request_retry(cx, node))
}

fn request_retry(cx: &Cx<'_>, node: &str) -> Result<Exit, CliError> {
    let found = catch_up::find_machine(cx, node)?;
    let machine = ensure_not_removed(&found)?.clone();
    submit_requests(cx, &found, "node retry", vec![What::Retry { machine }])?;
    print_request(cx, &found, "retried", "will be retried by the next apply");
    Ok(Exit::Done)
}
