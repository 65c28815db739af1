//! The live lines at the bottom of a terminal: each running step with its phase and its elapsed time.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::io;
use std::sync::Arc;
use std::sync::Mutex;
use std::sync::PoisonError;
use std::time::Duration;
use std::time::Instant;

use indicatif::ProgressBar;
use indicatif::ProgressState;
use indicatif::ProgressStyle;
use jiff::Timestamp;
use nix8s_core::planner::plan::Step;
use nix8s_core::planner::plan::StepId;
use nix8s_core::state::effect::ResolvedBy;
use nix8s_core::value::size::format_duration;
use nix8s_engine::progress::Progress;
use nix8s_engine::progress::StepPhase;
use rustix::termios;
use rustix::termios::LocalModes;
use rustix::termios::OptionalActions;

use crate::output::Paint;
use crate::output::escape_controls;
use crate::output::measure_terminal;
use crate::output::wrap::truncate_line;
use crate::report::lines;
use crate::report::lines::find_time;
use crate::report::names::pluralise;
use crate::report::phases::PhaseCounts;
use crate::report::waits;
use crate::report::words;

const REDRAW_INTERVAL: Duration = Duration::from_millis(250);

/// The rows of the terminal that running steps leave for the totals, and for the latest messages.
const RESERVED_ROWS: usize = 6;

/// Draws the live lines from a separate thread, so that they keep updating between progress events.
pub struct Live {
    bar: ProgressBar,
    state: Arc<Mutex<LiveState>>,
    /// Whether the terminal echoed control characters before, so that the setting must be restored.
    restores_echo: bool,
}

#[derive(Default)]
struct LiveState {
    running: BTreeMap<StepId, (Timestamp, Arc<Step>, StepPhase)>,
    done: usize,
    phases: PhaseCounts,
    /// Why no step is running.
    idle: String,
    /// The time of the latest message, and when that message arrived. `None` while no run is shown.
    latest: Option<(Timestamp, Instant)>,
}

impl Live {
    /// Starts drawing to stderr. `speed` is the number of the run's seconds that pass in one real second.
    pub fn new(paint: Paint, speed: f64) -> Self {
        let state = Arc::new(Mutex::new(LiveState::default()));
        let shared = Arc::clone(&state);
        let draw = move |_: &ProgressState, out: &mut dyn Write| {
            let state = shared.lock().unwrap_or_else(PoisonError::into_inner);
            let Some((at, arrived)) = state.latest else { return };
            let passed =
                Duration::try_from_secs_f64(arrived.elapsed().as_secs_f64() * speed).unwrap_or_default();
            let size = measure_terminal(io::stderr()).unwrap_or((80, 24));
            let _ = out
                .write_str(&state.format_lines(at.checked_add(passed).unwrap_or(at), size, paint).join("\n"));
        };
        let style = ProgressStyle::with_template("{steps}")
            .expect("the template is a constant")
            .with_key("steps", draw);
        let bar = ProgressBar::new_spinner().with_style(style);
        bar.enable_steady_tick(REDRAW_INTERVAL);
        // The "^C" of an interruption would move the cursor, and a stale line would stay on the screen.
        Self { bar, state, restores_echo: set_control_echo(false) }
    }

    /// The progress bar, which must be suspended while anything else is printed.
    pub fn bar(&self) -> &ProgressBar {
        &self.bar
    }

    /// Updates the live lines for a message.
    pub fn record_progress(&self, progress: &Progress) {
        self.state.lock().unwrap_or_else(PoisonError::into_inner).record_progress(progress);
    }
}

impl Drop for Live {
    fn drop(&mut self) {
        self.bar.finish_and_clear();
        if self.restores_echo {
            set_control_echo(true);
        }
    }
}

/// Sets whether the terminal shows typed control characters, and returns the previous setting.
fn set_control_echo(is_shown: bool) -> bool {
    let terminal = io::stderr();
    // A background job would be stopped if it changed the terminal.
    let is_foreground = termios::tcgetpgrp(&terminal).is_ok_and(|group| group == rustix::process::getpgrp());
    let Some(mut modes) = termios::tcgetattr(&terminal).ok().filter(|_| is_foreground) else { return false };
    let was_shown = modes.local_modes.contains(LocalModes::ECHOCTL);
    modes.local_modes.set(LocalModes::ECHOCTL, is_shown);
    termios::tcsetattr(&terminal, OptionalActions::Now, &modes).is_ok() && was_shown
}

