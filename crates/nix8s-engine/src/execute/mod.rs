//! Carries out one plan: in order, within its lanes and the user's approval, and recording each step before it starts.

mod access;
mod blocked;
mod bmc;
mod cluster;
mod copy;
mod creation;
mod encryption;
mod failure;
mod gates;
mod guard;
mod install;
mod join;
mod kubeconfig;
mod kubelet;
mod leave;
mod lima;
mod objects;
mod out_of_service;
mod platform;
mod pods;
mod power;
mod procedure;
mod running;
mod schedule;
mod script;
mod secret_files;
mod system;
#[cfg(test)]
mod tests;
mod unlock;
mod workloads;

use std::io;
use std::sync::Arc;
use std::time::Duration;

use blocked::ObstacleReporter;
use futures_util::FutureExt;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
pub use gates::HealthCheck;
pub use gates::run_health_checks_once;
use jiff::Timestamp;
pub use kubeconfig::read_admin_kubeconfig;
use nix8s_core::model::Action;
use nix8s_core::model::MachineName;
use nix8s_core::model::OnFailure;
use nix8s_core::model::Reboot;
use nix8s_core::model::approval::Risk;
use nix8s_core::planner::guard::Guard;
use nix8s_core::planner::plan::CheckedPlan;
use nix8s_core::planner::plan::Reason;
use nix8s_core::planner::plan::Step;
use nix8s_core::state::effect::Effect;
use nix8s_core::state::event::Failure;
use nix8s_core::state::event::What;
use nix8s_core::tool::on_node::Activation;
pub use out_of_service::mark_out_of_service;
pub use pods::PauseError;
pub use pods::pause_node;
use running::RunningSteps;
use schedule::Schedule;

use crate::progress::Observer;
use crate::progress::Progress;
use crate::progress::StepPhase;
use crate::redaction::redact_in_place;
use crate::state::journal::Journal;
use crate::stop::Level;
use crate::stop::Stop;
pub use crate::user_checks::Answer;
use crate::world::World;

/// The result of one step: a note for display, or a failure.
pub type StepResult = Result<Option<String>, Failure>;

/// The result of carrying out a plan.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ExecutionResult {
    /// Steps that succeeded.
    pub done: usize,
    /// How many of the steps that succeeded were internal steps.
    pub internal: usize,
    /// Steps that failed.
    pub failed: usize,
    /// Steps that were not started because an earlier step failed, approval was missing, or the run stopped.
    pub skipped: usize,
    /// The machines of the skipped steps that the guard has refused, each with the reason.
    pub refused: Vec<(MachineName, String)>,
    /// Machines whose new system failed: they have rolled back, or will.
    pub bad: Vec<MachineName>,
}

impl ExecutionResult {
    fn skip_steps(&mut self, steps: impl IntoIterator<Item = (Arc<Step>, String)>, hear: &mut dyn Observer) {
        for (step, why) in steps {
            self.skipped += 1;
            hear.on_progress(&Progress::StepSkipped { step, why });
        }
    }
}

/// Limits for carrying out a plan.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    /// Steps with a higher risk are not started.
    pub covered: Risk,
    /// No step starts after this time; running ones may finish.
    pub deadline: Timestamp,
    /// How long steps of this plan may start; the rest is planned again.
    pub window: Duration,
}

/// The shortest window in which the steps of one plan may start. Longer work is planned again in between, so that steps which have
/// become possible meanwhile do not wait for the last machine of a large fleet. For example, a cluster can be initialised as soon
/// as its control planes are installed.
pub const WINDOW_MIN: Duration = Duration::from_secs(300);

