//! Which machines can join the cluster now, and why others cannot: their system, their version, and the
//! members of etcd.

use super::change::ChangeClass;
use super::failure::find_blocker;
use super::machines::Machines;
use super::situation::Situation;
use super::view::MachineView;
use crate::model::MachineName;
use crate::model::Role;
use crate::model::Version;
use crate::planner::plan::Reason;
use crate::planner::plan::rule::Rule;
use crate::secret::user_files::digest_machine;
use crate::state::effect::EffectKind;
use crate::state::observed::EtcdMember;
use crate::state::observed::System;
use crate::state::roster::Standing;

/// Whether a machine is ready to join with its current system. A machine with a running kubelet joins as it is, and is updated
/// afterwards. A machine that is rolling back is not ready.
pub fn is_ready_to_join(view: &MachineView<'_>) -> bool {
    if view.has_unconfirmed_switch() {
        return false;
    }
    if view.is_staged_for_next_boot() && !may_register(view) {
        return false;
    }
    view.class == ChangeClass::Same || view.has_wanted_system_failed() || may_register(view)
}

/// Whether the machine is about to get secret files. Kubernetes may need these files to start: a registry's password, or
/// the key of a VPN. A file that cannot be delivered does not hold the machine back.
pub fn awaits_secret_files(cx: &Machines<'_>, view: &MachineView<'_>) -> bool {
    let wanted = digest_machine(cx.cluster, view.name, &cx.seen.secret_files);
    view.probe.is_some_and(|probe| wanted.is_ok_and(|digest| digest != probe.secret_files))
        && cx.is_selected(view.name)
        && !view.history.failures.contains_key(&EffectKind::WriteSecretFiles)
}

/// Whether a kubelet is running, or will be after the reboot.
pub fn may_register(view: &MachineView<'_>) -> bool {
    view.probe.is_some_and(|p| p.kubelet || p.distribution_state)
}

/// Why a machine may not join yet: its version is newer than that of a control plane, which will be upgraded.
pub fn check_version_too_new(cx: &Machines<'_>, view: &MachineView<'_>) -> Option<Reason> {
    let lowest = cx.lowest_control_plane_version()?;
    // The running version counts too, because the desired version may be unknown at the moment.
    let versions = [view.wanted, view.running_system()].into_iter().flatten();
    let wanted = versions.filter_map(|system| system.version.as_ref()).max()?;
    if view.standing == Standing::Returning && view.is_configured_as_control_plane() {
        return Rule::Order.refuses(check_return_version(cx, view, wanted));
    }
    // API servers of one minor release are compatible, and a control plane that is being removed does not get
    // another patch release.
    let same = view.is_configured_as_control_plane()
        && wanted.minor == lowest.minor
        && find_leaving_old_control_plane(cx, lowest).is_some();
    Rule::Order.forbids(wanted > lowest && !same).then(|| {
        let (name, wanted, lowest) = (view.name.clone(), wanted.clone(), lowest.clone());
        match find_leaving_old_control_plane(cx, &lowest) {
            Some(who) => {
                let (leaving, minor) = (who.clone(), lowest.minor_only());
                Reason::JoinsBeforeUpgrade { name, wanted, leaving, lowest, minor }
            }
            None => Reason::JoinsAfterUpgrade { name, wanted, lowest },
        }
    })
}

/// Why a control plane cannot return with this version. The other control planes are not upgraded while it is away, so it may join
/// as soon as any of them has its minor release.
pub fn check_return_version(cx: &Machines<'_>, view: &MachineView<'_>, wanted: &Version) -> Option<Reason> {
    let newest = cx.control_plane_nodes.iter().map(|(_, node)| &node.version).max()?;
    (wanted.minor > newest.minor).then(|| Reason::ReturnsBeforeUpgrade {
        name: view.name.clone(),
        wanted: wanted.clone(),
        minor: newest.minor_only(),
    })
}

