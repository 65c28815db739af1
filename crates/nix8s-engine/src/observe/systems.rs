//! Asks for the systems that the machines should run.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::OnceLock;
use std::time::Duration;

use nix8s_core::model::MachineName;
use nix8s_core::model::Version;
use nix8s_core::planner::reconcile::choose_next_version;
use nix8s_core::state::history::History;
use nix8s_core::state::observed::Known;
use nix8s_core::state::observed::ObservedApi;
use nix8s_core::state::observed::ObservedMachine;
use nix8s_core::state::observed::SshReachability;
use nix8s_core::state::observed::System;
use nix8s_core::tool::Command;
use nix8s_core::tool::nix;
use nix8s_core::tool::nix::SystemEvaluation;
use tokio::sync::watch;

use crate::port::ExecError;
use crate::port::systems::MachineState;
use crate::port::systems::MachineStates;
use crate::port::systems::RunningSystem;
use crate::port::systems::SystemsRequest;
use crate::progress::Activity;
use crate::redaction::redact_in_place;
use crate::sharing::Direction;
use crate::sharing::is_installed;
use crate::world::World;

/// The time limit for each machine of a large cluster: ten times what a machine needs on a laptop.
const TIMEOUT_PER_MACHINE: Duration = Duration::from_secs(60);

/// The wanted system of each machine.
pub type Systems = BTreeMap<MachineName, System>;

/// Why the wanted systems could not be evaluated.
#[derive(Debug, thiserror::Error)]
#[error("the systems could not be evaluated: {error}")]
pub struct EvaluationFailure {
    /// Nix's message.
    pub error: String,
    /// Whether the error persists until the configuration is changed.
    pub lasts: bool,
}

/// The options of an observation.
#[derive(Clone, Copy)]
pub struct ObserveOptions<'a> {
    /// Whether the observation may write bookkeeping to the machines.
    pub direction: Direction,
    /// Receives the current activity of a slow observation.
    pub report: &'a (dyn Fn(Activity) + Sync),
}

impl ObserveOptions<'_> {
    /// Writes nothing and reports nothing.
    pub const QUIETLY: Self = Self { direction: Direction::Import, report: &|_| {} };
}

/// Decides from the probes which systems need no evaluation yet, and which machines may hold a record of their evaluation.
pub fn classify_machines(
    world: &World,
    history: &History,
    seen: &BTreeMap<MachineName, ObservedMachine>,
) -> MachineStates {
    let classify = |name: &MachineName, seen: &ObservedMachine| {
        let machine = world.cluster.machines.get(name)?;
        if let Some(probe) = seen.probe.as_ref().filter(|_| is_installed(world, name, seen)) {
            let (path, installation) =
                (probe.running.as_ref()?.path.clone(), probe.mark.as_ref()?.installation.clone());
            return Some(MachineState::Running(RunningSystem {
                machine: Arc::clone(machine),
                path,
                installation,
            }));
        }
        let is_silent = matches!(seen.reach, SshReachability::Refused | SshReachability::TimedOut)
            || machine.ssh.host.is_none();
        let is_known = history
            .machines
            .get(name)
            .is_some_and(|it| it.provisioned.is_some() || it.installing.is_some() || it.joined.is_some());
        // The plan for a machine that nix8s creates includes the machine's installation.
        (is_silent && !is_known && machine.vm.is_none()).then_some(MachineState::NotInstalledAndSilent)
    };
    Arc::new(seen.iter().filter_map(|(name, seen)| Some((name.clone(), classify(name, seen)?))).collect())
}