/// Carries out a plan within limits.
///
/// A step starts only after it has passed the guard. Its Started event is durable before the step touches anything; its Done or Failed event is durable
/// before the steps that depend on it start, and before `hear` is called. If this future is dropped, another run takes over, or `stop` reaches
/// [`Level::Now`], the running steps have no end in the log, and the next observation determines their effect.
///
/// # Errors
/// When an event could not be recorded: all running steps are dropped.
pub async fn execute(
    world: &World,
    journal: &mut Journal,
    plan: CheckedPlan<'_>,
    limits: Limits,
    stop: &mut Stop,
    hear: &mut dyn Observer,
) -> io::Result<ExecutionResult> {
    let world = &world.for_steps();
    let mut carried = ExecutionResult::default();
    let mut schedule = Schedule::new(&plan.steps, world.cluster.concurrency());
    let mut running = FuturesUnordered::new();
    let guard = Guard::new(&plan, &world.approval);
    let (mut at_guard, mut verdicts) = (FuturesUnordered::new(), Vec::new());
    let (says, mut blocked_steps) = blocked::channel();
    let closes = world.ports.clock.now() + limits.window;
    let mut watched = RunningSteps::default();
    while world.find_successor().is_none() {
        let mut level = stop.level();
        if world.ports.clock.now() >= closes {
            schedule.defer_unstarted();
        }
        let is_late = world.ports.clock.now() >= limits.deadline;
        if level != Level::Go || is_late {
            at_guard.clear();
        } else {
            while let Some((index, step)) = schedule.take_next() {
                if step.risk <= limits.covered {
                    let conditions = guard.select_conditions(&step.effect);
                    at_guard.push(async move {
                        (index, guard::find_obstacle(world, &step.effect, conditions).await)
                    });
                } else {
                    carried.skip_steps(schedule.drop_with_followers(index, "the step is not approved"), hear);
                }
            }
            while let Some(Some(verdict)) = at_guard.next().now_or_never() {
                verdicts.push(verdict);
            }
            if !verdicts.is_empty() {
                let verdicts = std::mem::take(&mut verdicts);
                for (index, step, phase) in
                    record_verdicts(world, journal, &mut schedule, verdicts, hear, &mut carried)?
                {
                    watched.add(index, Arc::clone(&step), world.ports.clock.now());
                    running.push(phase.attach_to(run_step(world, index, step, says.clone())));
                }
                // A refused step has freed its lane.
                continue;
            }
        }
        if running.is_empty() && at_guard.is_empty() {
            break;
        }
        let Some(pause) = watched.report_and_schedule(world.ports.clock.now(), level, hear) else { break };
        let next_level = if level == Level::Go { Level::AfterRunning } else { Level::Now };
        let mut ended = Vec::new();
        tokio::select! {
            biased;
            () = stop.wait_for_level(next_level) => level = stop.level(),
            () = world.wait_for_successor() => {}
            Some(end) = running.next() => ended.push(end),
            Some(verdict) = at_guard.next() => verdicts.push(verdict),
            Some(blocked::BlockedStep { index, why }) = blocked_steps.recv() => {
                let step = schedule.step(index);
                let at = world.ports.clock.now();
                journal.record([What::Held { effect: step.effect.clone(), why: why.clone() }])?;
                hear.on_progress(&Progress::StepHeld { at, step, why });
                continue;
            }
            () = world.sleep(pause) => continue,
        }
        if level == Level::Now {
            break;
        }
        // Steps that have ended at the same time share one write.
        while let Some(Some(end)) = running.next().now_or_never() {
            ended.push(end);
        }
        ended.iter().for_each(|end| watched.remove(end.index));
        record_step_ends(world, journal, &mut schedule, ended, hear, &mut carried)?;
    }
    let why = match stop.level() {
        _ if world.find_successor().is_some() => "another run has taken over",
        Level::Go if world.ports.clock.now() >= limits.deadline => "this run has reached its time limit",
        Level::Go => "an earlier step is not in this plan",
        Level::AfterRunning | Level::Now => "nix8s was asked to stop",
    };
    carried.skip_steps(schedule.pending_steps().map(|step| (step, why.to_owned())), hear);
    Ok(carried)
}

struct FinishedStep {
    index: usize,
    step: Arc<Step>,
    began: Timestamp,
    result: StepResult,
}

async fn run_step(world: &World, index: usize, step: Arc<Step>, says: blocked::Sender) -> FinishedStep {
    let began = world.ports.clock.now();
    let mut hold = ObstacleReporter::new(index, says);
    let result = run_effect(world, &step.effect, &mut hold).await;
    // A step that was suspended fails with a timeout, which says nothing about its machine.
    if result.is_err() {
        world.confirm_begun_tenure().await;
    }
    FinishedStep { index, step, began, result }
}

/// Records the guard's refusals, and the Started events of the other steps in one write. The caller runs those steps.
fn record_verdicts(
    world: &World,
    journal: &mut Journal,
    schedule: &mut Schedule,
    verdicts: Vec<(usize, Option<Reason>)>,
    hear: &mut dyn Observer,
    carried: &mut ExecutionResult,
) -> io::Result<Vec<(usize, Arc<Step>, StepPhase)>> {
    let mut begun = Vec::new();
    for (index, obstacle) in verdicts {
        let step = schedule.step(index);
        let Some(reason) = obstacle else {
            schedule.mark_begun(index);
            begun.push((index, step, StepPhase::default()));
            continue;
        };
        let why = format!("not started: {reason}");
        journal.record([What::Held { effect: step.effect.clone(), why: why.clone() }])?;
        carried.refused.extend(step.effect.machine().map(|name| (name.clone(), reason.to_string())));
        hear.on_progress(&Progress::StepHeld { at: world.ports.clock.now(), step, why });
        carried.skip_steps(schedule.drop_with_followers(index, &reason.to_string()), hear);
    }
    journal.record(begun.iter().map(|(_, step, _)| What::Started { effect: step.effect.clone() }))?;
    let at = world.ports.clock.now();
    for (_, step, phase) in &begun {
        hear.on_progress(&Progress::StepStarted { at, step: step.clone(), phase: phase.clone() });
    }
    Ok(begun)
}

