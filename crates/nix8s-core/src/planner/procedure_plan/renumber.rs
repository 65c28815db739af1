//! Plans the move of a cluster to other addresses, as part of a restore.
//!
//! The addresses are in etcd's membership, in certificates and in every kubeconfig. A restore creates all of these again, so the machines
//! only have to get their configured systems while Kubernetes is stopped.

use super::refusal::Refusal;
use super::way_back::DowngradeSteps;
use super::way_back::chain_steps;
use super::way_back::plan_copy;
use crate::model::Action;
use crate::model::Cluster;
use crate::model::Machine;
use crate::model::Reboot;
use crate::model::Role;
use crate::model::Unlock;
use crate::planner::plan::Purpose;
use crate::planner::plan::Remedy;
use crate::secret::procedure::ProcedureAction;
use crate::state::effect::Effect;
use crate::state::observed::Observed;
use crate::state::observed::ObservedNode;
use crate::state::observed::Probe;
use crate::state::observed::System;
use crate::state::roster::Roster;

/// Plans the steps that give every member its configured system. `membership` is the digest of the new list of members.
///
/// # Errors
/// If a member cannot move.
pub fn plan_renumbering(
    cluster: &Cluster,
    seen: &Observed,
    membership: &str,
) -> Result<DowngradeSteps, Refusal> {
    let (mut steps, roster) = (DowngradeSteps::default(), Roster::from_history(cluster, &seen.history));
    let members =
        cluster.machines.values().filter(|it| it.role != Role::None && !it.skip && !roster.is_gone(&it.name));
    for machine in members {
        let name = || machine.name.clone();
        let skip =
            || (machine.role == Role::Worker).then(|| Remedy::Skip { machine: machine.name.to_string() });
        let refuse = |why: &str| Refusal::CannotMove { name: name(), why: why.to_owned(), remedy: skip() };
        let probe = seen.machines.get(&machine.name).and_then(|it| it.probe.as_ref());
        let probe = probe.ok_or_else(|| refuse("it does not answer at its new address"))?;
        let system = seen.wanted.as_option().and_then(|systems| systems.get(&machine.name));
        let system = system.ok_or_else(|| {
            refuse(seen.no_systems.as_deref().unwrap_or("its system could not be evaluated"))
        })?;
        if let Some((why, remedy)) = find_obstacle(cluster, seen, machine, (probe, system)) {
            return Err(Refusal::CannotMove {
                name: name(),
                why: why.to_owned(),
                remedy: remedy.or_else(skip),
            });
        }
        // A Tang server may have moved too.
        let enrol = machine
            .unlock_method()
            .filter(|method| **method != Unlock::Console)
            .map(|_| Effect::EnrolDisks { machine: name(), system: system.path.clone(), finish: false });
        let prepare = plan_copy(cluster, seen, machine, system).into_iter().chain(enrol);
        steps.prepare.extend(chain_steps(prepare.collect(), &Purpose::MovesToNewNetwork));
        // Unlike a removal, this keeps the container images. The restore itself does the same on the control planes.
        let leave = (machine.role == Role::Worker && (probe.kubelet || probe.distribution_state))
            .then(|| Effect::Procedure { machine: name(), action: ProcedureAction::SetAside });
        let list = Effect::WriteMembership { machine: name(), digest: membership.to_owned(), server: None };
        // Only a boot proves that the machine gets its new address by itself, and it drops the old address.
        let restarts = cluster.upgrade.reboot != Reboot::Never;
        let reboot = if restarts { Reboot::Always } else { Reboot::Never };
        let switch = probe.running.as_ref().is_some_and(|running| running.path != system.path).then(|| {
            Effect::Switch {
                machine: name(),
                system: system.path.clone(),
                reboot,
                action: Action::Switch,
                restarts,
            }
        });
        steps.switch.extend(chain_steps(
            leave.into_iter().chain([list]).chain(switch).collect(),
            &Purpose::MovesToNewNetwork,
        ));
    }
    Ok(steps)
}

/// This switch has none of a rollout's checks, so it must not bring what a rollout would refuse or take in steps.
fn find_obstacle(
    cluster: &Cluster,
    seen: &Observed,
    machine: &Machine,
    (probe, system): (&Probe, &System),
) -> Option<(&'static str, Option<Remedy>)> {
    let is_ours = probe
        .mark
        .as_ref()
        .is_some_and(|mark| mark.cluster == cluster.name.as_str() && mark.machine == machine.name.as_str());
    let Some(running) = probe.running.as_ref().filter(|_| is_ours && probe.os.nixos_release().is_some())
    else {
        return Some(("the machine at its new address does not run its installed system", None));
    };
    let minor = |system: &System| system.version.as_ref().map(|version| version.minor);
    let foundations = system.foundation.as_ref().zip(running.foundation.as_ref());
    let changes_more = running.layout.as_ref().is_some_and(|_| running.layout != system.layout)
        || foundations.is_some_and(|(wanted, is)| wanted.find_difference(is).is_some())
        || (probe.datastore && machine.role != Role::ControlPlane);
    let known = seen.history.machines.get(&machine.name);
    let uuid = known.and_then(|it| it.provisioned.as_ref()?.uuid.as_ref());
    let node = seen.api.as_option().and_then(|api| api.nodes.get(&machine.name));
    let obstacles = [
        (
            uuid.is_some_and(|uuid| *uuid != probe.hardware.uuid),
            "it has another mainboard; make sure that it is not a clone",
            Some(Remedy::AcceptHardware { machine: machine.name.to_string() }),
        ),
        (
            node.is_some_and(ObservedNode::is_paused),
            "it is paused, and its new Node would take pods",
            Some(Remedy::Undrain { machine: machine.name.to_string() }),
        ),
        (
            minor(running) != minor(system),
            "the configuration also changes its Kubernetes release",
            running
                .version
                .as_ref()
                .map(|version| Remedy::SetVersion { version: version.minor_only().to_string() }),
        ),
        (changes_more, "the configuration also changes its role, its disks or a fixed setting", None),
        (
            probe.survey_disks(system, machine, &[]).holds_update,
            "its disks are not at their configured paths",
            None,
        ),
        (
            seen.history.hold.is_some(),
            "a rollback holds it at an earlier system",
            Some(Remedy::ReleaseHold { cluster: cluster.name.to_string() }),
        ),
        (probe.pending, "it has an unconfirmed switch, and will roll back in a few minutes", None),
    ];
    obstacles.into_iter().find_map(|(holds, why, remedy)| holds.then_some((why, remedy)))
}
