//! Runs one life, which is the simulated history of a generated cluster: phases of change, damage and convergence, with a
//! simulated user who does what nix8s asks for.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use nix8s_core::model::Cluster;
use nix8s_core::model::Machine;
use nix8s_core::model::MachineName;
use nix8s_core::model::Role;
use nix8s_core::model::approval::Approval;
use nix8s_core::model::approval::Risk;
use nix8s_core::planner::plan::Reason;
use nix8s_core::planner::plan::Wait;
use nix8s_core::state::effect::Cause;
use nix8s_core::state::event::What;
use nix8s_engine::converge::PATIENCE;
use nix8s_engine::converge::PreApproved;
use nix8s_engine::converge::converge;
use nix8s_engine::ending::Ending;
use nix8s_engine::progress::Progress;
use nix8s_engine::state::journal::Journal;
use nix8s_engine::state::memory::Memory;
use nix8s_engine::stop::Stop;

use super::Finding;
use super::Problem;
use super::Report;
use super::Scope;
use super::Settings;
use super::Trace;
use super::change;
use super::procedure;
use super::tape::Tape;
use super::team;
use super::team::Team;
use crate::BEGINNING;
use crate::Options;
use crate::Simulation;
use crate::alter;
use crate::check::converged::find_false_waits;
use crate::fault::HORIZON;
use crate::fault::Level;
use crate::fleet;
use crate::make;
use crate::random::Random;
use crate::random::mix_bits;
use crate::shared::Death;

/// A life in progress.
pub(super) struct Life {
    pub(super) random: Random,
    pub(super) sim: Simulation,
    pub(super) store: Arc<Memory>,
    pub(super) team: Option<Team>,
    pub(super) fleet: Arc<Cluster>,
    /// The last configuration of every machine that was ever configured.
    pub(super) known: BTreeMap<MachineName, Arc<Machine>>,
    /// Members that were removed by command and are still configured.
    pub(super) away: BTreeSet<MachineName>,
    pub(super) approval: Approval,
    pub(super) level: Level,
    trace: Trace,
    tape: Option<Arc<Tape>>,
    pub(super) report: Report,
}

/// How many runs a phase may have before it counts as not converging.
const RUNS_MAX: u32 = 60;

/// How often `node retry` is run in one phase.
const RETRIES_MAX: u32 = 6;

/// The parameters of a life.
#[derive(Debug, Clone, Default)]
pub(super) struct LifeParameters {
    /// The tape that selects which optional events happen. With `None`, all of them happen.
    pub(super) tape: Option<Arc<Tape>>,
    /// A salt for the world's seed. If it is not 0, the world draws other random values, for example for durations.
    pub(super) salt: u64,
}

pub(super) async fn run_life(
    seed: u64,
    settings: Settings,
    script: LifeParameters,
) -> Result<Report, Box<Finding>> {
    let LifeParameters { tape, salt } = script;
    let mut random = Random::new(seed, "life");
    let mut fleet = match settings.scope {
        Scope::WholeLife | Scope::Team => fleet::generate_cluster(&mut random),
        Scope::Procedures => procedure::generate_small_fleet(&mut random),
    };
    if let Some(tape) = &tape {
        leave_machines_out(&mut fleet, tape);
    }
    let fleet = Arc::new(fleet);
    let drawn = *random.pick(&[Level::None, Level::Some, Level::Some, Level::Many]).expect("not empty");
    let level = settings.faults.unwrap_or(drawn);
    let mut world =
        make::create_world(&fleet, if salt == 0 { seed } else { mix_bits(seed ^ mix_bits(salt)) }, BEGINNING);
    if Random::new(seed, "volumes").chance(300) {
        world.common_mut().volumes =
            ["pvc-1", "pvc-2", "pvc-3"].map(|name| (name.to_owned(), BTreeMap::new())).into();
    }
    world.tape.clone_from(&tape);
    let options = Options { seed, faults: level, pace: None, not_before: None };
    let sim = Simulation::new(world, options);
    let approval = Approval::default();
    let known = fleet.machines.clone();
    let phases = random.between(2, 4) as u32;
    let mut life = Life {
        random,
        sim,
        store: Arc::new(Memory::new()),
        team: (settings.scope == Scope::Team).then(|| Team::new(seed)),
        fleet,
        known,
        away: BTreeSet::new(),
        approval,
        level,
        trace: settings.trace,
        tape,
        report: Report::default(),
    };
    let found = |phase, problem| Box::new(Finding { seed, scope: settings.scope, phase, problem });
    match settings.scope {
        Scope::WholeLife | Scope::Team => {
            live_through_changes(&mut life, phases)
                .await
                .map_err(|(phase, problem)| found(phase, problem))?;
        }
        Scope::Procedures => {
            life.end_faults();
            life.run_apply(Death::Never).await.map_err(|problem| found(1, problem))?;
        }
    }
    if settings.scope != Scope::Team {
        procedure::live_through_procedures(&mut life).await.map_err(|problem| found(phases + 1, problem))?;
    }
    let now = life.sim.with_world(|w| w.now);
    life.report.took = Duration::from_millis((now - BEGINNING) as u64);
    life.report.machines = life.fleet.machines.len();
    Ok(life.report)
}

