//! machine: installs machines without a system, adopts those that have one, and reports why others wait.

use super::assessment::change::ChangeClass;
use super::assessment::context::PlanContext;
use super::assessment::disk::check_required_disks;
use super::assessment::disk::find_unresolved_rule;
use super::assessment::disruption::check_local_volumes;
use super::assessment::hardware::find_install_block;
use super::assessment::hardware::is_configuration_rolled_back;
use super::assessment::situation::Situation;
use super::assessment::view::MachineView;
use super::builder::PlanBuilder;
use crate::model::EraseScope;
use crate::model::InstallPhase;
use crate::model::Machine;
use crate::model::Provisioner;
use crate::model::Sudo;
use crate::model::approval::Risk;
use crate::model::phase_name;
use crate::planner::plan::Purpose;
use crate::planner::plan::Reason;
use crate::secret::Secret;
use crate::state::build_location::is_built_on_machine;
use crate::state::effect::Effect;
use crate::state::observed::Os;
use crate::value::digest;

/// Plans installations.
pub(super) fn plan(cx: &PlanContext<'_>, out: &mut PlanBuilder<'_, '_>) {
    let installs_only = cx.approval.phase.as_deref() == Some(phase_name::PROVISIONING);
    let left_out = super::control_plane::find_excluded_first_server(cx);
    let missing = super::secrets::list_missing(cx);
    for view in cx.views.values() {
        // Membership is checked in a later phase than the selected one.
        if installs_only && view.situation == Situation::Unknown {
            continue;
        }
        if view.situation == Situation::Unknown
            && let Some(first) = left_out
        {
            // The control-plane reconciler reports about the first server itself.
            if view.name != first {
                let reason = Reason::JoinsWhatOtherBegins { name: view.name.clone(), first: first.clone() };
                out.add_wait(Some(view.name), reason);
            }
            continue;
        }
        if out.brings_up(view.name) {
            continue;
        }
        if let Some(reason) = super::assessment::waiting::find_wait_reason(view, cx) {
            match cx.is_selected(view.name) {
                true => out.add_wait(Some(view.name), reason),
                false => out.add_note(view.name, reason),
            }
            // The user should learn what is wrong with a new machine before deciding to erase it.
            let is_new = view.situation == Situation::NeedsErase
                && !view.was_provisioned()
                && !view.holds_kubernetes();
            if is_new
                && cx.is_selected(view.name)
                && view.wanted.is_some()
                && let Some(reason) = find_install_block(cx, view)
            {
                out.add_wait(Some(view.name), reason);
            }
            continue;
        }
        let Some(machine) = view.machine else { continue };
        let lacks = |secret: &Secret| secret.machine().is_none_or(|owner| owner == view.name);
        if missing.iter().any(lacks) && matches!(view.situation, Situation::Provision(_) | Situation::Adopt) {
            out.add_wait(Some(view.name), Reason::LacksSecrets { name: view.name.clone() });
            continue;
        }
        match view.situation {
            Situation::Provision(scope) => plan_installation(cx, view, machine, scope, out),
            Situation::Adopt => plan_adoption(cx, view, out),
            Situation::Join | Situation::Orphan | Situation::Update | Situation::NotReady => {
                let is_held =
                    cx.seen.history.hold.as_ref().is_some_and(|it| it.machines.contains_key(view.name));
                if !is_held && view.class != ChangeClass::Same && is_configuration_rolled_back(cx, view) {
                    out.add_wait(Some(view.name), Reason::IsNotHeld { name: view.name.clone() });
                }
            }
            _ => {}
        }
    }
}

