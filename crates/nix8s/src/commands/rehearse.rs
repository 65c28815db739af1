//! `nix8s rehearse`: runs `apply` many times in simulation, with faults, or practises the loss of machines.

use std::collections::BTreeSet;
use std::fmt::Write;
use std::path::Path;
use std::path::PathBuf;
use std::sync::Arc;

use clap_complete::engine::ArgValueCandidates;
use indicatif::ProgressBar;
use indicatif::ProgressStyle;
use nix8s_core::model::Cluster;
use nix8s_engine::stop::Stop;
use nix8s_sim::rehearse;
use nix8s_sim::rehearse::Settings;
use nix8s_sim::rehearse::Start;
use nix8s_sim::rehearse::recorded;
use nix8s_sim::rehearse::recorded::Like;
use nix8s_sim::rehearse::run::Run;
use nix8s_sim::rehearse::tally;
use nix8s_sim::rehearse::tally::Rehearsal;

use crate::computer::signal;
use crate::computer::user_file;
use crate::context::Cx;
use crate::context::approval::ApprovalArgs;
use crate::context::complete;
use crate::context::environment;
use crate::context::project;
use crate::context::state_dir;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::global::Faults;
use crate::json::clusters::RehearseOutput;
use crate::output::Detail;
use crate::output::Format;
use crate::output::Output;
use crate::procedures;
use crate::report::drill::DrillReport;
use crate::report::json::VERSION;
use crate::report::rehearsal;
use crate::report::screen::Screen;
use crate::report::screen::ScreenObserver;
use crate::report::screen::Time;

const EXAMPLES: &str = "\
Examples:
  nix8s rehearse                                   from the last observation
  nix8s rehearse prod --simulate --faults many     with copies of simulated ones
  nix8s rehearse --simulate --runs 1 --seed 37 -v  one run, with its history
  nix8s rehearse --lose cp1,cp2 --runbook drill.md a fire drill
  nix8s rehearse --runs 1000 -o json               for programs

Everything happens in memory: neither machines nor their recorded state change. Every question of `apply` is answered \
with yes, and it is started again, up to ten times, if it ends too early.";

/// Run `apply` many times in simulation, with faults, or practise a disaster
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct RehearseArgs {
    /// Only this cluster; needed with --node and --erase when there are several
    #[arg(add = ArgValueCandidates::new(complete::list_clusters))]
    cluster: Option<String>,
    /// Number of runs; each has another seed, and so other faults
    #[arg(long, value_name = "N", default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    runs: u32,
    /// Run a fire drill instead: lose these machines with their disks, and bring the cluster back; may be repeated
    #[arg(long, value_name = "NODE", value_delimiter = ',', conflicts_with_all = ["runs", "ApprovalArgs"], add = ArgValueCandidates::new(complete::list_machines))]
    lose: Vec<String>,
    /// Save the result of the fire drill as a Markdown runbook
    #[arg(long, value_name = "FILE", requires = "lose")]
    runbook: Option<PathBuf>,
    #[command(flatten)]
    approval: ApprovalArgs,
}

