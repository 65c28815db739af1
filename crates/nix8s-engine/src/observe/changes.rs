//! The events that an observation adds: facts that the history does not have yet.

use std::collections::BTreeSet;

use nix8s_core::model::Machine;
use nix8s_core::model::MachineName;
use nix8s_core::model::Role;
use nix8s_core::model::ScriptTrigger;
use nix8s_core::state::event::What;
use nix8s_core::state::history::MachineHistory;
use nix8s_core::state::observed::Observed;
use nix8s_core::state::observed::ObservedMachine;
use nix8s_core::state::observed::ObservedNode;
use nix8s_core::state::observed::Os;
use nix8s_core::state::observed::Probe;
use nix8s_core::state::observed::SshReachability;
use nix8s_core::state::observed::is_healthy_voter;
use nix8s_core::state::request::RequestKind;

use crate::world::World;

/// Returns the events for all changes that an observation shows. `seen.history` is the history before this observation.
pub fn detect_changes(world: &World, seen: &Observed) -> Vec<What> {
    let mut changes = Vec::new();
    if seen.history.initialized.is_none() && cluster_exists(world, seen) {
        changes.push(What::ClusterFound);
    }
    match (seen.api.as_option(), seen.history.api_silent_since) {
        (None, None) if seen.history.initialized.is_some() => changes.push(What::ApiLost),
        (Some(_), Some(_)) => changes.push(What::ApiBack),
        (None, None | Some(_)) | (Some(_), None) => {}
    }
    let unknown = MachineHistory::default();
    for (name, machine) in &seen.machines {
        let history = seen.history.machines.get(name).unwrap_or(&unknown);
        let marked = recognise_installation(world, name, machine, history, &mut changes);
        changes.extend(
            machine.probe.as_ref().filter(|_| marked).and_then(|probe| record_disks(name, probe, history)),
        );
        let node = seen.api.as_option().and_then(|api| api.nodes.get(name));
        if history.left_behind && !may_have_former_etcd(name, machine, seen) {
            changes.push(What::TakenBack { machine: name.clone() });
        }
        let is_back = history.is_powered_off && !seen.history.is_shut_down;
        if is_back && machine.reach == SshReachability::Answered {
            changes.push(What::Sighted { machine: name.clone() });
        } else {
            detect_reachability_change(name, machine, history, &mut changes);
        }
        if let Some(node) = node {
            if marked {
                // An earlier release, a killed `node drain` or a restore may have left a pause without a request.
                if node.is_paused() && !history.removed && !history.has_request(RequestKind::Pause) {
                    changes.push(What::Paused { machine: name.clone() });
                }
                detect_join(
                    world.cluster.machines.get(name).map(|m| &**m),
                    name,
                    node,
                    history,
                    &mut changes,
                );
            }
            detect_readiness_change(name, seen, node, history, &mut changes);
        }
    }

    changes.extend(detect_changed_hooks(world, seen));

    changes
}

/// Returns an event if the set of `after` and error hooks has changed. A hook applies only to events from the time when the hook
/// was first recorded.
fn detect_changed_hooks(world: &World, seen: &Observed) -> Option<What> {
    let after = |moment: &ScriptTrigger| matches!(moment, ScriptTrigger::After(_) | ScriptTrigger::OnError);
    let scripts = world.cluster.bootstrap.scripts.iter().filter(|script| after(&script.when));
    let names: BTreeSet<String> = scripts.map(|script| script.name.clone()).collect();
    (!names.iter().eq(seen.history.hooks.keys())).then_some(What::HooksKnown { names })
}

/// A recovery that was given up before its first step leaves a "lost" control plane in the current etcd.
fn may_have_former_etcd(name: &MachineName, machine: &ObservedMachine, seen: &Observed) -> bool {
    let is_clean =
        machine.probe.as_ref().is_some_and(|probe| probe.os.nixos_release().is_some() && !probe.datastore);
    !is_clean && !seen.list_etcd_views_with_quorum().any(|members| is_healthy_voter(members, name))
}

fn cluster_exists(world: &World, seen: &Observed) -> bool {
    let datastore = |m: &std::sync::Arc<Machine>| {
        let probe = seen.machines.get(&m.name).and_then(|seen| seen.probe.as_ref());
        // A datastore under an unmanaged system is removed with that system; it does not belong to this cluster.
        probe.is_some_and(|p| p.datastore && matches!(p.os, Os::NixOs { .. }))
    };
    seen.api.as_option().is_some() || world.cluster.control_planes().any(datastore)
}

fn is_managed(world: &World, name: &MachineName, mark: &nix8s_core::state::observed::IdentityMark) -> bool {
    mark.cluster == world.cluster.name.as_str() && mark.machine == name.as_str()
}

