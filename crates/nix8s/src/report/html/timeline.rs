//! A run as a timeline: a row of bars for each machine, from the start of the run on the left to its end on the right.

use std::collections::BTreeMap;

use jiff::Timestamp;
use maud::Markup;
use maud::html;
use nix8s_core::model::MachineName;
use nix8s_core::state::effect::EffectKind;
use nix8s_core::state::effect::Group;

use crate::output::escape_controls;
use crate::report::history::End;
use crate::report::history::Mark;
use crate::report::history::Run;
use crate::report::history::Span;
use crate::report::history::Trouble;
use crate::report::history::Waited;
use crate::report::html::format_rounded_duration;
use crate::report::names::compare_naturally;
use crate::report::names::pluralise;
use crate::report::waits::format_cause;
use crate::report::words;

/// How many machines have a row. If there are more, those with failed steps come first.
const ROWS_MAX: usize = 150;

/// The minimum width of a bar with a label, in percent of the run.
const LABELLED_WIDTH_MIN: f64 = 7.0;

/// The minimum width of a bar, in percent of the run, so that short steps are visible.
const WIDTH_MIN: f64 = 0.3;

/// The groups of steps: the CSS class of their colour, and their text in the legend.
pub const COLOURS: [(&str, &str); 7] = [
    ("k-install", "install"),
    ("k-join", "initialise, join"),
    ("k-move", "cordon, drain, uncordon"),
    ("k-system", "build, copy, switch, upgrade"),
    ("k-check", "check health"),
    ("k-leave", "leave, clean, delete"),
    ("k-other", "anything else"),
];

fn choose_colour_class(kind: EffectKind) -> &'static str {
    match kind.row().group {
        Group::Install => "k-install",
        Group::Join => "k-join",
        Group::Move => "k-move",
        Group::System => "k-system",
        Group::Check => "k-check",
        Group::Leave => "k-leave",
        Group::Other => "k-other",
    }
}

/// The time scale of a run.
struct Scale {
    from: Timestamp,
    ms: f64,
    /// Whether the run is still in progress.
    is_open: bool,
}

impl Scale {
    fn for_run(run: &Run) -> Self {
        let ms = run.to.as_millisecond().saturating_sub(run.from.as_millisecond()).max(1);
        Self { from: run.from, ms: ms as f64, is_open: run.is_under_way }
    }

    /// The position of a time, in percent of the run.
    fn locate_time(&self, at: Timestamp) -> f64 {
        let since = at.as_millisecond().saturating_sub(self.from.as_millisecond()).max(0);
        (since as f64 / self.ms * 100.0).clamp(0.0, 100.0)
    }

    /// The labels of the time axis: round durations, and the total.
    fn list_ticks(&self) -> Vec<(f64, String)> {
        const STEPS_S: [u64; 14] =
            [1, 5, 10, 30, 60, 120, 300, 600, 1800, 3600, 7200, 21_600, 86_400, 604_800];
        let whole = self.ms / 1000.0;
        let step = STEPS_S.iter().copied().find(|step| whole / *step as f64 <= 5.0).unwrap_or(2_419_200);
        let mut ticks: Vec<(f64, String)> = (0..)
            .map(|number| number * step)
            // A label close to the end would overlap the last one.
            .take_while(|s| (*s as f64) < whole * 0.86)
            .map(|s| (s as f64 / whole * 100.0, format_rounded_duration(s * 1000)))
            .take(7)
            .collect();
        ticks.push((100.0, format_rounded_duration(self.ms as u64)));
        ticks
    }
}

/// The timeline of a run.
pub fn render_timeline(run: &Run) -> Markup {
    let scale = Scale::for_run(run);
    let mut rows: Vec<(&MachineName, &Vec<Span>)> = run.machines.iter().collect();
    rows.sort_by(|(a, _), (b, _)| compare_naturally(a.as_str(), b.as_str()));
    let left_out = rows.len().saturating_sub(ROWS_MAX);
    if left_out > 0 {
        let well = |spans: &[Span]| !spans.iter().any(|span| matches!(span.end, End::Failed { .. }));
        rows.sort_by_key(|(_, spans)| well(spans));
        rows.truncate(ROWS_MAX);
    }
    let of = group_extras_by_row(run);
    html! {
        div.timeline {
            div.row.axis {
                div.name {}
                div.track {
                    @for (at, text) in scale.list_ticks() {
                        i.end[at >= 100.0] style=(format!("left:{at:.2}%")) { (text) }
                    }
                }
            }
            @if !run.cluster.is_empty() || of.contains_key(&None) {
                (render_row("the cluster", &run.cluster, of.get(&None), &scale))
            }
            @for (name, spans) in &rows {
                (render_row(name.as_str(), spans, of.get(&Some(*name)), &scale))
            }
            @if left_out > 0 {
                p.soft.small { "and " (pluralise(left_out, "machine")) " on which nothing failed" }
            }
        }
    }
}

