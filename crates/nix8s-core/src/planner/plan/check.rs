//! Checks a finished plan against the rules, independently of the planner: the two share no decisions.
//!
//! The check runs on every plan, in release builds too. A violation is a bug in nix8s, and no step of such a plan runs.

mod copies;
mod destroying;
mod erasing;
mod etcd;
mod fitting;
mod many;
mod power;
mod whole;

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::Serialize;

use super::Plan;
use super::Step;
use super::rule::Rule;
use crate::model::Cluster;
use crate::model::Machine;
use crate::model::MachineName;
use crate::model::Reboot;
use crate::model::Role;
use crate::model::Version;
use crate::model::approval::Approval;
use crate::model::approval::Task;
use crate::state::effect::Effect;
use crate::state::effect::EffectKind;
use crate::state::history::MachineHistory;
use crate::state::observed::Cordon;
use crate::state::observed::EtcdMember;
use crate::state::observed::Observed;
use crate::state::observed::ObservedApi;
use crate::state::observed::ObservedNode;
use crate::state::observed::Probe;

/// A rule that a plan would break.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
pub struct Violation {
    /// The rule that would be broken.
    pub rule: Rule,
    /// The step that would break it.
    pub step: String,
    /// How it would break it.
    pub text: String,
}

/// Lists the safety rules that this plan would break. The list is empty unless nix8s has a bug.
pub fn list_violations(
    cluster: &Cluster,
    seen: &Observed,
    plan: &Plan,
    approval: &Approval,
) -> Vec<Violation> {
    let mut by_machine: BTreeMap<&MachineName, Vec<&Effect>> = BTreeMap::new();
    for step in &plan.steps {
        if let Some(machine) = step.effect.machine() {
            by_machine.entry(machine).or_default().push(&step.effect);
        }
    }
    let mut down = whole::list_disrupted_machines(&by_machine);
    down.extend(whole::list_changed_by_terraform(plan, seen));
    let nodes = seen.api.as_option().into_iter().flat_map(|api| &api.nodes);
    let mut check = Check {
        cluster,
        seen,
        approval,
        by_machine,
        down,
        control_planes: nodes.filter(|(_, node)| node.control_plane).collect(),
        etcd: whole::find_etcd_members(seen),
        failed: whole::count_failed_machines(cluster, seen),
        found: Vec::new(),
    };
    if approval.destroy {
        check.check_cluster_destruction(&plan.steps);
        return check.found;
    }
    check.check_power_steps(&plan.steps);
    if approval.task == Some(Task::Shutdown) {
        return check.found;
    }
    for step in &plan.steps {
        check.check_facts_are_known(step);
        check.check_erasure(step);
        check.check_erased_machine_has_left(step);
        check.check_hardware_fit(step);
        check.check_vm_destruction(step);
        check.check_initialisation(step);
        check.check_copy_before_drain(step);
        check.check_failed_rollout(step);
        check.check_update_order(step);
        check.check_etcd_removal(step);
        check.check_cordon_owner(step);
        check.check_deleted_claims(step);
        check.check_unmounted_claims(step);
    }
    check.check_quorum();
    check.check_max_unavailable();
    check.check_volume_copies();
    check.check_blast_radius();
    check.found
}

struct Check<'a> {
    cluster: &'a Cluster,
    seen: &'a Observed,
    approval: &'a Approval,
    by_machine: BTreeMap<&'a MachineName, Vec<&'a Effect>>,
    /// Machines whose Kubernetes services this plan stops, for a while or permanently.
    down: BTreeSet<&'a MachineName>,
    /// Facts about the whole cluster that several steps need, computed once.
    control_planes: Vec<(&'a MachineName, &'a ObservedNode)>,
    etcd: Option<&'a [EtcdMember]>,
    /// The number of machines on which the currently wanted systems failed.
    failed: u32,
    found: Vec<Violation>,
}

impl<'a> Check<'a> {
    fn report_violation(&mut self, rule: Rule, step: &str, text: String) {
        self.found.extend(rule.refuses(Some(Violation { rule, step: step.to_owned(), text })));
    }

