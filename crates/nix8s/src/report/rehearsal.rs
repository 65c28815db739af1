//! The results of a rehearsal, as text.

use std::fmt::Write;

use nix8s_core::model::MachineName;
use nix8s_core::state::effect::Cause;
use nix8s_sim::rehearse::spread::Durations;
use nix8s_sim::rehearse::tally::Away;
use nix8s_sim::rehearse::tally::FailureRow;
use nix8s_sim::rehearse::tally::From;
use nix8s_sim::rehearse::tally::Rehearsal;
use nix8s_sim::rehearse::tally::WaitRow;
use nix8s_sim::rehearse::tally::Worst;

use crate::output::Detail;
use crate::output::Paint;
use crate::output::escape_controls;
use crate::report::names;
use crate::report::names::format_thousands;
use crate::report::names::pluralise;
use crate::report::table;
use crate::report::table::Cell;
use crate::report::waits;
use crate::report::words;
use crate::report::words::format_sentence_list;

/// How many unfinished runs are printed before the rest is only counted.
const ROWS_MAX: usize = 8;

/// How many problems of the worst run are printed.
const WORST_MAX: usize = 5;

/// The ending of a successful run.
const CONVERGED: &str = "converged";

/// The longest bar of the histogram.
const BAR_MAX: usize = 40;

/// Returns the name of an ending for text output. It can differ from the name in JSON, which never changes.
fn format_ending(ending: &str) -> &str {
    if ending == "needs-permit" { "needs-approval" } else { ending }
}

/// The verdict of a rehearsal in five lines, and all results with `-v`. `replay` returns the command that shows the run of a seed again.
pub fn render(rehearsal: &Rehearsal, replay: &dyn Fn(u64) -> String, detail: Detail, paint: Paint) -> String {
    let mut out = String::new();
    write_headline(&mut out, rehearsal, paint);
    if detail == Detail::Quiet {
        return out;
    }
    write_verdict(&mut out, rehearsal, paint);
    if detail == Detail::Normal {
        let worst =
            rehearsal.worst.as_ref().map(|worst| format!("`{}` replays the worst run.", replay(worst.seed)));
        let _ = writeln!(out, "-v shows the details. {}", worst.unwrap_or_default());
        return out;
    }
    write_run_notes(&mut out, rehearsal);
    if !rehearsal.assumed.is_empty() {
        write_heading(&mut out, "Assumptions for facts that were not recorded", paint);
        for assumed in &rehearsal.assumed {
            let _ = writeln!(out, "  {}", escape_controls(assumed));
        }
    }
    if let Some(durations) = &rehearsal.durations {
        write_heading(&mut out, "Time until everything is as configured, simulated", paint);
        write_durations(&mut out, durations, paint);
    }
    if let Some(worst) = &rehearsal.worst {
        write_worst_run(&mut out, worst, &replay(worst.seed), paint);
    }
    write_waits(&mut out, &rehearsal.waits, paint);
    write_failures(&mut out, &rehearsal.failures, paint);
    write_rules(&mut out, rehearsal, paint);
    write_interruptions(&mut out, rehearsal, paint);
    write_unconverged_runs(&mut out, rehearsal, replay, paint);
    out
}

fn write_heading(out: &mut String, title: &str, paint: Paint) {
    let _ = writeln!(out, "\n{}", paint.bold(title));
}

fn write_headline(out: &mut String, rehearsal: &Rehearsal, paint: Paint) {
    let Rehearsal { cluster, runs, converged, stopped_by_rollback, .. } = rehearsal;
    let missed = runs - converged - stopped_by_rollback;
    let mut parts =
        vec![format!("{} of {} converged", format_thousands(*converged), pluralise(*runs, "run"))];
    parts.extend((*stopped_by_rollback > 0).then(|| {
        format!("{} correctly rolled back a failing system", format_thousands(*stopped_by_rollback))
    }));
    parts.extend((missed > 0).then(|| format!("{} did not finish", format_thousands(missed))));
    let verdict = if missed == 0 {
        paint.green(format_sentence_list(&parts))
    } else {
        paint.yellow(format_sentence_list(&parts))
    };
    let _ = writeln!(out, "{}: {verdict}.", paint.bold(cluster));
}

