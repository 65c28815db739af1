//! Prints the messages of a run: lines on stdout, live lines below them on a terminal, or JSON lines.

use std::io::IsTerminal;
use std::sync::Mutex;
use std::sync::MutexGuard;
use std::sync::PoisonError;

use indicatif::WeakProgressBar;
use jiff::Timestamp;
use nix8s_engine::progress::Observer;
use nix8s_engine::progress::Progress;

use crate::output::Detail;
use crate::output::Format;
use crate::output::Output;
use crate::output::stream::write_stderr;
use crate::report::json;
use crate::report::lines::Lines;
use crate::report::lines::Starts;
use crate::report::lines::find_time;
use crate::report::live::Live;
use crate::report::phases::ActivityLines;

/// Shows the progress of a run on stdout and stderr.
pub struct Screen<'a> {
    out: &'a Output,
    inner: Mutex<Inner>,
}

struct Inner {
    lines: Lines,
    /// `None` if the activities of observations are not shown.
    activities: Option<ActivityLines>,
    live: Option<Live>,
    began: Option<Timestamp>,
    last: Option<Timestamp>,
}

/// How a run's time passes.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Time {
    /// Time passes continuously, so that users see what is running. The number is how many of the run's seconds pass in a real
    /// second.
    Passes(f64),
    /// Simulated time jumps ahead whenever nothing is running.
    Jumps,
}

impl Time {
    fn measure_speed(self) -> f64 {
        match self {
            Self::Passes(speed) => speed,
            Self::Jumps => 0.0,
        }
    }
}

impl<'a> Screen<'a> {
    /// Creates a screen that prints to this output. Live lines are used if stdout and stderr are both terminals.
    pub fn new(out: &'a Output, time: Time) -> Self {
        let terminal = std::io::stdout().is_terminal() && std::io::stderr().is_terminal();
        let is_live = terminal && out.format == Format::Text && out.detail != Detail::Quiet;
        let live = is_live.then(|| Live::new(out.paint_err, time.measure_speed()));
        live.iter().for_each(|live| out.set_progress_bar(live.bar()));
        let starts = match (out.detail, time, is_live) {
            (Detail::Verbose, _, _) => Starts::All,
            (Detail::Quiet | Detail::Normal, Time::Passes(_), false) => Starts::Long,
            (Detail::Quiet | Detail::Normal, Time::Passes(_), true) | (_, Time::Jumps, _) => Starts::None,
        };
        let lines = Lines::new(out.paint, out.detail, starts);
        let activities = (time != Time::Jumps && out.detail != Detail::Quiet).then(ActivityLines::default);
        Self { out, inner: Mutex::new(Inner { lines, activities, live, began: None, last: None }) }
    }

    /// Returns a function that prints messages from another thread without disturbing the live lines.
    pub fn build_message_printer(&self) -> impl FnMut(&str) + Send + 'static {
        let bar = self.lock_inner().live.as_ref().map(|live| live.bar().downgrade());
        move |text| {
            let say = || write_stderr(&format!("\n{text}\n"));
            match bar.as_ref().and_then(WeakProgressBar::upgrade) {
                Some(bar) => bar.suspend(say),
                None => say(),
            }
        }
    }

    /// Returns how much time has passed on the run's clock, which may be simulated, in milliseconds.
    pub fn took_ms(&self) -> u64 {
        let inner = self.lock_inner();
        match (inner.began, inner.last) {
            (Some(began), Some(last)) => u64::try_from(last.duration_since(began).as_millis()).unwrap_or(0),
            (None, _) | (_, None) => 0,
        }
    }

    fn lock_inner(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn show_progress(&self, progress: &Progress) {
        let mut inner = self.lock_inner();
        if let Some(at) = find_time(progress) {
            inner.began.get_or_insert(at);
            inner.last = Some(at);
        }
        match self.out.format {
            Format::Json => {
                if let Some(document) = json::convert_progress(progress) {
                    self.out.print_json_line(&document);
                }
            }
            Format::Text => {
                if let Some(live) = &inner.live {
                    live.record_progress(progress);
                }
                if let Progress::Observing { cluster, activity } = progress
                    && let Some(line) =
                        inner.activities.as_mut().and_then(|it| it.format_line(cluster, activity))
                {
                    self.out.print_message(&line);
                }
                let quiet = self.out.detail == Detail::Quiet && !is_problem(progress);
                if let Some(line) = inner.lines.format_line(progress).filter(|_| !quiet) {
                    self.out.print_report(&format!("{line}\n"));
                }
            }
        }
    }
}

/// Whether a progress event reports a problem. `-q` shows only such events.
fn is_problem(progress: &Progress) -> bool {
    match progress {
        Progress::StepFailed { .. } | Progress::StepHeld { .. } | Progress::Warning { .. } => true,
        Progress::Observing { .. }
        | Progress::CycleBegan { .. }
        | Progress::StepStarted { .. }
        | Progress::StepRunning { .. }
        | Progress::StepDone { .. }
        | Progress::StepSkipped { .. }
        | Progress::Waiting { .. }
        | Progress::Rested { .. }
        | Progress::Ended { .. } => false,
    }
}

/// Passes the progress events of a run to a [`Screen`].
pub struct ScreenObserver<'a>(pub &'a Screen<'a>);

impl Observer for ScreenObserver<'_> {
    fn on_progress(&mut self, progress: &Progress) {
        self.0.show_progress(progress);
    }
}
