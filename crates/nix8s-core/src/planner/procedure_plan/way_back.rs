//! Plans the downgrade to an earlier minor release, when a cluster is restored from a backup that was made before an upgrade.
//!
//! Running clusters are never downgraded, because etcd and the API server may have written data that earlier releases cannot read.
//! The backup has no such data. So the machines get the systems of the earlier release while Kubernetes is stopped, and the backup
//! is restored by the same release that made it.

use super::refusal::Refusal;
use crate::model::Action;
use crate::model::Cluster;
use crate::model::Machine;
use crate::model::MachineName;
use crate::model::Reboot;
use crate::model::Role;
use crate::model::approval::Risk;
use crate::planner::plan::Purpose;
use crate::planner::plan::Step;
use crate::state::build_location::is_built_on_machine;
use crate::state::effect::Effect;
use crate::state::observed::Observed;
use crate::state::observed::System;

/// The steps before the backup is restored.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DowngradeSteps {
    /// Builds and copies the systems, while the cluster still runs.
    pub prepare: Vec<Step>,
    /// Activates the systems, once Kubernetes is removed from the control planes.
    pub switch: Vec<Step>,
}

/// Plans the steps that downgrade machines to the configured release. Workers are listed before control planes, and `last`
/// switches after all other machines: as long as `last` runs the later release, an interrupted restore can be repeated.
///
/// # Errors
/// If a member cannot get its system.
pub fn plan_downgrade(
    cluster: &Cluster,
    seen: &Observed,
    last: &MachineName,
) -> Result<DowngradeSteps, Refusal> {
    let mut members: Vec<_> =
        cluster.machines.values().filter(|machine| machine.role != Role::None && !machine.skip).collect();
    members.sort_by_key(|machine| (machine.name == *last, machine.role == Role::ControlPlane));
    let mut back = DowngradeSteps::default();
    for machine in members {
        let name = &machine.name;
        // A machine that was never a member gets its system before it joins.
        let is_member = seen.history.machines.get(name).is_some_and(|history| history.joined.is_some());
        let probe = seen.machines.get(name).and_then(|machine| machine.probe.as_ref());
        let Some(probe) = probe else {
            if is_member {
                return Err(Refusal::WouldStayNewer(name.clone()));
            }
            continue;
        };
        let Some(system) = seen.wanted.as_option().and_then(|systems| systems.get(name)) else {
            let why = seen.no_systems.clone().unwrap_or_else(|| "the evaluation failed".to_owned());
            return Err(Refusal::NoEarlierSystem { name: name.clone(), why });
        };
        let runs = probe.running.as_ref().and_then(|running| running.version.as_ref());
        let (Some(runs), Some(version)) = (runs, &system.version) else { continue };
        if runs.minor <= version.minor {
            if probe.pending {
                return Err(Refusal::MayRollBack(name.clone()));
            }
            continue;
        }
        let purpose = Purpose::GoesBack { version: version.minor_only() };
        back.prepare.extend(chain_steps(plan_copy(cluster, seen, machine, system), &purpose));
        let (reboot, action) = (cluster.upgrade.reboot, Action::Switch);
        // The cluster is down by now, so a machine that refused to reboot could never be drained. The preview announces the reboot.
        let restarts = reboot != Reboot::Never;
        let switch =
            Effect::Switch { machine: name.clone(), system: system.path.clone(), reboot, action, restarts };
        let is_last = name == last;
        let after = back.switch.iter().filter(|_| is_last).map(|step| step.id.clone()).collect();
        back.switch.push(make_step(switch, purpose, after));
    }
    Ok(back)
}

/// Plans bringing a system to a machine that does not have it.
pub(super) fn plan_copy(
    cluster: &Cluster,
    seen: &Observed,
    machine: &Machine,
    system: &System,
) -> Vec<Effect> {
    let probe = seen.machines.get(&machine.name).and_then(|it| it.probe.as_ref());
    if probe.is_some_and(|probe| probe.copied.contains(&system.path)) {
        return Vec::new();
    }
    let remote = is_built_on_machine(cluster.build, machine, &seen.build_platforms);
    let (machine, system, version) = (machine.name.clone(), system.path.clone(), seen.wanted_version.clone());
    let copy =
        (!remote).then(|| Effect::Copy { machine: machine.clone(), system: system.clone(), peer: None });
    [Effect::Build { machine, system, version, remote }].into_iter().chain(copy).collect()
}

/// Makes steps that each follow the previous one.
pub(super) fn chain_steps(effects: Vec<Effect>, purpose: &Purpose) -> Vec<Step> {
    let mut previous = None;
    let link = |effect: Effect| {
        let after = previous.replace(effect.id()).into_iter().collect();
        make_step(effect, purpose.clone(), after)
    };
    effects.into_iter().map(link).collect()
}

fn make_step(effect: Effect, purpose: Purpose, after: Vec<String>) -> Step {
    let risk = if matches!(effect, Effect::Switch { .. }) { Risk::Interrupts } else { Risk::None };
    Step { id: effect.id(), effect, purpose, by: "restore", risk, after }
}