    fn probe(&self, name: &MachineName) -> Option<&'a Probe> {
        self.seen.machines.get(name)?.probe.as_ref()
    }

    fn api(&self) -> Option<&'a ObservedApi> {
        self.seen.api.as_option()
    }

    fn node(&self, name: &MachineName) -> Option<&'a ObservedNode> {
        self.api()?.nodes.get(name)
    }

    fn has_effect(&self, name: &MachineName, kind: EffectKind) -> bool {
        self.by_machine.get(name).is_some_and(|effects| effects.iter().any(|e| e.kind() == kind))
    }

    /// Nothing is drained, erased or removed while a relevant fact is unknown (rule 1).
    fn check_facts_are_known(&mut self, step: &Step) {
        let Some(name) = step.effect.machine() else { return };
        let lost = self.seen.history.machines.get(name).is_some_and(|p| p.is_declared_lost());
        let answered = self.probe(name).is_some();
        let (machine_known, api_known) = match step.effect.kind() {
            EffectKind::Drain | EffectKind::Cordon | EffectKind::LeaveEtcd | EffectKind::DeleteNode => {
                (answered || lost, self.api().is_some())
            }
            EffectKind::Clean => {
                (answered, self.api().is_some() || !self.probe(name).is_some_and(|p| p.datastore))
            }
            EffectKind::Install | EffectKind::Switch | EffectKind::Init | EffectKind::Reboot => {
                (answered, true)
            }
            EffectKind::GenerateSecrets
            | EffectKind::PlanMachines
            | EffectKind::ApplyMachines
            | EffectKind::StartMachine
            | EffectKind::DeleteMachine
            | EffectKind::ElectFirstServer
            | EffectKind::Adopt
            | EffectKind::WriteMembership
            | EffectKind::WriteSecretFiles
            | EffectKind::Join
            | EffectKind::Build
            | EffectKind::Copy
            | EffectKind::UpgradeComponents
            | EffectKind::Confirm
            | EffectKind::CheckGates
            | EffectKind::Rollback
            | EffectKind::Uncordon
            | EffectKind::Restart
            | EffectKind::Forget
            | EffectKind::SetMetadata
            | EffectKind::FetchKubeconfig
            | EffectKind::InstallPlatform
            | EffectKind::ApplyObjects
            | EffectKind::DeleteObjects
            | EffectKind::BackUp
            | EffectKind::CheckBackup
            | EffectKind::PowerOff
            | EffectKind::BeginShutdown
            | EffectKind::EndShutdown
            | EffectKind::EnrolDisks
            | EffectKind::FormatDataDisks
            | EffectKind::Unlock
            | EffectKind::PowerOn
            | EffectKind::PowerCycle
            | EffectKind::Defragment
            | EffectKind::WatchWorkloads
            | EffectKind::UnwatchWorkloads
            | EffectKind::ReleaseAddress
            | EffectKind::CheckPower
            | EffectKind::ReturnToService
            | EffectKind::Pause
            | EffectKind::Replicate
            | EffectKind::ShareSecretsKey
            | EffectKind::EncryptSecrets
            | EffectKind::Procedure
            | EffectKind::RunScript => (true, true),
        };
        if !machine_known {
            self.report_violation(Rule::UnknownIsNotAbsent, &step.id, format!("{name} did not answer"));
        }
        if !api_known {
            self.report_violation(
                Rule::UnknownIsNotAbsent,
                &step.id,
                "the API server did not answer".to_owned(),
            );
        }
    }

    /// A cluster is initialised once, by the elected first server (rule 3).
    fn check_initialisation(&mut self, step: &Step) {
        let Effect::Init { machine } = &step.effect else { return };
        if self.seen.history.first_server.as_ref() != Some(machine) {
            self.report_violation(
                Rule::InitialisedOnce,
                &step.id,
                format!("{machine} is not the elected first server"),
            );
        }
        if self.api().is_some() {
            self.report_violation(
                Rule::InitialisedOnce,
                &step.id,
                "the cluster's API server answers".to_owned(),
            );
        }
        let joined = self
            .seen
            .history
            .machines
            .iter()
            .filter(|(_, p)| p.joined.as_ref().is_some_and(|j| j.role == Role::ControlPlane));
        let names: BTreeSet<&MachineName> =
            self.cluster.control_planes().map(|m| &m.name).chain(joined.map(|(name, _)| name)).collect();
        for name in names {
            match self.probe(name) {
                None => {
                    self.report_violation(
                        Rule::InitialisedOnce,
                        &step.id,
                        format!("{name} was not observed"),
                    );
                }
                Some(probe) if probe.datastore => {
                    self.report_violation(
                        Rule::InitialisedOnce,
                        &step.id,
                        format!("{name} holds a datastore"),
                    );
                }
                Some(_) => {}
            }
        }
        let was_installed =
            self.seen.history.machines.get(machine).is_some_and(|history| history.installs > 0);
        if self.seen.history.initialized.is_none() && was_installed {
            self.check_no_running_members(step, machine);
        }
    }

    /// If another machine of this cluster already runs Kubernetes, the cluster exists and must not be initialised (rule 3).
    fn check_no_running_members(&mut self, step: &Step, first: &MachineName) {
        for (name, seen) in self.seen.machines.iter().filter(|(name, _)| *name != first) {
            let Some(probe) = &seen.probe else { continue };
            let is_managed =
                probe.mark.as_ref().is_some_and(|mark| mark.cluster == self.cluster.name.as_str());
            if is_managed && probe.kubelet {
                let text = format!("{name} runs Kubernetes as a machine of this cluster");
                self.report_violation(Rule::InitialisedOnce, &step.id, text);
            }
        }
    }

    /// The new system is copied to a machine before the machine is drained (rule 6).
    fn check_copy_before_drain(&mut self, step: &Step) {
        let Effect::Switch { machine, system, .. } = &step.effect else { return };
        let drained =
            self.has_effect(machine, EffectKind::Cordon) || self.has_effect(machine, EffectKind::Drain);
        let there = self.probe(machine).is_some_and(|p| p.copied.contains(system));
        if drained && !there {
            self.report_violation(
                Rule::CopyBeforeDrain,
                &step.id,
                format!("the new system is not on {machine} yet"),
            );
        }
    }

    /// A rollout stops after failures (rule 7), and a system that failed is not activated again (rule 16).
    fn check_failed_rollout(&mut self, step: &Step) {
        let Effect::Switch { machine, system, .. } = &step.effect else { return };
        let history = self.seen.history.machines.get(machine);
        if history.is_some_and(|p| p.bad.contains_key(system)) {
            self.report_violation(
                Rule::FailedSystems,
                &step.id,
                format!("{system} failed on {machine} before"),
            );
        }
        if self.failed > self.cluster.upgrade.failure_budget && self.node(machine).is_some() {
            self.report_violation(
                Rule::RollHalts,
                &step.id,
                format!("{machine} would be updated after other machines failed"),
            );
        }
    }

    /// Control planes and workers change in the right order (rule 8).
    fn check_update_order(&mut self, step: &Step) {
        if let Effect::Init { machine } | Effect::Join { machine, .. } = &step.effect
            && self.probe(machine).is_some_and(|p| p.pending)
        {
            let text = format!("{machine} is rolling back to a system with an unknown Kubernetes version");
            self.report_violation(Rule::Order, &step.id, text);
        }
        let (machine, wanted) = match &step.effect {
            Effect::Switch { machine, system, .. } => (machine, self.find_system_version(machine, system)),
            Effect::Join { machine, role: Role::Worker, .. } => {
                (machine, self.probe(machine).and_then(|p| p.running.as_ref()?.version.as_ref()))
            }
            _ => return,
        };
        let Some(node) = self.node(machine) else {
            // A machine outside the cluster may run any version; the version matters when it joins.
            if step.effect.kind() == EffectKind::Join {
                self.check_version_skew(step, machine, wanted);
            }
            return;
        };
        let Some(wanted) = wanted else { return };
        if wanted.minor > node.version.minor + 1 {
            self.report_violation(
                Rule::Order,
                &step.id,
                format!("{} to {wanted} skips a minor release", node.version),
            );
        }
        if !node.control_plane {
            self.check_version_skew(step, machine, Some(wanted));
        } else if *wanted == node.version && self.runs_version(machine, wanted) {
            self.check_workers_first(step, machine);
        }
    }

    fn runs_version(&self, machine: &MachineName, version: &Version) -> bool {
        let running = self.probe(machine).and_then(|p| p.running.as_ref()?.version.as_ref());
        running == Some(version)
    }

    fn find_system_version(
        &self,
        machine: &MachineName,
        path: &crate::model::StorePath,
    ) -> Option<&'a Version> {
        let system = self.seen.wanted.as_option()?.get(machine)?;
        if system.path == *path { system.version.as_ref() } else { None }
    }

    fn check_version_skew(&mut self, step: &Step, machine: &MachineName, wanted: Option<&Version>) {
        let rises = self.node(machine).is_none_or(|n| wanted.is_some_and(|w| *w > n.version));
        let mut control_planes = self.control_planes.iter();
        let back = control_planes.find(|(name, _)| self.has_effect(name, EffectKind::Rollback));
        if let Some((who, _)) = back.filter(|_| rises) {
            let text = format!("{machine} may be newer than {who}, which rolls back in the same plan");
            self.report_violation(Rule::Order, &step.id, text);
        }
        let runs = |name| self.probe(name).and_then(|p| p.running.as_ref()?.version.as_ref());
        let versions = self.control_planes.iter().flat_map(|(name, n)| [Some(&n.version), runs(name)]);
        let Some(lowest) = versions.flatten().min() else { return };
        if wanted.is_some_and(|w| w > lowest) {
            self.report_violation(
                Rule::Order,
                &step.id,
                format!("{machine} would be newer than a control plane ({lowest})"),
            );
        }
    }

    /// If the Kubernetes version stays the same, a control plane is updated only after all workers that can be updated.
    fn check_workers_first(&mut self, step: &Step, machine: &MachineName) {
        if self.cluster.upgrade.control_planes_first
            || self.node(machine).is_some_and(|n| n.cordon == Cordon::Managed)
        {
            return;
        }
        let Some(wanted) = self.seen.wanted.as_option() else { return };
        let is_fetched_by_workers = |(name, _): &(&MachineName, _)| {
            let running = self.probe(name).and_then(|probe| probe.running.as_ref());
            running
                .zip(wanted.get(*name))
                .is_some_and(|(running, wanted)| running.changes_settings_of_workers(wanted))
        };
        if self.control_planes.iter().any(is_fetched_by_workers) {
            return;
        }
        let earlier = self.cluster.machines.values().find(|m| {
            let differs = |p: &Probe| {
                let running = p.running.as_ref();
                wanted
                    .get(&m.name)
                    .is_some_and(|w| running.is_some_and(|r| r.path != w.path && r.version == w.version))
            };
            let named = self.approval.nodes.as_ref().is_none_or(|nodes| nodes.contains(&m.name));
            let history = self.seen.history.machines.get(&m.name);
            let script_failed = |p: &MachineHistory| p.scripts.values().any(|script| script.failed.is_some());
            let failed = |p: &MachineHistory| !p.bad.is_empty() || !p.failures.is_empty() || script_failed(p);
            let held = |p: &MachineHistory| {
                p.held.as_ref().is_some_and(|held| wanted.get(&m.name).is_some_and(|w| w.path == held.system))
            };
            let given_up = history.is_some_and(|p| p.is_leaving() || p.removed || failed(p) || held(p));
            // The new system needs a reboot, which is not allowed.
            let starts_later = self.cluster.upgrade.reboot == Reboot::Never
                && self.probe(&m.name).is_some_and(|p| {
                    p.boots
                        .as_ref()
                        .is_some_and(|boots| wanted.get(&m.name).is_some_and(|w| w.path == *boots))
                });
            let keeps_system = self.probe(&m.name).zip(wanted.get(&m.name)).is_some_and(|(probe, wanted)| {
                let known = self.seen.history.machines.get(&m.name).and_then(|it| it.provisioned.as_ref());
                probe.find_layout_change(wanted, &m.disks).is_some()
                    || probe.survey_disks(wanted, m, known.map_or(&[], |it| &it.disks)).holds_update
            });
            m.role == Role::Worker
                && !m.skip
                && self.stays_installed(m)
                && !keeps_system
                && named
                && !given_up
                && !starts_later
                && self.node(&m.name).is_some_and(|n| n.ready && !n.control_plane && !n.is_paused())
                && self.probe(&m.name).is_some_and(differs)
        });
        if let Some(worker) = earlier {
            self.report_violation(Rule::Order, &step.id, format!("{machine} comes before {}", worker.name));
        }
    }

    /// Whether the machine that answers is the machine that nix8s installed, and is not about to be erased. No other machine is updated.
    fn stays_installed(&self, machine: &Machine) -> bool {
        let Some(probe) = self.probe(&machine.name) else { return false };
        let history = self.seen.history.machines.get(&machine.name);
        let uuid = history.and_then(|known| known.provisioned.as_ref()?.uuid.as_ref());
        self.has_mark(&machine.name)
            && (probe.kubelet || probe.distribution_state)
            && history.is_none_or(|known| known.find_requested_erasure().is_none())
            && uuid.is_none_or(|uuid| *uuid == probe.hardware.uuid)
            && machine.mac.is_none_or(|mac| probe.hardware.macs.contains(&mac))
    }

    /// Only nodes that nix8s cordoned are uncordoned (rule 14).
    fn check_cordon_owner(&mut self, step: &Step) {
        let Effect::Uncordon { machine } = &step.effect else { return };
        if self.node(machine).is_some_and(|n| n.cordon == Cordon::Foreign) {
            self.report_violation(
                Rule::CordonOwner,
                &step.id,
                format!("{machine} was cordoned by another user"),
            );
        }
    }
}
