//! Power, booting and switching systems.

use nix8s_core::model::Action;
use nix8s_core::model::MachineName;
use nix8s_core::model::Reboot;
use nix8s_core::model::StorePath;
use nix8s_core::model::Unlock;
use nix8s_core::model::switch::BOOT_CONFIRM_TIMEOUT_S;
use nix8s_core::model::switch::LIVE_CONFIRM_TIMEOUT_S;

use super::SECOND;
use super::World;
use super::due::Due;
use super::host::Host;
use super::host::Running;
use super::host::Stall;
use super::host::Switch;
use super::host::SwitchState;
use super::system::Poison;

impl World {
    /// Cuts the power of a machine.
    pub fn power_off(&mut self, name: &MachineName) {
        self.end_forward(name);
        if let Some(host) = self.host_mut(name) {
            host.power = false;
            host.boots += 1;
            host.kube.active = false;
            host.kube.token = None;
            host.kube.start += 1;
        }
        self.refresh(name);
    }

    /// Reboots a machine, or powers it on.
    pub fn reboot(&mut self, name: &MachineName) {
        self.end_forward(name);
        let takes = self.random_duration("reboot", 60, 90);
        let up_at = self.now + takes;
        let Some(host) = self.host_mut(name) else { return };
        host.power = true;
        host.boots += 1;
        host.kube.active = false;
        host.kube.token = None;
        host.kube.start += 1;
        host.os = host.boot_target();
        host.up_at = up_at;
        if let (Running::NixOs, Some(installed)) = (&host.os, &mut host.installed) {
            installed.running = installed.once.take().unwrap_or_else(|| installed.default.clone());
            installed.booted = Some(installed.running.clone());
            update_switch_after_boot(host);
        }
        let (boot, system) = (host.boots, host.running().cloned());
        let asks_for_key = self
            .fleet
            .machines
            .get(name)
            .is_some_and(|machine| machine.unlock_method() == Some(&Unlock::Ssh));
        let stall = system.and_then(|system| match self.poison_of(&system) {
            Some(Poison::HangsAtBoot) => Some(Stall::Hung),
            _ => asks_for_key.then_some(Stall::Locked),
        });
        self.host_mut(name).into_iter().for_each(|host| host.stall = stall);
        self.refresh(name);
        self.schedule_event(takes, Due::Booted(name.clone(), boot));
    }

    /// Continues a boot that has waited for its disk key.
    pub fn unlock(&mut self, name: &MachineName) {
        let Some(host) = self.host_mut(name) else { return };
        if host.stall.take_if(|stall| *stall == Stall::Locked).is_some() {
            let boot = host.boots;
            self.finish_boot(name, boot);
        }
    }

    pub(super) fn finish_boot(&mut self, name: &MachineName, boot: u32) {
        let Some(host) = self.host_mut(name) else { return };
        if host.boots != boot || !host.power || host.stall.is_some() {
            return;
        }
        if host.os == Running::NixOs {
            host.lived = true;
            if let Some(mark) = host.installed.as_mut().and_then(|i| i.mark.as_mut()) {
                mark.booted = true;
            }
            let running = host.running().cloned();
            if let Some(switch) = host.switch.as_mut().filter(|switch| running.as_ref() == Some(&switch.to)) {
                switch.has_booted = true;
            }
            self.start_kubernetes(name);
        }
        self.refresh(name);
    }

    /// Starts a switch with automatic rollback. It continues even if the connection that requested it breaks.
    pub fn start_switch(
        &mut self,
        name: &MachineName,
        to: &StorePath,
        nonce: &str,
        reboot: Reboot,
        action: Action,
    ) {
        let test = action == Action::Test;
        let reboots = self.needs_reboot(name, to, reboot);
        let activates = self.random_duration("activate", 8, 25);
        let configured = self.system_of(name, &self.fleet.version).map(|kind| kind.system.path);
        let Some(host) = self.host_mut(name) else { return };
        let Some(installed) = &host.installed else { return };
        let back = installed.running.clone();
        host.switch = Some(Switch {
            nonce: nonce.to_owned(),
            to: to.clone(),
            back,
            state: SwitchState::Unconfirmed,
            test,
            boots: reboots,
            has_booted: false,
        });
        host.held = test.then(|| to.clone());
        host.rejected = configured.filter(|path| path != to);
        let limit = if reboots { BOOT_CONFIRM_TIMEOUT_S } else { LIVE_CONFIRM_TIMEOUT_S } as i64 * SECOND;
        self.schedule_event(activates, Due::Activate(name.clone(), nonce.to_owned()));
        self.schedule_event(activates + limit, Due::GoBack(name.clone(), nonce.to_owned()));
        if reboots && let Some(installed) = self.host_mut(name).and_then(|m| m.installed.as_mut()) {
            // The previous system stays the default until the confirmation.
            installed.once = Some(to.clone());
        }
    }

