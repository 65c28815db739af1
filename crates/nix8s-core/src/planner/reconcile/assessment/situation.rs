//! The decision table: the first row that matches a machine decides what to do with it.

use super::change::ChangeClass;
use super::facts::Facts;
use super::machine_facts::MachineFacts;
use crate::model::EraseScope;
use crate::model::InstallPhase;
use crate::model::Provisioner;
use crate::model::hardware::Disk;
use crate::model::hardware::DiskContent;
use crate::planner::erasure::may_offer_erasure;
use crate::planner::plan::rule::Rule;
use crate::state::observed::EtcdMember;
use crate::state::observed::Known;
use crate::state::observed::NodeState;
use crate::state::observed::Os;
use crate::state::observed::Probe;
use crate::state::observed::SshReachability;
use crate::state::roster::Standing;

/// The rows of the decision table, in order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Situation {
    /// Joined by nix8s and no longer configured, or marked for deletion.
    Leave,
    /// A tombstone: removed, and still in the configuration.
    Away,
    /// The configuration sets `skip` for the machine.
    Skip,
    /// `node drain`: the user is working on it.
    Paused,
    /// The machine's host key has changed or is unknown.
    WrongKey,
    /// The machine was provisioned, and does not answer.
    Silent,
    /// The machine was never provisioned, and does not answer.
    NotThereYet,
    /// The machine can be installed now.
    Provision(EraseScope),
    /// NixOS that the user installed, to be adopted by its provisioner.
    Adopt,
    /// The disks contain data that may only be erased with approval.
    NeedsErase,
    /// The machine's provisioner does not support the running system.
    WrongSystem,
    /// The machine that answers is not the machine that nix8s installed.
    Unmanaged,
    /// The user has named a member with `--erase`, so the machine is removed from the cluster first.
    LeaveToErase,
    /// The API server did not answer, so the machine's membership is unknown.
    Unknown,
    /// NixOS without a Node, with leftovers of an earlier membership.
    Orphan,
    /// NixOS without a Node.
    Join,
    /// The machine has a Node, but is a worker without any Kubernetes state, or a control plane that is no longer an etcd member.
    Emptied,
    /// A control plane that has lost its etcd data, while the other members work and still list it. The machine leaves etcd and
    /// joins again.
    WithoutData,
    /// Not Ready.
    NotReady,
    /// The machine should run a different system.
    Update,
    /// Everything is as configured.
    Same,
}

/// Returns the first row that a machine matches. `class` says how disruptive the change to the wanted system is.
pub fn classify_machine(view: &MachineFacts<'_>, class: ChangeClass, cx: &Facts<'_>) -> Situation {
    let Some(machine) = view.machine else { return Situation::Leave };
    match view.standing {
        Standing::Leaving | Standing::Lost | Standing::MissingFromCheckout => return Situation::Leave,
        Standing::LeftBehind if view.history.is_leaving() => return Situation::Leave,
        Standing::Removed => return Situation::Away,
        Standing::Member | Standing::Joining | Standing::Returning | Standing::LeftBehind => {}
    }
    if machine.skip {
        return Situation::Skip;
    }
    if view.is_paused() {
        return Situation::Paused;
    }
    let probe = match (view.reach, view.probe) {
        (SshReachability::WrongKey { .. } | SshReachability::UnknownKey { .. }, _) => {
            return Situation::WrongKey;
        }
        (SshReachability::Answered, Some(probe)) => probe,
        (
            SshReachability::Answered
            | SshReachability::Unknown
            | SshReachability::Refused
            | SshReachability::Locked
            | SshReachability::TimedOut
            | SshReachability::Denied { .. },
            _,
        ) => {
            return if view.was_provisioned() { Situation::Silent } else { Situation::NotThereYet };
        }
    };
    if let Some(row) = classify_changed_hardware(view) {
        return row;
    }
    let foreign_mark = probe.mark.is_some() && !view.has_our_mark(cx.cluster);
    let situation = match &probe.os {
        Os::Installer => classify_installer(view, cx),
        Os::Foreign(_) if view.was_provisioned() => {
            classify_by_erase_approval(view, cx, Situation::Unmanaged)
        }
        Os::Foreign(_) => classify_foreign_system(view, cx, machine.provisioner),
        Os::NixOs { .. } if foreign_mark => classify_by_erase_approval(view, cx, Situation::Unmanaged),
        Os::NixOs { .. } if probe.mark.is_none() => classify_unmarked_system(view, cx, machine.provisioner),
        Os::NixOs { .. } => classify_member(view, class, cx),
    };
    match situation {
        // No approval for new machines covers a member of a cluster that another tool has installed.
        Situation::Provision(_)
            if Rule::NeverErasedTwice
                .forbids(view.holds_kubernetes() && cx.approved_erase_scope(view.name).is_none()) =>
        {
            Situation::NeedsErase
        }
        Situation::Provision(_) => postpone_erasure(view, cx).unwrap_or(situation),
        _ => situation,
    }
}

