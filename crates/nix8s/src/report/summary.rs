//! The end of a run: what was done, what is blocked, and what to do next.

use std::fmt::Write;
use std::time::Duration;

use nix8s_core::health::Health;
use nix8s_core::model::Cluster;
use nix8s_core::planner::plan::Wait;
use nix8s_core::state::effect::ResolvedBy;
use nix8s_engine::converge::Report;
use nix8s_engine::ending::Ending;
use nix8s_engine::state::dir::StateDir;
use nix8s_engine::state::layout;
use nix8s_engine::state::snapshot;

use crate::output::Detail;
use crate::output::Format;
use crate::output::Output;
use crate::report::elapsed;
use crate::report::health::describe_verdict;
use crate::report::health::render_problems;
use crate::report::json::Message;
use crate::report::json::VERSION;
use crate::report::names::pluralise;
use crate::report::waits;
use crate::report::words::format_sentence_list;

/// A run that ended.
pub struct Run<'a> {
    pub cluster: &'a Cluster,
    /// How the run ended.
    pub report: &'a Report,
    /// The duration on the run's clock, which may be simulated, in milliseconds.
    pub took_ms: u64,
    /// The wall-clock duration of the run.
    pub real: Duration,
    pub state: &'a StateDir,
    /// Whether the run followed a saved plan or did one task, so that a plain `apply` would not resume the run.
    pub is_specific: bool,
    /// Whether the run created the cluster, or continued its creation.
    pub is_installation: bool,
    /// The health at the end of the run.
    pub health: Option<&'a Health>,
}

/// Prints how a run ended.
pub fn print_summary(out: &Output, run: &Run<'_>) {
    match out.format {
        Format::Text => out.print_report(&render_summary(out, run)),
        Format::Json => out.print_json_line(&build_json_message(run)),
    }
}

/// The problems that remain after a run that has reached its goal, if there are any.
pub fn render_alarms(out: &Output, cluster: &Cluster, health: Option<&Health>) -> Option<String> {
    let health = health.filter(|health| health.list_alarms().next().is_some())?;
    let problems = render_problems(health.list_alarms(), out.detail, out.paint).join("\n");
    Some(format!("{} {}:\n{problems}\n", out.paint.bold(&cluster.name), describe_verdict(Some(health)).0))
}

fn build_json_message<'a>(run: &Run<'a>) -> Message<'a> {
    let Run { cluster, report, took_ms, real, state, .. } = run;
    Message::Ended {
        version: VERSION,
        cluster: &cluster.name,
        ending: report.ending.as_str(),
        rounds: report.cycles,
        done: report.done,
        failed: report.failed,
        rolled_back: report.rolled_back.iter().collect(),
        took_ms: *took_ms,
        real_ms: u64::try_from(real.as_millis()).unwrap_or(u64::MAX),
        waits: list_waits(&report.ending),
        problems: run.health.map(|health| health.list_alarms().collect()),
        later: &[],
        kubeconfig: find_kubeconfig_path(state),
    }
}

