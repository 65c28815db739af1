//! The loop: observe, plan, check, ask for approval and carry out, until nothing is left or nothing can progress.

mod approval;
mod catch_up;
mod claim;
mod decisions;
mod health_watch;
mod keep;
mod other_runs;
mod patience;
mod pauses;
mod records;
mod summary;
#[cfg(test)]
mod tests;
mod waiting;
mod webhook;

use std::io;
use std::sync::Arc;
use std::time::Duration;

pub use approval::Answer;
pub use approval::PlanApprover;
pub use approval::PreApproved;
use futures_util::FutureExt;
use jiff::Timestamp;
use nix8s_core::model::MachineName;
use nix8s_core::model::Role;
use nix8s_core::model::approval::Risk;
use nix8s_core::planner::plan::CheckedPlan;
use nix8s_core::planner::plan::Plan;
use nix8s_core::planner::plan::Reason;
use nix8s_core::planner::plan::Wait;
use nix8s_core::planner::reconcile;
use nix8s_core::state::effect::Cause;
use nix8s_core::state::effect::Effect;
use nix8s_core::state::event::What;
use nix8s_core::state::observed::Observed;
use serde::Serialize;
use tokio::sync::mpsc;

use crate::ending::Ending;
use crate::execute::Limits;
use crate::execute::execute;
use crate::observe::observe;
use crate::observe::workloads::add_check_results;
use crate::progress::Observer;
use crate::progress::Progress;
use crate::saved_plan;
use crate::sharing::Direction;
use crate::sharing::Sharing;
use crate::state::journal::Journal;
use crate::state::layout;
use crate::state::marker;
use crate::stop::Level;
use crate::stop::Stop;
use crate::user_reconcilers;
use crate::user_reconcilers::ReconcilerStatus;
use crate::wake::Wake;
use crate::world::World;
pub use catch_up::find_kubeconfig;
pub use catch_up::record_overview;
use claim::Claim;
pub use claim::ExclusiveLease;
use claim::LeaseState;
pub use keep::LoopEnd;
pub use keep::keep_converged;
use nix8s_core::model::approval::Task;
use records::RecordWriter;
use waiting::OpenWaits;

/// How a run ended, and what it did.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Report {
    /// How the run ended.
    pub ending: Ending,
    /// How many times the run observed the cluster.
    pub cycles: u32,
    /// Steps that succeeded.
    pub done: usize,
    /// How many of the steps that succeeded were internal steps, which only the text output leaves out.
    #[serde(skip)]
    pub internal: usize,
    /// Steps that failed.
    pub failed: usize,
    /// Machines whose new system failed: exit code 6.
    pub rolled_back: Vec<MachineName>,
    /// The results of users' one-shot reconcilers, which ran at the end of the run.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub reconcilers: Vec<ReconcilerStatus>,
}

impl Report {
    /// The report of a run that has done nothing yet.
    fn empty() -> Self {
        Self {
            ending: Ending::Interrupted,
            cycles: 0,
            done: 0,
            internal: 0,
            failed: 0,
            rolled_back: Vec::new(),
            reconcilers: Vec::new(),
        }
    }
}

/// Settings of a run.
pub struct Settings {
    /// The command for the event log: `apply`.
    pub command: String,
    /// The risk that is approved already; `None`: the first plan is shown and needs approval, whatever its risk.
    pub covered: Option<Risk>,
    /// How long a run waits for something outside while nothing changes, before it gives up. 15 minutes for `apply`.
    pub patience: Duration,
}

/// How long `apply` waits for machines and anything else outside nix8s.
pub const PATIENCE: Duration = Duration::from_secs(900);

/// Observes, plans and carries out until the plan is empty, only justified waits are left, or the run has to stop.
///
/// # Errors
/// When the state directory cannot be read or written. Running steps are dropped; the next run resumes them.
pub async fn converge(
    world: &World,
    settings: &Settings,
    approver: &mut dyn PlanApprover,
    stop: &mut Stop,
    hear: &mut dyn Observer,
) -> io::Result<Report> {
    let ports = &world.ports;
    let mut journal = Journal::open(ports.store.clone(), ports.clock.clone(), world.run.clone())?;
    let mut run = Run::new(world, settings, &journal)?;
    run.record_start(&mut journal)?;
    let mut ending = loop {
        if let Some(ending) = run.run_cycle(&mut journal, approver, stop, hear).await? {
            break ending;
        }
    };
    // A command may have left a cancellation for this run to publish, for example while the run was asking its question.
    let recorded = journal.count_events();
    marker::record_submissions(&*ports.store, Some(&world.cluster), &mut journal)?;
    if journal.count_events() > recorded {
        run.share_events(&mut journal, stop).await?;
    }
    run.finish(&mut journal, &ending, hear).await?;
    let approval = &world.approval;
    let whole =
        approval.nodes.is_none() && approval.phase.is_none() && !approval.destroy && approval.task.is_none();
    if ending == Ending::Converged && whole {
        match run_one_shot_reconcilers(world, stop, hear).await {
            Some(statuses) => run.report.reconcilers = statuses,
            None => (ending, run.report.ending) = (Ending::Interrupted, Ending::Interrupted),
        }
    }
    hear.on_progress(&Progress::Ended { ending });
    Ok(run.report)
}

