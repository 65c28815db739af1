//! The parts of a page except timelines: waits, machines, the plan, failures, observations, and lists of steps.

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use maud::Markup;
use maud::html;
use nix8s_core::model::MachineName;
use nix8s_core::model::approval::Risk;
use nix8s_core::planner::plan::Remedy;
use nix8s_core::planner::plan::Step;
use nix8s_core::planner::plan::Wait;
use nix8s_core::planner::plan::reword_remedies;
use nix8s_core::state::effect::Cause;
use nix8s_core::state::effect::FailureClass;
use nix8s_core::state::effect::ResolvedBy;
use nix8s_core::value::format_age;
use nix8s_engine::state::overview::MachineOverview;
use nix8s_engine::state::overview::Overview;

use crate::output::Detail;
use crate::output::escape_controls;
use crate::report::health::find_machine_health;
use crate::report::history::End;
use crate::report::history::Run;
use crate::report::history::Span;
use crate::report::history::Waited;
use crate::report::html::Page;
use crate::report::html::Planned;
use crate::report::html::format_rounded_duration;
use crate::report::html::health::choose_class;
use crate::report::html::health::render_gauge;
use crate::report::html::health::render_status;
use crate::report::html::render_prose;
use crate::report::names;
use crate::report::names::compare_naturally;
use crate::report::names::pluralise;
use crate::report::requests::describe_requests;
use crate::report::status;
use crate::report::status::is_outdated;
use crate::report::waits as grouped;
use crate::report::words;
use crate::report::words::StageCategory;
use crate::report::words::classify_stage;

/// The text for a plan without steps while something is blocked.
const BLOCKED: &str = "All remaining steps are blocked, as listed above.";

/// How many entries of a list are shown before the rest is only counted.
const LIST_MAX: usize = 200;

/// How many machines are shown at once; the others are folded.
const MACHINES_MAX: usize = 40;

/// Renders the reasons why steps are blocked, and says for each reason whether the user must act.
pub fn render_waits(overview: &Overview) -> Markup {
    let advise = |wait: &Wait| match wait.cause.resolved_by() {
        ResolvedBy::Approval => ("warn-edge", "This needs your approval."),
        _ if grouped::needs_user(wait) => ("warn-edge", "This needs your attention."),
        _ if wait.is_routine() => ("", "No action is needed."),
        ResolvedBy::Time | ResolvedBy::Outside => ("", "nix8s checks again by itself."),
        ResolvedBy::Info => ("", ""),
    };
    let waits: Vec<Wait> = status::list_current_waits(overview).iter().map(spell_out_commands).collect();
    let mut groups = grouped::describe_groups(&waits);
    groups.sort_by_key(|(wait, _)| !grouped::needs_user(wait));
    html! {
        @if !overview.requests.is_empty() {
            h2 { "Requests" }
            ul.list { @for line in describe_requests(&overview.requests) { li { (render_prose(&line)) } } }
        }
        @if !groups.is_empty() { h2 { "Waiting for" } }
        ul.list {
            @for (wait, sentence) in groups.iter().take(LIST_MAX) {
                @let (class, advice) = advise(wait);
                li class=(class) { (render_prose(sentence)) ". " span.soft.small { (advice) } }
            }
        }
        @if groups.len() > LIST_MAX {
            p.soft { "and " (pluralise(groups.len() - LIST_MAX, "more reason")) }
        }
    }
}

