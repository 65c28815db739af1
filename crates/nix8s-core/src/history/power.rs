//! What reboots and shutdowns change in the history.

use jiff::Timestamp;

use super::History;
use super::RebootRequest;
use crate::effect::EffectKind;
use crate::model::MachineName;

impl History {
    pub(super) fn request_reboot(&mut self, name: &MachineName, batch: Option<&str>) {
        let machine = self.machine(name);
        machine.reboot = batch.map(|batch| RebootRequest { batch: batch.to_owned(), boot: None });
        machine.failures.remove(&EffectKind::Reboot);
    }

    pub(super) fn begin_reboot(&mut self, name: &MachineName, boot: &str) {
        if let Some(request) = &mut self.machine(name).reboot {
            request.boot = Some(boot.to_owned());
        }
    }

    /// The health checks end a reboot, whether they pass or fail.
    pub(super) fn end_reboot(&mut self, name: &MachineName) {
        let machine = self.machine(name);
        if machine.reboot.take_if(|request| request.boot.is_some()).is_some() {
            machine.failures.remove(&EffectKind::Reboot);
        }
    }

    pub(super) fn record_answer(&mut self, name: &MachineName) {
        let is_shut_down = self.is_shut_down;
        let machine = self.machine(name);
        machine.silent_since = None;
        machine.is_powered_off &= is_shut_down;
    }

    pub(super) fn end_shutdown(&mut self, at: Timestamp) {
        (self.is_shut_down, self.started_at) = (false, Some(at));
        for machine in self.machines.values_mut() {
            // The time without power must not count as a fault of the machine.
            (machine.not_ready_since, machine.restarts) = (None, None);
            machine.silent_since = machine.silent_since.map(|_| at);
            machine.failures.remove(&EffectKind::PowerOff);
        }
    }
}
