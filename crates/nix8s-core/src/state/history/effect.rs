//! Updates the history when a step starts, fails or succeeds.

use std::sync::Arc;

use jiff::Timestamp;

use super::Failures;
use super::History;
use super::Joined;
use super::MachineHistory;
use super::PendingActivation;
use super::Restarts;
use crate::model::Action;
use crate::model::MachineName;
use crate::model::Role;
use crate::model::StorePath;
use crate::model::Transition;
use crate::secret::procedure::ProcedureAction;
use crate::state::effect::Effect;
use crate::state::effect::EffectKind;
use crate::state::event::Failure;
use crate::state::request::RemovalMode;
use crate::state::request::VoidReason;
use crate::state::request::Work;

impl History {
    pub(super) fn record_failure(&mut self, effect: &Effect, failure: &Failure, at: Timestamp) {
        self.fail_power_step(effect, failure.bad_system.is_some());
        if let Effect::RunScript { .. } = effect {
            return self.record_script_failure(effect, failure, at);
        }
        // The user retries a failed procedure by hand, so its failures must not delay later plans.
        if let Effect::Procedure { machine, action } = effect
            && !action.records_end()
        {
            return self.record_error(Some(machine), at);
        }
        if self.record_objects_failure(effect, failure, at) {
            return self.record_error(None, at);
        }
        // The refusal is a fact for the next plan, which drains and reboots the machine.
        if let Effect::Switch { machine, system, .. } = effect
            && failure.needs_reboot
        {
            let history = self.machine_mut(machine);
            (history.needs_reboot_for, history.updating) = (Some(system.clone()), None);
            return;
        }
        // A failed system is a result, not a failure of the step: a rollback follows, not a retry.
        if let (Some(name), Some(bad)) = (effect.machine(), &failure.bad_system) {
            let history = self.machine_mut(&name.clone());
            history.bad.insert(bad.clone(), failure.message.clone());
            history.failures.remove(&effect.kind());
            if history.good.as_ref() == Some(bad) {
                history.good = None;
            }
            history.updating = None;
            let name = name.clone();
            self.end_reboot(&name);
            return self.record_error(Some(&name), at);
        }
        if let Effect::Restart { machine, renew: false, .. } = effect {
            self.record_restart(&machine.clone(), at);
        }
        let failures = match effect.machine() {
            Some(name) => &mut self.machine_mut(name).failures,
            None => &mut self.failures,
        };
        let was_well = failures.is_empty();
        let count = failures.get(&effect.kind()).map_or(0, |f| f.count) + 1;
        let (class, message) = (failure.class, failure.message.clone());
        failures.insert(effect.kind(), Failures { count, last: at, class, message });
        if was_well {
            self.record_error(effect.machine(), at);
        }
    }

    fn record_restart(&mut self, machine: &MachineName, at: Timestamp) {
        let history = self.machine_mut(machine);
        let count = history.restarts.as_ref().map_or(0, |r| r.count) + 1;
        history.restarts = Some(Restarts { count, last: at });
    }

