//! Generated clusters converge from any state, in spite of faults and killed runs, without breaking a rule.

mod scale;

use std::sync::Mutex;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering;

use mimalloc::MiMalloc;
use nix8s_sim::explore;
use nix8s_sim::explore::Scope;
use nix8s_sim::explore::Settings;
use nix8s_sim::explore::Trace;

/// The allocator of the binary: with it, the tests run a sixth more seeds in the same time.
#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

/// The seeds of every test run. `make test-rest` and `cargo xtask explore` run more.
const SEEDS: u64 = 20;

fn number(name: &str) -> Option<u64> {
    std::env::var(name).ok().map(|text| text.parse().expect("a number"))
}

#[test]
fn generated_clusters_converge_and_break_no_rule() {
    explore_seeds(Settings::default());
}

#[test]
fn procedures_finish_in_spite_of_faults_and_kills() {
    explore_seeds(Settings { scope: Scope::Procedures, ..Settings::default() });
}

#[test]
fn a_team_converges_in_spite_of_lost_and_swapped_state_directories() {
    explore_seeds(Settings { scope: Scope::Team, ..Settings::default() });
}

/// In seed 101, one computer is killed while a control plane reboots, and the other computer cannot reach that control plane.
#[test]
fn an_upgrade_waits_for_the_unconfirmed_switch_of_another_computer() {
    if let Err(finding) = explore::run(101, Settings { scope: Scope::Team, ..Settings::default() }) {
        panic!("{finding}");
    }
}

/// In seed 402, one of two control planes dies for good. The other control plane must not be reported as silent.
#[test]
fn a_control_plane_without_a_quorum_has_a_true_cause() {
    if let Err(finding) = explore::run(402, Settings { scope: Scope::Team, ..Settings::default() }) {
        panic!("{finding}");
    }
}

/// In seed 49, Kubernetes stops on a control plane that has `skip`.
#[test]
fn a_skipped_control_plane_with_an_unhealthy_member_has_a_true_cause() {
    if let Err(finding) = explore::run(49, Settings::default()) {
        panic!("{finding}");
    }
}

/// Seed 5077 loses the end of a record, 5679 sees a learner that has just been promoted, and in 9472 a lost control plane returns
/// with another CA while a worker needs a certificate.
#[test]
fn procedures_finish_after_rare_coincidences() {
    for seed in [5077, 5679, 9472] {
        if let Err(finding) = explore::run(seed, Settings { scope: Scope::Procedures, ..Settings::default() })
        {
            panic!("{finding}");
        }
    }
}

fn explore_seeds(settings: Settings) {
    if let Some(seed) = number("NIX8S_SEED") {
        match explore::run(seed, Settings { trace: Trace::Print, ..settings }) {
            Ok(report) => println!("{report:?}"),
            Err(finding) => panic!("{finding}"),
        }
        return;
    }
    let (seeds, first) = (number("NIX8S_SEEDS").unwrap_or(SEEDS), number("NIX8S_FIRST_SEED").unwrap_or(0));
    let threads = std::thread::available_parallelism().map_or(2, |n| n.get() as u64);
    let (next, findings, steps) = (AtomicU64::new(0), Mutex::new(Vec::new()), AtomicU64::new(0));
    let most = number("NIX8S_FINDINGS").unwrap_or(1) as usize;
    std::thread::scope(|scope| {
        for _ in 0..threads {
            scope.spawn(|| {
                loop {
                    let at = next.fetch_add(1, Ordering::Relaxed);
                    if at >= seeds || findings.lock().expect("no thread has panicked").len() >= most {
                        return;
                    }
                    match explore::run(first + at, settings) {
                        Ok(report) => {
                            assert!(
                                settings.scope != Scope::Procedures || report.procedures > 0,
                                "seed {}",
                                first + at
                            );
                            steps.fetch_add(report.steps as u64, Ordering::Relaxed);
                        }
                        Err(finding) => findings.lock().expect("no thread has panicked").push(finding),
                    }
                }
            });
        }
    });
    let findings = findings.into_inner().expect("no thread has panicked");
    println!("{seeds} seeds, {} steps carried out", steps.into_inner());
    for finding in &findings {
        println!("{finding}\n");
    }
    assert!(findings.is_empty(), "{} seeds failed; the first is {}", findings.len(), findings[0].seed);
}
