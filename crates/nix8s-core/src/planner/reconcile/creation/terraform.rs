//! Terraform creates machines. It may destroy a machine only if the user has named that machine.

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use jiff::SignedDuration;

use super::super::assessment::context::PlanContext;
use super::super::assessment::restarts;
use super::super::assessment::situation::Situation;
use super::super::assessment::view::MachineView;
use super::super::builder::PlanBuilder;
use super::super::secrets;
use super::is_member;
use crate::model::List;
use crate::model::MachineName;
use crate::model::Provisioner;
use crate::model::Role;
use crate::model::Terraform;
use crate::model::VmSettings;
use crate::model::approval::Risk;
use crate::model::created::ResourceAction;
use crate::model::created::ResourceChange;
use crate::model::created::TerraformPlan;
use crate::planner::plan::Purpose;
use crate::planner::plan::Reason;
use crate::planner::plan::rule::Rule;
use crate::planner::reconcile::assessment::unattended::check_maintenance_window;
use crate::state::effect::Effect;
use crate::state::observed::NodeState;
use crate::value::digest;

/// A machine that has been silent for longer than any restart takes may have been destroyed by another program.
const SILENCE_BEFORE_REPLAN: SignedDuration = SignedDuration::from_mins(10);

/// How long a refusal holds before Terraform is asked again.
const REFUSAL_RETRY_DELAY: SignedDuration = SignedDuration::from_mins(1);

/// Plans runs of `terraform plan` and `terraform apply`.
pub fn plan(cx: &PlanContext<'_>, out: &mut PlanBuilder<'_, '_>) {
    let Some(terraform) = &cx.cluster.terraform else { return };
    let wanted = collect_wanted_machines(cx, out);
    let created = &cx.seen.created;
    let is_recorded = created.machines.values().any(|machine| machine.api.is_none());
    if wanted.is_empty() && !is_recorded && created.ordered.is_empty() {
        return;
    }
    let digest = digest_inputs(terraform, &wanted);
    if let Some(plan) = created.planned.as_ref().filter(|plan| plan.digest == digest) {
        let is_refused = !plan_apply(cx, terraform, plan, out);
        // The user may have restored the Terraform state, or reverted a change to the files.
        if is_refused && created.asked.is_some_and(|asked| cx.now > asked + REFUSAL_RETRY_DELAY) {
            out.add_step(Risk::None, Effect::PlanMachines { digest, machines: wanted }, Purpose::WasRefused);
        }
        return;
    }
    let gone = find_silent_machine(cx);
    if (created.applied.as_ref() != Some(&digest) || gone.is_some()) && !secrets::list_missing(cx).is_empty()
    {
        return out.add_wait(None, Reason::CreationLacksSecrets);
    }
    if created.applied.as_ref() != Some(&digest) {
        out.add_step(
            Risk::None,
            Effect::PlanMachines { digest, machines: wanted },
            Purpose::MachinesHaveChanged,
        );
        return;
    }
    if let Some(name) = gone {
        let why = Purpose::MayBeGone { name: name.clone() };
        out.add_step(Risk::None, Effect::PlanMachines { digest, machines: wanted }, why);
        return;
    }
    let lacks = |name: &&MachineName| {
        let is_placed = cx.cluster.machines.get(*name).is_some_and(|machine| machine.ssh.host.is_some());
        !is_placed && created.machines.get(*name).is_none_or(|machine| machine.ip.is_none())
    };
    for name in wanted.keys().filter(lacks) {
        out.add_wait(Some(name), Reason::TerraformSaysNoAddress { name: name.clone() });
    }
}

/// The machines that Terraform should manage: the configured machines, and removed machines that the user has not named with
/// `--erase`.
fn collect_wanted_machines(
    cx: &PlanContext<'_>,
    out: &mut PlanBuilder<'_, '_>,
) -> BTreeMap<MachineName, VmSettings> {
    let mut wanted = BTreeMap::new();
    let created = &cx.seen.created.machines;
    let is_away = |name: &MachineName| cx.seen.history.is_removed(name) && !is_member(cx, name);
    for machine in cx.cluster.machines.values().filter(|m| m.provisioner == Provisioner::Terraform) {
        let is_there = created.contains_key(&machine.name);
        let is_left_out = machine.skip || is_away(&machine.name);
        if let Some(vm) = machine.vm.as_deref().filter(|_| is_there || !is_left_out) {
            wanted.insert(machine.name.clone(), vm.settings.clone());
        }
    }
    let is_others = |name: &MachineName| {
        cx.cluster.machines.get(name).is_some_and(|machine| machine.provisioner != Provisioner::Terraform)
    };
    // Only Lima machines have an API port on this computer.
    for (name, machine) in created.iter().filter(|(name, m)| m.api.is_none() && !is_others(name)) {
        let is_configured = cx.cluster.machines.contains_key(name) && !is_away(name);
        if is_configured || is_member(cx, name) {
            wanted.entry(name.clone()).or_insert_with(|| machine.settings.clone());
        } else if cx.approval.erase.contains_key(name) {
            wanted.remove(name);
        } else {
            wanted.entry(name.clone()).or_insert_with(|| machine.settings.clone());
            out.add_wait(Some(name), Reason::VirtualMachineIsLeft { name: name.clone() });
        }
    }
    wanted
}

