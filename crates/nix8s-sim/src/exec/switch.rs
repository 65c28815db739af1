//! Switching systems on a machine, with automatic rollback unless a nonce confirms the switch.

use nix8s_core::model::Action;
use nix8s_core::model::MachineName;
use nix8s_core::model::Reboot;
use nix8s_core::model::StorePath;
use nix8s_core::tool::Output;
use nix8s_core::tool::on_node::NEEDS_REBOOT;
use nix8s_core::tool::on_node::NO_SUCH_SWITCH;
use nix8s_core::tool::on_node::ROLLED_BACK;
use nix8s_core::tool::on_node::request::SwitchArgs;
use nix8s_engine::port::ExecError;

use super::Connection;
use super::SimExec;
use super::fail_with;
use super::succeed_with;
use crate::world::SECOND;
use crate::world::World;
use crate::world::host::Host;
use crate::world::host::Running;
use crate::world::host::Switch;
use crate::world::host::SwitchState;

impl SimExec {
    pub(super) async fn switch(&self, to: &Connection, arguments: &SwitchArgs) -> Result<Output, ExecError> {
        let (path, reboot) = (&arguments.system, arguments.reboot);
        if let Some(refusal) =
            self.shared.with_world(|w| super::secrets_key::refuse_system(w, &to.name, path))
        {
            return Ok(refusal);
        }
        if arguments.boot_only {
            return self.run_effect(to, (2, 8), |w, m| set_boot_default(w, m, path)).await;
        }
        let Some(nonce) = &arguments.nonce else {
            return self.run_effect(to, (8, 25), |w, m| switch_without_rollback(w, m, path, reboot)).await;
        };
        let action = if arguments.test { Action::Test } else { Action::Switch };
        let begin = |w: &mut World, m: &MachineName| match arguments.refuse_reboot
            && w.needs_reboot(m, path, reboot)
        {
            true => {
                Output { stdout: NEEDS_REBOOT.to_owned(), ..fail_with(4, "error: the system needs a reboot") }
            }
            false => begin_switch(w, m, path, nonce, (reboot, action)),
        };
        let begun = self.run_effect(to, (1, 2), begin).await?;
        if begun.status != 0 || begun.stdout == REBOOT_MESSAGE {
            return Ok(begun);
        }
        self.wait_for_activation(to, path).await
    }

    /// Waits for the running activation.
    async fn wait_for_activation(&self, to: &Connection, path: &StorePath) -> Result<Output, ExecError> {
        for _ in 0..60 {
            self.shared.sleep_ms(SECOND).await;
            let ended = self.shared.with_world(|w| {
                let host = w.hosts.get(&to.name)?;
                if host.boots != to.boots || !host.is_reachable(w.now) {
                    return Some(Err(ExecError::Lost));
                }
                (host.running() == Some(path)).then(|| Ok(succeed_with("")))
            });
            if let Some(ended) = ended {
                return ended;
            }
        }
        Err(ExecError::Lost)
    }

    pub(super) async fn confirm_switch(&self, to: &Connection, nonce: &str) -> Result<Output, ExecError> {
        // Waits for a running activation.
        for _ in 0..60 {
            let pending = self.shared.with_world(|w| {
                let host = w.hosts.get(&to.name)?;
                let switch = host.switch.as_ref()?;
                let waits = switch.nonce == nonce && switch.state == SwitchState::Unconfirmed;
                Some(waits && host.boots == to.boots && host.running() != Some(&switch.to))
            });
            if pending != Some(true) {
                break;
            }
            self.shared.sleep_ms(SECOND).await;
        }
        self.run_effect(to, (0, 2), |w, m| confirm_nonce(w, m, nonce)).await
    }
}

/// The message of a switch that reboots the machine.
const REBOOT_MESSAGE: &str = "restarting\n";

