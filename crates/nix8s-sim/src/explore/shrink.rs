//! Reduces a finding to a life with as few machines, changes, faults and killed runs as possible that still
//! shows the same kind of problem.
//!
//! The life is repeated with a [`Tape`], which records it as a list of decisions. Then parts of the list are removed, larger parts
//! first, as long as the problem remains (delta debugging). Removing a part also changes other random values of the world, for
//! example how long an installation takes, and the problem may depend on such timing. Each removal is therefore tried in several
//! worlds, which differ by a salt.

use std::any::Any;
use std::collections::BTreeSet;
use std::panic::AssertUnwindSafe;
use std::panic::catch_unwind;
use std::sync::Arc;

use super::Finding;
use super::Problem;
use super::Report;
use super::Settings;
use super::Trace;
use super::life;
use super::life::LifeParameters;
use super::tape::Recording;
use super::tape::Tape;

/// A reduced life.
#[derive(Debug, Clone)]
pub struct Shrunk {
    /// The finding that the reduced life still shows.
    pub finding: Box<Finding>,
    /// The events that are left.
    pub life: Replay,
    /// The number of decisions in the original life.
    pub before: usize,
    /// The number of lives that were tried.
    pub tried: u32,
}

/// The data that is needed to replay a life, or a part of a life.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Replay {
    /// The events that happen; all others do not.
    pub decisions: Vec<String>,
    /// The salt of the world.
    pub salt: u64,
}

/// How many worlds are tried for each removed part.
const SALTS: u64 = 6;

/// The prefixes of decisions, by kind: first, each kind is removed as a whole.
const KINDS: &[&str] =
    &["call ", "world fault", "kill ", "begins ", "bad systems", "damage", "change", "phase"];

/// The kind of a problem, which must stay the same while the life is reduced.
pub fn classify_problem(problem: &Problem) -> String {
    match problem {
        Problem::Rule(violation) => format!("rule {}", violation.rule),
        Problem::OwnCheck(text) => {
            let rule = text.split("rule: ").nth(1).and_then(|rest| rest.split([',', ' ']).next());
            format!("own check {}", rule.unwrap_or_default())
        }
        Problem::Panicked(text) => format!("panic {}", first_words(text)),
        Problem::NotConverged(what) => {
            let first = what.first().map_or("", String::as_str);
            // The names of machines are before the colon, and the problem is after it.
            format!("not converged {}", first_words(first.split_once(": ").map_or(first, |(_, rest)| rest)))
        }
    }
}

fn first_words(text: &str) -> String {
    text.split(' ').take(3).collect::<Vec<_>>().join(" ")
}

/// Runs the life of a seed; a panic counts as a finding, too.
///
/// # Errors
/// If a rule was broken, the cluster did not converge, or something panicked.
pub fn explore_seed(seed: u64, settings: Settings) -> Result<Report, Box<Finding>> {
    run_catching_panics(seed, settings, LifeParameters::default())
}

/// Runs a reduced life.
///
/// # Errors
/// If a rule was broken, the cluster did not converge, or something panicked.
pub fn replay_shrunk(seed: u64, settings: Settings, kept: &Replay) -> Result<Report, Box<Finding>> {
    let silent = Settings { trace: Trace::Off, ..settings };
    let (recording, _) = record_life(seed, silent);
    let (_, ended) = replay_life(seed, settings, recording, kept);
    ended
}

/// Reduces a finding, running at most `tries_max` lives. Returns `None` if the seed does not reproduce the finding.
pub fn shrink_finding(finding: &Finding, settings: Settings, tries_max: u32) -> Option<Shrunk> {
    let settings = Settings { trace: Trace::Off, ..settings };
    let (recording, ended) = record_life(finding.seed, settings);
    let found = ended.err()?;
    let wanted = classify_problem(&finding.problem);
    if classify_problem(&found.problem) != wanted {
        return None;
    }
    let before = recording.decisions.len();
    let life = Replay { decisions: recording.decisions.clone(), salt: 0 };
    let best = Shrunk { finding: found, life, before, tried: 0 };
    let mut search = Search { settings, wanted, recording, tries_max, best };
    search.remove_whole_kinds();
    search.remove_chunks();
    Some(search.best)
}

struct Search {
    settings: Settings,
    wanted: String,
    recording: Recording,
    tries_max: u32,
    best: Shrunk,
}

impl Search {
    fn remove_whole_kinds(&mut self) {
        for kind in KINDS {
            let rest = |decision: &&String| !decision.starts_with(kind);
            let rest: Vec<String> = self.best.life.decisions.iter().filter(rest).cloned().collect();
            self.try_decisions(&rest);
        }
    }