impl LiveState {
    fn record_progress(&mut self, progress: &Progress) {
        self.phases.record_progress(progress);
        self.latest = find_time(progress).map(|at| (at, Instant::now())).or(self.latest);
        match progress {
            Progress::CycleBegan { .. } => self.idle.clear(),
            Progress::StepStarted { at, step, phase } => {
                self.running.insert(step.id.clone(), (*at, Arc::clone(step), phase.clone()));
            }
            Progress::StepDone { step, .. } | Progress::StepFailed { step, .. } => {
                self.done +=
                    usize::from(matches!(progress, Progress::StepDone { .. }) && !step.is_internal());
                self.running.remove(&step.id);
            }
            Progress::Waiting { waits, .. } => {
                self.idle = waits::summarise_waits(
                    waits.iter().filter(|wait| wait.cause.resolved_by() != ResolvedBy::Info),
                );
            }
            Progress::Rested { until, .. } => {
                self.idle = format!("the next check is at {}", lines::format_time_of_day(*until));
            }
            Progress::Ended { .. } => {
                self.running.clear();
                self.latest = None;
            }
            Progress::Observing { .. }
            | Progress::StepHeld { .. }
            | Progress::StepRunning { .. }
            | Progress::StepSkipped { .. }
            | Progress::Warning { .. } => {}
        }
    }

    /// Formats the live lines. Each line must fit one row, and all lines must fit the screen, or they could not be erased again.
    fn format_lines(&self, now: Timestamp, (columns, rows): (usize, usize), paint: Paint) -> Vec<String> {
        let most = rows.saturating_sub(RESERVED_ROWS).max(1);
        let format_step = |(since, step, phase): &(Timestamp, Arc<Step>, StepPhase)| {
            let elapsed = format_duration(Duration::from_secs(
                now.duration_since(*since).as_secs().try_into().unwrap_or(0),
            ));
            let machine = step.effect.machine().map(|name| format!("{name}: ")).unwrap_or_default();
            let doing = match phase.read() {
                phase if phase.is_empty() => words::describe_effect(&step.effect),
                phase => format!(
                    "{}: {}",
                    words::describe_effect_kind(step.effect.kind()),
                    nix8s_engine::redaction::redact(&phase)
                ),
            };
            let text =
                truncate_line(&escape_controls(&format!("{machine}{doing}")), columns.saturating_sub(18));
            format!("{} {}    {text}", paint.dim(format_args!("{elapsed:>8.8}")), paint.cyan("runs"))
        };
        let mut texts: Vec<String> = self.running.values().take(most).map(format_step).collect();
        if self.running.len() > most {
            texts.push(format!("{:17}and {}", "", pluralise(self.running.len() - most, "more step")));
        }
        texts.extend(self.phases.format_unfinished(now).into_iter().map(|phase| format!("{:17}{phase}", "")));
        let idle = if self.running.is_empty() && !self.idle.is_empty() {
            format!("; {}", self.idle)
        } else {
            String::new()
        };
        let totals = format!("{} done, {} running{idle}", self.done, self.running.len());
        texts.push(format!(
            "{} {}",
            paint.dim(lines::format_time_of_day(now)),
            truncate_line(&totals, columns.saturating_sub(10))
        ));
        texts
    }
}

#[cfg(test)]
mod tests {
    use nix8s_core::model::approval::Risk;
    use nix8s_core::planner::plan::Purpose;
    use nix8s_core::state::effect::Effect;

    use super::*;
    use crate::report::sample;

    #[test]
    fn running_steps_fit_a_small_terminal_and_the_rest_is_counted() {
        let mut state = LiveState::default();
        for machine in ["a-machine-with-a-long-name", "b", "c", "d"] {
            let step = Arc::new(sample::build_step(
                Effect::Init { machine: machine.parse().unwrap() },
                Risk::None,
                Purpose::NoDatastore,
            ));
            state.record_progress(&Progress::StepStarted {
                at: Timestamp::UNIX_EPOCH,
                step,
                phase: StepPhase::default(),
            });
        }
        let lines =
            state.format_lines(Timestamp::UNIX_EPOCH + Duration::from_secs(75), (50, 8), Paint::PLAIN);
        insta::assert_snapshot!(lines.join("\n"), @r"
           1m15s runs    a-machine-with-a-long-name: ini…
           1m15s runs    b: initialise the cluster
                         and 2 more steps
        00:01:15 0 done, 4 running
        ");
    }
}
