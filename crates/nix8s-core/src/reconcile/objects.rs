//! objects: manifests and other objects of the cluster: applied if they differ, deleted when they are no
//! longer configured.

use super::assessment::context::PlanContext;
use super::assessment::failure::ATTEMPTS_MAX;
use super::assessment::failure::Refusal;
use super::assessment::failure::blocked;
use super::assessment::failure::is_given_up;
use super::assessment::situation::Situation;
use super::assessment::view::MachineView;
use super::builder::PlanBuilder;
use crate::approval::Risk;
use crate::effect::Cause;
use crate::effect::Effect;
use crate::effect::EffectKind;
use crate::history::SetFailed;
use crate::model::ObjectSet;
use crate::model::Role;
use crate::objects::ObjectAction;
use crate::objects::ObjectChange;
use crate::objects::SetSeen;
use crate::observed::ApiSeen;
use crate::plan::Purpose;
use crate::plan::Reason;

/// Plans the differences between configured and existing objects.
pub(super) fn plan(cx: &PlanContext<'_>, out: &mut PlanBuilder<'_, '_>) {
    // What is configured for another cluster is not for this one: its pod network, for example.
    let Some(api) = cx.api.filter(|_| cx.other_cluster.is_none()) else { return };
    let configured = &cx.cluster.objects;
    let mut all = Vec::new();
    for set in configured {
        all.extend(wanted(cx, api, set, out));
    }
    let is_configured = |name: &String| configured.iter().any(|set| set.name == *name);
    for (name, seen) in &api.objects {
        // An operator goes after the resources that it cleans up.
        let comes_first =
            |(other, seen): (&String, &SetSeen)| seen.after.as_ref() == Some(name) && !is_configured(other);
        if is_configured(name) || !api.objects.iter().any(comes_first) {
            all.extend(unwanted(name, seen, is_configured(name)));
        }
    }
    if all.is_empty() {
        return;
    }
    if cx.approval.nodes.is_some() {
        return out.wait_each(Reason::ObjectsAreNotNamed);
    }
    if is_too_early(cx, api, out) {
        return out.wait_each(Reason::ObjectsComeLast);
    }
    if let Some(network) = cx.cluster.network.cni_set.as_ref().filter(|_| connects_no_pods(api)) {
        let count = all.len();
        all.retain(|(_, effect, _)| matches!(effect, Effect::ApplyObjects { set, .. } if set == network));
        if all.len() < count {
            out.wait_each(Reason::ObjectsNeedNetwork { network: cx.cluster.network.cni.clone() });
        }
    }
    for (risk, effect, purpose) in all {
        match failed_before(cx, &effect) {
            Some(refusal) => out.refuse(None, refusal),
            None => {
                out.step(risk, effect, purpose);
            }
        }
    }
}

type Planned = (Risk, Effect, Purpose);

/// Plans applying a configured set, if any of its objects differ.
fn wanted(
    cx: &PlanContext<'_>,
    api: &ApiSeen,
    set: &ObjectSet,
    out: &mut PlanBuilder<'_, '_>,
) -> Option<Planned> {
    let name = &set.name;
    let Some(seen) = api.objects.get(name) else {
        if cx.foresee {
            return after(api, set, out).then(|| apply(cx, api, set, &SetSeen::default()));
        }
        out.wait_each(Reason::ObjectsAreUnseen { set: name.clone() });
        return None;
    };
    for problem in &seen.problems {
        out.wait_each(Reason::ObjectsAreRefused { set: name.clone(), why: problem.clone() });
    }
    for lack in &seen.lacks {
        out.wait_each(Reason::ObjectsNeed { set: name.clone(), what: lack.clone() });
    }
    if !seen.problems.is_empty()
        || !seen.lacks.is_empty()
        || (seen.settled && seen.changes.iter().all(is_kept))
    {
        return None;
    }
    after(api, set, out).then(|| apply(cx, api, set, seen))
}

fn is_kept(change: &ObjectChange) -> bool {
    change.does == ObjectAction::Keep
}

/// Whether the set that must be applied first has been applied.
fn after(api: &ApiSeen, set: &ObjectSet, out: &mut PlanBuilder<'_, '_>) -> bool {
    let Some(before) = &set.after else { return true };
    let is_there = api.objects.get(before).is_some_and(|seen| seen.settled && seen.problems.is_empty());
    if !is_there {
        out.wait_each(Reason::ObjectsComeAfter { set: set.name.clone(), before: before.clone() });
    }
    is_there
}