    pub(super) fn apply_step_start(&mut self, effect: &Effect, at: Timestamp) {
        self.begin_power_step(effect, at);
        self.begin_requested_work(effect);
        if effect.interrupts()
            && let Some(machine) = effect.machine()
        {
            self.affected.insert(machine.clone());
        }
        match effect {
            Effect::Install { machine, installation, .. } => {
                self.installed.insert(machine.clone());
                if let Some(hold) = &mut self.hold {
                    Arc::make_mut(hold).machines.remove(machine);
                }
                if self.machine_mut(machine).provisioned.is_some() {
                    self.forget_on_machine_scripts(machine);
                }
                let history = self.machine_mut(machine);
                history.installs += 1;
                history.installing = Some(installation.clone());
                // An erased machine loses its identity, whatever the result of the installation.
                if let Some(before) = history.provisioned.take() {
                    history.before = Some(before.installation);
                }
                history.joined = None;
                history.joining = false;
                history.good = None;
                history.held = None;
            }
            Effect::Init { .. } => {
                self.initialized.get_or_insert(at);
            }
            Effect::PowerOff { machine } => self.machine_mut(machine).is_powered_off = true,
            Effect::CheckPower { machine, .. } => self.machine_mut(machine).power_checked = Some(at),
            Effect::WatchWorkloads { machine, .. } => {
                self.machine_mut(machine).is_unchanged_since_watch = true;
            }
            Effect::Join { machine, .. } => self.machine_mut(machine).joining = true,
            Effect::Switch { machine, system, .. } => {
                let history = self.machine_mut(machine);
                (history.updating, history.is_unchanged_since_watch) = (Some(system.clone()), false);
            }
            Effect::CheckGates { machine, system } => self.record_switch(machine, system, at),
            Effect::ApplyMachines { new, changes, .. } => self.record_vm_changes(new, changes, at),
            Effect::DeleteMachine { machine } => {
                self.end_requests_of_vm(machine);
                let MachineHistory { installs, removed, .. } = *self.machine_mut(machine);
                *self.machine_mut(machine) =
                    MachineHistory { installs, removed, ..MachineHistory::default() };
            }
            Effect::StartMachine { machine, .. } => {
                self.machine_mut(machine).created.get_or_insert(at);
            }
            Effect::GenerateSecrets { .. }
            | Effect::PlanMachines { .. }
            | Effect::ElectFirstServer { .. }
            | Effect::Adopt { .. }
            | Effect::WriteMembership { .. }
            | Effect::WriteSecretFiles { .. }
            | Effect::Build { .. }
            | Effect::Copy { .. }
            | Effect::Cordon { .. }
            | Effect::Drain { .. }
            | Effect::UpgradeComponents { .. }
            | Effect::Confirm { .. }
            | Effect::Rollback { .. }
            | Effect::Uncordon { .. }
            | Effect::Restart { .. }
            | Effect::RestartUnits { .. }
            | Effect::Reboot { .. }
            | Effect::LeaveEtcd { .. }
            | Effect::Clean { .. }
            | Effect::DeleteNode { .. }
            | Effect::Forget { .. }
            | Effect::SetMetadata { .. }
            | Effect::FetchKubeconfig { .. }
            | Effect::InstallPlatform { .. }
            | Effect::ApplyObjects { .. }
            | Effect::DeleteObjects { .. }
            | Effect::BackUp { .. }
            | Effect::CheckBackup
            | Effect::BeginShutdown
            | Effect::EndShutdown
            | Effect::EnrolDisks { .. }
            | Effect::FormatDataDisks { .. }
            | Effect::Unlock { .. }
            | Effect::PowerOn { .. }
            | Effect::PowerCycle { .. }
            | Effect::Defragment { .. }
            | Effect::UnwatchWorkloads { .. }
            | Effect::ReleaseAddress { .. }
            | Effect::ReturnToService { .. }
            | Effect::Pause { .. }
            | Effect::Replicate { .. }
            | Effect::ShareSecretsKey { .. }
            | Effect::EncryptSecrets { .. }
            | Effect::Procedure { .. }
            | Effect::RunScript { .. } => {}
        }
    }

    fn record_activation(
        &mut self,
        machine: &MachineName,
        system: &StorePath,
        action: Action,
        at: Timestamp,
    ) {
        let history = self.machine_mut(machine);
        history.needs_reboot_for = None;
        history.held = (!action.is_switch()).then(|| PendingActivation { system: system.clone(), action });
        // Changes that need a reboot have not happened yet.
        if action != Action::Boot {
            self.record_switch(machine, system, at);
            self.machine_mut(machine).drains += 1;
        }
    }