/// What a row shows in addition to steps.
#[derive(Default)]
struct Extras<'a> {
    marks: Vec<&'a Mark>,
    waits: Vec<&'a Waited>,
}

/// Groups the marks and waits of a run by machine; the key `None` means the cluster.
fn group_extras_by_row(run: &Run) -> BTreeMap<Option<&MachineName>, Extras<'_>> {
    let mut of: BTreeMap<Option<&MachineName>, Extras<'_>> = BTreeMap::new();
    for mark in &run.marks {
        of.entry(mark.machine.as_ref()).or_default().marks.push(mark);
    }
    for wait in &run.waits {
        of.entry(wait.machine.as_ref()).or_default().waits.push(wait);
    }
    of
}

fn render_row(name: &str, spans: &[Span], extras: Option<&Extras<'_>>, scale: &Scale) -> Markup {
    let (marks, waits) = extras.map_or((&[][..], &[][..]), |of| (&of.marks[..], &of.waits[..]));
    html! {
        div.row {
            div.name title=(name) { (name) }
            div.track {
                @for wait in waits {
                    @let left = scale.locate_time(wait.from);
                    @let tooltip = format!("waits: {}: {}", format_cause(wait.cause), escape_controls(&wait.text));
                    span.wait style=(format!("left:{left:.2}%;width:{:.2}%", scale.locate_time(wait.to) - left)) title=(tooltip) {}
                }
                @for span in spans { (render_bar(span, scale)) }
                @for mark in marks { (render_mark(mark, scale)) }
            }
        }
    }
}

/// A mark in a row: an observation or a request, or a problem with its duration.
fn render_mark(mark: &Mark, scale: &Scale) -> Markup {
    let left = scale.locate_time(mark.at);
    let lasts = mark.lasts.map(|lasts| (lasts.trouble, scale.locate_time(lasts.to) - left));
    let style = match lasts {
        Some((_, width)) => format!("left:{left:.2}%;width:{width:.2}%"),
        None => format!("left:{left:.2}%"),
    };
    let class = match lasts {
        Some((Trouble::Held(_), _)) => "wait",
        Some((Trouble::Silent | Trouble::NotReady, _)) => "gap",
        None => "mark",
    };
    html! { span class=(class) style=(style) title=(escape_controls(&mark.text)) {} }
}

fn render_bar(span: &Span, scale: &Scale) -> Markup {
    let left = scale.locate_time(span.from);
    let width = (scale.locate_time(span.to) - left).max(WIDTH_MIN);
    let left = left.min(100.0 - width);
    let has_room = width >= LABELLED_WIDTH_MIN;
    let long = format_rounded_duration(
        u64::try_from(span.to.as_millisecond() - span.from.as_millisecond()).unwrap_or(0),
    );
    let verb = words::describe_effect_kind(span.kind);
    let (class, message) = match &span.end {
        End::Done { note } => {
            let note = note.as_ref().map(|note| format!(" ({note})")).unwrap_or_default();
            (choose_colour_class(span.kind), format!("{}, {long}{note}", span.words))
        }
        End::Failed { message, .. } => ("failed", format!("{verb} failed after {long}: {message}")),
        End::Unknown if scale.is_open => {
            (choose_colour_class(span.kind), format!("{}: under way, for {long}", span.words))
        }
        End::Unknown => ("unknown", format!("{}: the result is unknown", span.words)),
    };
    html! {
        span class=(format!("bar {class}{}", if has_room { "" } else { " thin" }))
            style=(format!("left:{left:.2}%;width:{width:.2}%")) title=(escape_controls(&message)) {
            @if has_room { (verb) }
        }
    }
}
