//! objects: applies manifests and other Kubernetes objects that differ from the configuration, and deletes objects that are no
//! longer configured.

mod order;

use std::collections::BTreeSet;

use self::order::Order;
use self::order::PendingSet;
use super::assessment::context::PlanContext;
use super::assessment::failure::ATTEMPTS_MAX;
use super::assessment::failure::Refusal;
use super::assessment::failure::find_blocker;
use super::assessment::failure::is_given_up;
use super::assessment::situation::Situation;
use super::assessment::view::MachineView;
use super::builder::PlanBuilder;
use crate::model::List;
use crate::model::ObjectSet;
use crate::model::Role;
use crate::model::approval::Risk;
use crate::objects::ApplyMethod;
use crate::objects::ObjectAction;
use crate::objects::ObjectChange;
use crate::objects::ObjectId;
use crate::objects::ObjectKind;
use crate::objects::ObservedObjectSet;
use crate::planner::plan::Purpose;
use crate::planner::plan::Reason;
use crate::planner::plan::interruption::list_deleted_claims;
use crate::state::effect::Cause;
use crate::state::effect::Effect;
use crate::state::effect::EffectKind;
use crate::state::history::SetFailed;
use crate::state::observed::ObservedApi;

/// Plans the differences between configured and existing objects.
pub(super) fn plan(cx: &PlanContext<'_>, out: &mut PlanBuilder<'_, '_>) {
    // Objects that are configured for another cluster, such as its pod network, must not be applied to this cluster.
    let Some(api) = cx.api.filter(|_| cx.other_cluster.is_none()) else { return };
    super::bundled::plan(cx, out);
    let unseen = ObservedObjectSet::default();
    let pending: Vec<_> =
        cx.cluster.objects.iter().filter_map(|set| assess_set(cx, api, set, &unseen, out)).collect();
    let order = Order::for_applying(&pending, cx.cluster.network.cni_set.as_deref());
    let mut all = Vec::new();
    for PendingSet { set, seen, .. } in &pending {
        let is_needed = pending
            .iter()
            .any(|other| other.seen.needs.contains(&set.name) && other.set.after.as_ref() != Some(&set.name));
        let unsettled = set.after.as_deref().filter(|first| {
            !api.objects.get(*first).is_some_and(|seen| seen.settled && seen.problems.is_empty())
        });
        let first =
            unsettled.or(order.find_predecessor(&set.name)).or(seen.needs.first().map(String::as_str));
        if is_needed || (seen.method == ApplyMethod::Foundation && first.is_none() && !is_blocked(seen)) {
            all.extend(plan_foundation(set, seen));
        } else if let Some(first) = first {
            out.add_cluster_wait(Reason::ObjectsComeAfter {
                set: set.name.clone(),
                before: first.to_owned(),
            });
        } else if !is_blocked(seen) {
            all.push(plan_changes(cx, api, set, seen));
        }
    }
    let is_configured = |name: &String| cx.cluster.objects.iter().any(|set| set.name == *name);
    let removals =
        Order::for_removing(&api.objects.iter().filter(|(name, _)| !is_configured(name)).collect::<Vec<_>>());
    for (name, seen) in api.objects.iter().filter(|(name, _)| removals.find_predecessor(name).is_none()) {
        all.extend(plan_deletions(name, seen, is_configured(name)));
    }
    if all.is_empty() {
        return;
    }
    let missing_network = cx.cluster.network.cni_set.as_ref().filter(|_| lacks_pod_network(api));
    // The named machines cannot become Ready without the pod network.
    if cx.approval.nodes.is_some() && missing_network.is_none() {
        return out.add_cluster_wait(Reason::ObjectsAreNotNamed);
    }
    if must_wait_for_machines(cx, api, out) {
        return out.add_cluster_wait(Reason::ObjectsComeLast);
    }
    if let Some(network) = missing_network {
        let count = all.len();
        all.retain(|(_, effect, _)| matches!(effect, Effect::ApplyObjects { set, method, .. } if order.depends_on(network, set) || *method == ApplyMethod::Foundation));
        if all.len() < count {
            out.add_cluster_wait(Reason::ObjectsNeedNetwork { network: cx.cluster.network.cni.clone() });
        }
    }
    for (risk, effect, purpose) in all {
        let refusal =
            check_claims(cx, &effect).map(Refusal::from).or_else(|| check_earlier_failures(cx, &effect));
        match refusal.or_else(|| require_approval(cx, risk, &effect)) {
            Some(Refusal { reason, until: None }) => out.add_cluster_wait(reason),
            Some(refusal) => out.add_refusal(None, refusal),
            None => {
                out.add_step(risk, effect, purpose);
            }
        }
    }
}

