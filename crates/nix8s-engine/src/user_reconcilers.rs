//! Users' own reconcilers: restarted at intervals, or kept running, for as long as the loop runs; their results are
//! kept in the state directory.

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::io;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use nix8s_core::model::EXTENSION_RECONCILER;
use nix8s_core::model::UserReconciler;
use nix8s_core::planner::reconcile::RECONCILERS;
use nix8s_core::tool::Command;
use nix8s_core::tool::Output;
use nix8s_core::tool::script;
use nix8s_core::tool::script::ScriptContext;
use tokio::sync::mpsc;
use tokio::sync::watch;

use crate::port::ExecError;
use crate::progress::Observer;
use crate::progress::Progress;
use crate::state::layout;
pub use crate::state::reconciler_status::ReconcilerStatus;
pub use crate::state::reconciler_status::State;
use crate::state::reconciler_status::read_statuses;
use crate::stop::Level;
use crate::stop::Stop;
use crate::wake::Touches;
use crate::world::World;
use nix8s_core::tool::last_lines;

/// How long a one-shot reconciler may run. Without a limit, a reconciler that hangs would never be started again.
pub const ONE_SHOT_TIMEOUT: Duration = Duration::from_secs(3600);

/// How many messages of reconcilers can be queued: more than they send between two observations.
pub const QUEUED_MESSAGES_MAX: usize = 64;

/// The pause after the first failure; it doubles with each further one.
const BACKOFF_MIN: Duration = Duration::from_secs(1);

/// The longest pause after failures.
const BACKOFF_MAX: Duration = Duration::from_secs(300);

/// A reconciler that ran this long before it ended was healthy, and restarts with the shortest pause.
const HEALTHY_AFTER: Duration = Duration::from_secs(600);

/// Names of nix8s's own reconcilers that have no step in a plan.
pub fn list_settled_reconcilers(plan: &nix8s_core::planner::plan::Plan) -> BTreeSet<String> {
    let busy: BTreeSet<&str> = plan.steps.iter().map(|step| step.by).collect();
    let names = RECONCILERS.iter().map(|reconciler| reconciler.name).chain([EXTENSION_RECONCILER]);
    names.filter(|name| !busy.contains(name)).map(str::to_owned).collect()
}

/// Supervises every enabled reconciler until the sender of `settled` is dropped, which stops the reconcilers. Warnings for the
/// user are sent through `tell`, and are also in the status files.
pub async fn supervise_reconcilers(
    world: &World,
    settled: watch::Receiver<BTreeSet<String>>,
    touches: watch::Receiver<Touches>,
    tell: mpsc::Sender<String>,
) {
    remove_obsolete_statuses(world, &tell);
    let ready = watch::Sender::new(BTreeSet::new());
    let enabled = world.cluster.bootstrap.reconcilers.iter().filter(|(_, reconciler)| reconciler.enable);
    let all: FuturesUnordered<_> = enabled
        .map(|(name, reconciler)| {
            let one = Supervised::new(world, name, reconciler, tell.clone());
            one.supervise(settled.clone(), &ready, touches.clone())
        })
        .collect();
    all.collect::<()>().await;
}

/// Runs every enabled one-shot reconciler once, in dependency order, at the end of `apply`. Long-running reconcilers are started
/// only by the loop. Returns `None` if the run was asked to stop.
pub async fn run_one_shots(
    world: &World,
    tell: &mpsc::Sender<String>,
    stop: &mut Stop,
) -> Option<Vec<ReconcilerStatus>> {
    remove_obsolete_statuses(world, tell);
    let reconcilers = &world.cluster.bootstrap.reconcilers;
    let is_meant = |reconciler: &UserReconciler| reconciler.enable && !reconciler.is_long_running();
    let mut left: Vec<&String> =
        reconcilers.iter().filter(|(_, reconciler)| is_meant(reconciler)).map(|(name, _)| name).collect();
    let mut outcome = Vec::new();
    while !left.is_empty() {
        let waits = |name: &&String| left.iter().any(|other| reconcilers[*name].after.contains(other));
        // The configuration check refuses cycles.
        let at = left.iter().position(|name| !waits(name)).unwrap_or(0);
        let name = left.remove(at);
        let mut one = Supervised::new(world, name, &reconcilers[name], tell.clone());
        if stop.level() != Level::Go {
            return None;
        }
        one.record_start();
        let Some(ended) = one.run(Box::pin(stop.wait_for_level(Level::AfterRunning))).await else {
            one.record_stop();
            return None;
        };
        one.record_end(ended);
        one.save_status();
        outcome.push(one.outcome);
    }
    Some(outcome)
}

