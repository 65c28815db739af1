//! control-plane: initialises the cluster once, then joins the other control planes one at a time.

use super::assessment::context::PlanContext;
use super::assessment::encryption;
use super::assessment::failure::find_blocker;
use super::assessment::joining;
use super::assessment::machines::Machines;
use super::assessment::situation::Situation;
use super::assessment::view::MachineView;
use super::builder::PlanBuilder;
use crate::model::List;
use crate::model::MachineName;
use crate::model::Role;
use crate::model::approval::Risk;
use crate::planner::plan::Purpose;
use crate::planner::plan::Reason;
use crate::planner::plan::rule::Rule;
use crate::state::effect::Effect;
use crate::state::effect::EffectKind;
use crate::state::observed::Known;
use crate::state::observed::KubeconfigSeen;

/// Plans initialising and joining control planes.
pub(super) fn plan(cx: &PlanContext<'_>, out: &mut PlanBuilder<'_, '_>) {
    if cx.cluster.control_planes().next().is_none() || cx.are_all_skipped() {
        return;
    }
    if let Some(reason) = explain_interrupted_destroy(cx) {
        return out.add_wait(None, reason);
    }
    if cx.views.values().any(|view| view.probe.is_some_and(|probe| probe.trusts_former_authority)) {
        out.add_wait(None, Reason::FormerAuthorityIsTrusted { cluster: cx.cluster.name.to_string() });
    }
    match detect_cluster(cx) {
        ClusterExistence::Yes => plan_joins(cx, out),
        ClusterExistence::No => plan_initialisation(cx, out),
        ClusterExistence::LeftOut(first) => {
            out.add_wait(Some(first), Reason::WouldBegin { name: first.clone() });
        }
        ClusterExistence::Waiting(reason) => {
            if let Some(reason) = explain_lost_quorum(cx).or_else(|| explain_lost_data(cx)) {
                return out.add_wait(None, reason);
            }
            // Without a kubeconfig, the API server has not been asked yet. It is suspect only if no kubeconfig can be fetched.
            let mut failures =
                cx.views.values().map(|view| &view.history.failures).chain([&cx.seen.history.failures]);
            if !matches!(reason, Reason::NoKubeconfig { .. })
                || failures.any(|failed| failed.contains_key(&EffectKind::FetchKubeconfig))
            {
                plan_restart_of_data_holders(cx, out);
            }
            if matches!(reason, Reason::DataIsGone { .. } | Reason::NoDataIsLeft { .. })
                && let Some(name) = find_removed_control_plane_if_none_is_left(cx)
            {
                out.add_wait(None, Reason::AllControlPlanesWereRemoved { name: name.clone() });
            }
            out.add_wait(None, reason);
        }
    }
}

fn find_removed_control_plane_if_none_is_left<'a>(cx: &Machines<'a>) -> Option<&'a MachineName> {
    let configured = || cx.views.values().filter(|view| view.is_configured_as_control_plane());
    let is_none_left = configured().all(|view| view.situation == Situation::Away);
    configured().map(|view| view.name).find(|_| is_none_left)
}

/// Whether the cluster exists.
enum ClusterExistence<'a> {
    Yes,
    No,
    /// The cluster probably does not exist, and `--node` leaves out the machine that would initialise it.
    LeftOut(&'a MachineName),
    Waiting(Reason),
}