/// The systems that machines should run, and the version that they are evaluated at. Before the first step of an upgrade over
/// several versions, the package of the last version is checked, so that a missing package is not found halfway.
pub async fn find_wanted_systems(
    world: &World,
    api: &Known<ObservedApi>,
    machines: watch::Receiver<Option<MachineStates>>,
    watching: ObserveOptions<'_>,
) -> (Version, Result<Systems, EvaluationFailure>) {
    let (version, end) = (choose_next_version(&world.cluster, api), &world.cluster.version);
    if version.minor < end.minor
        && let Some(sample) = SystemEvaluation::for_one_member(&world.flake, &world.cluster, end)
    {
        // The sample is needed even if its machine is silent.
        let (_, unknown) = watch::channel(Some(MachineStates::default()));
        let checked =
            request_systems(world, &sample, &sample.evaluate_machines(&sample.machines), unknown, watching)
                .await;
        if let Err(why @ EvaluationFailure { lasts: true, .. }) = checked {
            return (version, Err(why));
        }
    }
    let all = SystemEvaluation::for_cluster(&world.flake, &world.cluster, &version);
    let stdout = request_systems(world, &all, &all.evaluate_all(), machines, watching).await;
    let systems = stdout.and_then(|stdout| {
        nix::parse_systems(&stdout).map_err(|why| EvaluationFailure { error: why.to_string(), lasts: false })
    });
    let machines = systems.as_ref().map_or(0, |systems| all.machines.len().saturating_sub(systems.len()));
    if machines > 0 {
        (watching.report)(Activity::Postponed { machines });
    }
    (version, systems)
}

/// Warns if nixpkgs has another patch release than the configured release. Nix reports that only when it evaluates the
/// configuration for the first time.
pub fn warn_about_other_release(configured: &Version, systems: &Systems) -> Option<String> {
    let mut packages = systems.values().filter_map(|system| system.version.as_ref());
    let package = packages.find(|package| !configured.is_met_by(package))?;
    Some(format!(
        "Kubernetes {configured} is configured, but the machines run {package} from nixpkgs: set `version` to \
         {package}, or use a nixpkgs with {configured}"
    ))
}

/// Returns the output of an evaluation, or explains its failure.
async fn request_systems(
    world: &World,
    what: &SystemEvaluation,
    command: &Command,
    machines: watch::Receiver<Option<MachineStates>>,
    watching: ObserveOptions<'_>,
) -> Result<String, EvaluationFailure> {
    let began = OnceLock::new();
    let report = |done, total| {
        let now = world.ports.clock.now();
        let elapsed = now.duration_since(*began.get_or_init(|| now)).unsigned_abs();
        (watching.report)(Activity::Evaluating { done, total, elapsed });
    };
    let request = SystemsRequest {
        what,
        command,
        machines,
        connections: world.cluster.concurrency().observe.max(1),
        may_write_records: watching.direction == Direction::Both,
        report: &report,
    };
    let timeout =
        command.timeout.max(TIMEOUT_PER_MACHINE * u32::try_from(what.machines.len()).unwrap_or(u32::MAX));
    let answer = tokio::select! {
        biased;
        Some(failure) = async { world.flake_failure.clone().filter(|_| !what.machines.is_empty()) } => Ok(failure),
        // A dropped evaluation ends its evaluators, and keeps the systems that they have finished.
        answer = world.ports.exec.evaluate_systems(&request) => answer,
        () = world.sleep(timeout) => Err(ExecError::TimedOut),
    };
    let mut output = answer.map_err(|error| EvaluationFailure { error: error.to_string(), lasts: false })?;
    if output.status == 0 {
        return Ok(output.stdout);
    }
    redact_in_place(&mut output.stderr);
    if nix::classify_failure(&output) == nix::Refusal::NoOutput {
        let error = format!(
            "the flake has no systems for {} with Kubernetes {}: correct `version`, or add the cluster to the flake. Nix reports: {}",
            what.cluster,
            what.version,
            nix::extract_error(&output.stderr)
        );
        return Err(EvaluationFailure { error, lasts: true });
    }
    Err(match nix::explain_download_failure(&output.stderr) {
        Some(failure) => EvaluationFailure { error: failure.to_string(), lasts: failure.is_misconfigured },
        None => EvaluationFailure {
            error: nix::find_evaluation_error(&output.stderr)
                .unwrap_or_else(|| nix::extract_error(&output.stderr)),
            lasts: nix::is_permanent_evaluation_error(&output.stderr),
        },
    })
}