/// Runs a rehearsal, and prints the results.
pub fn run(cx: &Cx<'_>, args: &RehearseArgs) -> Result<Exit, CliError> {
    let RehearseArgs { cluster, runs, lose, runbook, approval } = args;
    let fleet = project::load_fleet(cx)?;
    if !lose.is_empty() {
        let start = start(cx, &project::select_cluster(&fleet, cluster.as_deref())?, approval)?;
        return print_drill(cx, &procedures::run_drill(cx, start, lose)?, runbook.as_deref());
    }
    // The names of machines are only unique in their own cluster.
    let clusters = if approval.names_machines() {
        vec![project::select_cluster(&fleet, cluster.as_deref())?]
    } else {
        project::select_clusters(&fleet, cluster.as_deref())?
    };
    let faults = cx.global.faults.unwrap_or(Faults::Some);
    let seed = cx.global.seed.unwrap_or(environment::SEED);
    let settings = Settings { runs: *runs, seed, faults: environment::to_fault_level(faults) };
    let stop = signal::stop_on_signal(|_| {
        // A closed terminal must not prevent the rehearsal from stopping.
        let _ =
            std::io::Write::write_all(&mut std::io::stderr(), b"\nstopping; a rehearsal changes nothing\n");
    })?;
    let mut rehearsals = Vec::new();
    for cluster in &clusters {
        let start = start(cx, cluster, approval)?;
        let Some(ended) = rehearsed(cx, &start, settings, &stop) else { return Ok(Exit::Interrupted) };
        let mut rehearsal = tally::tally(&start, settings, &ended);
        let replay = |seed: u64| replay(cx, cluster, approval, faults, seed);
        if cx.out.format == Format::Text {
            if !rehearsals.is_empty() {
                cx.out.data("\n");
            }
            if cx.out.detail == Detail::Verbose {
                tell_worst(cx, &start, settings, &ended, &stop);
            }
            cx.out.data(&rehearsal::render(&rehearsal, &replay, cx.out.detail, cx.out.paint));
        }
        if let Some(worst) = &mut rehearsal.worst {
            worst.replay = replay(worst.seed);
        }
        rehearsals.push(rehearsal);
    }
    if cx.out.format == Format::Json {
        cx.out.json(&RehearseOutput { version: VERSION, rehearsals: &rehearsals });
    }
    rehearsals.iter().try_for_each(ended)?;
    Ok(Exit::Done)
}

fn print_drill(cx: &Cx<'_>, drill: &DrillReport, runbook: Option<&Path>) -> Result<Exit, CliError> {
    match cx.out.format {
        Format::Json => cx.out.json(drill),
        Format::Text => cx.out.data(&drill.render_text()),
    }
    if let Some(path) = runbook {
        user_file::write_output(path, &drill.render_runbook())?;
        cx.out.say(&format!("Saved the runbook as {}.", path.display()));
    }
    Ok(if drill.failure.is_none() { Exit::Done } else { Exit::Failed })
}

/// The starting point of every run of a cluster.
fn start(cx: &Cx<'_>, cluster: &Arc<Cluster>, approval: &ApprovalArgs) -> Result<Start, CliError> {
    let state = state_dir::open_to_read(cx, &cluster.name)?;
    let history = state_dir::read_history(&state)?;
    let approval = approval.build_approval(cluster, &history, BTreeSet::new())?;
    let seed = cx.global.seed.unwrap_or(environment::SEED);
    if !cx.global.simulate
        && let Some(like) = recorded::like(cluster, &*state, seed)
            .map_err(|error| state_dir::explain_io_error(&state, error))?
    {
        let Like { world, store, assumed } = like;
        let cluster = Arc::clone(cluster);
        return Ok(Start { cluster, approval, world: Some(world), store, assumed: Some(assumed) });
    }
    let (kept, store) = environment::copy_simulation(cx.global, cluster, &state)?;
    Ok(Start { cluster: Arc::clone(cluster), approval, world: kept, store, assumed: None })
}

fn rehearsed(cx: &Cx<'_>, start: &Start, settings: Settings, stop: &Stop) -> Option<Vec<Run>> {
    let bar = bar(cx.out, start, settings);
    let mut missed = 0;
    let runs = rehearse::rehearse(start, settings, stop, &mut |run| {
        missed += usize::from(!run.is_converged());
        if missed > 0 {
            bar.set_message(format!(", {missed} did not arrive"));
        }
        bar.inc(1);
    });
    bar.finish_and_clear();
    runs
}

/// A progress bar on stderr, if that is a terminal.
fn bar(out: &Output, start: &Start, settings: Settings) -> ProgressBar {
    if out.detail == Detail::Quiet {
        return ProgressBar::hidden();
    }
    let bar = ProgressBar::new(u64::from(settings.runs));
    let style = ProgressStyle::with_template("{prefix}: run {pos} of {len}, {eta} left{wide_msg}");
    bar.set_style(style.expect("the template is a constant"));
    bar.set_prefix(start.cluster.name.to_string());
    bar
}

