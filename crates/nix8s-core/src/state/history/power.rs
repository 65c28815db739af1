//! Updates the history for reboots, shutdowns and power control.

use jiff::Timestamp;

use super::History;
use crate::model::MachineName;
use crate::state::effect::Effect;
use crate::state::effect::EffectKind;

impl History {
    /// Records the start of a step in the machine's power state. A power cycle is recorded as soon as it starts, so that a killed
    /// run never leads to a second power cut.
    pub(super) fn begin_power_step(&mut self, effect: &Effect, at: Timestamp) {
        let Some(name) = effect.machine() else { return };
        match effect {
            Effect::Switch { system, restarts, .. } => {
                self.machine_mut(name).trial_boot = restarts.then(|| (system.clone(), at));
            }
            Effect::Cordon { .. } => self.machine_mut(name).cordoned_at = Some(at),
            Effect::PowerOff { .. } | Effect::PowerOn { .. } => self.machine_mut(name).power_attempt = None,
            Effect::PowerCycle { system, .. } => {
                let machine = self.machine_mut(name);
                (machine.power_attempt, machine.updating) = (Some(EffectKind::PowerCycle), None);
                let why = "the machine hung during the trial boot, or lost its power";
                machine.bad.extend(system.clone().map(|system| (system, why.to_owned())));
                machine.failures.remove(&EffectKind::Switch);
            }
            _ => {}
        }
    }

    pub(super) fn end_power_step(&mut self, effect: &Effect, at: Timestamp) {
        let Some(machine) = effect.machine().and_then(|name| self.machines.get_mut(name)) else { return };
        match effect.kind() {
            EffectKind::PowerOn => machine.power_attempt = Some(EffectKind::PowerOn),
            EffectKind::Uncordon => {
                machine.last_outage =
                    machine.cordoned_at.take().map(|since| at.duration_since(since)).or(machine.last_outage);
                machine.trial_boot = None;
            }
            EffectKind::Switch
            | EffectKind::Confirm
            | EffectKind::CheckGates
            | EffectKind::Install
            | EffectKind::PowerCycle => {
                machine.trial_boot = None;
            }
            _ => {}
        }
    }

    /// Records the failure of a step in the machine's power state. A failed power cycle no longer counts as an attempt. That is
    /// safe, because a power cycle that may have reached the BMC fails permanently, and so is not retried.
    pub(super) fn fail_power_step(&mut self, effect: &Effect, has_rolled_back: bool) {
        let Some(machine) = effect.machine().and_then(|name| self.machines.get_mut(name)) else { return };
        machine.power_attempt.take_if(|_| effect.kind() == EffectKind::PowerCycle);
        machine.trial_boot.take_if(|_| has_rolled_back);
    }

    /// Forgets earlier attempts to switch machines on, so that `nix8s start` tries again.
    pub(super) fn retry_power_on(&mut self) {
        for machine in self.machines.values_mut() {
            machine.power_attempt.take_if(|kind| *kind == EffectKind::PowerOn);
            machine.failures.remove(&EffectKind::PowerOn);
        }
    }

    pub(super) fn record_answer(&mut self, name: &MachineName) {
        let is_shut_down = self.is_shut_down;
        let machine = self.machine_mut(name);
        (machine.silent_since, machine.power_attempt, machine.power_checked) = (None, None, None);
        machine.failures.retain(|kind, _| {
            !matches!(
                kind,
                EffectKind::PowerOn | EffectKind::PowerCycle | EffectKind::CheckPower | EffectKind::Unlock
            )
        });
        machine.is_powered_off &= is_shut_down;
    }

    pub(super) fn end_shutdown(&mut self, at: Timestamp) {
        (self.is_shut_down, self.started_at) = (false, Some(at));
        for machine in self.machines.values_mut() {
            // The time without power must not count as a fault of the machine.
            (machine.not_ready_since, machine.restarts, machine.cordoned_at) = (None, None, None);
            machine.silent_since = machine.silent_since.map(|_| at);
            machine.failures.remove(&EffectKind::PowerOff);
        }
    }
}