/// A digest of the machines, their settings, and the files that describe them to Terraform.
fn digest_inputs(terraform: &Terraform, wanted: &BTreeMap<MachineName, VmSettings>) -> String {
    digest::short_sha256(serde_json::to_string(&(terraform, wanted)).expect("plain data").as_bytes())
}

/// A machine that has not answered since Terraform was last asked.
fn find_silent_machine<'c>(cx: &'c PlanContext<'_>) -> Option<&'c MachineName> {
    let asked = cx.seen.created.asked;
    let is_gone = |name: &&MachineName| {
        let since = cx.seen.history.machines.get(*name).and_then(|history| history.silent_since);
        since.is_some_and(|since| {
            cx.now > since + SILENCE_BEFORE_REPLAN && asked.is_none_or(|asked| asked < since)
        })
    };
    cx.seen.created.machines.keys().find(is_gone)
}

/// Plans `terraform apply`. Returns `false` if Terraform's plan is refused, for example because it destroys a machine that the
/// user has not named.
fn plan_apply(
    cx: &PlanContext<'_>,
    terraform: &Terraform,
    plan: &TerraformPlan,
    out: &mut PlanBuilder<'_, '_>,
) -> bool {
    let refused: Vec<(Option<&MachineName>, Reason)> =
        plan.changes.iter().filter_map(|change| check_change(cx, terraform, change)).collect();
    if !refused.is_empty() {
        refused.into_iter().for_each(|(machine, reason)| out.add_wait(machine, reason));
        return false;
    }
    let changed = |is: fn(ResourceAction) -> bool| -> BTreeSet<&MachineName> {
        plan.changes
            .iter()
            .filter(|change| is(change.does))
            .filter_map(|change| change.machine.as_ref())
            .collect()
    };
    let unnamed = changed(|_| true).into_iter().find(|name| !cx.is_selected(name));
    if let Some(name) = unnamed {
        out.add_note(name, Reason::HasSomethingToDo { name: name.clone() });
        return true;
    }
    let updated: Vec<&MachineName> = changed(|does| does == ResourceAction::Update)
        .into_iter()
        .filter(|name| is_member(cx, name))
        .collect();
    if let Some(reason) = find_restart_obstacle(cx, &updated) {
        out.add_wait(None, reason);
        return true;
    }
    if let Some(refusal) = updated.iter().find_map(|name| check_maintenance_window(cx, cx.find_view(name)?)) {
        out.add_refusal(None, refusal);
        return true;
    }
    let erases = changed(ResourceAction::destroys).into_iter().any(|name| !is_blank(cx, name));
    let risk = match (!erases, updated.is_empty()) {
        (false, _) => Risk::Erases,
        (true, false) => Risk::Interrupts,
        (true, true) => Risk::None,
    };
    if !cx.approval.allows(risk) {
        let names = List::new(updated.iter().copied().chain(changed(ResourceAction::destroys)));
        out.add_wait(None, Reason::TerraformNeedsApproval { names });
        return true;
    }
    let is_new = |change: &&ResourceChange| {
        change.does.destroys() || change.machine.as_ref().is_some_and(|name| !plan.known.contains(name))
    };
    let effect = Effect::ApplyMachines {
        digest: plan.digest.clone(),
        new: plan.changes.iter().filter(is_new).filter_map(|change| change.machine.clone()).collect(),
        changes: plan.changes.clone(),
    };
    out.add_step(risk, effect, Purpose::TerraformSaysSo);
    true
}