/// Decides whether the cluster exists. The answer is `No` only if every control plane has reported that it has no cluster data.
fn detect_cluster<'a>(cx: &Machines<'a>) -> ClusterExistence<'a> {
    if cx.api.is_some() {
        return ClusterExistence::Yes;
    }
    let history = &cx.seen.history;
    let mut holders = Vec::new();
    let mut unknown = Vec::new();
    let mut members = Vec::new();
    let mut uninstalled = Vec::new();
    for view in cx.views.values() {
        let is_control_plane = view.is_configured_as_control_plane() || view.joined_as_control_plane();
        // Workers keep their pods until the cluster is restored.
        if view.history.joined.is_some() && !view.standing.is_gone() {
            members.push(view.name);
        }
        if !is_control_plane {
            continue;
        }
        match view.probe {
            Some(probe) if probe.datastore => holders.push(view.name),
            // A cluster that has had data is not initialised anyway, and the advice must not wait for these machines.
            _ if view.standing.is_gone() && history.has_had_data => {}
            Some(_) if view.has_datastore() == Known::Unknown => unknown.push(view.name),
            Some(probe) if probe.mark.is_none() => uninstalled.push(view.name),
            Some(_) => {}
            None => unknown.push(view.name),
        }
    }
    if Rule::InitialisedOnce.forbids(!holders.is_empty()) {
        let holders = List::new(holders);
        return ClusterExistence::Waiting(match cx.seen.kubeconfig {
            Known::Known(KubeconfigSeen::Missing) => Reason::NoKubeconfig { holders },
            _ => Reason::ApiIsSilent { holders },
        });
    }
    let first = choose_first_server(cx);
    if !cx.is_selected(first) && history.initialized.is_none() {
        return ClusterExistence::LeftOut(first);
    }
    let was_begun = history.initialized.is_some() && !members.is_empty();
    if Rule::InitialisedOnce.forbids(!unknown.is_empty()) {
        let silent = List::new(unknown);
        return ClusterExistence::Waiting(match was_begun {
            true => Reason::HoldersAreSilent { silent },
            false => Reason::NotAllWereSeen { silent },
        });
    }
    if !uninstalled.is_empty() && Rule::InitialisedOnce.forbids(was_begun || history.has_had_data) {
        let (machines, cluster) = (List::new(uninstalled), cx.cluster.name.to_string());
        return ClusterExistence::Waiting(Reason::DataIsGoneFromBlankMachines { machines, cluster });
    }
    if Rule::InitialisedOnce.forbids(was_begun) {
        let (members, cluster) = (List::new(members), cx.cluster.name.to_string());
        return ClusterExistence::Waiting(Reason::DataIsGone { members, cluster });
    }
    if Rule::InitialisedOnce.forbids(history.has_had_data) {
        return ClusterExistence::Waiting(Reason::NoDataIsLeft { cluster: cx.cluster.name.to_string() });
    }
    let members = list_members_of_unknown_origin(cx, first);
    if Rule::InitialisedOnce.forbids(!members.is_empty()) {
        let (members, cluster) = (List::new(members), cx.cluster.name.to_string());
        return ClusterExistence::Waiting(Reason::MembersOfUnknownBeginning { members, cluster });
    }
    if cx.is_selected(first) { ClusterExistence::No } else { ClusterExistence::LeftOut(first) }
}

/// Lists the machines that run Kubernetes although the history records no initialisation: the cluster's control planes may be
/// running under names that are no longer configured. The first server is not listed, because it may have leftovers of a failed
/// initialisation. If the first server was installed before this history began, it is one of those control planes and has lost its
/// data, so the list is empty.
fn list_members_of_unknown_origin<'a>(cx: &Machines<'a>, first: &MachineName) -> Vec<&'a MachineName> {
    let history = &cx.seen.history;
    let is_member = |view: &&MachineView<'_>| {
        let has_kubernetes = view.probe.is_some_and(|probe| probe.kubelet || probe.distribution_state);
        has_kubernetes && view.is_provisioned(cx.cluster) && history.first_server.as_ref() != Some(view.name)
    };
    let was_there = |view: &MachineView<'_>| view.history.installs == 0 && view.is_provisioned(cx.cluster);
    if history.initialized.is_some() || cx.find_view(first).is_some_and(was_there) {
        return Vec::new();
    }
    cx.views.values().filter(is_member).map(|view| view.name).collect()
}

/// Returns a reason to wait if `nix8s destroy` was interrupted and the API server no longer answers. The user wanted to remove the
/// cluster, so nix8s neither initialises it again nor repairs it.
fn explain_interrupted_destroy(cx: &Machines<'_>) -> Option<Reason> {
    let is_left = |view: &&MachineView<'_>| view.history.joined.is_some() && !view.standing.is_gone();
    let left: Vec<&MachineName> = cx.views.values().filter(is_left).map(|view| view.name).collect();
    let began = cx.seen.history.destroyed.is_some_and(|machines| machines > 0);
    if !began || cx.api.is_some() || left.is_empty() {
        return None;
    }
    Some(Reason::IsHalfDestroyed { cluster: cx.cluster.name.to_string(), left: List::new(left) })
}

