//! The health record on a page: the verdict, the key figures and the problems.

use maud::Markup;
use maud::html;
use nix8s_core::health::NEARLY_FULL_PERCENT;
use nix8s_core::health::Problem;
use nix8s_core::health::ProblemKind;
use nix8s_core::health::Severity;
use nix8s_core::health::Status;
use nix8s_core::value::format_age;
use nix8s_engine::state::overview::Overview;

use super::Page;
use super::render_prose;
use crate::report::health;
use crate::report::names::format_thousands;
use crate::report::names::pluralise;
use crate::report::status::STALE_AGE;
use crate::report::words::StageCategory;

/// How many problems are described before the rest is only counted.
const PROBLEMS_MAX: usize = 20;

pub fn choose_class(category: StageCategory) -> &'static str {
    match category {
        StageCategory::Good => "good",
        StageCategory::Bad => "bad",
        StageCategory::UnderWay => "warn",
    }
}

pub fn render_verdict(overview: &Overview) -> Markup {
    let (words, category) = health::describe_verdict(overview.health.as_ref());
    html! { span class=(choose_class(category)) { (words) } }
}

pub fn render_status(status: Status) -> Markup {
    html! { span class=(choose_class(health::classify_status(status))) { (status) } }
}

pub fn render_gauge(percent: u8) -> Markup {
    html! { meter min="0" max="100" low="75" high=(NEARLY_FULL_PERCENT - 1) optimum="0" value=(percent) {} }
}

/// Warns if nothing keeps the record of a served page current.
pub fn render_age(page: &Page<'_>) -> Markup {
    let times = page.served_at.zip(page.overview.health.as_ref().map(|health| health.at));
    html! {
        @if let Some((now, at)) = times.filter(|(now, at)| *now > *at + STALE_AGE) {
            p.notice.warn-edge {
                "The health was last checked " (format_age(now, at)) " ago. " code { "nix8s status" } " checks it now, and "
                code { "nix8s run" } " keeps this page current."
            }
        }
    }
}

/// The key figures. A figure takes the colour of the worst problem that concerns it.
pub fn render_cards(overview: &Overview) -> Markup {
    use ProblemKind::*;
    let Some(health) = overview.health.as_ref().filter(|health| !health.machines.is_empty()) else {
        return html! {};
    };
    let rate = |is_good: bool, kinds: &[ProblemKind]| match health
        .problems
        .iter()
        .find(|it| kinds.contains(&it.kind))
    {
        Some(problem) if problem.severity != Severity::Critical => "warn",
        None if is_good => "good",
        _ => "bad",
    };
    let card = |figure: String, words: &str, class: &str| html! { div.card { b class=(class) { (figure) } span { (words) } } };
    let (ready, all) = (health.count_machines(Status::Ready), health.machines.len());
    html! {
        div.cards {
            (card(format!("{} of {}", format_thousands(ready), format_thousands(all)), "machines Ready", rate(ready == all, &[])))
            @if let Some(is_up) = health.is_api_up {
                (card((if is_up { "answers" } else { "no answer" }).to_owned(), "Kubernetes API", rate(is_up, &[AddressUnheld, AddressConflict, ApiBlocked])))
            }
            @if let Some(etcd) = health.etcd {
                (card(format!("{} of {}", etcd.healthy, etcd.voters), "etcd members healthy", rate(etcd.healthy + etcd.unknown >= etcd.voters, &[EtcdFull])))
            }
            @if let Some(pods) = health.ready_dns_pods { (card(pods.to_string(), "DNS pods ready", rate(pods > 0, &[DnsDown]))) }
            @match health.newest_backup {
                Some(at) => (card(format!("{} ago", format_age(health.at, at)), "newest backup", rate(true, &[BackupFailing]))),
                None => (card("none".to_owned(), "newest backup", "warn")),
            }
            @if let Some(end) = health::find_first_expiry(health) {
                (card(format_age(end, health.at), "until a certificate expires", rate(true, &[CertificatesExpire])))
            }
        }
    }
}

pub fn render_problems(problems: &[&Problem]) -> Markup {
    html! {
        @if !problems.is_empty() {
            h2 { "Problems" }
            ul.list {
                @for problem in problems.iter().take(PROBLEMS_MAX) {
                    @let class = match problem.severity { Severity::Critical => "bad", Severity::Warning => "warn", Severity::Notice => "soft" };
                    li class={ (class) "-edge" } {
                        b class=(class) { (problem.severity) } ": " (render_prose(&problem.describe()))
                        div.soft { (render_prose(&problem.advice)) }
                    }
                }
            }
            @if problems.len() > PROBLEMS_MAX {
                p.soft { "and " (pluralise(problems.len() - PROBLEMS_MAX, "more problem")) ": " code { "nix8s status -v" } " shows all" }
            }
        }
    }
}