fn apply(cx: &PlanContext<'_>, api: &ApiSeen, set: &ObjectSet, seen: &SetSeen) -> Planned {
    let has_nodes = api.nodes.values().any(|node| node.ready);
    let effect = Effect::ApplyObjects {
        set: set.name.clone(),
        digest: seen.digest.clone().unwrap_or_default(),
        changes: seen.changes.clone(),
        // Nothing becomes ready without nodes that run pods, for example before there is a pod network.
        wait: set.wait.filter(|_| has_nodes),
    };
    let interrupts = seen.changes.iter().any(ObjectChange::interrupts);
    let purpose = if cx.foresee && seen.digest.is_none() {
        Purpose::ObjectsAreForeseen
    } else if seen.changes.iter().all(is_kept) {
        Purpose::ObjectsAreNotNoted
    } else if seen.changes.iter().all(|change| change.does == ObjectAction::Create) {
        Purpose::ObjectsAreMissing
    } else {
        Purpose::ObjectsDiffer
    };
    (if interrupts { Risk::Interrupts } else { Risk::None }, effect, purpose)
}

/// Plans deleting objects of a set that was applied before.
fn unwanted(name: &str, seen: &SetSeen, is_configured: bool) -> Option<Planned> {
    let is_there = seen.settled && seen.changes.iter().all(is_kept) && !seen.gone.is_empty();
    // If the set is no longer configured, its inventory is deleted, too.
    if !seen.problems.is_empty() || (is_configured && !is_there) {
        return None;
    }
    let (objects, stay): (Vec<_>, Vec<_>) =
        seen.gone.iter().cloned().partition(|object| seen.prune && !object.is_precious());
    let risk = if objects.is_empty() { Risk::None } else { Risk::Interrupts };
    let effect = Effect::DeleteObjects { set: name.to_owned(), objects, stay, ends: !is_configured };
    let purpose = if is_configured { Purpose::ObjectsAreNotInIt } else { Purpose::ObjectsAreNotConfigured };
    Some((risk, effect, purpose))
}

/// Whether objects have to wait for machines. Machines may in turn be waiting for a pod network, which is
/// among the objects.
fn is_too_early(cx: &PlanContext<'_>, api: &ApiSeen, out: &PlanBuilder<'_, '_>) -> bool {
    let lacks_network = api.nodes.values().any(|node| node.lacks_network);
    let is_ready = api.nodes.values().any(|node| node.ready);
    let joins = out.has(EffectKind::Join)
        || out.has(EffectKind::Init)
        || cx.views.values().any(|view| is_about_to_join(cx, view));
    !lacks_network && (joins || !is_ready)
}

/// Whether only the pods of the pod network itself can run yet.
fn connects_no_pods(api: &ApiSeen) -> bool {
    api.nodes.values().any(|node| node.lacks_network) && !api.nodes.values().any(|node| node.ready)
}

/// Whether a machine is ready to join as a node, and no step that this needs was given up.
fn is_about_to_join(cx: &PlanContext<'_>, view: &MachineView<'_>) -> bool {
    let is_node = view.machine.is_some_and(|machine| machine.role != Role::None);
    let is_given_up =
        |kind| blocked(cx, Some(view.name), kind).is_some_and(|refusal| refusal.cause() == Cause::GivenUp);
    is_node
        && view.node_absent()
        && !matches!(view.situation, Situation::Skip | Situation::Away | Situation::Leave)
        && view.is_provisioned(cx.cluster)
        && ![EffectKind::WriteMembership, EffectKind::Join].into_iter().any(is_given_up)
}

/// Why a set is not retried now. Changed content is tried at once.
fn failed_before(cx: &PlanContext<'_>, effect: &Effect) -> Option<Refusal> {
    let (set, digest) = match effect {
        Effect::ApplyObjects { set, digest, .. } => (set, digest.as_str()),
        Effect::DeleteObjects { set, .. } => (set, ""),
        _ => return None,
    };
    let failed: &SetFailed = cx.seen.history.objects.get(set)?.as_ref().filter(|_| !cx.foresee)?;
    let failures = &failed.failures;
    let (set, message) = (set.clone(), failures.message.clone());
    if failed.digest != digest {
        return None;
    }
    if is_given_up(failures) {
        let any = cx.cluster.machines.keys().next();
        let retry = any.map_or_else(|| cx.cluster.name.to_string(), ToString::to_string);
        return Some(Reason::ObjectsFailed { set, message, retry }.into());
    }
    let until = cx.retry_at(failures.last, failures.count, &set)?;
    let attempt = failures.count;
    let reason = Reason::ObjectsAreTriedAgain { set, message, attempt, most: ATTEMPTS_MAX };
    Some(Refusal { reason, until: Some(until) })
}
