//! Kubernetes upgrades: which version comes next, and what etcd and kubeadm need first.

use super::machines::Machines;
use super::view::MachineView;
use crate::model::Cluster;
use crate::model::Distribution;
use crate::model::MachineName;
use crate::model::Role;
use crate::model::Version;
use crate::planner::plan::PlannedEffect;
use crate::planner::plan::Purpose;
use crate::planner::plan::Reason;
use crate::planner::plan::rule::Rule;
use crate::state::effect::Effect;
use crate::state::observed::Known;
use crate::state::observed::NodeState;
use crate::state::observed::ObservedApi;
use crate::state::observed::ObservedNode;
use crate::state::observed::System;

/// How many minor releases a kubelet may be behind an API server.
const KUBELET_SKEW: u32 = 3;

/// Chooses the Kubernetes version to evaluate systems with: the configured version, but at most one minor release above the lowest
/// running version, so that no minor release is skipped. If the API server does not answer, returns the configured version,
/// because no running machine is changed then.
///
/// Members with `skip` limit the version of the other machines: API servers may differ by one minor release, and kubelets may be
/// three releases older than the API servers (Kubernetes' version skew policy).
pub fn choose_next_version(cluster: &Cluster, api: &Known<ObservedApi>) -> Version {
    let wanted = &cluster.version;
    let managed = |name| cluster.machines.get(name).is_some_and(|m| m.role != Role::None && !m.skip);
    let nodes = || {
        api.as_option().into_iter().flat_map(|a| &a.nodes).filter(|(_, node)| node.version != Version::NONE)
    };
    let running = nodes().filter(|(name, _)| managed(*name));
    let lowest = running.map(|(_, node)| node.version.minor_only()).min();
    let all = || nodes().map(|(_, node)| node.version.minor_only()).min();
    let Some(lowest) = lowest.or_else(all) else {
        return wanted.clone();
    };
    // A new control plane joins with the version of the control planes that it replaces, because they are not upgraded any more.
    let joins =
        |api: &ObservedApi| cluster.control_planes().any(|m| !m.skip && !api.nodes.contains_key(&m.name));
    let is_replaced =
        |name: &MachineName, node: &ObservedNode| node.control_plane && !cluster.machines.contains_key(name);
    let replaced = nodes()
        .filter(|(name, node)| is_replaced(name, node))
        .map(|(_, node)| node.version.minor_only())
        .min();
    if let Some(is) = replaced.filter(|is| is.minor < wanted.minor && api.as_option().is_some_and(joins)) {
        return is;
    }
    let step = if Rule::Order.forbids(wanted.minor > lowest.minor + 1) {
        lowest.next_minor()
    } else {
        wanted.clone()
    };
    let most = |node: &ObservedNode| node.version.minor + if node.control_plane { 1 } else { KUBELET_SKEW };
    let skipped = |name| cluster.machines.get(name).is_some_and(|m| m.role != Role::None && m.skip);
    let most = nodes().filter(|(name, _)| skipped(*name)).map(|(_, node)| most(node)).min();
    if most.is_some_and(|most| step.minor > most.max(lowest.minor)) { lowest } else { step }
}

/// The first minor release of Kubernetes that includes etcd 3.6, with k3s as with kubeadm.
const ETCD_3_6: u32 = 34;

/// From this patch release of etcd 3.5 on, removed members stay removed in 3.6 (https://etcd.io/blog/2025/zombie_members_upgrade).
/// The messages about old etcd versions also name this release.
const ETCD_3_5_SAFE_PATCH: u32 = 26;

/// Whether the wanted system upgrades a machine to etcd 3.6.
pub fn brings_etcd_3_6(view: &MachineView<'_>) -> bool {
    let wanted = view.wanted.and_then(|wanted| wanted.version.as_ref());
    let is = match view.node {
        NodeState::Present(node) => node.control_plane.then_some(&node.version),
        NodeState::Unknown | NodeState::Absent => None,
    };
    wanted.is_some_and(|wanted| wanted.minor >= ETCD_3_6) && is.is_some_and(|is| is.minor < ETCD_3_6)
}