/// Records how steps ended; their events share one write.
fn record_step_ends(
    world: &World,
    journal: &mut Journal,
    schedule: &mut Schedule,
    mut ended: Vec<FinishedStep>,
    hear: &mut dyn Observer,
    carried: &mut ExecutionResult,
) -> io::Result<()> {
    for end in &mut ended {
        match &mut end.result {
            Ok(note) => note.iter_mut().for_each(redact_in_place),
            Err(failure) => redact_in_place(&mut failure.message),
        }
    }
    let at = world.ports.clock.now();
    let took = |end: &FinishedStep| u64::try_from(at.duration_since(end.began).as_millis()).unwrap_or(0);
    journal.record(ended.iter().map(|end| {
        let effect = end.step.effect.clone();
        match &end.result {
            Ok(note) => What::Done { effect, took_ms: took(end), note: note.clone() },
            Err(failure) => What::Failed { effect, failure: failure.clone() },
        }
    }))?;
    for end in ended {
        let took_ms = took(&end);
        let (index, step) = (end.index, end.step);
        match end.result {
            Ok(note) => {
                carried.done += 1;
                carried.internal += usize::from(step.is_internal());
                schedule.mark_succeeded(index);
                hear.on_progress(&Progress::StepDone { at, step, took_ms, note });
            }
            Err(failure) => {
                carried.failed += 1;
                if let (Some(_), Some(machine)) = (&failure.bad_system, step.effect.machine()) {
                    carried.bad.push(machine.clone());
                }
                let why = format!("{} failed", step.id);
                let goes_on =
                    matches!(step.effect, Effect::RunScript { on_failure: OnFailure::Continue, .. });
                hear.on_progress(&Progress::StepFailed { at, step, failure });
                if goes_on {
                    schedule.mark_succeeded(index);
                    continue;
                }
                carried.skip_steps(schedule.mark_failed(index, &why), hear);
            }
        }
    }
    Ok(())
}

