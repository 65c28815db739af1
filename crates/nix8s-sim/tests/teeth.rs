//! Tests the checks: each [P] rule is disabled in planner and check, and the simulation must notice.
//!
//! Needs the feature `mutation`; `cargo xtask mutate` runs it.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering;

use nix8s_core::planner::plan::rule::EnforcedBy;
use nix8s_core::planner::plan::rule::RULES;
use nix8s_core::planner::plan::rule::RuleRow;
use nix8s_core::planner::plan::rule::disable_rule;
use nix8s_sim::explore;
use nix8s_sim::explore::Problem;
use nix8s_sim::explore::Scope;
use nix8s_sim::explore::Settings;
use nix8s_sim::explore::shrink::Shrunk;
use nix8s_sim::explore::shrink::classify_problem;
use nix8s_sim::explore::shrink::replay_shrunk;
use nix8s_sim::explore::shrink::shrink_finding;

/// How many seeds are tried until a disabled rule is noticed.
const SEEDS_MAX: u64 = 3000;

/// The seeds at which the search begins, for rules that few lives need. When the simulation changes, the search goes on
/// from there; the test prints the seed that it found.
const FIRST_SEEDS: &[(u8, u64)] =
    &[(1, 1545), (2, 20), (4, 19), (6, 87), (7, 97), (14, 25), (16, 97), (18, 347), (20, 101)];

/// The rules that only procedures can break.
const PROCEDURE_RULES: &[u8] = &[20, 21, 22];

/// Only commands such as `node reinstall` can break this rule. `cargo xtask mutate-fixes` takes it out of the binary instead.
const COMMAND_RULE: u8 = 23;

/// How a disabled rule was noticed.
struct Noticed {
    seed: u64,
    how: String,
}

#[test]
fn the_absence_of_each_rule_is_noticed() {
    let most = std::env::var("NIX8S_SEEDS").map_or(SEEDS_MAX, |text| text.parse().expect("a number"));
    let only = std::env::var("NIX8S_RULE").ok();
    let mut unnoticed = Vec::new();
    for row in RULES.iter().filter(|row| row.held.contains(&EnforcedBy::Plan) && row.number != COMMAND_RULE) {
        if only.as_ref().is_some_and(|only| *only != row.number.to_string()) {
            continue;
        }
        match first_notice(row, most) {
            Some(Noticed { seed, how }) => {
                println!("rule {:>2}, {}: seed {seed}: {how}", row.number, row.name);
            }
            None => {
                println!(
                    "rule {:>2}, {}: NOT NOTICED in {most} seeds{}",
                    row.number,
                    row.name,
                    instead(row, most)
                );
                unnoticed.push(row.name);
            }
        }
    }
    assert!(unnoticed.is_empty(), "disabled without being noticed: {}", unnoticed.join("; "));
}

/// The first seed in which the simulation reports that this very rule was broken.
fn first_notice(row: &RuleRow, most: u64) -> Option<Noticed> {
    let begin = FIRST_SEEDS.iter().find(|(number, _)| *number == row.number).map_or(0, |(_, seed)| *seed);
    let (next, first) = (AtomicU64::new(begin), AtomicU64::new(u64::MAX));
    let threads = std::thread::available_parallelism().map_or(2, usize::from);
    std::thread::scope(|scope| {
        for _ in 0..threads {
            scope.spawn(|| {
                disable_rule(Some(row.rule));
                loop {
                    let seed = next.fetch_add(1, Ordering::Relaxed);
                    if seed >= begin + most || seed >= first.load(Ordering::Relaxed) {
                        return;
                    }
                    if notice(row, seed).is_some() {
                        first.fetch_min(seed, Ordering::Relaxed);
                    }
                }
            });
        }
    });
    let seed = first.into_inner();
    disable_rule(Some(row.rule));
    let how = notice(row, seed);
    disable_rule(None);
    how.map(|how| Noticed { seed, how })
}

/// Other effects of the disabled rule: where to look if its violation is not noticed.
fn instead(row: &RuleRow, most: u64) -> String {
    let finding = (0..most.min(INSTEAD_MAX)).find_map(|seed| {
        disable_rule(Some(row.rule));
        let without = explore::run(seed, Settings::default());
        disable_rule(None);
        without.err().filter(|_| explore::run(seed, Settings::default()).is_ok())
    });
    finding.map_or_else(String::new, |finding| format!("; instead: {finding}"))
}

/// How many seeds are searched for other effects.
const INSTEAD_MAX: u64 = 200;

/// How the simulation with this seed reports that the rule was broken, if it does.
fn notice(row: &RuleRow, seed: u64) -> Option<String> {
    if seed == u64::MAX {
        return None;
    }
    let scope = if PROCEDURE_RULES.contains(&row.number) { Scope::Procedures } else { Scope::WholeLife };
    let finding = explore::run(seed, Settings { scope, ..Settings::default() }).err()?;
    match finding.problem {
        Problem::Rule(violation) if violation.rule == format!("r{}", row.number) => {
            let machine = violation.machine.map_or_else(|| "the cluster".to_owned(), |name| name.to_string());
            Some(format!("{machine}: {}", violation.text))
        }
        Problem::Rule(_) | Problem::OwnCheck(_) | Problem::NotConverged(_) | Problem::Panicked(_) => None,
    }
}

/// How many lives may be tried to reduce one finding.
const TRIES_MAX: u32 = 3000;

/// Rules that are disabled to get findings to reduce: early seeds notice them.
const SHRUNK: &[u8] = &[5, 8];

#[test]
fn a_reduced_finding_still_breaks_the_same_rule() {
    for row in RULES.iter().filter(|row| SHRUNK.contains(&row.number)) {
        disable_rule(Some(row.rule));
        let seed =
            (0..SEEDS_MAX).find(|seed| notice(row, *seed).is_some()).expect("the other test found one");
        let finding = explore::run(seed, Settings::default()).expect_err("it was just found");
        let shrunk = shrink_finding(&finding, Settings::default(), TRIES_MAX).expect("the seed shows it");
        let again = replay_shrunk(seed, Settings::default(), &shrunk.life).expect_err("it still shows it");
        disable_rule(None);
        let Shrunk { life, before, tried, .. } = shrunk;
        println!(
            "rule {}: seed {seed}: {before} decisions to {:?} in {tried} lives",
            row.number, life.decisions
        );
        assert_eq!(classify_problem(&again.problem), classify_problem(&finding.problem));
        assert_eq!(classify_problem(&again.problem), format!("rule r{}", row.number));
        assert!(life.decisions.len() * 2 < before, "{} of {before} decisions are left", life.decisions.len());
        let machines = |decisions: &[String]| decisions.iter().filter(|d| d.starts_with("machine ")).count();
        assert!(machines(&life.decisions) <= MACHINES_MAX, "{:?}", life.decisions);
    }
}

/// A few machines are enough to break any rule.
const MACHINES_MAX: usize = 5;