    /// Whether the kernel or initrd of the running system differs from what the machine has booted.
    pub fn runs_previous_kernel(&self, host: &Host) -> bool {
        host.running().is_some_and(|running| self.needs_reboot(&host.name, running, Reboot::Auto))
    }

    /// Whether activating a system reboots the machine. Like a real machine, this compares with the booted system.
    pub fn needs_reboot(&self, name: &MachineName, to: &StorePath, reboot: Reboot) -> bool {
        let installed = self.hosts.get(name).and_then(|host| host.installed.as_ref());
        let from = installed.and_then(|it| self.systems.get(it.booted.as_ref().unwrap_or(&it.running)));
        let differs = match (from, self.systems.get(to)) {
            (Some(a), Some(b)) => {
                a.system.parts.kernel != b.system.parts.kernel
                    || a.system.parts.initrd != b.system.parts.initrd
            }
            (None, _) | (_, None) => false,
        };
        match reboot {
            Reboot::Auto => differs,
            Reboot::Never => false,
            Reboot::Always => true,
        }
    }

    pub(super) fn activate_unconfirmed(&mut self, name: &MachineName, nonce: &str) {
        let Some(host) = self.hosts.get(name) else { return };
        let Some(switch) = host.switch.clone() else { return };
        if switch.nonce != nonce || switch.state != SwitchState::Unconfirmed || !host.is_up(self.now) {
            return;
        }
        if switch.boots && host.running() != Some(&switch.to) {
            self.reboot(name);
        } else {
            self.activate(name, &switch.to);
        }
        if self.poison_of(&switch.to) == Some(Poison::CutsNetwork) {
            let until = self.now + 3600 * SECOND;
            if let Some(host) = self.host_mut(name) {
                host.operator_cut = until;
            }
        }
    }

    /// Makes a system on the machine the default for the next boot.
    pub fn set_boot_default(&mut self, name: &MachineName, to: &StorePath) {
        if let Some(installed) = self.host_mut(name).and_then(|m| m.installed.as_mut()) {
            installed.default = to.clone();
        }
    }

    /// Activates a system on the machine without a reboot. The boot default does not change.
    pub fn activate(&mut self, name: &MachineName, to: &StorePath) {
        let Some(host) = self.hosts.get(name) else { return };
        let before = host.running().and_then(|p| self.systems.get(p));
        let after = self.systems.get(to);
        let restarts = match (before, after) {
            (Some(a), Some(b)) => a.system.parts.kubernetes != b.system.parts.kubernetes || a.role != b.role,
            (None, _) | (_, None) => true,
        };
        let Some(installed) = self.host_mut(name).and_then(|m| m.installed.as_mut()) else { return };
        installed.running = to.clone();
        if restarts {
            self.start_kubernetes(name);
        }
        self.refresh(name);
    }

    pub(super) fn roll_back_switch(&mut self, name: &MachineName, nonce: &str) {
        let now = self.now;
        let Some(host) = self.host_mut(name) else { return };
        let Some(switch) = &mut host.switch else { return };
        if switch.nonce != nonce || switch.state != SwitchState::Unconfirmed {
            return;
        }
        if !host.power || now < host.up_at || host.stall.is_some() {
            // The unit that runs at boot checks again as soon as the machine is up.
            let wait = if host.power && now < host.up_at { host.up_at - now } else { 60 * SECOND };
            return self.schedule_event(wait + SECOND, Due::GoBack(name.clone(), nonce.to_owned()));
        }
        switch.state = SwitchState::RolledBack;
        let (to, back, has_booted) = (switch.to.clone(), switch.back.clone(), switch.boots);
        if let Some(installed) = &mut host.installed {
            installed.once = None;
        }
        let rebooted = has_booted && self.needs_reboot(name, &back, Reboot::Auto);
        if self.poison_of(&to) == Some(Poison::CutsNetwork)
            && let Some(host) = self.host_mut(name)
        {
            host.operator_cut = now;
        }
        if rebooted {
            self.reboot(name);
        } else {
            self.activate(name, &back);
        }
    }
}

/// Updates an unconfirmed switch after a boot: either the new system waits for its confirmation again, or the boot was the
/// rollback. A system that may be good is retried once, and counts as rolled back if it is lost a second time.
fn update_switch_after_boot(host: &mut Host) {
    let running = host.running().cloned();
    let Some(switch) = &mut host.switch else { return };
    if switch.state != SwitchState::Unconfirmed || running.as_ref() == Some(&switch.to) {
        return;
    }
    let may_be_good = !switch.boots || switch.has_booted;
    if may_be_good && host.lost.as_ref() != Some(&switch.to) {
        host.lost = Some(switch.to.clone());
        host.switch = None;
    } else {
        host.lost = None;
        switch.state = SwitchState::RolledBack;
    }
}