fn begin_switch(
    world: &mut World,
    name: &MachineName,
    path: &StorePath,
    nonce: &str,
    (reboot, action): (Reboot, Action),
) -> Output {
    let Some(host) = world.hosts.get(name) else { return fail_with(1, "error: no such machine") };
    if host.os != Running::NixOs {
        return fail_with(1, "error: this is not an installed machine");
    }
    if !host.store.contains_key(path) {
        return fail_with(1, format!("error: {path} is not on this machine"));
    }
    if host.switch.as_ref().is_some_and(|s| s.state == SwitchState::Unconfirmed) {
        return fail_with(1, "error: another switch is not confirmed yet");
    }
    let reboots = world.needs_reboot(name, path, reboot);
    let parts = |p: &StorePath| world.systems.get(p).map(|k| k.system.parts.kubernetes.clone());
    let restarts = world.hosts.get(name).and_then(|m| m.running()).and_then(parts) != parts(path);
    world.check_switch(name, path, reboots || restarts);
    if reboots {
        world.check_drained_before_reboot(name);
        if !world.is_being_restored() {
            world.check_copies(name, "a switch");
        }
    }
    world.start_switch(name, path, nonce, reboot, action);
    succeed_with(if reboots { REBOOT_MESSAGE } else { "" })
}

/// Changes the default for reboots, not the running system.
fn set_boot_default(world: &mut World, name: &MachineName, path: &StorePath) -> Output {
    let Some(host) = world.hosts.get(name) else { return fail_with(1, "error: no such machine") };
    if host.os != Running::NixOs || !host.store.contains_key(path) {
        return fail_with(1, format!("error: {path} is not on this machine"));
    }
    if host.switch.as_ref().is_some_and(|s| s.state == SwitchState::Unconfirmed) {
        return fail_with(1, "error: another switch is not confirmed yet");
    }
    world.check_switch(name, path, false);
    world.set_boot_default(name, path);
    if let Some(host) = world.host_mut(name) {
        host.held = Some(path.clone());
    }
    succeed_with("")
}

/// Activates a system without automatic rollback, as nix8s does for a requested rollback.
fn switch_without_rollback(
    world: &mut World,
    name: &MachineName,
    path: &StorePath,
    reboot: Reboot,
) -> Output {
    let Some(host) = world.hosts.get(name) else { return fail_with(1, "error: no such machine") };
    if host.os != Running::NixOs || !host.store.contains_key(path) {
        return fail_with(1, format!("error: {path} is not on this machine"));
    }
    let reboots = world.needs_reboot(name, path, reboot);
    if let Some(host) = world.host_mut(name) {
        host.switch = None;
        if let Some(installed) = &mut host.installed {
            (installed.default, installed.once) = (path.clone(), None);
        }
    }
    if reboots {
        world.check_drained_before_reboot(name);
        world.check_quorum_remains(name, "a rollback");
        world.check_copies(name, "a rollback");
        world.reboot(name);
    } else {
        world.activate(name, path);
    }
    succeed_with("")
}

/// The switch whose system is running and that only needs its confirmation.
pub(super) fn find_unconfirmed_switch(host: &Host) -> Option<&Switch> {
    let waits = |switch: &&Switch| switch.state == SwitchState::Unconfirmed && switch.back != switch.to;
    host.switch.as_ref().filter(waits).filter(|switch| host.running() == Some(&switch.to))
}

/// Confirms the switch of an earlier run.
pub(super) fn confirm_boot(world: &mut World, name: &MachineName, system: &StorePath) -> Output {
    let waits = world.hosts.get(name).and_then(find_unconfirmed_switch).filter(|switch| switch.to == *system);
    match waits.map(|switch| switch.nonce.clone()) {
        Some(nonce) => confirm_nonce(world, name, &nonce),
        None => fail_with(NO_SUCH_SWITCH, format!("error: {system} does not wait for a confirmation")),
    }
}

fn confirm_nonce(world: &mut World, name: &MachineName, nonce: &str) -> Output {
    let Some(host) = world.host_mut(name) else { return fail_with(1, "error: no such machine") };
    let running = host.running().cloned();
    let Some(switch) = host.switch.as_mut().filter(|s| s.nonce == nonce) else {
        return fail_with(NO_SUCH_SWITCH, "error: no switch waits for this confirmation");
    };
    match switch.state {
        SwitchState::Confirmed => succeed_with(""),
        SwitchState::RolledBack => {
            fail_with(ROLLED_BACK, "error[N8S-0217]: it was not confirmed over a new connection")
        }
        SwitchState::Unconfirmed if running.as_ref() != Some(&switch.to) => {
            fail_with(1, "error: the system is not active yet")
        }
        SwitchState::Unconfirmed => {
            switch.state = SwitchState::Confirmed;
            let (to, test) = (switch.to.clone(), switch.test);
            host.lost = None;
            if let Some(installed) = host.installed.as_mut().filter(|_| !test) {
                installed.default = to;
            }
            succeed_with("")
        }
    }
}
