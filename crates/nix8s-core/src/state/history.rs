//! The history of a cluster: a fold over the event log.

mod contact;
mod effect;
mod flags;
mod machine;
mod objects;
mod power;
mod request;
mod script;
mod shared;

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::sync::Arc;

use jiff::Timestamp;
use serde::Deserialize;
use serde::Serialize;

use crate::model::Cluster;
use crate::model::MachineName;
use crate::model::Role;
use crate::model::Transition;
use crate::model::approval::Approval;
use crate::model::created::ResourceAction;
use crate::model::created::ResourceChange;
use crate::model::hardware::Hardware;
use crate::state::effect::Effect;
use crate::state::effect::EffectKind;
use crate::state::event::Event;
use crate::state::event::Migrated;
use crate::state::event::What;
use crate::state::hold::Hold;
use crate::state::request::RemovalMode;
use crate::state::request::Request;
use crate::state::request::RequestKind;
use crate::state::request::RequestState;
use crate::state::request::VoidReason;
use crate::state::request::Work;

pub use contact::Contact;
pub use machine::*;
pub use objects::*;
pub use script::*;
pub use shared::Fact;

/// The facts that the planner derives from the event log.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct History {
    /// The control plane that was elected last to initialise the cluster.
    pub first_server: Option<MachineName>,
    /// When the cluster was initialised, or when its initialisation was started.
    pub initialized: Option<Timestamp>,
    /// Whether the cluster has worked or has backups. Such a cluster is never initialised again until the user destroys it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_had_data: bool,
    /// The history of each machine.
    pub machines: BTreeMap<MachineName, MachineHistory>,
    /// Failures of steps that concern the cluster as a whole.
    pub failures: BTreeMap<EffectKind, Failures>,
    /// When a machine last finished its update in a rollout. `upgrade.pause` is measured from this time.
    pub last_roll_step: Option<Timestamp>,
    /// Since when the API server of an existing cluster has not answered.
    pub api_silent_since: Option<Timestamp>,
    /// Machines that this run has interrupted or removed (rule 17).
    pub affected: BTreeSet<MachineName>,
    /// Whether a run has started, and no run has converged since.
    #[serde(default)]
    pub is_under_way: bool,
    /// Whether the current run has made a backup.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_backed_up: bool,
    /// Machines whose installation this run has started: an approval to erase is valid only once.
    pub installed: BTreeSet<MachineName>,
    /// The latest closed requests of each machine, which keep outdated copies from opening them again.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub closed_requests: BTreeMap<MachineName, Vec<Request>>,
    /// The void requests that no run on this computer has reported yet.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unreported_requests: Vec<Request>,
    /// Whether the current run is a rollback or a restore, whose switches are not those that `node rebuild` has asked for.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_returning_to_earlier_systems: bool,
    /// The number of machines from which `nix8s destroy` has removed Kubernetes so far; `None` if no destruction is in progress.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub destroyed: Option<u32>,
    /// The earlier systems that `nix8s rollback` has selected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hold: Option<Arc<Hold>>,
    /// Whether `nix8s shutdown` has begun, and `nix8s start` has not been run since.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_shut_down: bool,
    /// When `nix8s start` ended the last shutdown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub started_at: Option<Timestamp>,
    /// The number of runs: scripts that run in every run use it as their key.
    #[serde(default)]
    pub runs: u32,
    /// The number of rounds of changes. A round lasts from a run that found something to do until a run that converged.
    #[serde(default)]
    pub undertakings: u32,
    /// The history of the cluster's scripts, by name.
    #[serde(default)]
    pub scripts: BTreeMap<String, ScriptHistory>,
    /// Object sets that were applied, and the last failure of each, if it failed.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub objects: BTreeMap<String, Option<SetFailed>>,
    /// The configured hooks, each with the time at which it was first seen.
    #[serde(default)]
    pub hooks: BTreeMap<String, Timestamp>,
    /// When each transition last happened to any machine.
    #[serde(default)]
    pub transitions: BTreeMap<Transition, Timestamp>,
    /// How often a step failed that had not failed before.
    #[serde(default)]
    pub errors: Option<Occurrences>,
}

