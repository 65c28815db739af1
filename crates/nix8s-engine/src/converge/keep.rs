//! Keeps a cluster as it is configured: the loop of `nix8s run`, which never ends by itself.
//!
//! Where `apply` would end, this loop pauses. A run is recorded only when there is something to do, and it ends when
//! everything is as configured, so the log of a cluster that needs nothing does not grow.

use std::collections::BTreeSet;
use std::io;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use nix8s_core::model::approval::Risk;
use nix8s_core::planner::plan::Wait;
use tokio::sync::mpsc;
use tokio::sync::watch;

use super::PATIENCE;
use super::PreApproved;
use super::Report;
use super::Run;
use super::Settings;
use super::health_watch::watch_health;
use super::patience::compute_next_observation;
use super::webhook;
use super::webhook::Notifier;
use crate::ending::Ending;
use crate::health::THOROUGH_PATIENCE;
use crate::health::record_health;
use crate::progress::Observer;
use crate::progress::Progress;
use crate::state::journal::Journal;
use crate::stop::Stop;
use crate::user_reconcilers;
use crate::user_reconcilers::ForwardingObserver;
use crate::wake::Wake;
use crate::world::World;

/// Why the loop ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LoopEnd {
    /// The loop was asked to stop.
    Stopped,
    /// The configuration changed: the loop has to start again.
    Reconfigured,
}

/// Observes the cluster and runs the steps that the approval in `world` allows, forever and without prompting. `is_rolling`
/// outlives a reload, so that the webhook is notified of each rollout only once.
///
/// # Errors
/// When the state directory cannot be read or written. Running steps are dropped; the next run resumes them.
pub async fn keep_converged(
    world: &World,
    wake: &Wake,
    stop: &mut Stop,
    hear: &mut dyn Observer,
    is_rolling: &AtomicBool,
) -> io::Result<LoopEnd> {
    let (tell, messages) = mpsc::channel(user_reconcilers::QUEUED_MESSAGES_MAX);
    let (sender, settled) = watch::channel(BTreeSet::new());
    let (queue, queued) = mpsc::channel(webhook::QUEUE_CAPACITY);
    let notified = webhook::send_notifications(world, queued, tell.clone());
    let watched = watch_health(world, tell.clone());
    let supervised = user_reconcilers::supervise_reconcilers(world, settled, wake.touches(), tell);
    let kept = async {
        let mut hear = ForwardingObserver { hear, messages, settled: Some(sender) };
        // Users' reconcilers end with the loop, because it drops the sender that they listen to.
        let mut hear = Notifier::new(&mut hear, queue, is_rolling);
        tokio::select! {
            biased;
            end = run_loop(world, wake, stop, &mut hear) => end,
            // The watch never ends, so the loop is never dropped.
            never = watched => match never {},
        }
    };
    let (kept, (), ()) = tokio::join!(kept, supervised, notified);
    kept
}

async fn run_loop(
    world: &World,
    wake: &Wake,
    stop: &mut Stop,
    hear: &mut dyn Observer,
) -> io::Result<LoopEnd> {
    let clock = &world.ports.clock;
    let mut journal = Journal::open(world.ports.store.clone(), clock.clone(), world.run.clone())?;
    // Steps that policy forbids are not planned, so there is nothing left to ask.
    let settings = Settings { command: COMMAND.to_owned(), covered: Some(Risk::Erases), patience: PATIENCE };
    let mut run = Run::new(world, &settings, &journal)?;
    run.wake = Some(wake.clone());
    loop {
        if wake.is_reload_requested() {
            run.finish(&mut journal, &Ending::Interrupted, hear).await?;
            return Ok(LoopEnd::Reconfigured);
        }
        run.deadline = clock.now() + world.cluster.reconciler.timeout;
        let Some(ending) = run.run_cycle(&mut journal, &mut PreApproved(Risk::Erases), stop, hear).await?
        else {
            continue;
        };
        match &ending {
            Ending::Interrupted => {
                run.finish(&mut journal, &ending, hear).await?;
                hear.on_progress(&Progress::Ended { ending });
                return Ok(LoopEnd::Stopped);
            }
            Ending::Converged | Ending::Bug { .. } => {
                run.finish(&mut journal, &ending, hear).await?;
                if std::mem::replace(&mut run.report, Report::empty()).done > 0 {
                    // Otherwise the record could show the machines as down for another interval. The watch reports errors.
                    let _ = record_health(world, THOROUGH_PATIENCE).await;
                }
            }
            // The run stays open: the machines that it has affected still count (rule 17).
            Ending::InPart { .. }
            | Ending::NeedsApproval { .. }
            | Ending::WaitsOutside { .. }
            | Ending::TimedOut { .. }
            | Ending::Outdated { .. }
            | Ending::Refused { .. } => {}
        }
        if run.pause_until_next_observation(ending, stop, hear).await.is_some() {
            run.finish(&mut journal, &Ending::Interrupted, hear).await?;
            hear.on_progress(&Progress::Ended { ending: Ending::Interrupted });
            return Ok(LoopEnd::Stopped);
        }
    }
}

/// The command that the event log names.
pub const COMMAND: &str = "run";

impl Run<'_> {
    /// Pauses until something may have changed.
    async fn pause_until_next_observation(
        &mut self,
        ending: Ending,
        stop: &mut Stop,
        hear: &mut dyn Observer,
    ) -> Option<Ending> {
        // A resting service lets other runs in, and begins again if it was overtaken.
        self.claim.release(&self.world).await;
        (self.world, self.worked) = (self.world.with_new_tenure(), None);
        let now = self.world.ports.clock.now();
        let waits: &[Wait] = self.plan.as_deref().map_or(&[], |plan| &plan.waits);
        let until = compute_next_observation(waits, now, self.world.cluster.reconciler.interval);
        hear.on_progress(&Progress::Rested { ending, until });
        self.pause(Duration::try_from(until.duration_since(now)).unwrap_or_default(), stop).await
    }
}