/// Runs users' one-shots once: their work is part of the desired state.
async fn run_one_shot_reconcilers(
    world: &World,
    stop: &mut Stop,
    hear: &mut dyn Observer,
) -> Option<Vec<ReconcilerStatus>> {
    let (tell, mut messages) = mpsc::channel(user_reconcilers::QUEUED_MESSAGES_MAX);
    let outcome = user_reconcilers::run_one_shots(world, &tell, stop).await;
    while let Ok(text) = messages.try_recv() {
        hear.on_progress(&Progress::Warning { text });
    }
    outcome
}

/// An approved plan, and the observation that it was made from.
struct Round<'r> {
    seen: &'r Observed,
    plan: CheckedPlan<'r>,
    limits: Limits,
}

/// A run in progress.
struct Run<'a> {
    world: World,
    command: &'a str,
    /// When the start of the run was recorded; `None` until there is something to do.
    began: Option<Timestamp>,
    covered: Option<Risk>,
    /// The steps that a person has just approved. They need no second answer if the next observation leads to them again.
    approved: Vec<Effect>,
    patience: Duration,
    deadline: Timestamp,
    /// The earliest time that the clock has shown during this run.
    earliest: Timestamp,
    /// When something last changed.
    moved: Timestamp,
    /// When this run last finished a step, unless it has rested since.
    worked: Option<Timestamp>,
    /// The waits after the last observation.
    waited: Vec<(Option<MachineName>, Cause)>,
    /// Why the platform was not ready at the last observation.
    platform: Option<Reason>,
    /// The recorded waits.
    waiting: OpenWaits,
    records: RecordWriter,
    claim: Claim,
    sharing: Sharing,
    /// How many times in a row the same steps were planned.
    repeats: u32,
    is_held_back: bool,
    /// The last plan.
    plan: Option<Arc<Plan>>,
    /// Wakes the run while it pauses.
    wake: Option<Wake>,
    report: Report,
}

impl<'a> Run<'a> {
    fn new(world: &'a World, settings: &'a Settings, journal: &Journal) -> io::Result<Self> {
        let now = world.ports.clock.now();
        Ok(Self {
            sharing: Sharing::open(world, journal, Direction::Both)?,
            world: world.with_new_tenure(),
            command: &settings.command,
            began: None,
            covered: settings.covered,
            approved: Vec::new(),
            patience: settings.patience,
            deadline: now + world.cluster.reconciler.timeout,
            earliest: now,
            moved: now,
            worked: None,
            waited: Vec::new(),
            platform: None,
            waiting: OpenWaits::default(),
            records: RecordWriter::default(),
            claim: Claim::default(),
            repeats: 0,
            is_held_back: false,
            plan: None,
            wake: None,
            report: Report::empty(),
        })
    }

    /// Records the start of the run, unless it is recorded already.
    fn record_start(&mut self, journal: &mut Journal) -> io::Result<()> {
        if self.began.is_none() {
            journal.record([What::RunStarted { command: self.command.to_owned() }])?;
            self.began = Some(self.world.ports.clock.now());
            // Waits from here on belong to this run.
            self.waiting = OpenWaits::default();
        }
        Ok(())
    }