/// Renders the table of machines, with the machines that have problems first.
pub fn render_machines(page: &Page<'_>) -> Markup {
    let overview = page.overview;
    let mut machines: Vec<_> = overview.machines.iter().collect();
    let is_well = |name| !status::is_unwell(overview, name);
    machines.sort_by(|(a, _), (b, _)| {
        is_well(a).cmp(&is_well(b)).then_with(|| compare_naturally(a.as_str(), b.as_str()))
    });
    let (first, more) = machines.split_at(machines.len().min(MACHINES_MAX));
    let more = &more[..more.len().min(LIST_MAX)];
    html! {
        h2 { "Machines" }
        (render_machine_table(first, page))
        @if !more.is_empty() {
            details data-is="machines" {
                summary { (pluralise(more.len(), "more machine")) }
                (render_machine_table(more, page))
            }
        }
        @if machines.len() > MACHINES_MAX + LIST_MAX {
            p.soft { "and " (pluralise(machines.len() - MACHINES_MAX - LIST_MAX, "more machine")) ": " code { "nix8s status -v" } " shows all" }
        }
    }
}

fn render_machine_table(machines: &[(&MachineName, &MachineOverview)], page: &Page<'_>) -> Markup {
    let overview = page.overview;
    html! {
        table {
            thead { tr { @for heading in ["machine", "status", "role", "address", "memory", "disk", "version", "stage", "will change"] { th { (heading) } } } }
            tbody {
                @for (name, machine) in machines {
                    @let health = find_machine_health(overview, name);
                    tr {
                        td.short { b {
                            @if page.served_at.is_some() { a href={ "/clusters/" (overview.cluster) "/machines/" (name) } { (name) } } @else { (name) }
                        } }
                        td.short data-is="status" { @if let Some(health) = health { (render_status(health.status)) } }
                        td.short data-is="role" { (machine.role.map_or("leaves".to_owned(), |role| role.to_string())) }
                        td.mono.short data-is="address" { (machine.address.as_deref().unwrap_or_default()) }
                        td.short data-is="memory" { @if let Some(it) = health.and_then(|it| it.resources) { (render_gauge(it.memory_percent())) " " (it.memory_percent()) "%" } }
                        td.short data-is="disk" { @if let Some(it) = health.and_then(|it| it.find_fullest_disk()) { (render_gauge(it.percent())) " " (it.percent()) "%" } }
                        td.short data-is="version" { (machine.version.as_ref().map(ToString::to_string).unwrap_or_default()) }
                        td data-is="stage" { (render_stage(overview, name)) }
                        td data-is="will change" {
                            @if is_outdated(machine) { (if machine.changes.is_empty() { "the system" } else { &machine.changes }) }
                        }
                    }
                }
            }
        }
    }
}

/// The stage of a machine, and its failed steps.
pub fn render_stage(overview: &Overview, name: &MachineName) -> Markup {
    let (machine, stage) = (&overview.machines[name], status::describe_stage(overview, name));
    let class = match classify_stage(machine.stage) {
        StageCategory::Good => "soft",
        category => choose_class(category),
    };
    html! {
        @if !stage.is_empty() { span class=(class) { (stage) } }
        @for error in &machine.errors {
            div.small {
                span.bad { (words::describe_effect_kind(error.step)) " failed" }
                @if error.count > 1 { " " (error.count) " times" }
                ": " (render_prose(&error.message))
                @if error.class == FailureClass::Permanent { " nix8s will not retry automatically." }
            }
        }
    }
}

/// Renders the steps that can be carried out now, and the steps that are expected to follow.
pub fn render_plan(overview: &Overview, planned: Option<Planned<'_>>) -> Markup {
    let is_blocked = overview.waits.iter().any(|wait| wait.cause.resolved_by() != ResolvedBy::Info);
    html! {
        h2 { "Plan" }
        @match planned {
            None if overview.steps == 0 && is_blocked => p { (BLOCKED) },
            None if overview.steps == 0 => p { "Nothing was left to do at the last check." },
            None => p {
                (pluralise(overview.steps, "step")) " could be carried out at the last check: " code { "nix8s plan" } " lists them."
            },
            Some(Planned { steps: [], .. }) if is_blocked => p { (BLOCKED) },
            Some(Planned { steps: [], .. }) => p { "Nothing to do." },
            Some(Planned { steps, forecast }) => {
                (render_step_groups(steps))
                @if !forecast.is_empty() {
                    details data-is="forecast" {
                        summary { "What follows: about " (pluralise(forecast.len(), "step")) }
                        (render_step_groups(forecast))
                    }
                }
            },
        }
    }
}