impl History {
    /// Reads the history from events.
    pub fn from_events<'a>(events: impl IntoIterator<Item = &'a Event>) -> Self {
        let mut history = Self::default();
        for event in events {
            history.apply(event);
        }
        history
    }

    /// Whether the user removed a machine. A removed machine stays out of the cluster until `node undelete`.
    pub fn is_removed(&self, name: &MachineName) -> bool {
        self.machines.get(name).is_some_and(|history| history.removed)
    }

    /// Whether interrupting a machine counts towards the limit on affected machines (rule 17).
    pub fn counts_as_affected(&self, cluster: &Cluster, approval: &Approval, name: &MachineName) -> bool {
        let is_member = |it: &MachineHistory| it.joined.is_some() && !it.is_leaving() && !it.removed;
        let stays = cluster.machines.get(name).is_some_and(|machine| {
            machine.role == Role::None || self.machines.get(name).is_some_and(is_member)
        });
        approval.limits_updates(cluster) || !stays || approval.erase.contains_key(name)
    }

    /// Whether the etcd on a machine, if there is one, belongs to the past and says nothing about the cluster.
    pub fn has_former_etcd(&self, name: &MachineName) -> bool {
        self.machines
            .get(name)
            .is_some_and(|history| history.left_behind || (history.removed && history.joined.is_none()))
    }

    /// The mutable history of a machine, which is created if it does not exist.
    pub fn machine_mut(&mut self, name: &MachineName) -> &mut MachineHistory {
        self.machines.entry(name.clone()).or_default()
    }

    fn record_start(&mut self, effect: &Effect, at: Timestamp) {
        self.apply_step_start(effect, at);
        self.record_objects_start(effect);
    }

    /// Updates the history as if a step had started and succeeded, without needing the step's events.
    pub(crate) fn assume_success(&mut self, effect: &Effect, at: Timestamp) {
        self.record_start(effect, at);
        self.apply_step_success(effect, at);
        self.record_objects_success(effect);
        self.record_script_success(effect, None, at);
    }

    /// Updates the history with one event.
    pub fn apply(&mut self, event: &Event) {
        let at = event.at;
        match &event.what {
            What::RunStarted { command } => {
                let destroyed = self.destroyed.filter(|machines| *machines > 0);
                self.destroyed = destroyed.or((command == "destroy").then_some(0));
                // If `nix8s run` is restarted before the cluster has converged, the affected machines still count: a restart must
                // not approve more machines (rule 17).
                if !(self.is_under_way && command == "run") {
                    self.affected.clear();
                    self.runs += 1;
                }
                self.undertakings += u32::from(!self.is_under_way);
                self.installed.clear();
                self.is_returning_to_earlier_systems = matches!(command.as_str(), "rollback" | "restore");
                self.is_under_way = true;
                self.has_backed_up = false;
                if command == "start" {
                    self.retry_power_on();
                }
                self.retry_secrets();
            }
            What::RunEnded { outcome } => {
                self.is_under_way = outcome != "converged";
                self.is_returning_to_earlier_systems = false;
                // Earlier releases recorded no reports, and their old requests are no news.
                self.unreported_requests.retain(|request| request.number > 0 || self.is_under_way);
                self.has_backed_up = false;
                // An `apply` may also end a destruction, by repairing the cluster.
                if self.destroyed.is_some() && !self.is_under_way && self.members().is_empty() {
                    self.has_had_data = false;
                }
                self.destroyed = self.destroyed.filter(|_| self.is_under_way);
                self.retry_secrets();
            }
            What::Started { effect } => self.record_start(effect, at),
            What::Done { effect, note, .. } => {
                self.apply_step_success(effect, at);
                self.record_objects_success(effect);
                self.record_script_success(effect, note.as_deref(), at);
            }
            What::Failed { effect, failure } => self.record_failure(effect, failure, at),
            What::Recognised { machine, installation, uuid } => {
                self.record_installation(machine, installation, at);
                let history = self.machine_mut(machine);
                history.provisioned = Some(Provisioned {
                    installation: installation.clone(),
                    uuid: Some(uuid.clone()),
                    disks: Vec::new(),
                    at,
                });
                // The machine is installed, so earlier failures no longer matter.
                history.failures.remove(&EffectKind::Install);
                self.review_requests(machine);
            }
            What::Imported { facts } => self.import_facts(facts, event),
            What::BackupFound { .. } => self.has_had_data = true,
            What::Joined { machine, uid, role } => {
                self.has_had_data = true;
                // If the result of the machine's join or init step was lost, record the transition now, exactly once.
                let began = self.first_server.as_ref() == Some(machine) && self.initialized.is_some();
                let history = self.machine_mut(machine);
                if history.joining || (began && history.count_transitions(Transition::Join) == 0) {
                    self.record_transition(machine, Transition::Join, at);
                }
                let history = self.machine_mut(machine);
                history.joined = Some(Joined { role: *role, uid: Some(uid.clone()), at });
                history.joining = false;
            }
            What::ClusterFound => {
                self.initialized.get_or_insert(at);
            }
            What::ApiLost => {
                self.api_silent_since.get_or_insert(at);
            }
            What::ApiBack => self.api_silent_since = None,
            What::LostSight { machine } => self.machine_mut(machine).silent_since = Some(at),
            What::Sighted { machine } => self.record_answer(machine),
            What::Reboot { machine, batch: Some(batch) } => {
                self.open_request(machine, Work::Reboot { batch: batch.clone() }, event);
            }
            What::Reboot { machine, batch: None } => {
                self.close_requests(machine, RequestKind::Reboot, RequestState::Cancelled);
                self.machine_mut(machine).failures.remove(&EffectKind::Reboot);
            }
            What::HoldBegan { hold } => self.hold = Some(Arc::clone(hold)),
            What::HoldEnded => self.hold = None,
            What::NotReady { machine } => self.machine_mut(machine).not_ready_since = Some(at),
            What::Ready { machine } => {
                let history = self.machine_mut(machine);
                history.not_ready_since = None;
                history.restarts = None;
            }
            What::MarkedDelete { machine, lost, replace } => {
                self.open_request(
                    machine,
                    Work::Remove { mode: RemovalMode::from_flags(*lost, *replace) },
                    event,
                );
            }
            What::LeftBehind { machine } => self.machine_mut(machine).left_behind = true,
            What::HardwareRecorded { machine, installation, uuid, disks } => {
                let known = self.machines.get_mut(machine).and_then(|it| it.provisioned.as_mut());
                if let Some(known) = known.filter(|known| known.installation == *installation) {
                    (known.uuid, known.disks) = (Some(uuid.clone()), disks.clone());
                }
            }
            What::TakenBack { machine } => self.machine_mut(machine).left_behind = false,
            What::Undeleted { machine } => {
                self.close_requests(machine, RequestKind::Remove, RequestState::Cancelled);
                self.machine_mut(machine).removed = false;
            }
            What::Retry { machine } => {
                let history = self.machine_mut(machine);
                history.failures.clear();
                history.bad.clear();
                history.power_attempt = None;
                history.renewed = None;
                history.held = None;
                // Steps for the cluster as a whole are retried with any of its machines.
                self.failures.clear();
                self.objects.values_mut().for_each(|failed| *failed = None);
                self.retry_scripts(machine);
            }
            // These events are only for display: no plan depends on them.
            What::Held { .. } | What::WaitBegan { .. } | What::WaitEnded { .. } => {}
            What::HooksKnown { names } => self.record_hooks(names, at),
            What::Rebuild { machine, action } => {
                self.open_request(machine, Work::Rebuild { action: *action }, event);
            }
            What::Paused { machine } => self.open_request(machine, Work::Pause, event),
            What::Renew { machine } => self.open_request(machine, Work::Renew, event),
            What::Reinstall { machine, scope: Some(scope) } => {
                self.open_request(machine, Work::Reinstall { scope: *scope }, event);
            }
            What::Reinstall { machine, scope: None } => {
                self.close_requests(machine, RequestKind::Reinstall, RequestState::Cancelled);
            }
            What::RequestCancelled { machine, kind } => {
                self.close_requests(machine, *kind, RequestState::Cancelled);
            }
            What::RequestVoid { machine, id, reason, .. } => {
                self.close_where(machine, |request| {
                    (request.id == *id).then_some(RequestState::Void(*reason))
                });
                self.unreported_requests.retain(|request| request.id != *id);
            }
            What::Migrated { from: _, initialized, first_server, machines } => {
                if *initialized {
                    self.initialized.get_or_insert(at);
                }
                if self.first_server.is_none() {
                    self.first_server.clone_from(first_server);
                }
                for (name, migrated) in machines {
                    self.record_migrated_machine(name, migrated, at);
                    if migrated.delete && !self.machine_mut(name).is_leaving() {
                        self.open_request(name, Work::Remove { mode: RemovalMode::InOrder }, event);
                    }
                }
            }
        }
    }

    /// Whether any machine that nix8s has installed or adopted is a member, and therefore uses the cluster's secrets.
    pub fn has_members_with_secrets(&self) -> bool {
        let is_managed =
            |history: &MachineHistory| history.provisioned.as_ref().is_some_and(|it| it.uuid.is_some());
        self.machines
            .values()
            .any(|history| is_managed(history) && history.joined.is_some() && !history.is_declared_lost())
    }

    /// Records a machine that cozystack-bootstrap installed. The machine's identity mark and hardware will be observed later.
    fn record_migrated_machine(&mut self, name: &MachineName, migrated: &Migrated, at: Timestamp) {
        let history = self.machine_mut(name);
        history.installs = history.installs.max(1);
        let installation = format!("migrated-{name}");
        history.provisioned.get_or_insert(Provisioned { installation, uuid: None, disks: Vec::new(), at });
        if let (None, Some(role)) = (&history.joined, migrated.joined) {
            history.joined = Some(Joined { role, uid: None, at });
        }
    }

    /// Forgets failures to generate secrets. Secrets are generated locally within moments, so each new run tries again, and either
    /// succeeds or reports the cause again.
    fn retry_secrets(&mut self) {
        self.failures.remove(&EffectKind::GenerateSecrets);
    }

    /// Derives the lost result of an installation from the machine's identity mark. If the mark has the id of that installation,
    /// the installation succeeded. An earlier mark means that nothing was erased, so the approval to erase is not used up.
    fn record_installation(&mut self, name: &MachineName, found: &str, at: Timestamp) {
        let history = self.machine_mut(name);
        match history.installing.take() {
            Some(begun) if begun == found => {
                self.record_transition(name, Transition::Provision, at);
            }
            Some(_) => {
                self.installed.remove(name);
            }
            None => {}
        }
    }

    /// Records that virtual machines are created or destroyed. The history of a virtual machine does not apply to its
    /// successor; a machine that still exists is recognised by its mark.
    fn record_vm_changes(&mut self, new: &BTreeSet<MachineName>, changes: &[ResourceChange], at: Timestamp) {
        for name in new {
            let mut all = changes.iter().filter(|change| change.machine.as_ref() == Some(name));
            let is_gone = all.all(|change| change.does == ResourceAction::Delete);
            self.end_requests_of_vm(name);
            let history = self.machine_mut(name);
            let MachineHistory { installs, removed, .. } = *history;
            let created = (!is_gone).then_some(at);
            *history = MachineHistory { installs, removed, created, ..MachineHistory::default() };
        }
    }

    /// Destroying a virtual machine is the erasure that `node reinstall` has asked for.
    fn end_requests_of_vm(&mut self, name: &MachineName) {
        self.close_requests(name, RequestKind::Reinstall, RequestState::Done);
        self.void_requests(name, VoidReason::OtherInstallation);
    }

    fn record_provisioning(
        &mut self,
        name: &MachineName,
        id: &str,
        hardware: Option<&Hardware>,
        at: Timestamp,
    ) {
        self.machine_mut(name).provisioned = Some(Provisioned {
            installation: id.to_owned(),
            uuid: hardware.map(|h| h.uuid.clone()),
            disks: Vec::new(),
            at,
        });
    }

    /// Machines that nix8s joined to the cluster and that have not left.
    pub fn members(&self) -> BTreeSet<&MachineName> {
        self.machines.iter().filter(|(_, history)| history.joined.is_some()).map(|(name, _)| name).collect()
    }
}