    /// Releases the Lease, and records how the run ended if its start was recorded.
    async fn finish(
        &mut self,
        journal: &mut Journal,
        ending: &Ending,
        hear: &mut dyn Observer,
    ) -> io::Result<()> {
        // The cluster counts as destroyed once its control planes are gone, even if a worker does not answer.
        let mut members = journal.history().machines.values().filter_map(|machine| machine.joined.as_ref());
        let is_data_gone =
            journal.history().destroyed > Some(0) && members.all(|joined| joined.role != Role::ControlPlane);
        if self.world.approval.destroy
            && self.world.find_successor().is_none()
            && (*ending == Ending::Converged || is_data_gone)
        {
            self.sharing.publish_destruction(&self.world).await;
        }
        self.claim.release(&self.world).await;
        let Some(began) = self.began.take() else { return Ok(()) };
        // The control planes have received the record of a shutdown before they stopped.
        if self.sharing.has_failed() && self.world.approval.task != Some(Task::Shutdown) {
            let text = "no control plane has accepted the shared record, so other computers do not know about this run yet";
            hear.on_progress(&Progress::Warning { text: text.to_owned() });
        }
        journal.record([What::RunEnded { outcome: ending.as_str().to_owned() }])?;
        self.waiting = OpenWaits::default();
        self.report.ending = ending.clone();
        summary::write_summary(&self.world, self.command, began, &self.report, self.plan.as_deref(), hear);
        if let Err(error) = journal.save_snapshot_if_due() {
            hear.on_progress(&Progress::Warning { text: format!("writing {}: {error}", layout::SNAPSHOT) });
        }
        Ok(())
    }

    /// Publishes the latest events to other computers, unless the user wants the run to stop at once. Returns whether decisions
    /// from other computers have arrived meanwhile.
    async fn share_events(&mut self, journal: &mut Journal, stop: &mut Stop) -> io::Result<bool> {
        if self.world.find_successor().is_some() {
            return Ok(false);
        }
        tokio::select! {
            biased;
            () = stop.wait_for_level(Level::Now) => Ok(false),
            // A dropped exchange is repeated by the next run.
            result = self.sharing.publish_changes(&mut self.world, journal) => result,
        }
    }

    async fn observe_and_check(
        &mut self,
        journal: &mut Journal,
        hear: &mut dyn Observer,
    ) -> io::Result<Observed> {
        let world = self.world.clone();
        // An observation can take minutes, so the Lease is read at its start, and without delaying it.
        let target = self.claim.read_target(&world).then(|()| std::future::pending());
        let mut seen = tokio::select! {
            biased;
            never = target => never,
            seen = observe(&mut self.world, journal, &mut self.sharing, hear) => seen?,
        };
        if seen.api.as_option().is_none() {
            self.claim.note_outage();
        }
        world.expect_machines(seen.machines.iter().filter_map(|(name, it)| Some((name, it.probe.as_ref()?))));
        let now = world.ports.clock.now();
        self.earliest = self.earliest.min(now);
        seen.restart_future_waits(now, self.earliest);
        add_check_results(&self.world, &mut seen).await;
        Ok(seen)
    }

    /// Observes the cluster once, plans, and runs the planned steps. Returns the ending if the run is over.
    async fn run_cycle(
        &mut self,
        journal: &mut Journal,
        approver: &mut dyn PlanApprover,
        stop: &mut Stop,
        hear: &mut dyn Observer,
    ) -> io::Result<Option<Ending>> {
        if let Some(ending) = self.end_if_overtaken(journal, stop).await? {
            return Ok(Some(ending));
        }
        self.world = self.world.with_created_addresses()?;
        marker::record_markers(&*self.world.ports.store, &self.world.cluster, journal)?;
        let mut seen = tokio::select! {
            biased;
            () = stop.wait_for_level(Level::AfterRunning) => return Ok(Some(Ending::Interrupted)),
            seen = Box::pin(self.observe_and_check(journal, hear)) => seen?,
        };
        // An observation from before a suspension must not count as a success.
        if let Some(ending) = self.end_if_overtaken(journal, stop).await? {
            return Ok(Some(ending));
        }
        // A service records its start only when it has work. Until then, the history may describe a run that was killed.
        seen.history.has_backed_up &= self.began.is_some();
        if self.share_events(journal, stop).await? {
            return Ok(None);
        }
        let world = &self.world.clone();
        let now = world.ports.clock.now();
        let mut plan = reconcile::plan(&world.cluster, &seen, now, &world.approval);
        let superseded = self.yield_to_later_target(&seen, &mut plan).await;
        let plan = Arc::new(plan);
        self.report.cycles += 1;
        let cycle = self.report.cycles;
        let before = self.plan.replace(plan.clone());
        hear.on_progress(&Progress::CycleBegan { cycle, plan: plan.clone() });
        let checked = match self.check_plan(&seen, &plan).await {
            Ok(checked) => checked,
            Err(ending) => return Ok(Some(ending)),
        };
        // Waits are recorded even if no step is planned: users search the log for the reason why the loop waits.
        if self.began.is_some() || plan.steps.is_empty() {
            journal.record(self.waiting.update(&plan.waits, now))?;
        }
        self.records.write(world, &seen, &plan, hear);

        if let Some(wait) = superseded.filter(|_| plan.steps.is_empty()) {
            return Ok(Some(Ending::WaitsOutside { waits: vec![wait] }));
        }
        if plan.steps.is_empty() {
            let ending = self.wait_or_end(&plan, seen.at, now, stop, hear).await;
            if ending == Some(Ending::Converged) {
                decisions::record_decisions(world, journal, &seen, &plan)?;
                self.share_events(journal, stop).await?;
            }
            return Ok(ending);
        }
        if now >= self.deadline {
            return Ok(Some(Ending::TimedOut { waits: plan.waits.clone() }));
        }
        if self.should_back_off(before.as_deref(), &plan) {
            return Ok(self.back_off(stop).await);
        }
        let covered = match self.obtain_approval(&plan, &seen, approver).await {
            Ok(Some(covered)) => covered,
            Ok(None) => return Ok(None),
            Err(ending) => return Ok(Some(ending)),
        };
        let since = |then| Duration::try_from(now.duration_since(then)).unwrap_or_default();
        let window = patience::compute_start_window(
            since(seen.at),
            since(self.began.unwrap_or(now)),
            seen.machines.len(),
        );
        let round =
            Round { seen: &seen, plan: checked, limits: Limits { covered, deadline: self.deadline, window } };
        Box::pin(self.carry_out(journal, round, stop, hear)).await
    }