/// Renders a list of steps. Steps that differ only in their machine share one entry.
fn render_step_groups(steps: &[Step]) -> Markup {
    let mut groups: Vec<(Vec<&MachineName>, &Step, String)> = Vec::new();
    let mut known = BTreeMap::new();
    let has_visible = !steps.iter().all(Step::is_internal);
    for step in steps.iter().filter(|step| !has_visible || !step.is_internal()) {
        let words = words::describe_effect(&step.effect);
        let at = *known.entry((words.clone(), step.risk, step.purpose.to_string())).or_insert(groups.len());
        if at == groups.len() {
            groups.push((Vec::new(), step, words));
        }
        groups[at].0.extend(step.effect.machine());
    }
    html! {
        ul.list {
            @for (machines, step, words) in groups.iter().take(LIST_MAX) { (render_planned_step(machines, step, words)) }
        }
        @if groups.len() > LIST_MAX {
            p.soft { "and more: " code { "nix8s plan -v" } " shows all" }
        }
    }
}

fn render_planned_step(machines: &[&MachineName], step: &Step, words: &str) -> Markup {
    let class = match step.risk {
        Risk::None => "good-edge",
        Risk::Interrupts | Risk::Removes | Risk::Erases => "warn-edge",
    };
    html! {
        li class=(class) {
            @match machines {
                [] => {},
                [one] => { b { (one) } ": " },
                several => { b { (pluralise(several.len(), "machine")) } " (" (names::format_list(several, Detail::Normal)) "): " },
            }
            (render_prose(words))
            @if step.risk != Risk::None { " " span.small.warn { "(" (words::describe_risk(step.risk)) ")" } }
            @if !step.purpose.is_obvious() { div.soft.small { (render_prose(&step.purpose.to_string())) } }
        }
    }
}

/// A failed step: when it failed, the error message, and advice.
pub fn render_failure(machine: Option<&MachineName>, span: &Span) -> Markup {
    let End::Failed { message, hint, for_good } = &span.end else { return html! {} };
    html! {
        li.bad-edge {
            @if let Some(machine) = machine { b { (machine) } ": " }
            span.bad { (words::describe_effect_kind(span.kind)) " failed" } ": " (render_prose(message))
            @if *for_good { " " span.small.warn { "nix8s will not retry automatically." } }
            div.soft.small {
                (status::format_date(span.to))
                @if let Some(hint) = hint { ". " (render_prose(hint)) }
            }
        }
    }
}

/// An id for a folded part, so that it stays open when the page updates itself.
fn format_details_id(part: &str, run: &Run) -> String {
    format!("{part} {}", run.from)
}

/// Renders the waits of a run, one row per cause and the longest first. The machines are only counted, because there may be
/// thousands.
pub fn render_run_waits(run: &Run) -> Markup {
    let mut causes: BTreeMap<Cause, Vec<&Waited>> = BTreeMap::new();
    for wait in &run.waits {
        causes.entry(wait.cause).or_default().push(wait);
    }
    let length = |wait: &Waited| wait.to.as_millisecond() - wait.from.as_millisecond();
    let mut rows: Vec<(&Waited, usize)> = Vec::new();
    for waits in causes.into_values() {
        let subjects: BTreeSet<_> = waits.iter().filter_map(|wait| wait.machine.as_ref()).collect();
        rows.extend(waits.into_iter().max_by_key(|wait| length(wait)).map(|wait| (wait, subjects.len())));
    }
    rows.sort_by_key(|(wait, _)| std::cmp::Reverse(length(wait)));
    html! {
        @if !rows.is_empty() {
            details data-is=(format_details_id("waited", run)) {
                summary { "What it was waiting for" }
                table {
                    thead { tr { th { "waited" } th { "longest" } th { "reason" } } }
                    tbody {
                        @for (wait, subjects) in &rows {
                            tr {
                                td.short data-is="waited" {
                                    @if *subjects > 0 { (pluralise(*subjects, "machine")) } @else { "the cluster" }
                                }
                                td.short data-is="longest" {
                                    (format_rounded_duration(u64::try_from(length(wait)).unwrap_or(0)))
                                    @if !wait.is_over { ", to the end" }
                                }
                                td data-is="reason" { (render_prose(&wait.text)) }
                            }
                        }
                    }
                }
            }
        }
    }
}

