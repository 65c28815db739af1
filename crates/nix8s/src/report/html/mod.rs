//! A page about a cluster: its state, its waits, its plan, and the history of its runs.
//!
//! The page is self-contained and runs no scripts. The `html!` macro escapes text that comes from machines, and the page's Content
//! Security Policy forbids scripts and external resources.

mod activity;
pub mod form;
mod health;
pub mod live;
pub mod machine;
pub mod navigation;
mod parts;
mod style;
#[cfg(test)]
mod tests;
mod timeline;

use std::time::Duration;

use jiff::Timestamp;
use maud::DOCTYPE;
use maud::Markup;
use maud::PreEscaped;
use maud::html;
use nix8s_core::planner::plan::Step;
use nix8s_core::state::effect::Cause;
use nix8s_core::value::size::format_duration;
use nix8s_engine::state::overview::Overview;

use crate::output::escape_controls;
use crate::output::takes_simulate;
use crate::report::history::Run;
use crate::report::names::pluralise;
use crate::report::status;

/// How many runs are drawn; earlier ones have a line each.
const RUNS_MAX: usize = 20;

/// How many steps of a run are listed.
const STEPS_MAX: usize = 1000;

/// The data for a cluster's part of a page.
#[derive(Clone, Copy)]
pub struct Page<'a> {
    /// The last observation of the cluster.
    pub overview: &'a Overview,
    /// The cluster's runs, oldest first.
    pub runs: &'a [Run],
    /// Whether the event log has earlier runs than these.
    pub has_earlier_runs: bool,
    /// The plan, if it is known.
    pub plan: Option<Planned<'a>>,
    /// Whether these machines are simulated.
    pub is_simulated: bool,
    /// The current time, if a server shows the page. Only such a page can link to the pages of the machines.
    pub served_at: Option<Timestamp>,
}

/// The steps of a plan.
#[derive(Clone, Copy)]
pub struct Planned<'a> {
    /// The steps that can be carried out now.
    pub steps: &'a [Step],
    /// The steps that are expected to follow.
    pub forecast: &'a [Step],
}

/// The page as a self-contained file.
pub fn render_standalone_page(page: &Page<'_>) -> String {
    let policy = "default-src 'none'; style-src 'unsafe-inline'";
    let head = html! {
        meta http-equiv="Content-Security-Policy" content=(policy);
        meta name="referrer" content="no-referrer";
    };
    let title = format!("nix8s: {}", page.overview.cluster);
    render_document(
        &title,
        &head,
        &html! {
            header { (render_heading(page)) }
            main { (render_cluster(page)) }
        },
    )
}

/// A document with the style of all pages.
pub fn render_document(title: &str, head: &Markup, body: &Markup) -> String {
    let markup = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                (head)
                meta name="viewport" content="width=device-width, initial-scale=1";
                meta name="color-scheme" content="light dark";
                title { (title) }
                style { (PreEscaped(style::STYLE)) }
            }
            body { (body) }
        }
    };
    markup.into_string()
}

/// The name and the key figures of a cluster.
pub fn render_heading(page: &Page<'_>) -> Markup {
    let Page { overview, runs, is_simulated, .. } = page;
    html! {
        h1 { (overview.cluster) " " (health::render_verdict(overview)) }
        p.activity { (activity::describe_activity(overview, runs.last().is_some_and(|run| run.is_under_way))) }
        p.soft {
            (overview.distribution) " " (status::format_versions(overview)) ", as of " (status::format_date(status::find_time(overview)))
            @if *is_simulated { ". These machines are simulated." }
        }
        @if let Some(wait) = overview.waits.iter().find(|wait| wait.cause == Cause::Unfinished) {
            p.notice.bad-edge role="alert" { b { "All changes are blocked: " } (render_prose(&wait.text)) "." }
        }
        (health::render_age(page))
        (health::render_cards(overview))
        @if let Some(first) = runs.first().filter(|_| page.has_earlier_runs) {
            p.soft {
                "This page covers the runs since " (status::format_date(first.from)) ". "
                code { "nix8s report --run all" } " also has the earlier runs."
            }
        }
    }
}

/// The state of a cluster, its plan, and its history.
pub fn render_cluster(page: &Page<'_>) -> Markup {
    html! {
        (render_state(page))
        (parts::render_plan(page.overview, page.plan))
        (adapt_commands(page, render_history(page.runs)))
    }
}

