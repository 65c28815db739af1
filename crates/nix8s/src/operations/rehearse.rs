//! Runs rehearsals from a cluster's last known state, and judges their results.

use std::collections::BTreeSet;
use std::fmt::Write;
use std::sync::Arc;

use indicatif::ProgressBar;
use indicatif::ProgressStyle;
use nix8s_core::model::Cluster;
use nix8s_engine::stop::Stop;
use nix8s_sim::rehearse;
use nix8s_sim::rehearse::Settings;
use nix8s_sim::rehearse::Start;
use nix8s_sim::rehearse::recorded;
use nix8s_sim::rehearse::recorded::RecordedWorld;
use nix8s_sim::rehearse::run::Run;
use nix8s_sim::rehearse::tally;
use nix8s_sim::rehearse::tally::Rehearsal;

use crate::catch_up;
use crate::computer::signal;
use crate::context::Cx;
use crate::context::approval::ApprovalArgs;
use crate::context::environment;
use crate::context::state_dir;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::global::Faults;
use crate::output::Detail;
use crate::output::Format;
use crate::output::Output;
use crate::output::stream::write_stderr;
use crate::report::rehearsal;
use crate::report::screen::Screen;
use crate::report::screen::ScreenObserver;
use crate::report::screen::Time;

/// Rehearses one cluster after the other. Text output appears after each cluster. Returns `None` if the user interrupts.
pub fn rehearse_clusters(
    cx: &Cx<'_>,
    clusters: &[Arc<Cluster>],
    approval: &ApprovalArgs,
    runs: u32,
) -> Result<Option<Vec<Rehearsal>>, CliError> {
    let faults = cx.global.faults.unwrap_or(Faults::Some);
    let seed = cx.global.seed.unwrap_or(environment::SEED);
    let settings = Settings { runs, seed, faults: environment::to_fault_level(faults) };
    let stop = signal::stop_on_signal(|_| write_stderr("\nstopping; a rehearsal changes nothing\n"))?;
    let mut rehearsals = Vec::new();
    for cluster in clusters {
        let start = prepare_start(cx, cluster, approval)?;
        let Some(ended) = run_with_progress(cx, &start, settings, &stop) else { return Ok(None) };
        let mut rehearsal = tally::summarise_runs(&start, settings, &ended);
        let replay = |seed: u64| format_replay_command(cx, cluster, approval, faults, seed);
        if cx.out.format == Format::Text {
            if !rehearsals.is_empty() {
                cx.out.print_data("\n");
            }
            if cx.out.detail == Detail::Verbose {
                print_worst_run(cx, &start, settings, &ended, &stop);
            }
            cx.out.print_report(&rehearsal::render(&rehearsal, &replay, cx.out.detail, cx.out.paint));
        }
        if let Some(worst) = &mut rehearsal.worst {
            worst.replay = replay(worst.seed);
        }
        rehearsals.push(rehearsal);
    }
    Ok(Some(rehearsals))
}

/// Prepares the simulated state from which every run of a cluster's rehearsal starts.
pub fn prepare_start(
    cx: &Cx<'_>,
    cluster: &Arc<Cluster>,
    approval: &ApprovalArgs,
) -> Result<Start, CliError> {
    catch_up::ensure_observed(cx, cluster)?;
    let state = state_dir::open_to_read(cx, &cluster.name)?;
    let history = state_dir::read_history(&state)?;
    let approval = approval.build_approval(cluster, &history, BTreeSet::new())?;
    let seed = cx.global.seed.unwrap_or(environment::SEED);
    if !cx.global.simulate
        && let Some(like) = recorded::build_world_from_records(cluster, &*state, seed)
            .map_err(|error| state_dir::explain_io_error(&state, error))?
    {
        let RecordedWorld { world, store, assumed } = like;
        let cluster = Arc::clone(cluster);
        return Ok(Start { cluster, approval, world: Some(world), store, assumed: Some(assumed) });
    }
    let (kept, store) = environment::copy_simulation(cx.global, cluster, &state)?;
    Ok(Start { cluster: Arc::clone(cluster), approval, world: kept, store, assumed: None })
}

fn run_with_progress(cx: &Cx<'_>, start: &Start, settings: Settings, stop: &Stop) -> Option<Vec<Run>> {
    let bar = create_progress_bar(cx.out, start, settings);
    let mut missed = 0;
    let runs = rehearse::rehearse(start, settings, stop, &mut |run| {
        missed += usize::from(!run.is_converged());
        if missed > 0 {
            bar.set_message(format!(", {missed} did not converge"));
        }
        bar.inc(1);
    });
    bar.finish_and_clear();
    runs
}

/// A progress bar on stderr, if that is a terminal.
fn create_progress_bar(out: &Output, start: &Start, settings: Settings) -> ProgressBar {
    if out.detail == Detail::Quiet {
        return ProgressBar::hidden();
    }
    let bar = ProgressBar::new(u64::from(settings.runs));
    let style = ProgressStyle::with_template("{prefix}: run {pos} of {len}, {eta} left{wide_msg}");
    bar.set_style(style.expect("the template is a constant"));
    bar.set_prefix(start.cluster.name.to_string());
    bar
}

/// Repeats the worst run, and prints its progress.
fn print_worst_run(cx: &Cx<'_>, start: &Start, settings: Settings, runs: &[Run], stop: &Stop) {
    let Some(worst) = tally::find_worst_run(runs) else { return };
    let at = u32::try_from(worst.seed.wrapping_sub(settings.seed)).expect("a run's seed follows the first");
    cx.out.print_data(&format!("Run with seed {}:\n", worst.seed));
    let screen = Screen::new(cx.out, Time::Jumps);
    rehearse::rehearse_once(start, settings, at, stop, &mut ScreenObserver(&screen));
    cx.out.print_data("\n");
}