/// Why these members cannot be changed now: Terraform may restart all of them at once.
fn find_restart_obstacle(cx: &PlanContext<'_>, updated: &[&MachineName]) -> Option<Reason> {
    let first = updated.first()?;
    if let Some(other) = cx.disruptions.granted.keys().next() {
        return Some(Reason::TerraformComesLater { other: (*other).clone() });
    }
    let views = || updated.iter().filter_map(|name| cx.find_view(name));
    let is_server = |view: &&MachineView<'_>| view.current_role() == Some(Role::ControlPlane);
    let servers: Vec<&MachineView<'_>> = views().filter(is_server).collect();
    if Rule::EtcdQuorum.forbids(servers.len() > 1) {
        return Some(Reason::TerraformChangesSeveral {
            names: List::new(servers.iter().map(|view| view.name)),
        });
    }
    if let Some(server) = servers.first() {
        let is_ill =
            |view: &&MachineView<'_>| view.situation == Situation::NotReady && view.name != server.name;
        if let Some(other) = cx.views.values().filter(is_server).find(is_ill) {
            return Some(Reason::OneControlPlane { name: server.name.clone(), other: other.name.clone() });
        }
        if let Some(other) = cx.find_returning_control_plane().filter(|other| other.name != server.name) {
            return Some(Reason::OtherComesBack { name: server.name.clone(), other: other.name.clone() });
        }
        if let Some(reason) = restarts::check_etcd_quorum(cx, server) {
            return Some(reason);
        }
    }
    if let Some(worker) = views().find(|view| !is_server(view) && view.node == NodeState::Unknown) {
        return Some(Reason::MembershipIsUnknown { name: worker.name.clone() });
    }
    let max = cx.cluster.upgrade.max_unavailable_workers();
    let workers = List::new(views().filter(|view| !is_server(view)).map(|view| view.name));
    let is_down = |view: &&MachineView<'_>| {
        view.current_role() == Some(Role::Worker) && view.is_down() && !updated.contains(&view.name)
    };
    let down = cx.views.values().filter(is_down).count();
    let changed = updated.len() - servers.len();
    if Rule::MaxUnavailable.forbids(changed > 0 && down + changed > max as usize) {
        return Some(Reason::TerraformChangesWorkers { names: workers, max });
    }
    let affected: BTreeSet<&MachineName> = updated.iter().copied().chain(&cx.seen.history.affected).collect();
    let (count, max) = (affected.len() as u32, cx.approval.affected_max(cx.cluster));
    let is_new = !cx.seen.history.affected.contains(*first);
    Rule::BlastRadius.forbids(is_new && count > max).then_some(Reason::TooManyAreAffected { count, max })
}

/// Whether nix8s created the machine and never installed it, so that it holds no data.
fn is_blank(cx: &PlanContext<'_>, name: &MachineName) -> bool {
    let was_installed = cx.find_view(name).is_some_and(|view| view.was_provisioned());
    cx.seen.created.is_managed(name) && !was_installed && !is_member(cx, name)
}

/// Returns why a change in Terraform's plan is refused, and the machine that the change affects.
fn check_change<'p>(
    cx: &PlanContext<'_>,
    terraform: &Terraform,
    change: &'p ResourceChange,
) -> Option<(Option<&'p MachineName>, Reason)> {
    let ResourceChange { address, machine, does, tainted } = change;
    let address = address.clone();
    let Some(name) = machine else {
        let directory = cx.seen.created.planned.as_ref().map_or(".", |plan| &plan.dir).to_owned();
        let program = terraform.program.as_str();
        let is_lost = Rule::NeverErasedTwice.forbids(does.destroys());
        return is_lost.then_some((None, Reason::TerraformDestroysOther { address, program, directory }));
    };
    let is_named = cx.approval.erase.contains_key(name);
    let of = |reason| Some((Some(name), reason));
    if does.destroys() {
        if Rule::NeverErasedTwice.forbids(is_member(cx, name)) {
            return of(Reason::TerraformDestroysMember { name: name.clone(), address });
        }
        let is_retry = *tainted && is_blank(cx, name);
        let is_refused = Rule::NeverErasedTwice.forbids(!is_named && !is_retry);
        return is_refused.then(|| (Some(name), Reason::TerraformDestroys { name: name.clone(), address }));
    }
    // If Terraform's state already has a resource of the machine, this change only adds another resource, such as a disk.
    let is_known = cx.seen.created.planned.as_ref().is_some_and(|plan| plan.known.contains(name));
    let exists = cx.find_view(name).is_some_and(|view| match view.was_provisioned() {
        true => view.probe.is_some(),
        // The machine may still be booting.
        false => cx.seen.created.machines.get(name).is_some_and(|machine| machine.is_managed),
    });
    if exists && !is_known && !is_named {
        return of(Reason::TerraformLostState { name: name.clone() });
    }
    // Without the API server, nothing proves that the cluster works without this member. If the whole cluster is merely
    // unreachable, new machines would initialise a second cluster without the data.
    let may_be_there = cx.api.is_none() && is_member(cx, name);
    if Rule::InitialisedOnce.forbids(may_be_there && !is_known && !is_named) {
        return of(Reason::TerraformLostMember { name: name.clone() });
    }
    None
}