/// Writes three lines: where the runs started, how long they and their API outages took, and the first broken safety rule or
/// obstacle.
fn write_verdict(out: &mut String, rehearsal: &Rehearsal, paint: Paint) {
    let from = match rehearsal.from {
        From::KeptWorld => "the simulated machines",
        From::BlankMachines => "blank machines",
        From::Recorded => "the last observation of your machines",
    };
    let faults = if rehearsal.faults == "none" { "no" } else { rehearsal.faults };
    let _ = writeln!(out, "Each run started from {from}, with {faults} faults injected.");
    let took = rehearsal
        .durations
        .as_ref()
        .map(|took| format!("A typical run took {}. ", format_simulated_time(took.median_ms)));
    let _ = match &rehearsal.interrupted.api {
        _ if rehearsal.steps_done == 0 && rehearsal.converged == rehearsal.runs => {
            writeln!(out, "There was nothing to do.")
        }
        Away { seed: None, .. } => {
            writeln!(out, "{}The Kubernetes API had no outage.", took.unwrap_or_default())
        }
        api => writeln!(
            out,
            "{}The longest outage of the Kubernetes API was {}.",
            took.unwrap_or_default(),
            format_simulated_time(api.longest_ms)
        ),
    };
    let waits = rehearsal.not_converged.iter().flat_map(|run| &run.left);
    let obstacle = waits
        .filter(|wait| !matches!(wait.cause, Cause::FailedSystem | Cause::Halted))
        .find(|wait| waits::needs_user(wait));
    let _ = match (rehearsal.bugs.first(), obstacle) {
        (Some(bug), _) => writeln!(
            out,
            "{} with seed {}: {}",
            paint.red("A safety rule was broken"),
            bug.seed,
            escape_controls(bug.text.lines().next().unwrap_or_default())
        ),
        (None, Some(wait)) => writeln!(
            out,
            "No safety rule was broken. One run was blocked because {}.",
            waits::describe_wait(wait)
        ),
        (None, None) => writeln!(out, "No safety rule was broken."),
    };
}

fn write_run_notes(out: &mut String, rehearsal: &Rehearsal) {
    if rehearsal.applies_max > 1 {
        let times = rehearsal.applies_max;
        let _ = writeln!(out, "`apply` had to be started up to {times} times in one run.");
    }
    if !rehearsal.rolled_back.is_empty() {
        let back =
            rehearsal.rolled_back.iter().map(|(name, runs)| format!("{name} in {}", pluralise(*runs, "run")));
        let _ = writeln!(out, "Rolled back: {}.", format_sentence_list(&back.collect::<Vec<_>>()));
    }
}

fn write_durations(out: &mut String, durations: &Durations, paint: Paint) {
    let _ = writeln!(
        out,
        "  min {}, median {}, p90 {}, max {}",
        format_simulated_time(durations.min_ms),
        format_simulated_time(durations.median_ms),
        format_simulated_time(durations.p90_ms),
        format_simulated_time(durations.max_ms)
    );
    let most = durations.histogram.iter().map(|bar| bar.runs).max().unwrap_or(0).max(1);
    let from: Vec<String> =
        durations.histogram.iter().map(|bar| format_simulated_time(bar.from_ms)).collect();
    let width = from.iter().map(String::len).max().unwrap_or(0);
    for (bar, from) in durations.histogram.iter().zip(from) {
        let length = (bar.runs * BAR_MAX).div_ceil(most);
        let line = format!("  from {from:width$}  {} {}", "█".repeat(length), format_thousands(bar.runs));
        let line = if bar.runs == 0 { paint.dim(format_args!("  from {from:width$}  0")) } else { line };
        let _ = writeln!(out, "{line}");
    }
}