/// Returns the row of a machine whose erasure is approved, but that is a member of the cluster or may be a member (rule 23).
fn postpone_erasure(view: &MachineFacts<'_>, cx: &Facts<'_>) -> Option<Situation> {
    let is_running = view.is_provisioned(cx.cluster) && view.holds_kubernetes();
    let is_named = cx.approved_erase_scope(view.name).is_some();
    let row = match view.node {
        NodeState::Present(_) => (is_named || view.holds_kubernetes()).then_some(Situation::LeaveToErase),
        // A Node may have been deleted by hand, which leaves the etcd member and the kubelet running.
        NodeState::Absent => {
            let mut members = cx.seen.list_etcd_views_with_quorum().flatten();
            (is_running || (is_named && members.any(|member| member.name == view.name.as_str())))
                .then_some(Situation::LeaveToErase)
        }
        NodeState::Unknown if may_hide_unrecorded_data(view, cx) => Some(Situation::NeedsErase),
        // A control plane with a blank disk is installed only if no cluster is left that it could leave first: a restore needs it.
        NodeState::Unknown => {
            let mut probes = cx.seen.list_current_probes();
            let may_be_in_etcd = view.joined_as_control_plane()
                && (view.has_datastore() != Known::Known(false) || probes.any(|probe| probe.datastore));
            (is_running || may_be_in_etcd).then_some(Situation::Unknown)
        }
    };
    Rule::MembersAreNotErased.refuses(row)
}

/// Whether another system may hide the data of a control plane that this computer has never seen join, while no etcd member could tell.
/// The disks may just as well be left over from a destroyed cluster, so `--erase NODE:foreign` gives them up. A user who says `all`
/// may only mean the data disks.
pub fn may_hide_unrecorded_data(view: &MachineFacts<'_>, cx: &Facts<'_>) -> bool {
    let is_hidden = view.probe.is_some_and(|probe| {
        !matches!(probe.os, Os::NixOs { .. }) && probe.mark.as_ref().is_some_and(|mark| mark.booted)
    });
    let is_given_up =
        view.standing.is_gone() || cx.approved_erase_scope(view.name) == Some(EraseScope::Foreign);
    is_hidden
        && !is_given_up
        && view.has_our_mark(cx.cluster)
        && view.is_configured_as_control_plane()
        && !view.joined_as_control_plane()
        && view.node == NodeState::Unknown
        && cx.seen.list_etcd_views_with_quorum().next().is_none()
}

/// Returns `Unmanaged` if the hardware differs from the provisioned hardware, or lacks the configured MAC address.
fn classify_changed_hardware(view: &MachineFacts<'_>) -> Option<Situation> {
    let (machine, probe) = (view.machine?, view.probe?);
    let other_mac = machine.mac.is_some_and(|mac| !probe.hardware.macs.contains(&mac));
    (view.is_other_hardware() || other_mac).then_some(Situation::Unmanaged)
}

/// Finds the member of this cluster that answers at this machine's address under a different name. No approval allows erasing that
/// member.
pub fn find_other_member<'a>(view: &MachineFacts<'a>, cx: &Facts<'_>) -> Option<&'a str> {
    let mark = view.probe?.mark.as_ref().filter(|mark| mark.cluster == cx.cluster.name.as_str())?;
    let is_node = |api: &crate::state::observed::ObservedApi| {
        api.nodes.keys().any(|name| name.as_str() == mark.machine)
    };
    (mark.machine != view.name.as_str() && cx.api.is_none_or(is_node)).then_some(mark.machine.as_str())
}

fn classify_by_erase_approval(view: &MachineFacts<'_>, cx: &Facts<'_>, otherwise: Situation) -> Situation {
    if find_other_member(view, cx).is_some() {
        return Situation::Unmanaged;
    }
    match cx.approved_erase_scope(view.name) {
        Some(scope) if required_erase_scope(view, cx) > scope => Situation::NeedsErase,
        Some(scope) => Situation::Provision(scope),
        None => otherwise,
    }
}