/// Carries out one effect. Each arm calls one function.
async fn run_effect(world: &World, effect: &Effect, hold: &mut ObstacleReporter) -> StepResult {
    match effect {
        Effect::GenerateSecrets { missing } => cluster::generate_secrets(world, missing).await,
        Effect::ElectFirstServer { .. }
        | Effect::Forget { .. }
        | Effect::BeginShutdown
        | Effect::EndShutdown => Ok(None),
        Effect::PlanMachines { digest, machines } => creation::plan_machines(world, digest, machines).await,
        Effect::ApplyMachines { digest, new, changes: _ } => {
            creation::create_machines(world, digest, new).await
        }
        Effect::StartMachine { machine, settings } => lima::start_machine(world, machine, settings).await,
        Effect::DeleteMachine { machine } => lima::delete_machine(world, machine).await,
        Effect::Install {
            machine,
            system,
            version,
            scope,
            installation,
            hardware,
            again,
            kexec,
            remote,
            needs,
            provisioner,
        } => {
            let install = install::Install {
                system,
                version,
                scope: *scope,
                installation,
                hardware,
                again: *again,
                kexec: *kexec,
                remote: *remote,
                needs: needs.as_deref(),
                provisioner: *provisioner,
            };
            install::install_machine(world, machine, install).await
        }
        Effect::Adopt { machine, installation, hardware } => {
            install::adopt_machine(world, machine, installation, hardware).await
        }
        Effect::WriteMembership { machine, digest, server } => {
            cluster::write_membership(world, machine, digest, server.as_ref()).await
        }
        Effect::Init { machine } => join::init_cluster(world, machine).await,
        Effect::Join { machine, role, via, restarts } => {
            join::begin_join(world, machine, *role, via).await?;
            if *restarts {
                join::restart_worker(world, machine).await?;
            }
            join::wait_for_node(world, machine, None).await
        }
        Effect::Build { machine, system, version, remote: false } => {
            system::build_system(world, machine, system, version).await
        }
        Effect::Build { machine, system, version, remote: true } => {
            system::build_on_machine(world, machine, system, version).await
        }
        Effect::Copy { machine, system, peer } => {
            copy::copy_system(world, machine, system, peer.as_ref()).await
        }
        Effect::Cordon { machine } => pods::cordon_node(world, machine).await,
        Effect::Drain { machine, timeout, delete } => {
            pods::drain_node(world, machine, pods::Drain { timeout: *timeout, delete }, hold).await
        }
        Effect::WatchWorkloads { machine, ready } => workloads::watch_workloads(world, machine, ready).await,
        Effect::UnwatchWorkloads { machines } => workloads::unwatch_workloads(world, machines).await,
        Effect::ReleaseAddress { machine } => cluster::release_address(world, machine).await,
        Effect::CheckPower { machine, uuid } => {
            out_of_service::check_power(world, machine, uuid.as_deref()).await
        }
        Effect::Pause { machine } => pods::mark_paused(world, machine).await,
        Effect::ReturnToService { machine } => out_of_service::return_to_service(world, machine).await,
        Effect::UpgradeComponents { machine, system, version, apply } => {
            system::upgrade_components(world, machine, system, version, *apply).await
        }
        Effect::Switch { machine, system, action: Action::Boot, .. } => {
            system::set_boot(world, machine, system).await
        }
        Effect::Switch { machine, system, reboot, action, restarts } => {
            system::switch_system(
                world,
                machine,
                system,
                Activation { reboot: *reboot, action: *action, restarts: *restarts },
            )
            .await
        }
        Effect::Confirm { machine, system } => system::confirm_boot(world, machine, system).await,
        Effect::CheckGates { machine, system } => {
            gates::wait_until_healthy(world, machine, system, hold).await
        }
        Effect::Rollback { machine, to, live } => {
            system::roll_back_system(world, machine, to, if *live { Reboot::Never } else { Reboot::Auto })
                .await
        }
        Effect::Uncordon { machine } => pods::uncordon_node(world, machine).await,
        Effect::Restart { machine, renew, .. } => system::probe_and_restart(world, machine, *renew).await,
        Effect::WriteSecretFiles { machine, digest } => {
            secret_files::write_files(world, machine, digest.as_ref()).await
        }
        Effect::RestartUnits { machine, .. } => secret_files::restart_units(world, machine, hold).await,
        Effect::LeaveEtcd { machine, via, there } => leave::leave_etcd(world, machine, via, *there).await,
        Effect::Clean { machine, orphan } => leave::clean_machine(world, machine, *orphan).await,
        Effect::DeleteNode { machine, uid } => leave::delete_node(world, machine, uid).await,
        Effect::SetMetadata { machine, patch } => cluster::set_metadata(world, machine, patch).await,
        Effect::FetchKubeconfig { via } => kubeconfig::fetch_kubeconfig(world, via).await,
        Effect::InstallPlatform { platform, version } => {
            platform::install_platform(world, platform, version).await
        }
        Effect::ApplyObjects { set, digest, changes, wait, method } => {
            let planned = objects::PlannedChanges { digest, changes, wait: *wait, method };
            objects::apply_set(world, set, planned, hold).await
        }
        Effect::DeleteObjects { set, objects, stay, ends } => {
            let gone = objects::LeftoverObjects { objects, stay, ends: *ends };
            objects::delete_objects(world, set, gone).await
        }
        Effect::ShareSecretsKey { from, to } => encryption::share_key(world, from, to).await,
        Effect::EncryptSecrets { machines } => encryption::encrypt_secrets(world, machines).await,
        Effect::Replicate { deployment, replicas } => {
            workloads::replicate(world, deployment, *replicas).await
        }
        Effect::BackUp { via } => cluster::back_up(world, via).await,
        Effect::CheckBackup => cluster::check_backup(world).await,
        Effect::Reboot { machine, boot } => power::reboot_machine(world, machine, boot).await,
        Effect::PowerOff { machine } => power::power_off(world, machine).await,
        Effect::PowerOn { machine, uuid, netboot } => {
            power::power_on(world, machine, uuid.as_deref(), *netboot).await
        }
        Effect::PowerCycle { machine, uuid, .. } => power::cycle_power(world, machine, uuid.as_deref()).await,
        Effect::FormatDataDisks { machine, system, disks } => {
            install::format_data_disks(world, machine, system, disks).await
        }
        Effect::EnrolDisks { machine, system, finish } => {
            unlock::enrol_disks(world, machine, system, *finish).await
        }
        Effect::Unlock { machine } => unlock::unlock_disks(world, machine).await,
        Effect::Defragment { machine } => system::defragment_etcd(world, machine).await,
        Effect::Procedure { machine, action } => procedure::run_action(world, machine, action, hold).await,
        Effect::RunScript { script, machine, digest, .. } => {
            script::run_script(world, script, machine.as_ref(), digest).await
        }
    }
}

/// The interval between two checks of something that takes time.
const POLL: Duration = Duration::from_secs(5);
