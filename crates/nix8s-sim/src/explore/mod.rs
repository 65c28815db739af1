//! Runs the whole life of a generated cluster from a seed. The cluster converges, is changed and damaged, and converges again,
//! with faults and killed runs on the way, while the checks watch from outside.

mod change;
mod life;
mod procedure;
pub mod scale;
pub mod shrink;
pub mod tape;
mod team;

use std::time::Duration;

use life::LifeParameters;

use crate::check::Violation;
use crate::fault::Level;

/// The settings of an exploration.
#[derive(Debug, Clone, Copy)]
pub struct Settings {
    /// The level of faults; `None`: the seed decides.
    pub faults: Option<Level>,
    /// Whether the actions of nix8s are printed line by line.
    pub trace: Trace,
    /// What happens in each life.
    pub scope: Scope,
}

/// What happens in a life.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scope {
    /// An installation, changes and damage. If the cluster is healthy afterwards, procedures follow.
    WholeLife,
    /// An installation of a small cluster without faults, followed by procedures. These lives are much shorter.
    Procedures,
    /// An installation, changes and damage, while the user switches between two state directories and deletes them.
    Team,
}

/// Whether the actions of nix8s are printed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Trace {
    /// The actions are not printed.
    Off,
    /// The actions are printed as they happen.
    Print,
}

impl Default for Settings {
    fn default() -> Self {
        Self { faults: None, trace: Trace::Off, scope: Scope::WholeLife }
    }
}

/// The result of a life.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Report {
    /// The number of machines at the end.
    pub machines: usize,
    /// How many configurations the cluster converged to.
    pub phases: u32,
    /// How many runs of nix8s there were.
    pub runs: u32,
    /// How many restores, recoveries, rotations and deliveries were finished.
    pub procedures: u32,
    /// How many runs were killed.
    pub kills: u32,
    /// How many steps were carried out.
    pub steps: usize,
    /// How many steps failed.
    pub failed: usize,
    /// The duration in virtual time.
    pub took: Duration,
}

/// A problem in a life.
#[derive(Debug, Clone)]
pub struct Finding {
    /// The seed that reproduces the problem.
    pub seed: u64,
    /// The scope of the life.
    pub scope: Scope,
    /// The phase in which the problem appeared.
    pub phase: u32,
    /// What went wrong.
    pub problem: Problem,
}

/// The kinds of problems.
#[derive(Debug, Clone)]
pub enum Problem {
    /// nix8s or the simulation panicked.
    Panicked(String),
    /// A rule was broken in the world.
    Rule(Violation),
    /// nix8s's own safety check found that a plan would break a rule, and stopped the plan.
    OwnCheck(String),
    /// The cluster did not converge, or nix8s's final report was wrong.
    NotConverged(Vec<String>),
}

impl std::fmt::Display for Finding {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { seed, scope, phase, problem } = self;
        let test = match scope {
            Scope::WholeLife => "generated",
            Scope::Procedures => "procedures",
            Scope::Team => "team",
        };
        write!(f, "seed {seed} in phase {phase}: {problem}")?;
        write!(
            f,
            "replay it with: NIX8S_SEED={seed} cargo test -p nix8s-sim --test converge {test} -- --nocapture"
        )
    }
}

impl std::fmt::Display for Problem {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Panicked(text) => writeln!(f, "it panicked: {text}"),
            Self::Rule(violation) => write!(f, "{violation}"),
            Self::OwnCheck(text) => writeln!(f, "nix8s' own check fired: {text}"),
            Self::NotConverged(what) => {
                writeln!(f, "not converged:")?;
                what.iter().try_for_each(|line| writeln!(f, "  {line}"))
            }
        }
    }
}

/// Runs the life of a seed. The same seed always gives the same life.
///
/// # Errors
/// If a rule was broken, or the cluster did not converge.
pub fn run(seed: u64, settings: Settings) -> Result<Report, Box<Finding>> {
    build_paused_runtime().block_on(life::run_life(seed, settings, LifeParameters::default()))
}

/// A runtime whose clock jumps ahead whenever nothing runs.
pub(crate) fn build_paused_runtime() -> tokio::runtime::Runtime {
    tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .build()
        .expect("a runtime without input and output needs nothing from the system")
}