/// Runs the phases of change and damage. Fails with the number of the failed phase and its problem.
async fn live_through_changes(life: &mut Life, phases: u32) -> Result<(), (u32, Problem)> {
    let level = life.level;
    change::inject_initial_damage(life);
    for phase in 1..=phases {
        if phase > 1 && !life.happens(|| format!("phase {phase}")) {
            continue;
        }
        if phase > 1 {
            life.approval.nodes = None;
            change::change_configuration(life, phase);
            change::inject_damage(life, phase);
            life.sim.with_world(|w| w.begin_faults(level, HORIZON));
        }
        life.print_trace(|| format!("--- phase {phase}, faults {level:?}"));
        let settled = life.run_until_converged(phase).await;
        settled.map_err(|problem| (phase, problem))?;
        life.report.phases = phase;
    }
    Ok(())
}

/// The result of a run of nix8s.
pub(super) enum Run {
    Ended(Ending),
    Died,
}

/// Removes machines from the initial configuration. The cluster keeps at least one control plane.
fn leave_machines_out(fleet: &mut Cluster, tape: &Tape) {
    let first = fleet.control_planes().next().map(|m| m.name.clone());
    let (mut kept, mut any) = (BTreeMap::new(), false);
    for (name, machine) in &fleet.machines {
        if tape.happens(&format!("machine {name}")) {
            any |= machine.role == Role::ControlPlane;
            kept.insert(name.clone(), Arc::clone(machine));
        }
    }
    if let Some(first) = first.filter(|_| !any) {
        kept.insert(first.clone(), Arc::clone(&fleet.machines[&first]));
    }
    fleet.machines = kept;
    change::fix_first_server(fleet);
}

impl Life {
    /// Whether an optional event happens.
    pub(super) fn happens(&self, decision: impl FnOnce() -> String) -> bool {
        self.tape.as_ref().is_none_or(|tape| tape.happens(&decision()))
    }

    /// Starts a named part of the life, which draws the same random numbers in every replay.
    pub(super) fn begin_part(&mut self, part: impl FnOnce() -> String) {
        if let Some(tape) = &self.tape {
            tape.begin_part(&part(), &mut self.random);
        }
    }

    pub(super) fn print_trace(&self, text: impl FnOnce() -> String) {
        if self.trace == Trace::Print {
            let at = self.sim.with_world(|w| w.now - BEGINNING) / 1000;
            println!("{at:>7} {}", text());
        }
    }

    /// Runs nix8s repeatedly until it has converged to the configuration and has nothing left to do.
    pub(super) async fn run_until_converged(&mut self, phase: u32) -> Result<(), Problem> {
        self.begin_part(|| format!("settling {phase}"));
        let mut kills = if self.level == Level::None { 0 } else { self.random.between(0, 4) };
        let (mut retries, mut calm) = (0, 0);
        for number in 1..=RUNS_MAX {
            let death = self.choose_death(kills, || format!("{phase}.{number}"));
            team::change_computer(self);
            let steps = self.report.steps;
            let run = self.run_apply(death).await?;
            let ending = match run {
                Run::Died => {
                    kills = kills.saturating_sub(1);
                    continue;
                }
                Run::Ended(ending) => ending,
            };
            self.print_trace(|| format!("ended: {ending:?}"));
            if let Ending::Bug { violations } = &ending {
                return Err(Problem::OwnCheck(format!("{violations:?}")));
            }
            if self.sim.with_world(|w| w.now < w.common.faults_until) {
                self.wait_for_calm(|| format!("calm {phase}.{number}")).await;
                continue;
            }
            let waits = list_waits(&ending);
            if retries < RETRIES_MAX && self.resolve_waits(&waits)? {
                retries += 1;
                continue;
            }
            calm += 1;
            if calm >= 2 {
                let wrong = self.sim.with_world(|w| find_false_waits(w, &waits, &self.away));
                if wrong.is_empty() {
                    return Ok(());
                }
                // Only a run without steps counts as stuck: volumes may take longer to copy than a run waits, so that each run
                // does one step.
                if calm >= 4 && self.report.steps == steps {
                    return Err(Problem::NotConverged(wrong));
                }
            }
            self.sim.shared().sleep_ms(1_800_000).await;
        }
        Err(Problem::NotConverged(vec![format!("the cluster did not converge in {RUNS_MAX} runs")]))
    }

