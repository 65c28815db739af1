//! One run: simulates a user who starts `apply`, and starts it again if it ended too early.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::sync::Arc;

use nix8s_core::model::MachineName;
use nix8s_core::model::approval::Risk;
use nix8s_core::planner::plan::Step;
use nix8s_core::planner::plan::StepId;
use nix8s_core::planner::plan::Wait;
use nix8s_core::state::effect::Cause;
use nix8s_core::state::effect::EffectKind;
use nix8s_core::state::effect::ResolvedBy;
use nix8s_engine::converge::PATIENCE;
use nix8s_engine::converge::PreApproved;
use nix8s_engine::converge::Report;
use nix8s_engine::converge::Settings;
use nix8s_engine::converge::converge;
use nix8s_engine::ending::Ending;
use nix8s_engine::progress::Observer;
use nix8s_engine::progress::Progress;
use nix8s_engine::stop::Level as StopLevel;
use nix8s_engine::stop::Stop;

use super::Start;
use crate::BEGINNING;
use crate::Options;
use crate::Simulation;
use crate::clock::SimClock;
use crate::fault::Level;
use crate::make;
use crate::watch::Watch;
use crate::world::Ms;
use crate::world::SECOND;

/// How often `apply` is started before a run counts as not converged.
pub const APPLIES_MAX: u32 = 10;

/// How long the user takes to start `apply` again.
pub const REAPPLY_DELAY: Ms = 300 * SECOND;

/// The result of a run.
#[derive(Debug, Clone, PartialEq)]
pub struct Run {
    /// The seed that reproduces the run.
    pub seed: u64,
    /// How the run ended.
    pub end: End,
    /// The run's duration in simulated time.
    pub took: Ms,
    /// How often `apply` was started.
    pub applies: u32,
    /// The number of steps that were carried out.
    pub done: usize,
    /// How long each wait lasted, by cause and machine.
    pub waited: BTreeMap<(Cause, Option<MachineName>), Waited>,
    /// Failed steps, by kind and machine.
    pub failed: BTreeMap<(EffectKind, Option<MachineName>), Failed>,
    /// How long steps ran, by kind and machine.
    pub busy: BTreeMap<(EffectKind, Option<MachineName>), Ms>,
    /// Machines whose new system failed.
    pub rolled_back: BTreeSet<MachineName>,
    /// Interruptions of the API, workers and workloads.
    pub watch: Watch,
}

/// How a run ended.
#[derive(Debug, Clone, PartialEq)]
pub enum End {
    /// Everything is as configured.
    Converged,
    /// Some work needs the user's approval.
    NeedsApproval(Vec<Wait>),
    /// Some work waits for an event outside nix8s.
    Waits(Vec<Wait>),
    /// Some work was left after `reconciler.timeout`.
    TimedOut(Vec<Wait>),
    /// The last `apply` could not write the state directory.
    StateFailed(String),
    /// The user stopped the run.
    Interrupted,
    /// A rule was broken: a bug in nix8s.
    Bug(Bug),
}

/// A rule was broken.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Bug {
    /// The check that noticed the violation.
    pub noticed: Noticed,
    /// What happened, as a sentence.
    pub text: String,
}

/// The check that noticed that a rule was broken.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Noticed {
    /// nix8s's own check before it carries out a plan. No step of the plan was started.
    OwnCheck,
    /// The simulation's check, after the violation had happened.
    World,
}

/// How long something was blocked.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Waited {
    /// The total time.
    pub ms: Ms,
    /// The last message.
    pub text: String,
}

/// How often a step failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failed {
    /// The number of failures.
    pub times: u32,
    /// The last error message.
    pub message: String,
}

impl Run {
    /// The result of a run that has not started.
    pub fn new(seed: u64) -> Self {
        Self {
            seed,
            end: End::Interrupted,
            took: 0,
            applies: 0,
            done: 0,
            waited: BTreeMap::new(),
            failed: BTreeMap::new(),
            busy: BTreeMap::new(),
            rolled_back: BTreeSet::new(),
            watch: Watch::default(),
        }
    }

    /// Whether the run converged.
    pub fn is_converged(&self) -> bool {
        self.end == End::Converged
    }
}

/// Carries out one run in a copy of the world.
pub(super) async fn run(
    start: &Start,
    seed: u64,
    faults: Level,
    stop: &mut Stop,
    story: &mut dyn Observer,
) -> Run {
    let mut world = match &start.world {
        Some(world) => world.clone(),
        None => make::create_world(&start.cluster, seed, BEGINNING),
    };
    // From here on, the random values of the copy depend on the seed of the run.
    world.seed = seed;
    make::add_missing_hosts(&mut world);
    world.watch = Some(Box::default());
    let began = world.now;
    let sim = Simulation::new(world, Options { seed, faults, pace: None, not_before: None });
    let store = Arc::new(start.store.fork());
    let clock = Arc::clone(&sim.shared().clock);
    let mut listener = RunObserver {
        clock,
        story,
        open: Vec::new(),
        running: BTreeMap::new(),
        since: began,
        run: Run::new(seed),
    };
    loop {
        listener.run.applies += 1;
        let ended = apply(start, &sim, Arc::clone(&store), stop, &mut listener).await;
        listener.count_time_until_now();
        listener.run.end = classify_end(&sim, ended, &mut listener.run);
        if is_final(&listener.run.end) || listener.run.applies >= APPLIES_MAX || stop.level() != StopLevel::Go
        {
            break;
        }
        sim.shared().sleep_ms(REAPPLY_DELAY).await;
    }
    let mut run = listener.run;
    let (now, watch) = sim.with_world(|w| (w.now, w.watch.take()));
    run.took = now - began;
    run.watch = watch.map(|watch| watch.close_at(now)).unwrap_or_default();
    run
}