    /// Removes smaller and smaller parts, until no single decision can be removed.
    fn remove_chunks(&mut self) {
        let mut size = self.best.life.decisions.len().div_ceil(2).max(1);
        loop {
            let mut at = 0;
            let mut any = false;
            while at < self.best.life.decisions.len() && self.best.tried < self.tries_max {
                let all = &self.best.life.decisions;
                let rest: Vec<String> = all[..at].iter().chain(all.iter().skip(at + size)).cloned().collect();
                if self.try_decisions(&rest) {
                    any = true;
                } else {
                    at += size;
                }
            }
            if self.best.tried >= self.tries_max || (size == 1 && !any) {
                return;
            }
            size = if any && size == 1 { 1 } else { size.div_ceil(2).max(1) };
        }
    }

    /// Whether the problem remains with these decisions, in any of several worlds; if so, they become the
    /// best result.
    fn try_decisions(&mut self, decisions: &[String]) -> bool {
        if decisions.len() >= self.best.life.decisions.len() {
            return false;
        }
        let now = self.best.life.salt;
        for salt in std::iter::once(now).chain((0..SALTS).filter(|salt| *salt != now)) {
            let kept = Replay { decisions: decisions.to_vec(), salt };
            self.best.tried += 1;
            let (asked, ended) =
                replay_life(self.best.finding.seed, self.settings, self.recording.clone(), &kept);
            if let Err(finding) = ended
                && classify_problem(&finding.problem) == self.wanted
            {
                // Decisions that never came up need not be kept.
                self.best.life = Replay { decisions: asked.decisions, salt };
                self.best.finding = finding;
                return true;
            }
            if self.best.tried >= self.tries_max {
                return false;
            }
        }
        false
    }
}

type LifeResult = Result<Report, Box<Finding>>;

fn record_life(seed: u64, settings: Settings) -> (Recording, LifeResult) {
    run_with_tape(seed, settings, Tape::default(), 0)
}

fn replay_life(seed: u64, settings: Settings, before: Recording, kept: &Replay) -> (Recording, LifeResult) {
    let decisions: BTreeSet<String> = kept.decisions.iter().cloned().collect();
    run_with_tape(seed, settings, Tape::for_replay(before, decisions), kept.salt)
}

fn run_with_tape(seed: u64, settings: Settings, tape: Tape, salt: u64) -> (Recording, LifeResult) {
    let tape = Arc::new(tape);
    let ended = run_catching_panics(seed, settings, LifeParameters { tape: Some(Arc::clone(&tape)), salt });
    (tape.recording(), ended)
}

fn run_catching_panics(seed: u64, settings: Settings, script: LifeParameters) -> LifeResult {
    let life = || super::build_paused_runtime().block_on(life::run_life(seed, settings, script));
    catch_unwind(AssertUnwindSafe(life)).unwrap_or_else(|panic| {
        let problem = Problem::Panicked(extract_panic_message(&*panic));
        Err(Box::new(Finding { seed, scope: settings.scope, phase: 0, problem }))
    })
}

fn extract_panic_message(panic: &(dyn Any + Send)) -> String {
    let text = panic.downcast_ref::<String>().map(String::as_str);
    text.or_else(|| panic.downcast_ref::<&str>().copied()).unwrap_or("without a word").to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The number of seeds on which these tests are run.
    const SEEDS: u64 = 3;

    #[test]
    fn a_life_is_the_same_with_and_without_a_tape() {
        for seed in 0..SEEDS {
            let without =
                super::super::run(seed, Settings::default()).map_err(|f| classify_problem(&f.problem));
            let (recording, ended) = record_life(seed, Settings::default());
            assert_eq!(ended.map_err(|f| classify_problem(&f.problem)), without, "seed {seed}");
            let all = Replay { decisions: recording.decisions.clone(), salt: 0 };
            let (asked, ended) = replay_life(seed, Settings::default(), recording, &all);
            assert_eq!(ended.map_err(|f| classify_problem(&f.problem)), without, "seed {seed} once more");
            assert_eq!(asked.decisions, all.decisions, "seed {seed}");
        }
    }

    #[test]
    fn a_life_without_events_has_one_machine() {
        for seed in 0..SEEDS {
            let report = replay_shrunk(seed, Settings::default(), &Replay::default()).unwrap();
            assert_eq!((report.machines, report.phases, report.kills), (1, 1, 0), "seed {seed}");
        }
    }

    #[test]
    fn the_kind_of_a_finding_does_not_depend_on_machine_names() {
        let not = |text: &str| classify_problem(&Problem::NotConverged(vec![text.to_owned()]));
        assert_eq!(not("w1: its Node is not Ready, and nothing"), not("w22: its Node is not Ready"));
        assert_ne!(not("w1: its Node is not Ready"), not("w1: it runs None"));
        let own = "[Violation { rule: EtcdQuorum, step: \"drain:cp1\" }]";
        assert_eq!(classify_problem(&Problem::OwnCheck(own.to_owned())), "own check EtcdQuorum");
    }
}