/// Removes the status of reconcilers that are no longer configured, because they are never started again.
fn remove_obsolete_statuses(world: &World, tell: &mpsc::Sender<String>) {
    let store = &world.ports.store;
    let forget = || {
        for outcome in read_statuses(&**store)? {
            if world
                .cluster
                .bootstrap
                .reconcilers
                .get(&outcome.name)
                .is_none_or(|reconciler| !reconciler.enable)
            {
                store.remove(&layout::reconciler_status_path(&outcome.name))?;
            }
        }
        io::Result::Ok(())
    };
    if let Err(error) = forget() {
        let _ = tell.try_send(format!(
            "could not remove the status of reconcilers that are no longer configured: {error}"
        ));
    }
}

/// A user's reconciler under supervision.
struct Supervised<'a> {
    world: &'a World,
    reconciler: &'a UserReconciler,
    command: Command,
    outcome: ReconcilerStatus,
    tell: mpsc::Sender<String>,
}

impl<'a> Supervised<'a> {
    fn new(world: &'a World, name: &str, reconciler: &'a UserReconciler, tell: mpsc::Sender<String>) -> Self {
        let root = world.state_dir();
        let about = ScriptContext { cluster: &world.cluster, name: None, machine: None, state_dir: &root };
        let interval = reconciler.interval.unwrap_or(world.cluster.reconciler.interval);
        let command = script::run_reconciler(name, &reconciler.run, interval, about);
        let outcome = ReconcilerStatus {
            schema: 1,
            name: name.to_owned(),
            state: State::Waiting,
            starts: 0,
            failures: 0,
            began: None,
            ended: None,
            status: None,
            message: None,
            next: None,
        };
        Self { world, reconciler, command, outcome, tell }
    }