    /// Chooses whether and when a run is killed.
    fn choose_death(&mut self, kills: u64, run: impl FnOnce() -> String) -> Death {
        let random = &mut self.random;
        let mut draw = || {
            let reach = *random.pick(&[20, 100, 500, 2000]).expect("not empty");
            random.between(1, reach)
        };
        let Some(tape) = &self.tape else {
            return if kills > 0 { Death::Silent(draw()) } else { Death::Never };
        };
        let run = run();
        match tape.draw_or_replay(format!("death {run}"), || if kills > 0 { draw() } else { 0 }) {
            Some(at @ 1..) if tape.happens(&format!("kill {run}")) => Death::Silent(at),
            Some(_) | None => Death::Never,
        }
    }

    pub(super) fn end_faults(&self) {
        self.sim.with_world(|w| w.common_mut().faults_until = w.now);
    }

    /// An observer that prints the progress of a run, if the life is traced.
    pub(super) fn make_observer(&self) -> impl FnMut(&Progress) + Send + use<> {
        let (print, clock) = (self.trace == Trace::Print, Arc::clone(&self.sim.shared().clock));
        move |progress: &Progress| {
            if print {
                print_progress(clock.now_ms() - BEGINNING, progress);
            }
        }
    }

    /// Either ends the faults now, or lets them continue for 20 minutes, with equal chances.
    async fn wait_for_calm(&mut self, which: impl FnOnce() -> String) {
        let random = &mut self.random;
        let mut draw = || random.chance(500);
        let ends = match &self.tape {
            None => draw(),
            Some(tape) => tape.draw_or_replay(which(), || u64::from(draw())) != Some(0),
        };
        if ends {
            self.end_faults();
        } else {
            self.sim.shared().sleep_ms(1_200_000).await;
        }
    }

    pub(super) async fn run_apply(&mut self, death: Death) -> Result<Run, Problem> {
        self.report.runs += 1;
        let shared = Arc::clone(self.sim.shared());
        shared.revive(death);
        self.sim.start_run(&self.approval);
        let ports = self.sim.ports(Arc::clone(&self.store) as _);
        let world = nix8s_engine::world::World::new(
            Arc::clone(&self.fleet),
            ports,
            "simulated".to_owned(),
            self.approval.clone(),
        );
        let Ok(world) = world else {
            // A failing state directory is a fault like any other: the run ends, and the next one starts.
            return Ok(Run::Died);
        };
        let settings = nix8s_engine::converge::Settings {
            command: "apply".to_owned(),
            covered: Some(Risk::Erases),
            patience: PATIENCE,
        };
        let mut hear = self.make_observer();
        let (mut approver, mut stop) = (PreApproved(Risk::Erases), Stop::never());
        let ended = tokio::select! {
            biased;
            () = shared.wait_for_death() => None,
            ended = converge(&world, &settings, &mut approver, &mut stop, &mut hear) => Some(ended),
        };
        let dead = shared.is_dead();
        shared.revive(Death::Never);
        if let Some(violation) = self.sim.violations().into_iter().next() {
            return Err(Problem::Rule(violation));
        }
        Ok(match ended {
            Some(Ok(report)) if !dead => {
                self.report.steps += report.done;
                self.report.failed += report.failed;
                Run::Ended(report.ending)
            }
            Some(Ok(_) | Err(_)) | None => {
                self.print_trace(|| {
                    format!("killed, or stopped by its state: {:?}", ended.map(|e| e.map(|_| ())))
                });
                self.report.kills += 1;
                self.sim.with_world(crate::world::World::forget_unrecorded_results);
                Run::Died
            }
        })
    }

