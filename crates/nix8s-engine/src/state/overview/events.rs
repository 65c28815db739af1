//! Brings a stored overview up to date with later events.

use std::collections::BTreeSet;

use jiff::Timestamp;
use nix8s_core::model::Action;
use nix8s_core::model::Distribution;
use nix8s_core::model::MachineName;
use nix8s_core::planner::plan::Reason;
use nix8s_core::planner::plan::ReasonKind;
use nix8s_core::planner::plan::Wait;
use nix8s_core::secret::authority::Goal;
use nix8s_core::secret::procedure::Credentials;
use nix8s_core::secret::procedure::ProcedureAction;
use nix8s_core::secret::procedure::ProcedureRecord;
use nix8s_core::secret::procedure::ProcedureStage;
use nix8s_core::state::effect::Cause;
use nix8s_core::state::effect::Effect;
use nix8s_core::state::effect::ResolvedBy;
use nix8s_core::state::effect::Stage;
use nix8s_core::state::event::Event;
use nix8s_core::state::event::What;
use nix8s_core::state::request::Request;
use nix8s_core::state::request::RequestKind;

use super::ErrorOverview;
use super::HeldOverview;
use super::MachineOverview;
use super::Overview;

impl Overview {
    /// Replaces the open requests by a newer list.
    pub fn set_requests(&mut self, requests: Vec<Request>) {
        let open: BTreeSet<_> =
            requests.iter().map(|request| (Some(&request.subject.machine), request.work.kind())).collect();
        for (name, machine) in &mut self.machines {
            machine.leaves = open.contains(&(Some(name), RequestKind::Remove));
        }
        let is_unchanged = requests == self.requests;
        self.waits.retain(|wait| match wait.kind {
            ReasonKind::RebootIsRequested => open.contains(&(wait.machine.as_ref(), RequestKind::Reboot)),
            ReasonKind::RequestIsFromElsewhere
            | ReasonKind::RequestIsPostponed
            | ReasonKind::RequestIsNotCarriedOut => is_unchanged,
            _ => true,
        });
        self.requests = requests;
    }

    /// Updates the overview with a later event, if the event changes a machine's stage.
    pub(super) fn apply_event(&mut self, event: &Event) {
        self.at = self.at.max(event.at);
        if let What::Started { effect } | What::Done { effect, .. } | What::Failed { effect, .. } =
            &event.what
            && let Some(machine) = self.find_machine_mut(effect)
        {
            machine.held = None;
        }
        match &event.what {
            What::Held { effect, why } => {
                let held = HeldOverview { step: effect.kind(), since: event.at, why: why.clone() };
                if let Some(machine) = self.find_machine_mut(effect) {
                    machine.held = Some(held);
                }
            }
            What::Started { effect } => {
                // A machine that is still configured also leaves if the user has requested its removal.
                let leaves = |machine: &mut MachineOverview| {
                    machine.role.is_none() || machine.leaves || machine.stage == Stage::Draining
                };
                let leaves = self.find_machine_mut(effect).is_some_and(leaves);
                self.set_stage_for_effect(effect, stage_during(effect, leaves), event.at);
                // The machine no longer waits for its turn.
                let is_over =
                    |wait: &Wait| wait.machine.is_some() && wait.machine.as_ref() == effect.machine();
                self.waits.retain(|wait| !(is_over(wait) && wait.cause.resolved_by() == ResolvedBy::Time));
            }
            What::Done { effect, .. } => {
                self.set_stage_for_effect(effect, effect.kind().row().stage_after, event.at);
                match effect {
                    Effect::BeginShutdown => self.add_shutdown_wait(),
                    Effect::EndShutdown => self.waits.retain(|wait| wait.cause != Cause::ShutDown),
                    _ => {}
                }
                if let Effect::Procedure { action: ProcedureAction::Record(record), .. } = effect {
                    self.apply_procedure_record(record);
                }
                if let Some(machine) = self.find_machine_mut(effect) {
                    machine.errors.retain(|error| error.step != effect.kind());
                    match effect {
                        Effect::Cordon { .. } => machine.cordoned = true,
                        Effect::Uncordon { .. } | Effect::DeleteNode { .. } => machine.cordoned = false,
                        Effect::Switch { action: Action::Boot, system, .. } => {
                            machine.boots = Some(system.clone());
                        }
                        Effect::Switch { action: Action::Test, system, .. } => {
                            machine.system = Some(system.clone());
                        }
                        Effect::Switch { action: Action::Switch, system, .. }
                        | Effect::Install { system, .. } => {
                            machine.system = Some(system.clone());
                            machine.boots = Some(system.clone());
                        }
                        _ => {}
                    }
                }
            }
            What::Failed { effect, failure } => {
                let step = effect.kind();
                let Some(machine) = self.find_machine_mut(effect) else { return };
                let count =
                    machine.errors.iter().find(|error| error.step == step).map_or(0, |error| error.count);
                machine.errors.retain(|error| error.step != step);
                let (class, message) = (failure.class, failure.message.clone());
                machine.errors.push(ErrorOverview { step, count: count + 1, last: event.at, class, message });
            }
            What::Reboot { machine, batch } => {
                let request = Wait::new(
                    Some(machine.clone()),
                    Reason::RebootIsRequested { name: machine.clone() },
                    None,
                );
                let is_outdated = |wait: &Wait| {
                    wait.kind == request.kind
                        || batch.is_none() && wait.cause.resolved_by() == ResolvedBy::Time
                };
                self.waits.retain(|wait| wait.machine != request.machine || !is_outdated(wait));
                self.waits.extend(batch.is_some().then_some(request));
            }
            What::HoldEnded => self.waits.retain(|wait| {
                !matches!(
                    wait.kind,
                    ReasonKind::IsHeld | ReasonKind::HeldSystemIsGone | ReasonKind::WouldGetRolledBackSystem
                )
            }),
            What::MarkedDelete { machine, .. } => self.set_leaves(machine, true),
            What::Undeleted { machine } => self.set_leaves(machine, false),
            What::Ready { machine } => self.set_stage(machine, Stage::Ready, event.at),
            What::NotReady { machine } => self.set_stage(machine, Stage::Joined, event.at),
            What::RunStarted { .. }
            | What::RunEnded { .. }
            | What::Recognised { .. }
            | What::Joined { .. }
            | What::ClusterFound
            | What::BackupFound { .. }
            | What::Imported { .. }
            | What::ApiLost
            | What::ApiBack
            | What::LostSight { .. }
            | What::Sighted { .. }
            | What::Retry { .. }
            | What::WaitBegan { .. }
            | What::WaitEnded { .. }
            | What::HoldBegan { .. }
            | What::HooksKnown { .. }
            | What::Rebuild { .. }
            | What::Reinstall { .. }
            | What::Renew { .. }
            | What::Paused { .. }
            | What::RequestCancelled { .. }
            | What::RequestVoid { .. }
            | What::LeftBehind { .. }
            | What::TakenBack { .. }
            | What::HardwareRecorded { .. }
            | What::Migrated { .. } => {}
        }
    }