    async fn supervise(
        mut self,
        settled: watch::Receiver<BTreeSet<String>>,
        ready: &watch::Sender<BTreeSet<String>>,
        mut touches: watch::Receiver<Touches>,
    ) {
        self.save_status();
        tokio::select! {
            biased;
            () = wait_for_loop_end(settled.clone()) => return self.record_stop(),
            () = wait_for_dependencies(&self.reconciler.after, settled.clone(), ready.subscribe()) => {}
        }
        loop {
            let touched = touches.borrow().get(&self.outcome.name).copied();
            self.record_start();
            if self.reconciler.is_long_running() {
                mark_ready(ready, &self.outcome.name);
            }
            self.save_status();
            let Some(result) = self.run(Box::pin(wait_for_loop_end(settled.clone()))).await else {
                return self.record_stop();
            };
            if self.record_end(result) {
                mark_ready(ready, &self.outcome.name);
            }
            let pause = self.compute_restart_delay();
            self.outcome.next = pause.and_then(|pause| self.world.ports.clock.now().checked_add(pause).ok());
            self.save_status();
            let name = self.outcome.name.clone();
            let touch = touches.wait_for(|touches| touches.get(&name).copied() != touched);
            let sleep = async {
                match pause {
                    Some(pause) => self.world.sleep(pause).await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                biased;
                () = wait_for_loop_end(settled.clone()) => return self.record_stop(),
                Ok(_) = touch => {}
                () = sleep => {}
            }
        }
    }

    fn record_start(&mut self) {
        self.outcome.state = State::Running;
        self.outcome.starts += 1;
        self.outcome.began = Some(self.world.ports.clock.now());
        self.outcome.next = None;
    }

    /// Runs the reconciler until it exits. Returns `None` if the reconciler was stopped.
    async fn run(&self, stop: BoxFuture<'_, ()>) -> Option<Result<Output, ExecError>> {
        let run = self.world.ports.exec.run_until(&self.command, stop);
        if self.reconciler.is_long_running() {
            return run.await;
        }
        tokio::select! {
            biased;
            ended = run => ended,
            () = self.world.sleep(ONE_SHOT_TIMEOUT) => Some(Err(ExecError::TimedOut)),
        }
    }

    /// Records how the reconciler ended, and reports a failure. Returns whether the reconciler succeeded.
    fn record_end(&mut self, result: Result<Output, ExecError>) -> bool {
        let now = self.world.ports.clock.now();
        let long = self.reconciler.is_long_running();
        let ran = self.outcome.began.map_or(Duration::ZERO, |began| now.duration_since(began).unsigned_abs());
        let (status, message) = match result {
            Ok(output) => (Some(output.status), last_lines(&output.stderr)),
            Err(ExecError::TimedOut) => (None, format!("timed out after {} s", ONE_SHOT_TIMEOUT.as_secs())),
            Err(error) => (None, error.to_string()),
        };
        let well = status == Some(0) && !long;
        self.outcome.state = if well { State::Done } else { State::Failed };
        let before = if well || (long && ran >= HEALTHY_AFTER) { 0 } else { self.outcome.failures };
        self.outcome.failures = if well { 0 } else { before + 1 };
        self.outcome.ended = Some(now);
        self.outcome.status = status;
        self.outcome.message = Some(message.clone()).filter(|message| !message.is_empty());
        if !well {
            let how = match (status, message.as_str()) {
                (Some(status), "") => format!("exit code {status}"),
                (Some(status), message) => format!("exit code {status}: {message}"),
                (None, message) => message.to_owned(),
            };
            self.send_warning(format!("the reconciler {} ended: {how}", self.outcome.name));
        }
        well
    }

    /// How long to wait before the reconciler's next start; `None`: until something that the reconciler watches changes.
    fn compute_restart_delay(&self) -> Option<Duration> {
        let backoff = || {
            BACKOFF_MIN.saturating_mul(1 << self.outcome.failures.saturating_sub(1).min(20)).min(BACKOFF_MAX)
        };
        match (self.outcome.state, self.reconciler.interval.filter(|_| !self.reconciler.is_daemon)) {
            (State::Failed, None) => Some(backoff()),
            (State::Failed, Some(interval)) => Some(interval.max(backoff())),
            (State::Waiting | State::Running | State::Done | State::Stopped, interval) => interval,
        }
    }

    /// Records that the reconciler was stopped with the loop. A reconciler that had succeeded stays [`State::Done`].
    fn record_stop(mut self) {
        if self.outcome.state != State::Done {
            self.outcome.state = State::Stopped;
        }
        self.outcome.next = None;
        self.save_status();
    }

    /// Saves the reconciler's status. A failure to write only causes a warning.
    fn save_status(&self) {
        let path = layout::reconciler_status_path(&self.outcome.name);
        let bytes = serde_json::to_vec_pretty(&self.outcome).expect("plain data");
        if let Err(error) = self.world.ports.store.write(&path, &bytes) {
            self.send_warning(format!("writing {path}: {error}"));
        }
    }

    fn send_warning(&self, text: String) {
        // The message is in the file too, so it may be dropped when the queue is full.
        let _ = self.tell.try_send(text);
    }
}

fn mark_ready(ready: &watch::Sender<BTreeSet<String>>, name: &str) {
    ready.send_if_modified(|ready| ready.insert(name.to_owned()));
}

/// Waits for the end of the loop. Cancel-safe.
async fn wait_for_loop_end(mut settled: watch::Receiver<BTreeSet<String>>) {
    while settled.changed().await.is_ok() {}
}

/// Waits until each reconciler in `after` has nothing left to do, or has succeeded once. Cancel-safe.
async fn wait_for_dependencies(
    after: &[String],
    mut settled: watch::Receiver<BTreeSet<String>>,
    mut ready: watch::Receiver<BTreeSet<String>>,
) {
    for name in after {
        tokio::select! {
            biased;
            Ok(_) = settled.wait_for(|settled| settled.contains(name)) => {}
            Ok(_) = ready.wait_for(|ready| ready.contains(name)) => {}
        }
    }
}

/// An observer that passes on the queued warnings of users' reconcilers before each progress message of the loop.
pub struct ForwardingObserver<'a> {
    /// The observer that receives both the progress and the warnings.
    pub hear: &'a mut dyn Observer,
    /// The messages of reconcilers.
    pub messages: mpsc::Receiver<String>,
    /// Receives the names of reconcilers that have nothing left to do.
    pub settled: Option<watch::Sender<BTreeSet<String>>>,
}

impl Observer for ForwardingObserver<'_> {
    fn on_progress(&mut self, progress: &Progress) {
        while let Ok(text) = self.messages.try_recv() {
            self.hear.on_progress(&Progress::Warning { text });
        }
        if let (Some(sender), Progress::CycleBegan { plan, .. }) = (&self.settled, progress) {
            sender.send_replace(list_settled_reconcilers(plan));
        }
        self.hear.on_progress(progress);
    }
}