fn classify_installer(view: &MachineFacts<'_>, cx: &Facts<'_>) -> Situation {
    let marked = is_installed(view) && !view.is_half_installed(cx.cluster);
    if Rule::NeverErasedTwice.forbids(view.was_provisioned() || marked) {
        return classify_by_erase_approval(view, cx, Situation::NeedsErase);
    }
    match view.machine.is_some_and(|machine| machine.provisioner.adopts_machines()) {
        true => Situation::WrongSystem,
        false => {
            let needed = required_erase_scope(view, cx);
            match cx.approved_erase_scope(view.name) {
                Some(scope) if needed <= scope => Situation::Provision(scope),
                None if needed == EraseScope::System => Situation::Provision(needed),
                None if needed == EraseScope::Foreign && may_erase_unnamed(view, cx) => {
                    Situation::Provision(needed)
                }
                _ => Situation::NeedsErase,
            }
        }
    }
}

/// Whether a machine that was never installed may be erased, although the user has not named it.
fn may_erase_unnamed(view: &MachineFacts<'_>, cx: &Facts<'_>) -> bool {
    let is_offered = cx.approval.offered.contains(view.name)
        && !view.was_provisioned()
        && view
            .machine
            .zip(view.probe)
            .is_some_and(|(machine, probe)| may_offer_erasure(cx.cluster, machine, probe));
    cx.approval.erase_all_new || is_new(view, cx) || is_offered
}

/// Whether nix8s created the machine with Terraform or Lima, and nothing has been installed on it yet.
pub fn is_new(view: &MachineFacts<'_>, cx: &Facts<'_>) -> bool {
    cx.seen.created.machines.get(view.name).is_some_and(|machine| machine.is_managed)
        && !view.was_provisioned()
        && !view.holds_kubernetes()
}

/// Whether the machine's disks contain an installation by nix8s, judging by the mark or by the disk layout. The layout counts
/// because the mark may be on a file system that an installer cannot read.
pub fn is_installed(view: &MachineFacts<'_>) -> bool {
    let (Some(machine), Some(probe)) = (view.machine, view.probe) else { return false };
    let mut erased = machine.disks.list_erased(EraseScope::System);
    probe.mark.is_some() || erased.any(|path| find_disk_content(probe, path) == Some(&DiskContent::Managed))
}

fn classify_foreign_system(view: &MachineFacts<'_>, cx: &Facts<'_>, provisioner: Provisioner) -> Situation {
    match provisioner.adopts_machines() {
        true => Situation::WrongSystem,
        false => match cx.approved_erase_scope(view.name) {
            Some(EraseScope::System | EraseScope::Foreign) | None
                if required_erase_scope(view, cx) == EraseScope::All =>
            {
                Situation::NeedsErase
            }
            Some(scope) => Situation::Provision(scope.max(EraseScope::Foreign)),
            None if may_erase_unnamed(view, cx) && !is_installed(view) => {
                Situation::Provision(EraseScope::Foreign)
            }
            None => Situation::NeedsErase,
        },
    }
}

fn classify_unmarked_system(view: &MachineFacts<'_>, cx: &Facts<'_>, provisioner: Provisioner) -> Situation {
    match provisioner.adopts_machines() {
        true if find_missing_release(view).is_some() => Situation::WrongSystem,
        true => Situation::Adopt,
        // A member whose mark was lost is still a member: it gets its mark back.
        false if view.was_provisioned() => Situation::Adopt,
        // The user has deployed the same flake with another tool.
        false
            if cx.cluster.has_own_kubernetes()
                && view.holds_kubernetes()
                && cx.approved_erase_scope(view.name).is_none() =>
        {
            Situation::Adopt
        }
        // The user has installed the machine at the console, from the ISO image.
        false if provisioner == Provisioner::Iso && has_our_layout(view) => Situation::Adopt,
        false => classify_foreign_system(view, cx, provisioner),
    }
}

/// Whether the machine runs a system that was built for nix8s and records a disk layout.
fn has_our_layout(view: &MachineFacts<'_>) -> bool {
    view.running_system().is_some_and(|system| system.layout.is_some())
}

/// The release that the user should have installed, if another one is running.
pub fn find_missing_release<'a>(view: &MachineFacts<'a>) -> Option<&'a str> {
    let wanted = view.machine?.by_hand.release.as_deref()?;
    let runs = match &view.probe?.os {
        Os::NixOs { release } => release.split('.').take(2).eq(wanted.split('.')),
        Os::Installer | Os::Foreign(_) => return None,
    };
    (!runs).then_some(wanted)
}