async fn apply(
    start: &Start,
    sim: &Simulation,
    store: Arc<nix8s_engine::state::memory::Memory>,
    stop: &mut Stop,
    hear: &mut dyn Observer,
) -> std::io::Result<Report> {
    sim.start_run(&start.approval);
    let ports = sim.ports(store);
    let cluster = Arc::clone(&start.cluster);
    let world = nix8s_engine::world::World::new(cluster, ports, ".".to_owned(), start.approval.clone())?;
    let settings =
        Settings { command: "rehearse".to_owned(), covered: Some(Risk::Erases), patience: PATIENCE };
    converge(&world, &settings, &mut PreApproved(Risk::Erases), stop, hear).await
}

fn classify_end(sim: &Simulation, ended: std::io::Result<Report>, run: &mut Run) -> End {
    if let Some(violation) = sim.violations().into_iter().next() {
        return End::Bug(Bug { noticed: Noticed::World, text: violation.to_string().trim_end().to_owned() });
    }
    let report = match ended {
        Ok(report) => report,
        Err(error) => return End::StateFailed(error.to_string()),
    };
    run.done += report.done;
    run.rolled_back.extend(report.rolled_back);
    match report.ending {
        Ending::Converged | Ending::InPart { .. } => End::Converged,
        Ending::NeedsApproval { waits } => End::NeedsApproval(waits),
        Ending::WaitsOutside { waits } => End::Waits(waits),
        Ending::TimedOut { waits } => End::TimedOut(waits),
        Ending::Interrupted => End::Interrupted,
        // All approvals were given in advance.
        Ending::Refused { risk } => End::NeedsApproval(vec![Wait {
            machine: None,
            cause: Cause::NeedsApproval,
            text: format!("the plan was refused: {risk:?}"),
            until: None,
            reason: None,
            kind: Default::default(),
            remedies: Vec::new(),
        }]),
        Ending::Outdated { .. } => unreachable!("a rehearsal follows no saved plan"),
        Ending::Bug { violations } => {
            let broken = violations.iter().map(|v| {
                format!("rule {} ({}), {}: {}", v.rule.row().number, v.rule.row().name, v.step, v.text)
            });
            End::Bug(Bug { noticed: Noticed::OwnCheck, text: broken.collect::<Vec<_>>().join("; ") })
        }
    }
}

/// Whether starting `apply` again would not change the result.
fn is_final(end: &End) -> bool {
    match end {
        End::Converged | End::NeedsApproval(_) | End::Interrupted | End::Bug(_) => true,
        End::Waits(_) | End::TimedOut(_) | End::StateFailed(_) => false,
    }
}

/// Records the events of a run, and passes them on.
struct RunObserver<'a> {
    clock: Arc<SimClock>,
    story: &'a mut dyn Observer,
    /// The waits since the last observation.
    open: Vec<Wait>,
    since: Ms,
    /// Running steps, and their start times.
    running: BTreeMap<StepId, (Arc<Step>, Ms)>,
    run: Run,
}

impl RunObserver<'_> {
    /// Counts the time of a step that has ended or was dropped.
    fn finish_step(&mut self, id: &StepId) {
        let Some((step, since)) = self.running.remove(id) else { return };
        let key = (step.effect.kind(), step.effect.machine().cloned());
        *self.run.busy.entry(key).or_default() += self.clock.now_ms() - since;
    }

    /// Counts the time of running steps and of waits until now.
    fn count_time_until_now(&mut self) {
        while let Some(id) = self.running.keys().next().cloned() {
            self.finish_step(&id);
        }
        let now = self.clock.now_ms();
        let lasted = now - self.since;
        self.since = now;
        // A machine may have two waits of the same kind; their time counts only once.
        let open = std::mem::take(&mut self.open);
        let open: BTreeMap<_, String> = open.into_iter().map(|w| ((w.cause, w.machine), w.text)).collect();
        for (key, text) in open {
            let waited = self.run.waited.entry(key).or_insert_with(|| Waited { ms: 0, text: String::new() });
            waited.ms += lasted;
            waited.text = text;
        }
    }
}

impl Observer for RunObserver<'_> {
    fn on_progress(&mut self, progress: &Progress) {
        self.story.on_progress(progress);
        match progress {
            Progress::CycleBegan { plan, .. } => {
                self.count_time_until_now();
                let open = plan.waits.iter().filter(|wait| wait.cause.resolved_by() != ResolvedBy::Info);
                self.open = open.cloned().collect();
            }
            Progress::StepStarted { step, .. } => {
                self.running.insert(step.id.clone(), (Arc::clone(step), self.clock.now_ms()));
            }
            Progress::StepDone { step, .. } => self.finish_step(&step.id),
            Progress::StepFailed { step, failure, .. } => {
                self.finish_step(&step.id);
                let key = (step.effect.kind(), step.effect.machine().cloned());
                let failed =
                    self.run.failed.entry(key).or_insert_with(|| Failed { times: 0, message: String::new() });
                failed.times += 1;
                failed.message.clone_from(&failure.message);
            }
            Progress::StepHeld { .. }
            | Progress::Observing { .. }
            | Progress::StepRunning { .. }
            | Progress::StepSkipped { .. }
            | Progress::Waiting { .. }
            | Progress::Rested { .. }
            | Progress::Warning { .. }
            | Progress::Ended { .. } => {}
        }
    }
}