/// Returns the command that replays the run with this seed.
fn format_replay_command(
    cx: &Cx<'_>,
    cluster: &Cluster,
    approval: &ApprovalArgs,
    faults: Faults,
    seed: u64,
) -> String {
    let mut command = format!("nix8s rehearse {}", cluster.name);
    if cx.global.simulate {
        command.push_str(" --simulate");
    }
    let faults = match faults {
        Faults::None => "none",
        Faults::Some => "some",
        Faults::Many => "many",
    };
    let _ = write!(command, "{} --faults {faults} --runs 1 --seed {seed} -v", approval.format_flags());
    command
}

/// Fails if a run broke a safety rule, or neither converged nor stopped after a rollback. A broken rule is reported first.
pub fn ensure_converged(rehearsal: &Rehearsal) -> Result<(), CliError> {
    let name = &rehearsal.cluster;
    if let Some(bug) = rehearsal.bugs.first() {
        let number = rehearsal.bugs.len();
        let message = format!(
            "a safety rule was broken in {number} of {} runs on {name}, which is a bug in nix8s: {}",
            rehearsal.runs, bug.text
        );
        return Err(CliError::new(ErrorKind::Rule, message)
            .hint("Please report the bug with your configuration and the replay command."));
    }
    let missed = rehearsal.runs - rehearsal.converged - rehearsal.stopped_by_rollback;
    if missed == 0 {
        return Ok(());
    }
    let asked = rehearsal.endings.get("needs-permit").copied().unwrap_or(0);
    if asked == missed {
        let message =
            format!("the remaining steps on {name} need your approval in {missed} runs, as listed above");
        return Err(CliError::new(ErrorKind::Approval, message));
    }
    Err(CliError::new(
        ErrorKind::NotConverged,
        format!("{missed} of {} runs on {name} did not converge", rehearsal.runs),
    ))
}

#[cfg(test)]
mod tests {
    use nix8s_core::model::approval::Approval;
    use nix8s_core::planner::plan::Wait;
    use nix8s_core::state::effect::Cause;
    use nix8s_engine::state::memory::Memory;
    use nix8s_sim::fault::Level;
    use nix8s_sim::rehearse::run::Bug;
    use nix8s_sim::rehearse::run::End;
    use nix8s_sim::rehearse::run::Noticed;

    use super::*;
    use crate::output::Paint;
    use crate::report::sample;

    fn rehearsal(ends: Vec<End>) -> Rehearsal {
        let cluster = Arc::new(sample::build_cluster(1, 1));
        let start = Start {
            cluster,
            approval: Approval::default(),
            world: None,
            store: Memory::new(),
            assumed: None,
        };
        let settings = Settings { runs: 3, seed: 5, faults: Level::Many };
        let run = |(seed, end): (u64, End)| Run {
            seed,
            end,
            rolled_back: ["w1".parse().unwrap()].into(),
            ..Run::new(seed)
        };
        let runs: Vec<Run> = (5..).zip(ends).map(run).collect();
        tally::summarise_runs(&start, settings, &runs)
    }

    #[test]
    fn a_broken_rule_is_reported_with_its_seed_before_other_problems() {
        let text = "rule r4 was broken on cp1 at 7: etcd lost its majority".to_owned();
        let bug = End::Bug(Bug { noticed: Noticed::World, text });
        let rehearsal = rehearsal(vec![End::Converged, bug, End::Waits(Vec::new())]);
        let error = ensure_converged(&rehearsal).unwrap_err();
        assert_eq!(error.kind, ErrorKind::Rule);
        assert!(error.message.contains("which is a bug in nix8s: rule r4"), "{error}");
        let replay = |seed| format!("replay {seed}");
        let text = rehearsal::render(&rehearsal, &replay, Detail::Verbose, Paint::PLAIN);
        assert!(
            text.contains("broken seed 6, on the simulated machines: rule r4 was broken on cp1"),
            "{text}"
        );
        assert!(text.contains("The worst run\n  seed 6: bug after 0s"), "{text}");
        assert!(!text.contains("observed no broken rule"), "{text}");
        assert!(text.contains("  seed 7: waits-outside\n    replay 7"), "{text}");
    }

    #[test]
    fn a_correct_rollback_is_no_failure_unless_a_machine_stays_down() {
        let judge = |causes: &[Cause]| {
            let make_wait = |cause: &Cause| Wait {
                machine: None,
                cause: *cause,
                text: String::new(),
                until: None,
                reason: None,
                kind: Default::default(),
                remedies: Vec::new(),
            };
            let rehearsal =
                rehearsal(vec![End::Converged, End::Waits(causes.iter().map(make_wait).collect())]);
            let text = rehearsal::render(&rehearsal, &|_| String::new(), Detail::Normal, Paint::PLAIN);
            assert_eq!(text.lines().count(), 5, "{text}");
            ensure_converged(&rehearsal).is_ok()
        };
        assert!(judge(&[Cause::FailedSystem, Cause::Halted, Cause::Earlier]));
        assert!(!judge(&[Cause::FailedSystem, Cause::Silent]));
    }

    #[test]
    fn the_exit_code_predicts_the_result_of_apply() {
        assert!(ensure_converged(&rehearsal(vec![End::Converged])).is_ok());
        let exit = |ends| ensure_converged(&rehearsal(ends)).unwrap_err().kind;
        assert_eq!(exit(vec![End::Converged, End::NeedsApproval(Vec::new())]), ErrorKind::Approval);
        assert_eq!(
            exit(vec![End::TimedOut(Vec::new()), End::NeedsApproval(Vec::new())]),
            ErrorKind::NotConverged
        );
    }
}
