//! metadata: keeps labels, taints and annotations of Nodes as configured, not only when they register.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::sync::Arc;

use super::assessment::context::PlanContext;
use super::assessment::situation::Situation;
use super::builder::PlanBuilder;
use crate::model::List;
use crate::model::NodeMeta;
use crate::model::Role;
use crate::model::approval::Risk;
use crate::planner::plan::Purpose;
use crate::planner::plan::Reason;
use crate::state::effect::Effect;
use crate::state::effect::MetadataPatch;
use crate::state::observed::MANAGED_ANNOTATION;
use crate::state::observed::ManagedMetadata;
use crate::state::observed::NodeState;
use crate::state::observed::ObservedNode;

/// Load balancers leave out Nodes with this label. kubeadm gives it to every control plane; without workers, no Node would
/// answer for the addresses of Services.
const EXCLUDE_FROM_LOAD_BALANCERS_LABEL: &str = "node.kubernetes.io/exclude-from-external-load-balancers";

/// Plans changes of metadata.
pub(super) fn plan(cx: &PlanContext<'_>, out: &mut PlanBuilder<'_, '_>) {
    let has_workers = cx.cluster.machines.values().any(|machine| machine.role == Role::Worker);
    // Most machines share the settings of their template.
    let mut last: Option<(&Arc<NodeMeta>, String)> = None;
    for view in cx.views.values() {
        let (Some(machine), NodeState::Present(node)) = (view.machine, view.node) else { continue };
        if view.situation == Situation::Paused
            && view.history.may_have_lost_pause()
            && cx.is_selected(view.name)
        {
            out.add_step(Risk::None, Effect::Pause { machine: view.name.clone() }, Purpose::WasPaused);
        }
        if matches!(
            view.situation,
            Situation::Leave
                | Situation::Skip
                | Situation::Paused
                | Situation::Away
                | Situation::LeaveToErase
        ) {
            continue;
        }
        let note = match last.take() {
            Some((wanted, note)) if Arc::ptr_eq(wanted, &machine.node) => note,
            _ => format_managed_annotation(&machine.node),
        };
        let mut patch = compute_patch(&machine.node, &note, node);
        if !has_workers
            && node.labels.contains_key(EXCLUDE_FROM_LOAD_BALANCERS_LABEL)
            && !machine.node.labels.contains_key(EXCLUDE_FROM_LOAD_BALANCERS_LABEL)
        {
            patch.get_or_insert_default().labels.insert(EXCLUDE_FROM_LOAD_BALANCERS_LABEL.to_owned(), None);
        }
        last = Some((&machine.node, note));
        if let Some(patch) = patch {
            if !cx.is_selected(view.name) {
                out.add_wait(Some(view.name), Reason::HasSomethingToDo { name: view.name.clone() });
                continue;
            }
            let reason = describe_patch(&patch);
            out.add_step(Risk::None, Effect::SetMetadata { machine: view.name.clone(), patch }, reason);
        }
    }
}

/// The value of the annotation that lists the labels, annotations and taints that nix8s manages on a Node.
fn format_managed_annotation(wanted: &NodeMeta) -> String {
    let managed = ManagedMetadata {
        labels: wanted.labels.keys().cloned().collect(),
        annotations: wanted.annotations.keys().cloned().collect(),
        taints: wanted.taints.clone(),
    };
    serde_json::to_string(&managed).expect("three lists of strings")
}

/// The changes that a Node needs, if any. `note` is the new value of the annotation that lists the managed metadata.
fn compute_patch(wanted: &NodeMeta, note: &str, node: &ObservedNode) -> Option<MetadataPatch> {
    let is_noted = node.annotations.get(MANAGED_ANNOTATION).is_some_and(|there| there == note);
    let has = |wanted: &BTreeMap<String, String>, there: &BTreeMap<String, String>| {
        wanted.iter().all(|(key, value)| there.get(key) == Some(value))
    };
    if is_noted
        && has(&wanted.labels, &node.labels)
        && has(&wanted.annotations, &node.annotations)
        && wanted.taints.is_subset(&node.taints)
    {
        return None;
    }
    let before = ManagedMetadata::from_annotations(&node.annotations);
    let mut patch = MetadataPatch {
        labels: diff_map(&wanted.labels, &node.labels, &before.labels),
        annotations: diff_map(&wanted.annotations, &node.annotations, &before.annotations),
        add_taints: wanted.taints.difference(&node.taints).cloned().collect(),
        remove_taints: before
            .taints
            .iter()
            .filter(|t| !wanted.taints.contains(*t) && node.taints.contains(*t))
            .cloned()
            .collect(),
    };
    let is_same = before.labels.iter().eq(wanted.labels.keys())
        && before.annotations.iter().eq(wanted.annotations.keys())
        && before.taints == wanted.taints;
    if !is_same {
        patch.annotations.insert(MANAGED_ANNOTATION.to_owned(), Some(note.to_owned()));
    }
    (patch != MetadataPatch::default()).then_some(patch)
}

fn diff_map(
    wanted: &BTreeMap<String, String>,
    seen: &BTreeMap<String, String>,
    managed: &BTreeSet<String>,
) -> BTreeMap<String, Option<String>> {
    let set =
        wanted.iter().filter(|(k, v)| seen.get(*k) != Some(v)).map(|(k, v)| (k.clone(), Some(v.clone())));
    let unset = managed.iter().filter(|k| !wanted.contains_key(*k) && seen.contains_key(*k));
    set.chain(unset.map(|k| (k.clone(), None))).collect()
}

fn describe_patch(patch: &MetadataPatch) -> Purpose {
    let keys = patch.labels.keys().chain(patch.annotations.keys()).filter(|k| *k != MANAGED_ANNOTATION);
    let taints = patch.add_taints.iter().chain(&patch.remove_taints);
    let keys = List::new(keys.chain(taints));
    if keys.is_empty() { Purpose::NodeMetadataIsNoted } else { Purpose::NodeMetadata { keys } }
}
