//! `nix8s node rebuild`, `reinstall` and `retry`: records requests to repeat something for the next `apply`.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use clap::ValueEnum;
use clap_complete::engine::ArgValueCandidates;
use jiff::Timestamp;
use nix8s_core::event::What;
use nix8s_core::model::Action;
use nix8s_core::model::EraseScope;
use nix8s_core::model::MachineName;
use nix8s_core::model::Role;
use nix8s_engine::port::Clock;
use nix8s_engine::port::Store;
use nix8s_engine::state::dir::StateDir;
use nix8s_engine::state::journal::Journal;
use nix8s_engine::state::layout;
use nix8s_engine::state::marker;

use super::change::reported;
use crate::commands::Cx;
use crate::commands::complete;
use crate::commands::known_clusters;
use crate::commands::known_clusters::RecordedMachine;
use crate::commands::state_dir;
use crate::commands::suggest;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::report::words;

const REBUILD_EXAMPLES: &str = "\
Examples:
  nix8s node rebuild w3                  apply installs its system again
  nix8s node rebuild --all               on every machine, in a rollout
  nix8s node rebuild w3 --action boot    it runs after the next restart
  nix8s node rebuild w3 --action test    it runs until the next restart

Without --action, machines of the provisioner nixos-rebuild use `provisioning.nixos-rebuild.action`, and others a switch. \
The same happens when `nodes/NODE/config-hash` is removed from the state directory.";

/// Install a machine's system again with the next `apply`, even if its configuration has not changed
#[derive(Debug, clap::Args)]
#[command(after_help = REBUILD_EXAMPLES)]
pub struct RebuildArgs {
    /// The machine's name, or its member's if that is unique
    #[arg(required_unless_present = "all", conflicts_with = "all", add = ArgValueCandidates::new(complete::machines))]
    node: Option<String>,
    /// All configured machines of the cluster
    #[arg(long)]
    all: bool,
    /// The cluster for --all
    #[arg(long, value_name = "CLUSTER", requires = "all", add = ArgValueCandidates::new(complete::clusters))]
    cluster: Option<String>,
    /// When the system runs: now and after restarts, from the next restart on, or until the next restart
    #[arg(long, value_name = "ACTION", value_enum)]
    action: Option<How>,
}

/// The ways to activate a system, for `--action`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum How {
    /// It runs now, and after every restart
    Switch,
    /// It runs from the next restart on
    Boot,
    /// It runs until the next restart
    Test,
}

impl How {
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
  nix8s node reinstall w3 --undo         cancel the reinstallation

The next `apply` shows it in its plan and asks: the machine is removed from its cluster, erased, installed, and joins \
again. This command approves erasing it, also for `apply --yes`; `policy.remove` has to approve its removal.";

/// Erase and install a machine again with the next `apply`
#[derive(Debug, clap::Args)]
#[command(after_help = REINSTALL_EXAMPLES)]
pub struct ReinstallArgs {
    /// The machine's name, or its member's if that is unique
    #[arg(add = ArgValueCandidates::new(complete::machines))]
    node: String,
    /// What may be erased
    #[arg(long, value_name = "WHAT", value_enum, default_value = "system")]
    erase: Scope,
    /// Cancel it, unless it has begun
    #[arg(long, conflicts_with = "erase")]
    undo: bool,
}

/// `--erase` of one machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Scope {
    /// System and etcd disks, if they are empty or contain an installation of nix8s
    System,
    /// System and etcd disks, whatever they contain
    Foreign,
    /// All disks, including data disks
    All,
}