fn plan_installation(
    cx: &PlanContext<'_>,
    view: &MachineView<'_>,
    machine: &Machine,
    scope: EraseScope,
    out: &mut PlanBuilder<'_, '_>,
) {
    let name = view.name;
    if let Some(reason) = find_installation_obstacle(cx, view, machine) {
        return out.add_wait(Some(name), reason);
    }
    let (Some(wanted), Some(probe)) = (view.wanted, view.probe) else {
        // If there can be no systems at all, that is reported once for the cluster.
        if cx.seen.no_systems.is_none() && cx.other_cluster.is_none() {
            out.add_wait(Some(name), Reason::IsNotEvaluated { name: name.clone() });
        } else if let Some(error) = cx.seen.no_systems.clone()
            && cx.approval.phase.as_deref() == Some(phase_name::PROVISIONING)
        {
            // The reconciler that reports this belongs to a later phase.
            out.add_wait(None, Reason::CannotBeEvaluated { error });
        }
        return;
    };
    if let Some(reason) = find_install_block(cx, view).or_else(|| check_local_volumes(cx, view)) {
        return out.add_wait(Some(name), reason);
    }
    let kexec = probe.os != Os::Installer;
    let again = view.is_half_installed(cx.cluster);
    let existed = view.was_provisioned() || (super::assessment::situation::is_installed(view) && !again);
    let is_new = super::assessment::situation::is_new(view, cx);
    let erases = existed || view.holds_kubernetes() || (scope != EraseScope::System && !is_new);
    let risk = if erases { Risk::Erases } else { Risk::None };
    let os = view.describe_os();
    let reason = match (existed, scope) {
        (false, _) if view.holds_kubernetes() => Purpose::EraseEndsKubernetes { os },
        (true, _) => Purpose::EraseIsNamed { os },
        (false, EraseScope::System) if again => Purpose::InstallationWasBrokenOff { os },
        (false, EraseScope::System) => Purpose::DisksAreFree { os },
        (false, EraseScope::Foreign | EraseScope::All) if is_new => Purpose::IsNew { os },
        (false, EraseScope::Foreign | EraseScope::All) => Purpose::EraseIsAllowed { os },
    };
    let effect = Effect::Install {
        machine: name.clone(),
        provisioner: machine.provisioner,
        system: wanted.path.clone(),
        version: cx.seen.wanted_version.clone(),
        scope,
        // Reuse the ID, so that the mark is still recognised if this attempt is also interrupted.
        installation: match &probe.mark {
            Some(mark) if again => mark.installation.clone(),
            _ => derive_installation_id(cx, view),
        },
        hardware: probe.hardware.clone(),
        again,
        remote: is_built_on_machine(cx.cluster.anywhere.build, machine, &cx.seen.build_platforms),
        kexec,
        needs: wanted.needs.clone().filter(|_| kexec),
    };
    out.add_step(risk, effect, reason);
}

/// Why a machine cannot be installed, regardless of what is on its disks.
fn find_installation_obstacle(
    cx: &PlanContext<'_>,
    view: &MachineView<'_>,
    machine: &Machine,
) -> Option<Reason> {
    let name = view.name.clone();
    if !machine.install {
        return Some(Reason::IsInstalledByHand { name });
    }
    let is_installer = view.probe.is_some_and(|probe| probe.os == Os::Installer);
    let by_anywhere = machine.provisioner.uses_nixos_anywhere();
    if by_anywhere && !is_installer && !cx.cluster.anywhere.has_phase(InstallPhase::Kexec) {
        return Some(Reason::NeedsInstaller { name, os: view.describe_os() });
    }
    // The images of nix8s accept the same keys for root.
    let accepts_root = is_installer && matches!(machine.provisioner, Provisioner::Iso | Provisioner::Pxe);
    if by_anywhere && machine.ssh.sudo == Sudo::Password && !accepts_root {
        return Some(Reason::SudoAsks { name });
    }
    if let Some(reason) = find_unresolved_rule(view) {
        return Some(reason);
    }
    if is_installer && let Some(reason) = check_required_disks(cx, view) {
        return Some(reason);
    }
    (!cx.is_selected(view.name)).then_some(Reason::WouldBeInstalled { name })
}

fn plan_adoption(cx: &PlanContext<'_>, view: &MachineView<'_>, out: &mut PlanBuilder<'_, '_>) {
    let name = view.name;
    if !cx.is_selected(name) {
        return out.add_wait(Some(name), Reason::WouldBeTakenOver { name: name.clone() });
    }
    if !view.was_provisioned() && is_configuration_rolled_back(cx, view) {
        let cluster = cx.cluster.name.to_string();
        return out.add_wait(Some(name), Reason::WouldGetRolledBackSystem { name: name.clone(), cluster });
    }
    let Some(probe) = view.probe else { return };
    let installation = match &view.history.provisioned {
        Some(provisioned) => provisioned.installation.clone(),
        None => derive_installation_id(cx, view),
    };
    let effect = Effect::Adopt { machine: name.clone(), installation, hardware: probe.hardware.clone() };
    out.add_step(Risk::None, effect, Purpose::IsNixOs { os: view.describe_os() });
}

/// The id of an installation: unique for every installation of every machine, without a random number.
fn derive_installation_id(cx: &PlanContext<'_>, view: &MachineView<'_>) -> String {
    let text = format!("{}/{}/{}/{}", cx.cluster.name, view.name, view.history.installs, cx.now);
    digest::short_sha256(text.as_bytes())
}