/// Returns a reason to wait if the user has declared so many etcd members lost that the quorum is gone. The remaining members do
/// not recover automatically.
fn explain_lost_quorum(cx: &Machines<'_>) -> Option<Reason> {
    let (lost, left): (Vec<&MachineView<'_>>, Vec<&MachineView<'_>>) =
        cx.views.values().filter(|v| v.joined_as_control_plane()).partition(|v| v.is_lost());
    let holder = left.iter().find(|view| view.probe.is_some_and(|probe| probe.datastore))?;
    let all = lost.len() + left.len();
    if left.len() > all / 2 {
        return None;
    }
    Some(Reason::MajorityIsLost {
        left: left.len(),
        all,
        gone: List::new(lost.iter().map(|view| view.name)),
        cluster: cx.cluster.name.to_string(),
        flags: lost.iter().map(|view| format!(" --lost {}", view.name)).collect(),
        holder: holder.name.clone(),
    })
}

/// Returns a reason to wait if at least half of the etcd members answer but have lost their data. A member that was cleaned to
/// join again has no state at all, and does not count.
fn explain_lost_data(cx: &Machines<'_>) -> Option<Reason> {
    let has_none = |view: &&MachineView<'_>| {
        view.probe.is_some_and(|probe| {
            let has_new_disk = probe.mark.is_none() && view.has_datastore() == Known::Known(false);
            has_new_disk || probe.data_lost || (!probe.datastore && probe.distribution_state)
        })
    };
    let members = cx.views.values().filter(|view| view.joined_as_control_plane());
    let (empty, left): (Vec<&MachineView<'_>>, Vec<_>) = members.partition(has_none);
    let has_holder = left.iter().any(|view| view.probe.is_some_and(|probe| probe.datastore));
    (has_holder && empty.len() >= left.len()).then(|| Reason::MajorityHasNoData {
        left: left.len(),
        all: empty.len() + left.len(),
        empty: List::new(empty.iter().map(|view| view.name)),
        cluster: cx.cluster.name.to_string(),
    })
}

/// Plans restarts of control planes that have the cluster's data but do not serve the API. They are never initialised again.
fn plan_restart_of_data_holders(cx: &PlanContext<'_>, out: &mut PlanBuilder<'_, '_>) {
    for view in cx.views.values() {
        let holds_data = view.probe.is_some_and(|p| p.datastore) && view.is_provisioned(cx.cluster);
        // A restart does not help if only this computer cannot reach the API server.
        if !holds_data
            || view.find_member_address_change().is_some()
            || view.probe.is_some_and(|p| p.serves_api)
            || view.standing.is_gone()
            || view.machine.is_none_or(|m| m.skip)
            || !cx.is_selected(view.name)
        {
            continue;
        }
        if super::assessment::waiting::find_lost_quorum(view, cx).is_some() {
            out.add_wait(Some(view.name), Reason::AwaitsQuorum { name: view.name.clone() });
            continue;
        }
        let since = cx.seen.history.api_silent_since.unwrap_or(cx.now);
        super::heal::plan(cx, view, since, Purpose::HoldsSilentData, out);
    }
}

/// The machine that would initialise a cluster that does not exist yet, if `--node` leaves it out.
pub(super) fn find_excluded_first_server<'a>(cx: &Machines<'a>) -> Option<&'a MachineName> {
    match detect_cluster(cx) {
        ClusterExistence::LeftOut(first) => Some(first),
        ClusterExistence::Yes | ClusterExistence::No | ClusterExistence::Waiting(..) => None,
    }
}

fn plan_initialisation(cx: &PlanContext<'_>, out: &mut PlanBuilder<'_, '_>) {
    let first = choose_first_server(cx);
    if cx.seen.history.first_server.as_ref() != Some(first) {
        out.add_step(Risk::None, Effect::ElectFirstServer { machine: first.clone() }, Purpose::OneBegins);
        return;
    }
    let Some(view) = cx.find_view(first) else { return };
    let ready = view.is_provisioned(cx.cluster)
        && matches!(view.situation, Situation::Unknown | Situation::Join | Situation::Orphan);
    if view.situation == Situation::Away {
        return out.add_wait(None, Reason::FirstWasRemoved { name: first.clone() });
    }
    if !ready {
        return out.add_wait(None, Reason::FirstIsNotInstalled { name: first.clone() });
    }
    if !joining::is_ready_to_join(view) || joining::awaits_secret_files(cx, view) {
        return;
    }
    // Leftovers of a failed initialisation: no datastore, but files that prevent another attempt.
    let leftovers = view.probe.is_some_and(|p| p.distribution_state || p.kubelet);
    if leftovers && !cx.cluster.distribution.row().is_one_program {
        let effect = Effect::Clean { machine: first.clone(), orphan: true };
        out.add_step(Risk::Interrupts, effect, Purpose::LeftoversOfInit);
        return;
    }
    out.add_step(Risk::None, Effect::Init { machine: first.clone() }, Purpose::NoDatastore);
}