fn render_summary(output: &Output, run: &Run<'_>) -> String {
    let (detail, paint, is_simulated) = (output.detail, output.paint, output.simulate);
    let Run { cluster, report, took_ms, real, state, .. } = run;
    let mut out = String::new();
    let name = paint.bold(&cluster.name);
    let hold = snapshot::read_history(*state).ok().and_then(|read| read.history.hold);
    let head = match &report.ending {
        Ending::Converged if hold.is_some() => paint.yellow("is held at an earlier run"),
        Ending::Converged => paint.green("is as configured"),
        Ending::InPart { .. } => paint.green("is up to date in the selected parts"),
        Ending::NeedsApproval { .. } => paint.yellow("needs your approval"),
        Ending::WaitsOutside { .. } => paint.yellow("is blocked"),
        Ending::TimedOut { .. } => paint.red("did not converge in time"),
        Ending::Interrupted => paint.yellow("was interrupted"),
        Ending::Refused { .. } | Ending::Bug { .. } if report.done > 0 => {
            paint.yellow("was changed only in part")
        }
        Ending::Refused { .. } => paint.yellow("was left as it is"),
        Ending::Outdated { .. } => paint.yellow("does not match the saved plan"),
        Ending::Bug { .. } => paint.red("was left as it is"),
    };
    // The plan and the progress lines leave out internal steps, and the numbers should add up.
    let hides_internal_steps = detail != Detail::Verbose && report.internal < report.done;
    let mut did = match report.done - if hides_internal_steps { report.internal } else { 0 } {
        0 if report.failed == 0 => vec!["nothing was done".to_owned()],
        done => vec![format!("{} done", pluralise(done, "step"))],
    };
    if report.failed > 0 {
        did.push(format!("{} failed", pluralise(report.failed, "step")));
    }
    let took = match *took_ms {
        0 => String::new(),
        ms if !is_simulated => format!(" in {}", elapsed::format_elapsed(ms)),
        ms => {
            format!(
                " in {} of simulated time, {} of real time",
                elapsed::format_elapsed(ms),
                elapsed::format_elapsed(real.as_millis() as u64)
            )
        }
    };
    let _ = writeln!(out, "\n{name} {head}: {}{took}.", format_sentence_list(&did));
    if !report.rolled_back.is_empty() {
        let names: Vec<String> = report.rolled_back.iter().map(ToString::to_string).collect();
        let _ = writeln!(out, "Rolled back: {}.", format_sentence_list(&names));
    }
    if hold.is_some() && report.ending == Ending::Converged {
        let _ = writeln!(
            out,
            "To roll out the configured systems, run `nix8s rollback {} --cancel`.",
            cluster.name
        );
    }
    let is_in_part = matches!(report.ending, Ending::InPart { .. });
    let is_open = |wait: &&Wait| is_in_part || wait.cause.resolved_by() != ResolvedBy::Info;
    let open: Vec<Wait> = list_waits(&report.ending).iter().filter(is_open).cloned().collect();
    for line in waits::render_lines(&open, detail, paint) {
        let _ = writeln!(out, "  {line}");
    }
    if matches!(report.ending, Ending::Interrupted | Ending::TimedOut { .. } | Ending::Outdated { .. }) {
        out.extend(describe_cordons(state).map(|line| line + "\n"));
    }
    // Otherwise the waits above name the problems.
    if matches!(report.ending, Ending::Converged | Ending::InPart { .. }) {
        out.extend(render_alarms(output, cluster, run.health).map(|alarms| format!("But {alarms}")));
    }
    if detail == Detail::Quiet {
        return out;
    }
    match &report.ending {
        Ending::Converged if is_simulated => {
            let _ = writeln!(
                out,
                "These machines were simulated. To change real machines, leave out --simulate."
            );
        }
        Ending::Converged => {
            if let Some(path) = find_kubeconfig_path(state).filter(|_| run.is_installation && report.done > 0)
            {
                let _ =
                    writeln!(out, "Next, try `kubectl --kubeconfig {} get nodes`.", abbreviate_home(&path));
                let _ = writeln!(out, "`nix8s kubeconfig --merge` adds the cluster to your own kubeconfig.");
            }
        }
        Ending::Interrupted => {
            let command = if run.is_specific { "The same command" } else { "`nix8s apply`" };
            let _ = writeln!(out, "{command} resumes; `nix8s status` shows the progress.");
        }
        Ending::InPart { .. }
        | Ending::NeedsApproval { .. }
        | Ending::WaitsOutside { .. }
        | Ending::TimedOut { .. }
        | Ending::Refused { .. }
        | Ending::Outdated { .. }
        | Ending::Bug { .. } => {}
    }
    out
}

/// Names the machines that a stopped run leaves cordoned.
pub fn describe_cordons(state: &StateDir) -> Option<String> {
    let machines = nix8s_engine::state::overview::read(state).ok()??.machines;
    let names: Vec<String> =
        machines.iter().filter(|(_, machine)| machine.cordoned).map(|(name, _)| name.to_string()).collect();
    (!names.is_empty())
        .then(|| format!("Still cordoned, and closed to new pods: {}.", format_sentence_list(&names)))
}

fn list_waits(ending: &Ending) -> &[Wait] {
    match ending {
        Ending::InPart { waits }
        | Ending::NeedsApproval { waits }
        | Ending::WaitsOutside { waits }
        | Ending::TimedOut { waits } => waits,
        Ending::Converged
        | Ending::Interrupted
        | Ending::Refused { .. }
        | Ending::Outdated { .. }
        | Ending::Bug { .. } => &[],
    }
}

fn find_kubeconfig_path(state: &StateDir) -> Option<String> {
    let path = state.root().join(layout::KUBECONFIG);
    path.is_file().then(|| path.display().to_string())
}

/// Quotes a path for a shell, and writes the home directory as `~`.
fn abbreviate_home(path: &str) -> String {
    let home = std::env::home_dir().map(|home| format!("{}/", home.display()));
    let quote = |path: &str| {
        if path.contains(|c: char| !c.is_alphanumeric() && !"/._-".contains(c)) {
            format!("'{}'", path.replace('\'', "'\\''"))
        } else {
            path.to_owned()
        }
    };
    home.and_then(|home| path.strip_prefix(&home))
        .map_or_else(|| quote(path), |rest| format!("~/{}", quote(rest)))
}