    /// Adds the wait which says that the cluster is shut down. The plans of `nix8s shutdown` itself do not contain that wait.
    pub(super) fn add_shutdown_wait(&mut self) {
        if !self.waits.iter().any(|wait| wait.cause == Cause::ShutDown && wait.machine.is_none()) {
            self.waits.push(Wait::new(
                None,
                Reason::ClusterIsShutDown { cluster: self.cluster.to_string() },
                None,
            ));
        }
    }

    /// Replaces all waits according to a procedure's record, but keeps the reminder that the former CA is still trusted: no
    /// observation follows a CA rotation that skips a worker.
    fn apply_procedure_record(&mut self, record: &ProcedureRecord) {
        let reason = Reason::FormerAuthorityIsTrusted { cluster: self.cluster.to_string() };
        let reminder = Wait::new(None, reason, None);
        let is_trusted = match (record.rotates, record.stage) {
            (Some(Credentials::Authorities(Goal::New)), ProcedureStage::Committed) => {
                self.distribution != Distribution::K0s
            }
            (Some(Credentials::Authorities(Goal::NewAlone)), ProcedureStage::Committed) => false,
            _ => self.waits.iter().any(|wait| wait.kind == reminder.kind),
        };
        let unfinished = (record.stage != ProcedureStage::Finished).then(|| Wait::for_unfinished(record));
        self.waits = unfinished.into_iter().chain(is_trusted.then_some(reminder)).collect();
    }

    fn set_leaves(&mut self, name: &MachineName, leaves: bool) {
        if let Some(machine) = self.machines.get_mut(name) {
            machine.leaves = leaves;
        }
        self.waits.retain(|wait| wait.machine.as_ref() != Some(name));
    }

    fn find_machine_mut(&mut self, effect: &Effect) -> Option<&mut MachineOverview> {
        self.machines.get_mut(effect.machine()?)
    }

    fn set_stage_for_effect(&mut self, effect: &Effect, stage: Option<Stage>, at: Timestamp) {
        if let (Some(name), Some(stage)) = (effect.machine(), stage) {
            self.set_stage(name, stage, at);
        }
    }

    fn set_stage(&mut self, name: &MachineName, stage: Stage, at: Timestamp) {
        if let Some(machine) = self.machines.get_mut(name).filter(|machine| machine.stage != stage) {
            machine.stage = stage;
            machine.since = at;
        }
    }
}

/// The stage of a machine while a step runs, if the step determines it; `leaves`: whether the machine is being removed.
fn stage_during(effect: &Effect, leaves: bool) -> Option<Stage> {
    match effect {
        Effect::Procedure { action, .. } => action.ends_membership().then_some(Stage::Joining),
        Effect::Cordon { .. } | Effect::Drain { .. } if leaves => Some(Stage::Draining),
        _ => effect.kind().row().stage_during,
    }
}
