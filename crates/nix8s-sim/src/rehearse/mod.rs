//! Carries out a plan many times in copies of a world, each time with other faults, and summarises the
//! results.
//!
//! Nothing outside memory is read or written. A run depends only on its seed and its starting state, so that an interesting run
//! can be repeated.

pub mod drill;
pub mod recorded;
pub mod run;
pub mod spread;
pub mod tally;

use std::sync::Arc;
use std::sync::Mutex;
use std::sync::PoisonError;
use std::sync::atomic::AtomicU32;
use std::sync::atomic::Ordering;

use nix8s_core::model::Cluster;
use nix8s_core::model::approval::Approval;
use nix8s_engine::progress::Observer;
use nix8s_engine::progress::SilentObserver;
use nix8s_engine::state::memory::Memory;
use nix8s_engine::stop::Level as StopLevel;
use nix8s_engine::stop::Stop;
use run::Run;

use crate::fault::Level;
use crate::world::World;

/// The state from which every run starts.
pub struct Start {
    /// The configuration of the cluster.
    pub cluster: Arc<Cluster>,
    /// What the user has approved.
    pub approval: Approval,
    /// The world; `None`: every machine is blank and answers as an installer.
    pub world: Option<World>,
    /// The recorded history.
    pub store: Memory,
    /// The assumptions that were needed to derive the world from the last records of real machines. `None` for other worlds.
    pub assumed: Option<Vec<String>>,
}

/// The settings of a rehearsal.
#[derive(Debug, Clone, Copy)]
pub struct Settings {
    /// The number of runs.
    pub runs: u32,
    /// The seed of the first run. The next runs have the next seeds.
    pub seed: u64,
    /// The level of faults.
    pub faults: Level,
}

impl Settings {
    /// The seed of a run, counted from 0. Seeds are mixed before use, so that neighbouring seeds are unrelated, and the first run
    /// of a seed does not depend on the number of runs.
    pub fn seed_of(&self, run: u32) -> u64 {
        self.seed.wrapping_add(u64::from(run))
    }
}

/// Carries out all runs, on all cores. `hear` is called after each run, in any order, but the results are in the order of the
/// runs. Returns `None` if the rehearsal was stopped.
pub fn rehearse(
    start: &Start,
    settings: Settings,
    stop: &Stop,
    hear: &mut (dyn FnMut(&Run) + Send),
) -> Option<Vec<Run>> {
    let threads = std::thread::available_parallelism().map_or(1, usize::from).min(settings.runs as usize);
    let next = AtomicU32::new(0);
    let ended = Mutex::new((Vec::new(), hear));
    std::thread::scope(|scope| {
        for _ in 0..threads {
            scope.spawn(|| {
                loop {
                    let at = next.fetch_add(1, Ordering::Relaxed);
                    if at >= settings.runs || stop.level() != StopLevel::Go {
                        return;
                    }
                    let run = rehearse_once(start, settings, at, stop, &mut SilentObserver);
                    let mut ended = ended.lock().unwrap_or_else(PoisonError::into_inner);
                    (ended.1)(&run);
                    ended.0.push((at, run));
                }
            });
        }
    });
    if stop.level() != StopLevel::Go {
        return None;
    }
    let mut ended = ended.into_inner().unwrap_or_else(PoisonError::into_inner).0;
    ended.sort_by_key(|(at, _)| *at);
    Some(ended.into_iter().map(|(_, run)| run).collect())
}

/// Carries out one run, and reports everything to an observer. The same run with the same settings always has
/// the same result.
pub fn rehearse_once(
    start: &Start,
    settings: Settings,
    at: u32,
    stop: &Stop,
    story: &mut dyn Observer,
) -> Run {
    crate::explore::build_paused_runtime().block_on(run::run(
        start,
        settings.seed_of(at),
        settings.faults,
        &mut stop.clone(),
        story,
    ))
}