type PlannedObjectStep = (Risk, Effect, Purpose);

/// Reports what blocks a configured set. Returns `None` if the set is up to date or has not been observed.
fn assess_set<'s>(
    cx: &PlanContext<'_>,
    api: &'s ObservedApi,
    set: &'s ObjectSet,
    unseen: &'s ObservedObjectSet,
    out: &mut PlanBuilder<'_, '_>,
) -> Option<PendingSet<'s>> {
    let name = &set.name;
    let Some(seen) = api.objects.get(name).or(cx.foresee.then_some(unseen)) else {
        out.add_cluster_wait(Reason::ObjectsAreUnseen { set: name.clone() });
        return None;
    };
    for problem in &seen.problems {
        out.add_cluster_wait(Reason::ObjectsAreRefused { set: name.clone(), why: problem.clone() });
    }
    for lack in &seen.lacks {
        out.add_cluster_wait(Reason::ObjectsNeed { set: name.clone(), what: lack.clone() });
    }
    // Cozystack defines the kinds of nix8s's own sets while it starts.
    let awaits_platform = cx.cluster.platform.is_some() && !name.contains('.');
    for ObjectKind { api_version: api, kind } in seen.missing_kinds.iter().cloned() {
        out.add_cluster_wait(match awaits_platform {
            true => Reason::ObjectsNeed {
                set: name.clone(),
                what: format!("the API server has no {kind} of {api} yet"),
            },
            false => Reason::KindIsNotProvided { set: name.clone(), name: kind, api },
        });
    }
    if !is_blocked(seen) && seen.settled && seen.changes.iter().all(is_kept) {
        return None;
    }
    let (risk, effect, _) = plan_changes(cx, api, set, seen);
    let needs_user = !seen.problems.is_empty()
        || (is_blocked(seen) && !awaits_platform)
        || !cx.approval.allows(risk)
        || check_claims(cx, &effect).is_some();
    Some(PendingSet { set, seen, is_stuck: needs_user || check_earlier_failures(cx, &effect).is_some() })
}

fn is_blocked(seen: &ObservedObjectSet) -> bool {
    !(seen.problems.is_empty() && seen.lacks.is_empty() && seen.missing_kinds.is_empty())
}

fn is_kept(change: &ObjectChange) -> bool {
    change.does == ObjectAction::Keep
}

/// Plans the CRDs and namespaces of a set. They need no pods, so they break every cycle between sets.
fn plan_foundation(set: &ObjectSet, seen: &ObservedObjectSet) -> Option<PlannedObjectStep> {
    let changes: Vec<_> =
        seen.changes.iter().filter(|change| change.object.kind.is_prerequisite()).cloned().collect();
    let digest = seen.digest.clone().filter(|_| seen.problems.is_empty() && !changes.is_empty())?;
    let effect = Effect::ApplyObjects {
        set: set.name.clone(),
        digest,
        changes,
        wait: None,
        method: ApplyMethod::Foundation,
    };
    Some((Risk::None, effect, Purpose::FoundationComesFirst))
}

