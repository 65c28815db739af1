//! The plans of several clusters as one text.

use std::fmt::Write;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering;

use nix8s_core::model::approval::Risk;

use crate::output::Detail;
use crate::output::Paint;
use crate::report::headline;
use crate::report::names::pluralise;
use crate::report::plan::write_body;
use crate::report::view::View;
use crate::report::words;

/// The most clusters that are shown in full. With more clusters, only the headlines are shown.
const CLUSTERS_MAX: usize = 8;

/// Renders the plans of several clusters as one text.
pub fn render(views: &[View<'_>], detail: Detail, paint: Paint) -> String {
    let described = PlanRenderer::default();
    join_texts(views.iter().map(|view| described.render_plan(*view, detail, paint)).collect(), detail, paint)
}

/// The text of one cluster's plan.
pub struct PlanText {
    cluster: String,
    /// The plan's headline and body; `None` if there is nothing to do.
    busy: Option<NonEmptyPlan>,
}

impl PlanText {
    /// The plan in one sentence; `None` if there is nothing to do.
    pub fn headline(&self) -> Option<&str> {
        self.busy.as_ref().map(|busy| busy.headline.as_str())
    }
}

struct NonEmptyPlan {
    headline: String,
    /// Empty if there are too many clusters to show them in full.
    body: String,
    has_steps: bool,
}

/// Renders plans one at a time, and counts the non-empty plans so that it can skip bodies that will not be shown. Several threads
/// may share it.
#[derive(Default)]
pub struct PlanRenderer(AtomicUsize);

impl PlanRenderer {
    /// Renders a plan as text, so that the caller can drop the plan.
    pub fn render_plan(&self, view: View<'_>, detail: Detail, paint: Paint) -> PlanText {
        let busy = (!view.plan.is_empty()).then(|| {
            let before = self.0.fetch_add(1, Ordering::Relaxed);
            let mut text = String::new();
            if is_shown_in_full(before + 1, detail) {
                write_body(&mut text, view, detail, paint);
            }
            let has_steps = !view.plan.steps.is_empty();
            NonEmptyPlan { headline: headline::render_headline(view, detail, paint), body: text, has_steps }
        });
        PlanText { cluster: view.cluster.name.to_string(), busy }
    }
}

/// Whether plans are shown in full when `busy` clusters have something to do.
fn is_shown_in_full(busy: usize, detail: Detail) -> bool {
    detail == Detail::Verbose || (detail == Detail::Normal && busy <= CLUSTERS_MAX)
}

/// Joins the rendered plans of several clusters into one text.
pub fn join_texts(texts: Vec<PlanText>, detail: Detail, paint: Paint) -> String {
    let (busy, idle): (Vec<PlanText>, Vec<PlanText>) =
        texts.into_iter().partition(|text| text.busy.is_some());
    let busy: Vec<NonEmptyPlan> = busy.into_iter().filter_map(|text| text.busy).collect();
    let mut out = String::new();
    let full = is_shown_in_full(busy.len(), detail);
    for NonEmptyPlan { headline, body, .. } in &busy {
        let _ = writeln!(out, "{headline}");
        if full {
            let _ = writeln!(out, "{body}");
        }
    }
    match idle.as_slice() {
        [] => {}
        [one] => {
            let _ = writeln!(out, "{}: nothing to do.", paint.bold(&one.cluster));
        }
        many => {
            let _ = writeln!(out, "{} have nothing to do.", pluralise(many.len(), "cluster"));
        }
    }
    if busy.is_empty() {
        return out;
    }
    if full && busy.iter().any(|busy| busy.has_steps) {
        let legend = [Risk::None, Risk::Interrupts, Risk::Removes, Risk::Erases]
            .map(|risk| format!("{} {}", words::render_risk_symbol(risk, paint), words::describe_risk(risk)));
        let _ = writeln!(out, "{}", legend.join("   "));
    } else if !full && detail == Detail::Normal {
        let _ = writeln!(out, "To see the steps, name a cluster or pass -v.");
    }
    out
}
