//! Whether the system of a machine, or its hardware, blocks its installation.

use super::facts::Facts;
use super::joining::check_return_version;
use super::machines::Machines;
use super::view::MachineView;
use crate::planner::fit::find_misfits;
use crate::planner::plan::MisfitList;
use crate::planner::plan::Reason;
use crate::state::build_location::is_built_on_machine;
use crate::state::hold::HeldMachine;
use crate::state::roster::Standing;

/// Finds a reason why the machine would not boot or be reachable after an installation (rule 19), or could not join again.
pub fn find_install_block(cx: &Machines<'_>, view: &MachineView<'_>) -> Option<Reason> {
    let machine =
        view.machine.filter(|machine| machine.install && machine.provisioner.uses_nixos_anywhere())?;
    let name = view.name.clone();
    if let Some(reason) = super::disk::find_doubtful_disk(cx, view) {
        return Some(reason);
    }
    // Without its pod network, the new cluster could not even be upgraded.
    if let Some(platform) = cx.cluster.platform.as_ref().filter(|it| cx.cluster.version.minor < it.kubernetes)
        && cx.api.is_none()
        && cx.seen.history.initialized.is_none()
    {
        let (platform, oldest) = (platform.name.clone(), format!("1.{}", platform.kubernetes));
        return Some(Reason::PlatformNeedsNewerKubernetes { name, platform, oldest });
    }
    let Some(system) = view.wanted else { return Some(Reason::IsNotEvaluated { name }) };
    // Only the configured system can be built.
    if is_configuration_rolled_back(cx, view) {
        return Some(Reason::WouldGetRolledBackSystem { name, cluster: cx.cluster.name.to_string() });
    }
    if view.is_configured_as_control_plane()
        && (view.is_control_plane_node() || view.standing == Standing::Returning)
        && let Some(reason) = check_return_version(cx, view, &cx.seen.wanted_version)
    {
        return Some(reason);
    }
    // nixos-anywhere builds the flake's `nixosConfigurations`, which have the configured version.
    let (step, target) = (&cx.seen.wanted_version, &cx.cluster.version);
    if step != target && is_built_on_machine(cx.cluster.anywhere.build, machine, &cx.seen.build_platforms) {
        return Some(Reason::BuildsOnlyTarget { name, step: step.to_string(), target: target.to_string() });
    }
    let misfits = find_misfits(cx.cluster, machine, system.needs.as_deref(), view.probe?).blocking;
    let misfits = (!misfits.is_empty()).then_some(MisfitList(misfits))?;
    Some(match cx.api {
        Some(_) => Reason::DoesNotFitAlone { name, misfits, member: machine.member.to_string() },
        None => Reason::DoesNotFit { name, misfits },
    })
}

/// Whether the configured system of a machine has a change that the user has rolled back, or may have such a change. A machine that the
/// hold does not know is judged by the held machines of its template and role, or else by all held machines.
pub fn is_configuration_rolled_back(cx: &Facts<'_>, view: &MachineView<'_>) -> bool {
    let (Some(hold), Some(machine)) = (&cx.seen.history.hold, view.machine) else { return false };
    let went_back =
        |held: &HeldMachine| held.instead_of.iter().any(|configured| *configured != held.system.path);
    if let Some(held) = hold.machines.get(view.name) {
        return went_back(held);
    }
    let alike = cx
        .cluster
        .machines
        .values()
        .filter(|it| (it.role, &it.templates) == (machine.role, &machine.templates));
    let mut alike = alike.filter_map(|it| hold.machines.get(&it.name)).peekable();
    if alike.peek().is_some() { alike.any(went_back) } else { hold.machines.values().any(went_back) }
}