/// Prints the history of the most interesting run, by running it again.
fn tell_worst(cx: &Cx<'_>, start: &Start, settings: Settings, runs: &[Run], stop: &Stop) {
    let Some(worst) = tally::worst(runs) else { return };
    let at = u32::try_from(worst.seed.wrapping_sub(settings.seed)).expect("a run's seed follows the first");
    cx.out.data(&format!("The run of seed {}:\n", worst.seed));
    let screen = Screen::new(cx.out, Time::Jumps);
    rehearse::once(start, settings, at, stop, &mut ScreenObserver(&screen));
    cx.out.data("\n");
}

/// The command that shows the run of a seed again.
fn replay(cx: &Cx<'_>, cluster: &Cluster, approval: &ApprovalArgs, faults: Faults, seed: u64) -> String {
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

/// The exit code for the results. A broken rule is more severe than a run that did not converge.
fn ended(rehearsal: &Rehearsal) -> Result<(), CliError> {
    let name = &rehearsal.cluster;
    if let Some(bug) = rehearsal.bugs.first() {
        let number = rehearsal.bugs.len();
        let message = format!(
            "a rule was broken in {number} of {} runs on {name}, which is a bug in nix8s: {}",
            rehearsal.runs, bug.text
        );
        return Err(CliError::new(ErrorKind::Rule, message)
            .hint("Please report it with the configuration and the command that replays it."));
    }
    let missed = rehearsal.runs - rehearsal.converged;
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
    use nix8s_core::approval::Approval;
    use nix8s_engine::state::memory::Memory;
    use nix8s_sim::fault::Level;
    use nix8s_sim::rehearse::run::Bug;
    use nix8s_sim::rehearse::run::End;
    use nix8s_sim::rehearse::run::Noticed;

    use super::*;
    use crate::output::Paint;
    use crate::report::sample;

    fn rehearsal(ends: Vec<End>) -> Rehearsal {
        let cluster = Arc::new(sample::cluster(1, 1));
        let start = Start {
            cluster,
            approval: Approval::default(),
            world: None,
            store: Memory::new(),
            assumed: None,
        };
        let settings = Settings { runs: 3, seed: 5, faults: Level::Many };
        let run = |(seed, end): (u64, End)| Run { seed, end, ..Run::of(seed) };
        let runs: Vec<Run> = (5..).zip(ends).map(run).collect();
        tally::tally(&start, settings, &runs)
    }

    #[test]
    fn a_broken_rule_is_reported_with_its_seed_before_other_problems() {
        let text = "rule r4 was broken on cp1 at 7: etcd lost its majority".to_owned();
        let bug = End::Bug(Bug { noticed: Noticed::World, text });
        let rehearsal = rehearsal(vec![End::Converged, bug, End::Waits(Vec::new())]);
        let error = ended(&rehearsal).unwrap_err();
        assert_eq!(error.kind, ErrorKind::Rule);
        assert!(error.message.contains("which is a bug in nix8s: rule r4"), "{error}");
        let replay = |seed| format!("replay {seed}");
        let reported = rehearsal::render(&rehearsal, &replay, Detail::Normal, Paint::PLAIN);
        assert!(reported.contains("broken seed 6, in the world: rule r4 was broken on cp1"), "{reported}");
        assert!(reported.contains("The worst run\n  seed 6: bug after 0s"), "{reported}");
        assert!(!reported.contains("none was broken"), "{reported}");
        assert!(reported.contains("  seed 7: waits-outside\n    replay 7"), "{reported}");
    }

    #[test]
    fn the_exit_code_predicts_the_result_of_apply() {
        assert!(ended(&rehearsal(vec![End::Converged])).is_ok());
        let exit = |ends| ended(&rehearsal(ends)).unwrap_err().kind;
        assert_eq!(exit(vec![End::Converged, End::NeedsApproval(Vec::new())]), ErrorKind::Approval);
        assert_eq!(
            exit(vec![End::TimedOut(Vec::new()), End::NeedsApproval(Vec::new())]),
            ErrorKind::NotConverged
        );
    }
}