/// The control plane that is being removed and is the only one with this version: it will not be upgraded.
fn find_leaving_old_control_plane<'a>(cx: &Machines<'a>, version: &Version) -> Option<&'a MachineName> {
    let mut behind = cx
        .views
        .values()
        .filter(|view| view.node.is_seen_as(|node| node.control_plane && node.version <= *version));
    let leaves = |view: &&MachineView<'a>| view.situation == Situation::Leave;
    let first = behind.next().filter(leaves)?;
    behind.all(|view| leaves(&view)).then_some(first.name)
}

/// Why a control plane may not join yet: some nodes have a newer minor release, and no kubelet may be newer
/// than an API server.
pub fn check_version_too_old(cx: &Machines<'_>, view: &MachineView<'_>) -> Option<Reason> {
    let newest = cx.api?.nodes.values().map(|n| &n.version).max()?;
    let version = view.running_system().or(view.wanted)?.version.as_ref()?;
    Rule::Order.forbids(version.minor < newest.minor).then(|| Reason::JoinsAfterItsUpgrade {
        name: view.name.clone(),
        version: version.clone(),
        newest: newest.clone(),
    })
}

/// Whether a machine without a Node runs a newer version than a control plane, although its desired system has a version that may
/// join. That happens if the machine got its system in the middle of an upgrade, while no API server answered.
pub fn is_newer_than_cluster(cx: &Machines<'_>, view: &MachineView<'_>) -> bool {
    let Some(lowest) = cx.lowest_control_plane_version().filter(|_| view.is_node_absent()) else {
        return false;
    };
    let version = |system: Option<&System>| system.and_then(|system| system.version.clone());
    version(view.running_system()).is_some_and(|runs| runs > *lowest)
        && version(view.wanted).is_some_and(|wanted| wanted <= *lowest)
}

/// Finds the next control plane that can join, and the member through which it joins.
pub fn find_next_join<'c, 'a>(cx: &'c Machines<'a>) -> Option<(&'c MachineView<'a>, &'c MachineView<'a>)> {
    cx.api?;
    let joining = cx.views.values().find(|v| {
        v.situation == Situation::Join
            && v.machine.is_some_and(|m| m.role == Role::ControlPlane)
            && is_ready_to_join(v)
            && !awaits_secret_files(cx, v)
            && cx.is_selected(v.name)
            && !v.has_wanted_system_failed()
            && check_version_too_new(cx, v).is_none()
            && check_version_too_old(cx, v).is_none()
            && super::encryption::await_join_target(cx, v).is_none()
            && find_blocker(cx, Some(v.name), EffectKind::Join).is_none()
    })?;
    let via = cx.find_join_target(joining.name)?;
    let ready = cx.etcd.is_some_and(|members| list_blocking_members(members, joining.name).next().is_none());
    Rule::EtcdQuorum.allows(ready).then_some((joining, via))
}

/// Lists the etcd members that block a join: unhealthy voters, and any other learner, because etcd accepts only one learner at a
/// time. A learner without a name is left over from an earlier join attempt, and does not block: the join removes it first.
pub fn list_blocking_members<'m>(
    members: &'m [EtcdMember],
    joining: &MachineName,
) -> impl Iterator<Item = &'m EtcdMember> {
    let joins = |m: &EtcdMember| !m.name.is_empty() && m.name != joining.as_str();
    members.iter().filter(move |m| if m.learner { joins(m) } else { !m.healthy })
}

/// Explains why no control plane can accept this machine.
pub fn explain_missing_join_target(cx: &Machines<'_>, name: &MachineName) -> Reason {
    let mut nodes = cx.api.into_iter().flat_map(|api| &api.nodes);
    let name = name.clone();
    match nodes
        .find(|(other, node)| node.control_plane && node.ready && !cx.cluster.machines.contains_key(*other))
    {
        Some((other, _)) => Reason::JoinTargetIsNotConfigured { name, other: other.clone() },
        None => Reason::NoControlPlaneToJoin { name },
    }
}