/// The observations and requests during a run.
pub fn render_marks(run: &Run) -> Markup {
    html! {
        @if !run.marks.is_empty() {
            details data-is=(format_details_id("marks", run)) open[run.spans().next().is_none()] {
                summary { "Observations and requests: " (run.marks.len()) }
                ul.list {
                    @for mark in run.marks.iter().take(LIST_MAX) {
                        li class=(if mark.is_bad { "warn-edge" } else { "" }) {
                            span.soft.small.mono { "+" (format_age(mark.at, run.from)) } " "
                            @if let Some(machine) = &mark.machine { b { (machine) } ": " }
                            (escape_controls(&mark.text))
                        }
                    }
                }
                @if run.marks.len() > LIST_MAX {
                    p.soft { "and " (run.marks.len() - LIST_MAX) " more: " code { "nix8s events" } " shows all" }
                }
            }
        }
    }
}

/// All steps of a run as text, for users who cannot point at a bar in the timeline.
pub fn render_steps(run: &Run, most: usize) -> Markup {
    let mut spans: Vec<_> = run.spans().collect();
    spans.sort_by_key(|(_, span)| span.from);
    html! {
        details data-is=(format_details_id("steps", run)) {
            summary { "All " (pluralise(spans.len(), "step")) " in order" }
            table {
                thead { tr { th { "after" } th { "machine" } th { "step" } th { "took" } th { "result" } } }
                tbody {
                    @for (machine, span) in spans.iter().take(most) {
                        tr {
                            td.mono.short { "+" (format_age(span.from, run.from)) }
                            td data-is="machine" { (machine.map(ToString::to_string).unwrap_or_default()) }
                            td data-is="step" { (render_prose(&span.words)) }
                            td.short data-is="took" {
                                (format_rounded_duration(u64::try_from(span.to.as_millisecond() - span.from.as_millisecond()).unwrap_or(0)))
                            }
                            td data-is="result" {
                                @match &span.end {
                                    End::Done { note } => {
                                        span.good { "done" }
                                        @if let Some(note) = note { ": " (escape_controls(note)) }
                                    },
                                    End::Failed { message, .. } => { span.bad { "failed" } ": " (escape_controls(message)) },
                                    End::Unknown if run.is_under_way => span.warn { "under way" },
                                    End::Unknown => span.warn { "not known" },
                                }
                            }
                        }
                    }
                }
            }
            @if spans.len() > most {
                p.soft { "and " (pluralise(spans.len() - most, "more step")) ": " code { "nix8s events" } " shows all" }
            }
        }
    }
}

/// The reader of a page has run no command to which a flag could be added.
fn spell_out_commands(wait: &Wait) -> Wait {
    let text = reword_remedies(&wait.text, &wait.remedies, |remedy| {
        let command = format!("`nix8s apply {}`", remedy.format_apply_flag()?);
        let is_clause = !matches!(
            remedy,
            Remedy::Erase { .. }
                | Remedy::EraseForeign { .. }
                | Remedy::EraseAll { .. }
                | Remedy::EraseNew { .. }
                | Remedy::LoseVolumes { .. }
                | Remedy::LoseClaims { .. }
        );
        Some(if is_clause { format!("run {command}") } else { command })
    });
    Wait { text, ..wait.clone() }
}