fn plan_changes(
    cx: &PlanContext<'_>,
    api: &ObservedApi,
    set: &ObjectSet,
    seen: &ObservedObjectSet,
) -> PlannedObjectStep {
    let mut method = seen.method.clone();
    if let ApplyMethod::Upgrade { deletes, .. } = &mut method {
        *deletes = seen.split_leftovers().0;
    }
    let purpose = match method {
        ApplyMethod::HandOver => Purpose::ObjectsAreHandedOver,
        ApplyMethod::Adopt => Purpose::ChartHasNoRelease,
        ApplyMethod::Unlock => Purpose::ReleaseIsPending,
        ApplyMethod::DropRemovedApis => Purpose::ReleaseHasRemovedApis,
        ApplyMethod::Foundation => Purpose::FoundationComesFirst,
        ApplyMethod::Install { .. } => Purpose::NotInstalled,
        ApplyMethod::Upgrade { .. } => Purpose::ChartHasChanged,
        ApplyMethod::Direct if cx.foresee && seen.digest.is_none() => Purpose::ObjectsAreForeseen,
        ApplyMethod::Direct if seen.changes.iter().all(is_kept) => Purpose::ObjectsAreNotNoted,
        ApplyMethod::Direct if seen.changes.iter().all(|change| change.does == ObjectAction::Create) => {
            Purpose::ObjectsAreMissing
        }
        ApplyMethod::Direct => Purpose::ObjectsDiffer,
    };
    let restarts =
        if seen.changes.iter().any(ObjectChange::stops_pods) { Risk::Interrupts } else { Risk::None };
    let risk = restarts.max(rate_deletions(method.list_deletions()));
    let effect = Effect::ApplyObjects {
        set: set.name.clone(),
        digest: seen.digest.clone().unwrap_or_default(),
        changes: seen.changes.clone(),
        // Nothing becomes ready without nodes that run pods, for example before there is a pod network.
        wait: set.wait.filter(|_| api.nodes.values().any(|node| node.ready)),
        method,
    };
    (risk, effect, purpose)
}

/// Changes an observation as a successful step would, for the forecast.
pub(super) fn assume_applied(api: &mut ObservedApi, set: &str, digest: &str, method: &ApplyMethod) {
    api.objects.values_mut().for_each(|other| other.needs.retain(|needed| needed != set));
    let seen = api.objects.entry(set.to_owned()).or_default();
    seen.digest = Some(digest.to_owned());
    seen.settled = *method != ApplyMethod::Foundation;
    seen.changes.retain(|change| !seen.settled && !change.object.kind.is_prerequisite());
    seen.gone.retain(|id| !method.list_deletions().contains(id));
    if seen.method == ApplyMethod::Foundation {
        seen.method = ApplyMethod::Direct;
    }
}

fn rate_deletions(objects: &[ObjectId]) -> Risk {
    let risks = objects.iter().map(|id| if id.kind.is_workload() { Risk::Removes } else { Risk::Interrupts });
    risks.max().unwrap_or(Risk::None)
}

/// Plans deleting objects of a set that was applied before.
fn plan_deletions(name: &str, seen: &ObservedObjectSet, is_configured: bool) -> Option<PlannedObjectStep> {
    let is_there = seen.settled && seen.changes.iter().all(is_kept) && !seen.gone.is_empty();
    // If the set is no longer configured, its inventory is deleted, too.
    if !seen.problems.is_empty() || (is_configured && !is_there) {
        return None;
    }
    let (objects, mut stay) = seen.split_leftovers();
    for kept in seen.claims.iter().filter(|it| objects.contains(&it.through)) {
        if !stay.contains(&kept.claim) && seen.claims.iter().all(|it| it.is_kept || it.claim != kept.claim) {
            stay.push(kept.claim.clone());
        }
    }
    let uninstalls = !is_configured && name.starts_with("helm.") && !objects.is_empty();
    let risk = if uninstalls { Risk::Removes } else { rate_deletions(&objects) };
    let effect = Effect::DeleteObjects { set: name.to_owned(), objects, stay, ends: !is_configured };
    let purpose = if is_configured { Purpose::ObjectsAreNotInIt } else { Purpose::ObjectsAreNotConfigured };
    Some((risk, effect, purpose))
}