/// The problems of a cluster, its blocked steps and its machines.
fn render_state(page: &Page<'_>) -> Markup {
    let problems: Vec<_> = page.overview.health.iter().flat_map(|health| &health.problems).collect();
    let state = html! {
        (health::render_problems(&problems))
        (parts::render_waits(page.overview))
        (parts::render_machines(page))
    };
    adapt_commands(page, state)
}

/// Adds `--simulate` to the commands on the page of a simulation, because a user who copies them would reach the real cluster.
fn adapt_commands(page: &Page<'_>, markup: Markup) -> Markup {
    if !page.is_simulated {
        return markup;
    }
    let adapt = |part: &str| match part.split_once("</code>") {
        Some((line, rest)) if takes_simulate(line) && !line.contains("--simulate") => {
            format!("{line} --simulate</code>{rest}")
        }
        _ => part.to_owned(),
    };
    PreEscaped(markup.0.split("<code>").map(adapt).collect::<Vec<_>>().join("<code>"))
}

fn render_history(runs: &[Run]) -> Markup {
    let older = runs.len().saturating_sub(RUNS_MAX);
    html! {
        h2 { "What happened" }
        @if runs.is_empty() {
            p.soft { "Nothing yet." }
        } @else {
            (render_legend())
        }
        @for run in runs[older..].iter().rev() { (render_run(run)) }
        @if older > 0 {
            h3 { (pluralise(older, "earlier run")) }
            ul.list {
                @for run in runs[..older].iter().rev() {
                    li { (status::format_date(run.from)) ": " (escape_controls(&run.command)) ", " (render_outcome(run)) }
                }
            }
        }
    }
}

fn render_legend() -> Markup {
    html! {
        div.legend {
            @for (class, words) in timeline::COLOURS {
                span { i class=(class) {} (words) }
            }
            span { i.failed {} "failed" }
            span { i.unknown {} "not known: the run ended first" }
            span { i style="height:5px;vertical-align:.15rem;background:var(--soft)" {} "unreachable or not Ready" }
            span { i style="height:4px;vertical-align:.5rem;background:var(--warn);opacity:.6" {} "waiting" }
            span { i style="width:2px;background:var(--soft)" {} "an observation or a request" }
        }
    }
}

fn render_run(run: &Run) -> Markup {
    let steps = run.spans().count();
    let failures = run.failures();
    let long = format_rounded_duration(
        u64::try_from(run.to.as_millisecond() - run.from.as_millisecond()).unwrap_or(0),
    );
    html! {
        section {
            h3 { (escape_controls(&run.command)) ", " (status::format_date(run.from)) }
            p.soft {
                (render_outcome(run)) @if run.is_under_way { " for " } @else { " after " } (long) ": " (pluralise(steps, "step"))
                @if !failures.is_empty() { ", " span.bad { (failures.len()) " failed" } }
                "."
            }
            @if steps > 0 { (timeline::render_timeline(run)) }
            @if !failures.is_empty() {
                ul.list {
                    @for (machine, span) in &failures { (parts::render_failure(*machine, span)) }
                }
            }
            (parts::render_run_waits(run))
            (parts::render_marks(run))
            @if steps > 0 { (parts::render_steps(run, STEPS_MAX)) }
        }
    }
}

fn render_outcome(run: &Run) -> Markup {
    match run.outcome.as_deref() {
        Some("converged") => html! { span.good { "converged" } },
        Some("in-part") => html! { span.good { "converged for the named machines" } },
        Some("waits-outside") => html! { span.warn { "was blocked" } },
        Some("needs-permit") => html! { span.warn { "needed an approval" } },
        Some(outcome) => html! { span.warn { (escape_controls(&outcome.replace('-', " "))) } },
        None if run.is_under_way => html! { span.warn { "under way" } },
        None if run.spans().next().is_none() => html! { "recorded" },
        None => html! { span.bad { "was killed;" } " last event" },
    }
}

/// A sentence in which text between backticks is marked as code.
fn render_prose(text: &str) -> Markup {
    let text = escape_controls(text);
    html! {
        @for (at, part) in text.split('`').enumerate() {
            @if at % 2 == 1 { code { (part) } } @else { (part) }
        }
    }
}

/// Formats a duration. From one second on, fractions of a second are dropped.
fn format_rounded_duration(ms: u64) -> String {
    let rounded = if ms >= 1000 { ms / 1000 * 1000 } else { ms };
    format_duration(Duration::from_millis(rounded))
}