/// Returns why this control plane may not be upgraded to etcd 3.6 yet. Every member first needs a patch release of 3.5 that stops
/// removed members from reappearing.
pub fn check_etcd_upgrade(cx: &Machines<'_>, view: &MachineView<'_>) -> Option<Reason> {
    if !brings_etcd_3_6(view) {
        return None;
    }
    let old = |view: &&MachineView<'_>| {
        let version = view.probe.and_then(|probe| probe.etcd_version.as_deref());
        let patch = version.and_then(|version| version.strip_prefix("3.5.")?.parse::<u32>().ok());
        patch.is_some_and(|patch| patch < ETCD_3_5_SAFE_PATCH)
    };
    let is_unknown = |other: &&MachineView<'_>| {
        cx.find_etcd_member(other.name).is_some()
            && other.probe.is_none_or(|probe| probe.etcd_version.is_none())
    };
    let Some(first) = cx.views.values().find(old) else {
        let other = cx.views.values().find(is_unknown).filter(|_| !cx.foresee)?.name.clone();
        return Some(Reason::EtcdVersionIsUnknown { name: view.name.clone(), other });
    };
    let runs = first.probe.and_then(|probe| probe.etcd_version.clone()).unwrap_or_default();
    let (name, other) = (view.name.clone(), first.name.clone());
    Some(match cx.cluster.distribution {
        Distribution::Kubeadm => Reason::EtcdOfKubeadmIsOld { name, other, runs },
        Distribution::K3s => Reason::EtcdOfK3sIsOld { name, other, runs },
        Distribution::K0s => Reason::EtcdOfK0sIsOld { name, other, runs },
    })
}

/// Plans `kubeadm upgrade`, which runs before the kubelet is upgraded. It upgrades the components of a control plane, and on every
/// machine the kubelet's configuration, which the next minor release may not understand.
pub fn plan_component_upgrade(
    cx: &Machines<'_>,
    view: &MachineView<'_>,
    wanted: &System,
) -> Option<PlannedEffect> {
    let NodeState::Present(node) = view.node else { return None };
    let version = wanted.version.as_ref()?;
    // Components are never downgraded: if a later system failed and was rolled back, they stay newer than the kubelet.
    let has_older = view.probe.is_some_and(|p| p.components.as_ref().is_none_or(|now| now < version));
    // A new API server does not mean that the upgrade has finished: the other components, kube-proxy and CoreDNS follow (kubeadm,
    // cmd/upgrade/apply.go and node.go). Only the later switch shows that the upgrade has succeeded.
    let has_same = view.probe.is_some_and(|p| p.components.as_ref() == Some(version));
    let is_switched = view.running_system().is_some_and(|runs| runs.version.as_ref() == Some(version));
    let is_unfinished = has_older || (has_same && !is_switched) || !node.control_plane;
    let behind = node.version != *version && is_unfinished;
    // The first machine that is upgraded to a version also upgrades the cluster's configuration, from which the
    // others take that version. If the configuration's version is unknown, the components decide.
    let configured = cx.api.and_then(|api| api.kubeadm.as_ref());
    let is_there = |v: &MachineView<'_>| v.probe.is_some_and(|p| p.components.as_ref() >= Some(version));
    let carried = configured.map_or_else(|| cx.views.values().any(is_there), |at| at >= version);
    let needed = behind || (node.control_plane && configured.is_some_and(|at| at < version));
    if !needed || !cx.cluster.distribution.row().upgrades_components {
        return None;
    }
    if !node.control_plane {
        let machine = view.name.clone();
        let (system, version) = (wanted.path.clone(), version.clone());
        let reason = Purpose::KubeletSettingsFirst { version: version.clone() };
        return Some((Effect::UpgradeComponents { machine, system, version, apply: false }, reason));
    }
    let effect = Effect::UpgradeComponents {
        machine: view.name.clone(),
        system: wanted.path.clone(),
        version: version.clone(),
        apply: !carried,
    };
    Some((effect, Purpose::ComponentsFirst { version: version.clone() }))
}