/// The previously elected first server, as long as it is configured as a control plane; else the configured first server. A machine
/// that was removed is chosen only if no other control plane is left.
fn choose_first_server<'a>(cx: &Machines<'a>) -> &'a MachineName {
    let stays = |name: &&MachineName| {
        cx.find_view(name)
            .is_some_and(|view| view.is_configured_as_control_plane() && !view.standing.is_gone())
    };
    let others = cx.cluster.managed_control_planes().map(|machine| &machine.name);
    [cx.first_server(), &cx.cluster.ha.first_server]
        .into_iter()
        .chain(others)
        .find(stays)
        .unwrap_or(&cx.cluster.ha.first_server)
}

fn plan_joins(cx: &PlanContext<'_>, out: &mut PlanBuilder<'_, '_>) {
    let waiting: Vec<&MachineView<'_>> = cx
        .views
        .values()
        .filter(|v| v.situation == Situation::Join && v.machine.is_some_and(|m| m.role == Role::ControlPlane))
        .filter(|v| joining::is_ready_to_join(v) && !joining::awaits_secret_files(cx, v))
        .collect();
    // An update of a control plane that has started finishes first.
    let by_terraform = cx.views.keys().filter(|name| out.is_changed_by_terraform(name));
    let changing = cx.disruptions.granted.keys().chain(by_terraform).copied().find(|name| {
        cx.find_etcd_member(name).is_some()
            || cx.find_view(name).is_some_and(|v| v.current_role() == Some(Role::ControlPlane))
    });
    let next = joining::find_next_join(cx).filter(|_| !Rule::EtcdQuorum.forbids(changing.is_some()));
    for view in waiting {
        if !cx.is_selected(view.name) {
            out.add_wait(Some(view.name), Reason::WouldJoin { name: view.name.clone() });
            continue;
        }
        if let Some((joining, via)) = &next
            && joining.name == view.name
        {
            let reason = Purpose::ControlPlaneJoins { via: via.name.clone() };
            let (machine, via) = (view.name.clone(), via.name.clone());
            out.add_step(
                Risk::None,
                Effect::Join { machine, role: Role::ControlPlane, via, restarts: false },
                reason,
            );
            continue;
        }
        match find_blocker(cx, Some(view.name), EffectKind::Join) {
            Some(refusal) => out.add_refusal(Some(view.name), refusal),
            None => {
                out.add_wait(Some(view.name), explain_blocked_join(cx, view, next.map(|(j, _)| j), changing));
            }
        }
    }
}

fn explain_blocked_join(
    cx: &Machines<'_>,
    view: &MachineView<'_>,
    next: Option<&MachineView<'_>>,
    changing: Option<&MachineName>,
) -> Reason {
    let name = view.name.clone();
    if let Some(why) = view.health_check_error() {
        return Reason::FailedBeforeJoining { name, why: why.to_owned() };
    }
    if let Some(reason) = joining::check_version_too_new(cx, view)
        .or_else(|| joining::check_version_too_old(cx, view))
        .or_else(|| encryption::await_join_target(cx, view))
    {
        return reason;
    }
    if let Some(other) = next {
        return Reason::JoinsAfterJoin { name, other: other.name.clone() };
    }
    if let Some(other) = changing {
        return Reason::JoinsAfterChange { name, other: other.clone() };
    }
    if cx.find_join_target(view.name).is_none() {
        return joining::explain_missing_join_target(cx, &name);
    }
    if let Some(only) = cx.views.values().find(|v| cx.is_without_etcd(v)) {
        return Reason::DataIsInFile { name, only: only.name.clone() };
    }
    match cx.etcd {
        None => Reason::EtcdIsUnknown { name },
        Some(members) => {
            let ill = List::new(joining::list_blocking_members(members, view.name).map(|m| m.name.as_str()));
            Reason::MembersAreIll { name, ill }
        }
    }
}