    /// Takes the user actions that the waits ask for, and returns whether there was anything to do.
    fn resolve_waits(&mut self, waits: &[Wait]) -> Result<bool, Problem> {
        let mut helped = false;
        let mut requests = Vec::new();
        for wait in waits {
            match (wait.cause, &wait.machine) {
                (Cause::GivenUp, Some(machine)) => {
                    let failed =
                        self.sim.with_world(|w| w.hosts.get(machine).is_some_and(|m| !m.failed.is_empty()));
                    if !failed {
                        requests.push(What::Retry { machine: machine.clone() });
                    }
                }
                // The cluster's scripts are retried with any machine.
                (Cause::GivenUp, None) => {
                    requests.extend(
                        self.fleet.machines.keys().next().map(|m| What::Retry { machine: m.clone() }),
                    );
                }
                (Cause::NeedsApproval, Some(machine)) => {
                    self.approval.max_affected = Some(1000);
                    if let Some(Reason::HasLocalVolumes { .. } | Reason::VolumesAreUnknown { .. }) =
                        wait.reason
                    {
                        self.approval.lose_volumes.insert(machine.clone());
                    }
                    if let Some(Reason::GetsAnotherRole { .. } | Reason::TooManyAreCleaned { .. }) =
                        wait.reason
                    {
                        self.approval
                            .nodes
                            .get_or_insert_with(|| self.known.keys().cloned().collect())
                            .insert(machine.clone());
                    }
                    helped = true;
                }
                (Cause::Workloads, _) => helped |= change::accept_hopeless_outages(self, wait),
                (Cause::WrongHardware, Some(machine)) => {
                    self.sim.with_world(|w| alter::set_quirks(w, machine, []));
                    helped = true;
                }
                (Cause::NeedsApproval, None) => {
                    self.approval.max_affected = Some(1000);
                    helped = true;
                }
                _ => {}
            }
        }
        helped |= !requests.is_empty();
        self.record_events(requests)?;
        Ok(helped)
    }

    /// Records events, like a command that runs at the same time as `apply`.
    pub(super) fn record_events(&mut self, whats: Vec<What>) -> Result<(), Problem> {
        if whats.is_empty() {
            return Ok(());
        }
        for what in &whats {
            self.print_trace(|| format!("a person: {what:?}"));
            if let What::Retry { machine } = what {
                self.sim.with_world(|w| w.clear_failures(machine));
            }
        }
        team::exchange_record(self);
        let clock = Arc::clone(&self.sim.shared().clock) as _;
        let failed =
            |e: std::io::Error| Problem::NotConverged(vec![format!("the event log is damaged: {e}")]);
        let mut journal =
            Journal::open(Arc::clone(&self.store) as _, clock, "person".to_owned()).map_err(failed)?;
        journal.record(whats).map_err(failed)?;
        team::exchange_record(self);
        Ok(())
    }
}

fn list_waits(ending: &Ending) -> Vec<Wait> {
    match ending {
        Ending::NeedsApproval { waits } | Ending::WaitsOutside { waits } | Ending::TimedOut { waits } => {
            waits.clone()
        }
        Ending::Converged
        | Ending::InPart { .. }
        | Ending::Interrupted
        | Ending::Refused { .. }
        | Ending::Outdated { .. }
        | Ending::Bug { .. } => Vec::new(),
    }
}

fn print_progress(at: i64, progress: &Progress) {
    let at = at / 1000;
    match progress {
        Progress::CycleBegan { cycle, plan } => {
            println!("{at:>7} cycle {cycle}: {} steps, {} waits", plan.steps.len(), plan.waits.len());
            for wait in &plan.waits {
                println!("{at:>7}     waits {:?} {:?}: {}", wait.machine, wait.cause, wait.text);
            }
        }
        Progress::StepStarted { step, .. } => println!("{at:>7}   start {}: {}", step.id, step.purpose),
        Progress::StepHeld { step, why, .. } => println!("{at:>7}   held  {}: {why}", step.id),
        Progress::StepDone { step, note, .. } => {
            println!("{at:>7}   done  {} {}", step.id, note.as_deref().unwrap_or(""));
        }
        Progress::StepFailed { step, failure, .. } => {
            println!("{at:>7}   FAIL  {}: {}", step.id, failure.message);
        }
        Progress::StepSkipped { step, why } => println!("{at:>7}   skip  {}: {why}", step.id),
        Progress::Observing { .. }
        | Progress::StepRunning { .. }
        | Progress::Waiting { .. }
        | Progress::Rested { .. } => {}
        Progress::Warning { text } => println!("{at:>7}   warning: {text}"),
        Progress::Ended { ending } => println!("{at:>7} {}", ending.as_str()),
    }
}