fn write_worst_run(out: &mut String, worst: &Worst, replay: &str, paint: Paint) {
    // A run that converged was only slow.
    let title = if worst.ending == CONVERGED { "The longest run" } else { "The worst run" };
    write_heading(out, title, paint);
    let applies =
        if worst.applies == 1 { String::new() } else { format!(", in {} starts of `apply`", worst.applies) };
    let _ = writeln!(
        out,
        "  seed {}: {} after {}{applies}",
        worst.seed,
        format_ending(worst.ending),
        format_simulated_time(worst.took_ms)
    );
    for step in worst.steps.iter().take(WORST_MAX).filter(|step| step.total_ms > 0) {
        let on = step.machine.as_ref().map(|machine| format!(" on {machine}")).unwrap_or_default();
        let _ = writeln!(
            out,
            "  took {} for {}{on}",
            format_simulated_time(step.total_ms),
            words::describe_effect_kind(step.step)
        );
    }
    for wait in worst.waits.iter().take(WORST_MAX) {
        let machine = wait.machine.as_ref().map_or("the cluster", MachineName::as_str);
        let _ = writeln!(
            out,
            "  {} {} for {}: {}",
            paint.yellow("waited"),
            machine,
            format_simulated_time(wait.total_ms),
            escape_controls(&wait.text)
        );
    }
    for failure in worst.failures.iter().take(WORST_MAX) {
        let times = if failure.times == 1 { "once".to_owned() } else { format!("{} times", failure.times) };
        let _ = writeln!(
            out,
            "  {} {}{} {times}: {}",
            paint.red("failed"),
            words::describe_effect_kind(failure.step),
            format_machines_suffix(failure),
            escape_controls(&failure.message)
        );
    }
    let _ = writeln!(out, "  {}", paint.cyan(replay));
}

fn format_machines_suffix(failure: &FailureRow) -> String {
    let names: Vec<&MachineName> = failure.machines.iter().collect();
    if names.is_empty() {
        String::new()
    } else {
        format!(" on {}", names::format_list(&names, Detail::Normal))
    }
}

fn write_waits(out: &mut String, rows: &[WaitRow], paint: Paint) {
    if rows.is_empty() {
        return;
    }
    write_heading(out, "Causes of waiting", paint);
    let cells: Vec<Vec<Cell>> = rows
        .iter()
        .map(|row| {
            let each = row.total_ms / i64::try_from(row.runs).unwrap_or(1).max(1);
            vec![
                Cell::new(waits::format_cause(row.cause)),
                Cell::new(row.machine.as_ref().map_or("the cluster", MachineName::as_str)),
                Cell::new(format_thousands(row.runs)),
                Cell::new(format_simulated_time(each)),
                Cell::new(format_simulated_time(row.longest_ms)),
                Cell::new(escape_controls(&row.text)),
            ]
        })
        .collect();
    write_table(out, &["CAUSE", "MACHINE", "RUNS", "ON AVERAGE", "LONGEST", "FOR EXAMPLE"], &cells, paint);
}

fn write_failures(out: &mut String, rows: &[FailureRow], paint: Paint) {
    if rows.is_empty() {
        return;
    }
    write_heading(out, "Steps that failed", paint);
    let cells: Vec<Vec<Cell>> = rows
        .iter()
        .map(|row| {
            let names: Vec<&MachineName> = row.machines.iter().collect();
            vec![
                Cell::new(words::describe_effect_kind(row.step)),
                Cell::new(format_thousands(row.runs)),
                Cell::new(format_thousands(row.times as usize)),
                Cell::new(names::format_list(&names, Detail::Verbose)),
                Cell::new(escape_controls(&row.message)),
            ]
        })
        .collect();
    write_table(out, &["STEP", "RUNS", "TIMES", "MACHINES", "FOR EXAMPLE"], &cells, paint);
}