/// Whether the machine has nix8s's identity mark, and runs on the hardware that is recorded for it. Adds a `Recognised` event if
/// the history lacks the installation.
fn recognise_installation(
    world: &World,
    name: &MachineName,
    machine: &ObservedMachine,
    history: &MachineHistory,
    changes: &mut Vec<What>,
) -> bool {
    let Some(probe) = &machine.probe else { return false };
    let Some(mark) = probe.mark.as_ref().filter(|mark| is_managed(world, name, mark)) else { return false };
    // An installation that was interrupted before its first boot does not count.
    if probe.os == Os::Installer && !mark.booted && history.installing.as_ref() == Some(&mark.installation) {
        return false;
    }
    let Some(known) = &history.provisioned else {
        let (installation, uuid) = (mark.installation.clone(), probe.hardware.uuid.clone());
        changes.push(What::Recognised { machine: name.clone(), installation, uuid });
        return true;
    };
    // The disk has moved to other hardware, or an older disk was put back. The user has to check that, so nix8s does not accept
    // the machine.
    if known.uuid.as_ref().is_some_and(|uuid| *uuid != probe.hardware.uuid) {
        return false;
    }
    if known.installation != mark.installation || known.uuid.is_none() {
        let (installation, uuid) = (mark.installation.clone(), probe.hardware.uuid.clone());
        changes.push(What::Recognised { machine: name.clone(), installation, uuid });
    }
    true
}

fn record_disks(name: &MachineName, probe: &Probe, history: &MachineHistory) -> Option<What> {
    let installation = &probe.mark.as_ref().filter(|_| probe.os.nixos_release().is_some())?.installation;
    let known = history.provisioned.as_ref().filter(|known| known.installation == *installation);
    let before = known.map_or(&[][..], |known| &known.disks);
    let disks = probe.complete_record(before);
    (disks != before).then(|| What::HardwareRecorded {
        machine: name.clone(),
        installation: installation.clone(),
        uuid: probe.hardware.uuid.clone(),
        disks,
    })
}

fn detect_join(
    machine: Option<&Machine>,
    name: &MachineName,
    node: &ObservedNode,
    history: &MachineHistory,
    changes: &mut Vec<What>,
) {
    let known = history.joined.as_ref().and_then(|joined| joined.uid.as_deref());
    if known == Some(node.uid.as_str()) || machine.is_some_and(|m| m.role == Role::None) {
        return;
    }
    let role = if node.control_plane { Role::ControlPlane } else { Role::Worker };
    changes.push(What::Joined { machine: name.clone(), uid: node.uid.clone(), role });
}

fn detect_reachability_change(
    name: &MachineName,
    machine: &ObservedMachine,
    history: &MachineHistory,
    changes: &mut Vec<What>,
) {
    match machine.reach {
        SshReachability::Answered if history.silent_since.is_some() || history.power_attempt.is_some() => {
            changes.push(What::Sighted { machine: name.clone() });
        }
        // Only machines that once answered count as silent; the others were not expected to answer yet.
        SshReachability::Refused | SshReachability::Locked | SshReachability::TimedOut
            if history.silent_since.is_none() && history.provisioned.is_some() =>
        {
            changes.push(What::LostSight { machine: name.clone() });
        }
        SshReachability::Answered
        | SshReachability::Refused
        | SshReachability::Locked
        | SshReachability::TimedOut
        | SshReachability::WrongKey { .. }
        | SshReachability::UnknownKey { .. }
        | SshReachability::Denied { .. }
        | SshReachability::Unknown => {}
    }
}

fn detect_readiness_change(
    name: &MachineName,
    seen: &Observed,
    node: &ObservedNode,
    history: &MachineHistory,
    changes: &mut Vec<What>,
) {
    // The API server's status of a node can be up to 40 seconds old (node-monitor-grace-period). So only a probe of the machine
    // can show that a restart is over, and that its etcd member votes again.
    let voting = |probe: &Probe| probe.etcd.as_ref().is_some_and(|members| is_healthy_voter(members, name));
    let is_back = |probe: &Probe| probe.kubelet && (!probe.datastore || probe.sqlite || voting(probe));
    let runs = || seen.machines.get(name).and_then(|machine| machine.probe.as_ref()).is_some_and(is_back);
    match (node.ready && !seen.has_lost_data(name), history.not_ready_since) {
        (true, since)
            if (since.is_some() && history.restarts.is_none()) || (history.restarts.is_some() && runs()) =>
        {
            changes.push(What::Ready { machine: name.clone() });
        }
        (false, None) => changes.push(What::NotReady { machine: name.clone() }),
        (true, _) | (false, Some(_)) => {}
    }
}