    pub(super) fn apply_step_success(&mut self, effect: &Effect, at: Timestamp) {
        let removal = effect.machine().and_then(|name| self.machines.get(name)?.find_removal());
        self.complete_requests(effect);
        self.end_power_step(effect, at);
        match effect.machine() {
            Some(name) => {
                self.machine_mut(&name.clone()).failures.remove(&effect.kind());
            }
            None => {
                self.failures.remove(&effect.kind());
            }
        }
        match effect {
            Effect::ElectFirstServer { machine } => self.first_server = Some(machine.clone()),
            Effect::Install { machine, installation, hardware, .. } => {
                self.record_provisioning(machine, installation, Some(hardware), at);
                self.record_transition(machine, Transition::Provision, at);
                let history = self.machine_mut(machine);
                history.installing = None;
                history.left_behind = false;
                self.review_requests(machine);
            }
            Effect::Adopt { machine, installation, hardware } => {
                if self.machine_mut(machine).provisioned.is_none() {
                    self.record_transition(machine, Transition::Provision, at);
                }
                self.record_provisioning(machine, installation, Some(hardware), at);
                self.review_requests(machine);
            }
            Effect::Init { machine } => {
                self.has_had_data = true;
                self.initialized.get_or_insert(at);
                self.record_transition(machine, Transition::Join, at);
                self.machine_mut(machine).joined = Some(Joined { role: Role::ControlPlane, uid: None, at });
            }
            Effect::Join { machine, role, .. } => {
                self.record_transition(machine, Transition::Join, at);
                let history = self.machine_mut(machine);
                history.joined = Some(Joined { role: *role, uid: None, at });
                history.joining = false;
            }
            Effect::Pause { machine } => {
                let all = self.machine_mut(machine).requests.iter_mut();
                all.filter(|request| request.work == Work::Pause).for_each(|request| request.begun = None);
            }
            Effect::BackUp { .. } => self.has_backed_up = true,
            Effect::BeginShutdown => self.is_shut_down = true,
            Effect::EndShutdown => self.end_shutdown(at),
            Effect::CheckGates { machine, system } => {
                self.end_reboot(machine);
                let history = self.machine_mut(machine);
                history.good = Some(system.clone());
                history.untried = false;
                // A restart that only renewed certificates does not count as a repair attempt.
                history.restarts.take_if(|restarts| Some(restarts.last) == history.renewed);
                // The system is running now, so a failed confirmation only means that its response was lost or late.
                history.failures.remove(&EffectKind::Confirm);
            }
            Effect::Switch { machine, system, action, .. } => {
                self.record_activation(machine, system, *action, at);
            }
            Effect::Confirm { machine, system } => {
                self.record_activation(machine, system, Action::Switch, at);
            }
            Effect::Uncordon { machine } => {
                self.last_roll_step = Some(at);
                self.machine_mut(machine).drains += 1;
            }
            // The new secret may fix the cause of failed restarts, so those restarts are retried.
            Effect::WriteSecretFiles { machine, .. } => {
                drop(self.machine_mut(machine).failures.remove(&EffectKind::Restart));
            }
            Effect::Restart { machine, renew, .. } => {
                self.record_restart(machine, at);
                if *renew {
                    self.machine_mut(machine).renewed = Some(at);
                }
            }
            // A failed health check must not return a machine to its old address.
            Effect::Procedure { action: ProcedureAction::Record(record), .. } if record.renumbers => {
                self.machines.values_mut().for_each(|history| history.good = None);
            }
            Effect::Procedure { machine, action: ProcedureAction::RenewCertificates(_) } => {
                self.machine_mut(machine).renewed = Some(at);
            }
            Effect::Drain { machine, .. } => self.record_transition(machine, Transition::Drain, at),
            Effect::Clean { machine, .. } => {
                let history = self.machine_mut(machine);
                history.drains += 1;
                history.joined = None;
                history.left_behind = false;
                history.joining = false;
                self.destroyed = self.destroyed.map(|machines| machines + 1);
            }
            Effect::DeleteNode { machine, .. } => {
                let history = self.machine_mut(machine);
                history.joined = None;
                history.not_ready_since = None;
            }
            Effect::Forget { machine, tombstone } => {
                self.void_requests(machine, VoidReason::Removed);
                if *tombstone && removal.is_some_and(|mode| mode != RemovalMode::InOrder) {
                    // The next machine with this name will be different hardware.
                    let MachineHistory { installs, left_behind, .. } = *self.machine_mut(machine);
                    *self.machine_mut(machine) = MachineHistory {
                        removed: removal == Some(RemovalMode::Lost),
                        installs,
                        left_behind,
                        ..MachineHistory::default()
                    };
                    self.record_transition(machine, Transition::Delete, at);
                } else if *tombstone {
                    if self.machine_mut(machine).was_installed_or_joined() {
                        self.record_transition(machine, Transition::Delete, at);
                    }
                    let history = self.machine_mut(machine);
                    history.joined = None;
                    history.removed = true;
                    history.left_behind = false;
                    history.failures.clear();
                } else if let Some(history) = self.machines.remove(machine) {
                    if history.was_installed_or_joined() {
                        self.transitions.insert(Transition::Delete, at);
                    }
                    // The virtual machine still exists until the user names it for erasure.
                    if history.created.is_some() {
                        let MachineHistory { installs, created, .. } = history;
                        *self.machine_mut(machine) =
                            MachineHistory { installs, created, ..MachineHistory::default() };
                    }
                }
            }
            Effect::GenerateSecrets { .. }
            | Effect::PlanMachines { .. }
            | Effect::ApplyMachines { .. }
            | Effect::StartMachine { .. }
            | Effect::DeleteMachine { .. }
            | Effect::WriteMembership { .. }
            | Effect::RestartUnits { .. }
            | Effect::Build { .. }
            | Effect::Copy { .. }
            | Effect::Cordon { .. }
            | Effect::UpgradeComponents { .. }
            | Effect::Rollback { .. }
            | Effect::LeaveEtcd { .. }
            | Effect::SetMetadata { .. }
            | Effect::FetchKubeconfig { .. }
            | Effect::InstallPlatform { .. }
            | Effect::ApplyObjects { .. }
            | Effect::DeleteObjects { .. }
            | Effect::CheckBackup
            | Effect::Reboot { .. }
            | Effect::PowerOff { .. }
            | Effect::EnrolDisks { .. }
            | Effect::FormatDataDisks { .. }
            | Effect::Unlock { .. }
            | Effect::PowerOn { .. }
            | Effect::PowerCycle { .. }
            | Effect::Defragment { .. }
            | Effect::WatchWorkloads { .. }
            | Effect::UnwatchWorkloads { .. }
            | Effect::ReleaseAddress { .. }
            | Effect::CheckPower { .. }
            | Effect::ReturnToService { .. }
            | Effect::Replicate { .. }
            | Effect::ShareSecretsKey { .. }
            | Effect::EncryptSecrets { .. }
            | Effect::Procedure { .. }
            | Effect::RunScript { .. } => {}
        }
    }

    /// Records that a machine runs the system that it was switched to.
    fn record_switch(&mut self, name: &MachineName, system: &StorePath, at: Timestamp) {
        if self.machine_mut(name).updating.take_if(|begun| begun == system).is_some() {
            self.record_transition(name, Transition::Update, at);
            let history = self.machine_mut(name);
            history.untried = history.good.as_ref() != Some(system);
        }
    }
}