fn write_table(out: &mut String, headings: &[&str], cells: &[Vec<Cell>], paint: Paint) {
    for line in table::render(headings, cells, "  ", paint) {
        let _ = writeln!(out, "{line}");
    }
}

fn write_rules(out: &mut String, rehearsal: &Rehearsal, paint: Paint) {
    write_heading(out, "Rules", paint);
    for bug in &rehearsal.bugs {
        let who =
            if bug.noticed == "world" { "on the simulated machines" } else { "in a plan that did not run" };
        let text = escape_controls(bug.text.lines().next().unwrap_or_default());
        let _ = writeln!(out, "  {} seed {}, {who}: {text}", paint.red("broken"), bug.seed);
    }
    for rule in &rehearsal.rules {
        let names: Vec<&MachineName> = rule.machines.iter().collect();
        let whom = if names.is_empty() {
            "the cluster".to_owned()
        } else {
            names::format_list(&names, Detail::Normal)
        };
        let _ = writeln!(
            out,
            "  rule {} ({}) held back {whom} in {}, for {} altogether: {}",
            rule.number,
            rule.name,
            pluralise(rule.runs, "run"),
            format_simulated_time(rule.total_ms),
            escape_controls(&rule.text)
        );
    }
    if rehearsal.bugs.is_empty() {
        let _ = writeln!(out, "  the simulation observed no broken rule");
    }
}

fn write_interruptions(out: &mut String, rehearsal: &Rehearsal, paint: Paint) {
    write_heading(out, "Interruptions", paint);
    let seen = &rehearsal.interrupted;
    let _ = writeln!(out, "  the API server: {}", describe_downtime(&seen.api));
    for (name, workload) in &seen.workloads {
        let _ = writeln!(
            out,
            "  the example workload {name}, which exists only in the simulation: {}",
            describe_downtime(workload)
        );
    }
    let _ = writeln!(
        out,
        "  workers: at most {} down at once, whatever the reason; nix8s kept at most {} out of service \
         (maxUnavailable is {})",
        seen.workers_down, seen.workers_taken, seen.max_unavailable
    );
}

fn describe_downtime(away: &Away) -> String {
    match away.seed {
        Some(seed) => {
            let runs = pluralise(away.runs, "run");
            format!(
                "unavailable in {runs}, for at most {} at a time (seed {seed})",
                format_simulated_time(away.longest_ms)
            )
        }
        None => "always available".to_owned(),
    }
}

fn write_unconverged_runs(
    out: &mut String,
    rehearsal: &Rehearsal,
    replay: &dyn Fn(u64) -> String,
    paint: Paint,
) {
    if rehearsal.not_converged.is_empty() {
        return;
    }
    write_heading(out, "Runs that did not converge", paint);
    for run in rehearsal.not_converged.iter().take(ROWS_MAX) {
        let _ = writeln!(out, "  seed {}: {}", run.seed, format_ending(run.ending));
        for wait in run
            .left
            .iter()
            .filter(|w| w.cause.resolved_by() != nix8s_core::state::effect::ResolvedBy::Info)
            .take(WORST_MAX)
        {
            let _ = writeln!(
                out,
                "    {} {}",
                waits::format_cause(wait.cause),
                escape_controls(&waits::describe_wait(wait))
            );
        }
        if let Some(note) = &run.note {
            let _ = writeln!(out, "    {}", escape_controls(note));
        }
        let _ = writeln!(out, "    {}", paint.cyan(replay(run.seed)));
    }
    if rehearsal.not_converged.len() > ROWS_MAX {
        let _ = writeln!(out, "  and {} more", rehearsal.not_converged.len() - ROWS_MAX);
    }
}

/// A time in the simulation, without milliseconds, which carry no information.
fn format_simulated_time(ms: i64) -> String {
    let seconds = u64::try_from((ms + 500) / 1000).unwrap_or(0);
    nix8s_core::value::size::format_duration(std::time::Duration::from_secs(seconds))
}