impl Scope {
    fn scope(self) -> EraseScope {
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

/// Retry failed steps and systems of a machine, after fixing the cause
#[derive(Debug, clap::Args)]
#[command(after_help = RETRY_EXAMPLES)]
pub struct RetryArgs {
    /// The machine's name, or its member's if that is unique
    #[arg(add = ArgValueCandidates::new(complete::machines))]
    node: String,
}

/// Records a request to roll out systems again.
pub fn rebuild(cx: &Cx<'_>, args: &RebuildArgs) -> Result<Exit, CliError> {
    let RebuildArgs { node, all: _, cluster, action } = args;
    let action = action.map(How::action);
    let found: Vec<RecordedMachine> = match node {
        Some(node) => {
            let found = known_clusters::machine(cx, node)?;
            configured(&found)?;
            vec![found]
        }
        None => every(cx, cluster.as_deref())?,
    };
    let Some(first) = found.first() else { return Ok(Exit::Done) };
    let whats = found.iter().map(|found| What::Rebuild { machine: found.machine.clone(), action }).collect();
    record(cx, first, "node rebuild", whats)?;
    for found in &found {
        let text = match action {
            None | Some(Action::Switch) => {
                "will have its system installed again by the next apply, when its \
                                            turn comes"
            }
            Some(Action::Boot) => "will boot its system at the first restart after the next apply",
            Some(Action::Test) => {
                "will run its system from the next apply until it restarts, when its turn \
                                   comes"
            }
        };
        reported(cx, found, "rebuild", text);
    }
    Ok(Exit::Done)
}

/// Records that a machine may be erased and installed again.
pub fn reinstall(cx: &Cx<'_>, args: &ReinstallArgs) -> Result<Exit, CliError> {
    let ReinstallArgs { node, erase, undo } = args;
    let found = known_clusters::machine(cx, node)?;
    let scope = (!undo).then_some(erase.scope());
    let machine = configured(&found)?.clone();
    record(cx, &found, "node reinstall", vec![What::Reinstall { machine, scope }])?;
    match scope {
        Some(scope) => {
            let text = format!(
                "will be removed from its cluster by the next apply, which erases {} and installs it again; \
                 `nix8s node reinstall {} --undo` cancels that",
                words::scope(scope).trim_end_matches(','),
                found.machine
            );
            reported(cx, &found, "reinstall", &text);
            say_if_alone(cx, &found);
        }
        None => reported(cx, &found, "kept", "will not be reinstalled"),
    }
    Ok(Exit::Done)
}

/// Tells the user that the only control plane can only be reinstalled after another one has joined, because it has the
/// only copy of the cluster's data.
pub fn say_if_alone(cx: &Cx<'_>, found: &RecordedMachine) {
    let RecordedMachine { cluster, overview, machine } = found;
    let is_server = |name: &MachineName| {
        let is = overview.machines.get(name);
        is.is_some_and(|is| is.role == Some(Role::ControlPlane) && is.version.is_some())
    };
    if is_server(machine) && !overview.machines.keys().any(|other| other != machine && is_server(other)) {
        cx.out.say(&format!(
            "{machine} is the only control plane, and has the only copy of the cluster's data: this waits \
             until another one has joined. To remove the whole cluster: `nix8s destroy {}`.",
            cluster.name
        ));
    }
}

/// Records that failed steps may be tried again.
pub fn retry(cx: &Cx<'_>, args: &RetryArgs) -> Result<Exit, CliError> {
    let RetryArgs { node } = args;
    let found = known_clusters::machine(cx, node)?;
    let machine = present(&found)?.clone();
    record(cx, &found, "node retry", vec![What::Retry { machine }])?;
    reported(cx, &found, "retried", "will be retried by the next apply");
    Ok(Exit::Done)
}

/// Every machine that can be rebuilt, in the named cluster or the only one.
pub fn every(cx: &Cx<'_>, cluster: Option<&str>) -> Result<Vec<RecordedMachine>, CliError> {
    let mut clusters = known_clusters::clusters(cx, cluster)?;
    let names: Vec<String> = clusters.iter().map(|cluster| cluster.name.to_string()).collect();
    let cluster = match (clusters.pop(), clusters.len()) {
        (Some(cluster), 0) => cluster,
        (None, _) => {
            let error = CliError::new(ErrorKind::Usage, "this computer has no state of any cluster yet");
            return Err(error.hint("Run `nix8s apply` first."));
        }
        (Some(_), _) => {
            let message = "this computer has state of several clusters: name one";
            return Err(suggest::with_names(CliError::new(ErrorKind::Usage, message), names));
        }
    };
    known_clusters::is_of_this_project(cx, known_clusters::fleet(cx).as_ref(), &cluster)?;
    let Some(overview) = cluster.overview()?.map(Arc::new) else { return Ok(Vec::new()) };
    let history = state_dir::history(&cluster.state)?;
    let is_removed = |name: &MachineName| history.machines.get(name).is_some_and(|history| history.removed);
    let members = overview.machines.iter().filter(|(name, is)| is.role.is_some() && !is_removed(name));
    let found = members.map(|(name, _)| RecordedMachine {
        cluster: cluster.clone(),
        overview: Arc::clone(&overview),
        machine: name.clone(),
    });
    Ok(found.collect())
}

/// The machine, if it is configured and a member: others are neither built nor installed.
pub fn configured(found: &RecordedMachine) -> Result<&MachineName, CliError> {
    let machine = &found.machine;
    if found.overview.machines.get(machine).is_none_or(|is| is.role.is_none()) {
        return Err(CliError::new(ErrorKind::Usage, format!("{machine} has left the configuration"))
            .hint("Add it to the configuration again, and run `nix8s apply`."));
    }
    present(found)
}

/// The machine, unless it was removed: nothing is done to a removed machine until the removal is withdrawn.
fn present(found: &RecordedMachine) -> Result<&MachineName, CliError> {
    let (machine, state) = (&found.machine, &found.cluster.state);
    if !was_removed(found)? {
        return Ok(machine);
    }
    let comes_back =
        state.exists(&layout::undelete(machine)).map_err(|error| state_dir::unreadable(state, error))?;
    let (message, hint) = if comes_back {
        (
            format!("{machine} was removed and will be added again by the next apply"),
            "Run `nix8s apply` first.".to_owned(),
        )
    } else {
        let hint = format!("`nix8s node undelete {machine}` adds it again with the next `apply`.");
        (format!("{machine} was removed from its cluster"), hint)
    };
    let then = format!("If `apply` reports another machine in its place: `nix8s node replace {machine}`.");
    Err(CliError::new(ErrorKind::Usage, message).hint(hint).hint(then))
}

/// Whether a machine was removed from its cluster at the user's request.
pub fn was_removed(found: &RecordedMachine) -> Result<bool, CliError> {
    let history = state_dir::history(&found.cluster.state)?;
    Ok(history.machines.get(&found.machine).is_some_and(|history| history.removed))
}

/// Records events, or passes them to the owner of the lock: an `apply` or a `run` records them before its next
/// observation.
pub fn record(cx: &Cx<'_>, found: &RecordedMachine, command: &str, whats: Vec<What>) -> Result<(), CliError> {
    let Some(state) = state_dir::try_to_plan(cx, &found.cluster.name, command)? else {
        // Enough digits for names that sort by time until the year 2286.
        let name = format!("{:020}-{}", Timestamp::now().as_nanosecond(), std::process::id());
        let state = &found.cluster.state;
        return marker::ask(&**state, &name, &whats).map_err(|error| state_dir::unreadable(state, error));
    };
    // A user's request is later than all recorded events, whatever the simulated clock shows.
    note(&state, found.overview.at, command, whats)?;
    state_dir::warn(cx, &state);
    Ok(())
}

/// Records events in the state of a cluster whose lock this process holds.
pub fn note(state: &Arc<StateDir>, at: Timestamp, command: &str, whats: Vec<What>) -> Result<(), CliError> {
    Journal::open(Arc::clone(state) as Arc<dyn Store>, Arc::new(Last(at)), command.replace(' ', "-"))
        .and_then(|mut journal| journal.record(whats))
        .map_err(|error| state_dir::unreadable(state, error))
}

/// A clock that returns the time of the last event.
pub struct Last(pub Timestamp);

#[async_trait]
impl Clock for Last {
    fn now(&self) -> Timestamp {
        self.0
    }

    async fn sleep(&self, _duration: Duration) {}
}