fn classify_member(view: &MachineFacts<'_>, class: ChangeClass, cx: &Facts<'_>) -> Situation {
    let Some(machine) = view.machine else { return Situation::Leave };
    // `--erase` only approves what is needed; `node reinstall` requests an installation.
    if cx.approved_erase_scope(view.name).is_some() && view.history.find_requested_erasure().is_some() {
        return classify_by_erase_approval(view, cx, Situation::Same);
    }
    let may_be_member = view.node == NodeState::Unknown
        && (view.history.joined.is_some()
            || view.holds_kubernetes() && cx.cluster.control_planes().next().is_some());
    if machine.role == crate::model::Role::None && !may_be_member {
        return if class == ChangeClass::Same { Situation::Same } else { Situation::Update };
    }
    let node = match view.node {
        NodeState::Unknown => return Situation::Unknown,
        NodeState::Absent => {
            return if is_orphan(view, cx) { Situation::Orphan } else { Situation::Join };
        }
        NodeState::Present(node) => node,
    };
    if cx.seen.has_lost_data(view.name) {
        return Situation::WithoutData;
    }
    let worker = machine.role == crate::model::Role::Worker && !node.control_plane;
    if (worker && !view.holds_kubernetes()) || is_left_behind(view, cx) {
        return Situation::Emptied;
    }
    match (node.ready, class) {
        (false, _) => Situation::NotReady,
        (true, ChangeClass::Same) => Situation::Same,
        (true, ChangeClass::InPlace | ChangeClass::Drain) => Situation::Update,
    }
}

/// Whether the machine has leftovers of an earlier membership: a kubelet or kubelet state, but no Node. A machine whose join was
/// started and never confirmed looks the same. Such a machine is joined again instead, except with kubeadm, which refuses to join
/// if old files exist.
fn is_orphan(view: &MachineFacts<'_>, cx: &Facts<'_>) -> bool {
    let restarts_help = view.history.joining && cx.cluster.distribution.row().is_one_program;
    view.holds_kubernetes() && !restarts_help
}

/// Whether the machine is a control plane that is no longer an etcd member and cannot rejoin in its current state. Either its
/// removal was interrupted after its state was deleted, or, with kubeadm, it was offline while `nix8s recover` restored etcd
/// without it. In the second case its kubelet still reaches the API, but its data belongs to the old etcd. k3s and k0s do not
/// start in this state, and have no Node.
fn is_left_behind(view: &MachineFacts<'_>, cx: &Facts<'_>) -> bool {
    let holds_data = view.probe.is_some_and(|probe| probe.datastore);
    let holds_old_data = !cx.cluster.distribution.row().is_one_program && holds_data;
    // A member without a name has not started yet, and may be this one.
    let is_other = |member: &EtcdMember| !member.name.is_empty() && member.name != view.name.as_str();
    (holds_old_data || !view.holds_kubernetes())
        && view.is_control_plane_node()
        && cx.seen.list_etcd_views_with_quorum().any(|members| members.iter().all(is_other))
}

/// The erase scope that an installation needs. The scope is wider if the disks to partition contain data that nix8s did not
/// create.
pub fn required_erase_scope(view: &MachineFacts<'_>, cx: &Facts<'_>) -> EraseScope {
    let (Some(machine), Some(probe)) = (view.machine, view.probe) else { return EraseScope::Foreign };
    if machine.provisioner.uses_nixos_anywhere() && !cx.cluster.anywhere.has_phase(InstallPhase::Disko) {
        return EraseScope::System;
    }
    if find_misplaced_data_disk(view).is_some() {
        return EraseScope::All;
    }
    let foreign = |path: &str| is_foreign(probe, path);
    let mut erased = machine.disks.list_erased(EraseScope::System);
    let kept = machine.disks.list_preserved().filter(|(path, _)| foreign(path)).map(|(_, scope)| scope).max();
    let has_other_etcd = probe.datastore && !view.has_our_mark(cx.cluster);
    let system = if has_other_etcd || erased.any(foreign) { EraseScope::Foreign } else { EraseScope::System };
    kept.map_or(system, |kept| kept.max(system))
}

/// Finds a data disk at the configured path of a system disk or an etcd disk. Names such as `/dev/sda` move when a disk is replaced.
pub fn find_misplaced_data_disk<'a>(view: &MachineFacts<'a>) -> Option<(&'a str, &'a Disk)> {
    let disks = &view.probe?.hardware.disks;
    view.machine?.disks.list_erased(EraseScope::System).find_map(|path| {
        Some((path, disks.iter().find(|disk| disk.has_path(path) && disk.details.has_data_partition)?))
    })
}

/// Whether a disk contains data that nix8s did not create.
pub fn is_foreign(probe: &Probe, path: &str) -> bool {
    find_disk_content(probe, path) == Some(&DiskContent::Foreign)
}

fn find_disk_content<'p>(probe: &'p Probe, path: &str) -> Option<&'p DiskContent> {
    let at = |disk: &&Disk| disk.paths.iter().any(|known| known == path);
    probe.hardware.disks.iter().find(at).map(|disk| &disk.content)
}