    /// Takes the Lease, and runs the steps of an approved plan.
    async fn carry_out(
        &mut self,
        journal: &mut Journal,
        Round { seen, plan, limits }: Round<'_>,
        stop: &mut Stop,
        hear: &mut dyn Observer,
    ) -> io::Result<Option<Ending>> {
        let (world, now) = (&self.world.clone(), plan.at);
        match self.claim.acquire(world, seen.api.as_option().is_some(), hear).await? {
            LeaseState::Kept => world.allow_fence(),
            LeaseState::Regained => {
                self.plan = None;
                return Ok(None);
            }
            LeaseState::HeldBy(host) => {
                // A rollout may outlast this run's patience. A service rests instead, which shows the wait in its metrics.
                self.moved = if self.wake.is_none() { now } else { self.moved };
                let waits = vec![Wait::new(None, Reason::ChangedElsewhere { host }, None)];
                let plan = Arc::new(Plan { steps: Vec::new(), waits, ..(*plan).clone() });
                self.plan = Some(plan.clone());
                return Ok(self.wait_or_end(&plan, seen.at, now, stop, hear).await);
            }
        }
        self.record_start(journal)?;
        if !other_runs::is_superseded(&plan) {
            decisions::record_decisions(world, journal, seen, &plan)?;
        }
        self.record_target(seen, &plan).await;
        journal.record(self.waiting.update(&plan.waits, now))?;

        let is_progress = patience::is_progress(&plan);
        let first = self.select_kubeconfig_step(seen, &plan);
        let plan = first
            .as_ref()
            .and_then(|first| CheckedPlan::new(&world.cluster, seen, first, &world.approval).ok())
            .unwrap_or(plan);
        let carried = execute(world, journal, plan, limits, stop, hear).await?;
        self.share_events(journal, stop).await?;
        self.worked =
            if is_progress && carried.done > 0 { Some(world.ports.clock.now()) } else { self.worked };
        self.report.done += carried.done;
        self.report.internal += carried.internal;
        self.report.failed += carried.failed;
        self.report.rolled_back.extend(carried.bad);
        self.moved = if is_progress { world.ports.clock.now() } else { self.moved };
        if stop.level() != Level::Go { Ok(Some(Ending::Interrupted)) } else { Ok(None) }
    }

    /// Ends the run if the plan breaks a safety rule, or goes beyond the saved plan.
    async fn check_plan<'p>(&self, seen: &Observed, plan: &'p Plan) -> Result<CheckedPlan<'p>, Ending> {
        let checked = CheckedPlan::new(&self.world.cluster, seen, plan, &self.world.approval)
            .map_err(|violations| Ending::Bug { violations })?;
        let has_begun = self.report.done + self.report.failed > 0;
        let differences = saved_plan::list_differences(&self.world, seen, plan, has_begun).await;
        if differences.is_empty() { Ok(checked) } else { Err(Ending::Outdated { differences }) }
    }
}