/// Why a step has to wait for the sake of volume claims. No policy approves the loss of a claim.
fn check_claims(cx: &PlanContext<'_>, effect: &Effect) -> Option<Reason> {
    let (Effect::ApplyObjects { set, .. } | Effect::DeleteObjects { set, .. }) = effect else { return None };
    let (seen, set) = (cx.api?.objects.get(set)?, set.clone());
    if let Some(why) = seen.claims_error.clone() {
        return Some(Reason::ClaimsAreUnknown { set, why });
    }
    let lost = &list_deleted_claims(&seen.claims, effect) - &cx.approval.lose_claims;
    let causes = seen.claims.iter().filter(|it| !it.is_kept && lost.contains(&it.format_name()));
    let through = List::new(causes.map(|it| &it.through).collect::<BTreeSet<_>>());
    let flags = Vec::from_iter(lost.iter().map(|claim| format!("--lose-volumes {claim}"))).join(" ");
    (!lost.is_empty()).then(|| Reason::DeletesClaims { set, through, claims: List::new(lost), flags })
}

fn require_approval(cx: &PlanContext<'_>, risk: Risk, effect: &Effect) -> Option<Refusal> {
    let (Effect::ApplyObjects { set, .. } | Effect::DeleteObjects { set, .. }) = effect else { return None };
    let (effect, key) = match (risk, effect) {
        (Risk::Removes, Effect::DeleteObjects { ends: true, .. }) => ("be uninstalled", "remove"),
        (Risk::Removes, _) => ("delete a workload", "remove"),
        _ => ("be interrupted", "interrupt"),
    };
    (!cx.approval.allows(risk)).then(|| Reason::ObjectsNeedApproval { set: set.clone(), effect, key }.into())
}

/// Whether objects have to wait for machines. Machines may in turn be waiting for a pod network, which is
/// among the objects.
fn must_wait_for_machines(cx: &PlanContext<'_>, api: &ObservedApi, out: &PlanBuilder<'_, '_>) -> bool {
    let lacks_network = api.nodes.values().any(|node| node.lacks_network);
    let is_ready = api.nodes.values().any(|node| node.ready);
    let joins = out.has_step(EffectKind::Join)
        || out.has_step(EffectKind::Init)
        || cx.views.values().any(|view| is_about_to_join(cx, view));
    // A platform's host firewall could cut off a control plane in the middle of its join.
    let mut control_planes = cx
        .views
        .values()
        .filter(|view| view.machine.is_some_and(|machine| machine.role == Role::ControlPlane));
    let awaits_etcd = cx.cluster.platform.is_some() && control_planes.any(|view| is_about_to_join(cx, view));
    awaits_etcd || (!lacks_network && (joins || !is_ready))
}

/// Whether only the pods of the pod network itself can run yet.
fn lacks_pod_network(api: &ObservedApi) -> bool {
    api.nodes.values().any(|node| node.lacks_network) && !api.nodes.values().any(|node| node.ready)
}

/// Whether a machine is ready to join as a node, and no step that this needs was given up.
fn is_about_to_join(cx: &PlanContext<'_>, view: &MachineView<'_>) -> bool {
    let is_node = view.machine.is_some_and(|machine| machine.role != Role::None);
    let is_given_up = |kind| {
        find_blocker(cx, Some(view.name), kind).is_some_and(|refusal| refusal.cause() == Cause::GivenUp)
    };
    is_node
        && cx.is_selected(view.name)
        && view.is_node_absent()
        && !matches!(view.situation, Situation::Skip | Situation::Away | Situation::Leave)
        && view.is_provisioned(cx.cluster)
        && ![EffectKind::WriteMembership, EffectKind::Join].into_iter().any(is_given_up)
}

/// Why a set is not retried now. Changed content is tried at once.
fn check_earlier_failures(cx: &PlanContext<'_>, effect: &Effect) -> Option<Refusal> {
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
