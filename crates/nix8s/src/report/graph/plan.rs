//! Builds the graph of a plan: its steps in order, and the forecast steps in a fainter colour.

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use nix8s_core::model::MachineName;
use nix8s_core::model::approval::Risk;
use nix8s_core::planner::plan::Step;
use nix8s_core::state::effect::EffectKind;

use super::Edge;
use super::Graph;
use super::Item;
use super::Node;
use super::NodeStyle;
use super::Stroke;
use crate::report::names::pluralise;
use crate::report::view::View;
use crate::report::words;

/// When a step is carried out.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum When {
    Now,
    Later,
}

/// The key of a group of steps with the same kind, risk and predecessors. A group is drawn as one box, because a plan for a
/// hundred machines would be unreadable otherwise.
type GroupKey = (When, EffectKind, Risk, BTreeSet<usize>);

/// Builds a graph of the steps of a plan and of its forecast.
pub fn build_plan_graph(view: View<'_>) -> Graph {
    let View { cluster, plan, forecast, .. } = view;
    let mut groups: Vec<(GroupKey, Vec<&Step>)> = Vec::new();
    let mut known: BTreeMap<GroupKey, usize> = BTreeMap::new();
    let mut by_id: BTreeMap<&str, usize> = BTreeMap::new();
    let mut last: BTreeMap<&MachineName, usize> = BTreeMap::new();
    let steps = plan.steps.iter().map(|step| (When::Now, step));
    for (when, step) in steps.chain(forecast.iter().map(|step| (When::Later, step))) {
        // A forecast lists the steps machine by machine; their exact dependencies are only planned when it is time.
        let before: BTreeSet<usize> = match when {
            When::Now => step.after.iter().filter_map(|id| by_id.get(id.as_str()).copied()).collect(),
            When::Later => {
                step.effect.machine().and_then(|machine| last.get(machine).copied()).into_iter().collect()
            }
        };
        let alike = (when, step.effect.kind(), step.risk, before);
        let at = *known.entry(alike.clone()).or_insert(groups.len());
        if at == groups.len() {
            groups.push((alike, Vec::new()));
        }
        groups[at].1.push(step);
        if when == When::Now {
            by_id.insert(&step.id, at);
        }
        last.extend(step.effect.machine().map(|machine| (machine, at)));
    }
    let arrows = |(to, ((when, _, _, before), _)): (usize, &(GroupKey, Vec<&Step>))| {
        let stroke = if *when == When::Now { Stroke::Solid } else { Stroke::Dashed };
        before.iter().map(|from| Edge { from: *from, to, label: String::new(), stroke }).collect::<Vec<_>>()
    };
    let edges = groups.iter().enumerate().flat_map(arrows).collect();
    let mut title = format!("{}: {} now", cluster.name, pluralise(plan.steps.len(), "step"));
    if !forecast.is_empty() {
        title.push_str(&format!(", about {} to follow", forecast.len()));
    }
    if !plan.waits.is_empty() {
        title.push_str(&format!(", {}", pluralise(plan.waits.len(), "wait")));
    }
    Graph { title, items: groups.iter().map(|(alike, steps)| build_item(alike, steps)).collect(), edges }
}

fn build_item((when, kind, risk, _): &GroupKey, steps: &[&Step]) -> Item {
    let style = match (when, risk) {
        (_, Risk::Erases) => NodeStyle::Erases,
        (_, Risk::Interrupts | Risk::Removes) => NodeStyle::Warns,
        (When::Now, Risk::None) => NodeStyle::Plain,
        (When::Later, Risk::None) => NodeStyle::Faint,
    };
    let later = if *when == When::Later { "later: " } else { "" };
    if let [step] = steps {
        let note = format!("{later}{}", words::describe_effect(&step.effect));
        return Item { title: step.id.clone(), note, nodes: Vec::new(), style };
    }
    let first = steps.first().map(|step| words::describe_effect(&step.effect)).unwrap_or_default();
    let same = steps.iter().all(|step| words::describe_effect(&step.effect) == first);
    let node = |step: &&Step| Node {
        title: step.effect.machine().map_or_else(|| step.id.clone(), ToString::to_string),
        note: if same { String::new() } else { words::describe_effect(&step.effect) },
    };
    let note = if same { format!("{later}{first}") } else { later.trim_end_matches(": ").to_owned() };
    let title = format!("{}: {}", words::describe_effect_kind(*kind), pluralise(steps.len(), "machine"));
    Item { title, note, nodes: steps.iter().map(node).collect(), style }
}
