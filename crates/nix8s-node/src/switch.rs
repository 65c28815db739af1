//! Activates a system with automatic rollback (rule 12). The module `switch` of `nix8s-core` makes the decisions.
//!
//! systemd runs everything that must survive the ssh connection: the activation as a service, and the rollback as a timer. All the
//! data that they need is in files under /var/lib/nix8s/switch, which are written atomically.

use std::fs;

use nix8s_core::model::Reboot;
use nix8s_core::model::StorePath;
use nix8s_core::model::switch;
use nix8s_core::model::switch::ActivationMethod;
use nix8s_core::model::switch::ActivationResult;
use nix8s_core::model::switch::AfterBoot;
use nix8s_core::model::switch::ConfirmationResult;
use nix8s_core::model::switch::PendingSwitch;
use nix8s_core::model::switch::RollbackMethod;
use nix8s_core::model::switch::SwitchResult;
use nix8s_core::tool::on_node::NEEDS_REBOOT;
use nix8s_core::tool::on_node::request::SwitchArgs;

use super::activation;
use super::activation::activation_unit_name;
use super::failed;
use super::loader;
use super::loader::SWITCH_ENVIRONMENT;
use super::loader::make_default;
use super::machine::Machine;
use super::power::SHUTDOWN_MARKER;
use super::power::reboot_soon;
use super::record;
use super::rollback;
use crate::error::ErrorKind;
use crate::error::NodeError;

/// The directory of the GC roots that keep the previous and the new system while they may still be needed.
const GC_ROOTS: &str = "/nix/var/nix/gcroots/nix8s";

fn refused(message: impl Into<String>) -> NodeError {
    NodeError::new(ErrorKind::Refused, message)
}

/// The unit that activates the previous system.
const ROLLBACK_UNIT: &str = "nix8s-activate-back";

/// The path of this program, for units that run it later.
pub(super) fn find_own_program() -> Result<String, NodeError> {
    let path = std::env::current_exe()
        .map_err(|error| failed("could not find the nix8s program file").because(error))?;
    Ok(path.display().to_string())
}

/// Sets up the rollback and activates a system; the confirmation is a separate command.
pub fn switch_system(machine: &Machine, args: &SwitchArgs) -> Result<(), NodeError> {
    let to = &args.system;
    let activate = machine.resolve_path(to.as_str()).join("bin/switch-to-configuration");
    if !activate.is_file() {
        return Err(failed(format!("{to} is not a NixOS system, or is not on this machine")));
    }
    crate::secrets_key::ensure_system_reads_secrets(machine, to)?;
    // The last switch may have ended with a boot into a system that nix8s does not manage, and such a system does not record the
    // result.
    match resume_after_reboot(machine) {
        Ok(_) => {}
        // A rollback to a working system must not depend on the state of another switch.
        Err(error) if args.without_rollback => eprintln!("{error}"),
        Err(error) => return Err(error),
    }
    if args.boot_only {
        return set_boot_default_only(machine, to);
    }
    let (booted, wanted) = (machine.read_booted_kernel(), machine.read_system_kernel(to));
    let way = switch::choose_activation(args.reboot, &booted, &wanted, machine.is_switch_inhibited(to));
    let Some(nonce) = &args.nonce else { return switch_without_rollback(machine, args, way) };
    if nonce.is_empty() || !nonce.bytes().all(|b| b.is_ascii_alphanumeric()) {
        return Err(NodeError::new(ErrorKind::Usage, "a nonce can only contain letters and digits"));
    }
    if args.refuse_reboot && way == ActivationMethod::Boot {
        return refuse_reboot();
    }
    let unconfirmed = arm_rollback(machine, args, nonce, way)?;
    match way {
        ActivationMethod::Live => switch_live(machine, &unconfirmed, args),
        ActivationMethod::Boot | ActivationMethod::Later => reboot_into_system(machine, &unconfirmed),
    }
}

/// Sets up the automatic rollback: from here on, the machine rolls back by itself.
fn arm_rollback(
    machine: &Machine,
    args: &SwitchArgs,
    nonce: &str,
    way: ActivationMethod,
) -> Result<PendingSwitch, NodeError> {
    let _lock = record::lock(machine)?;
    if let Some(other) = record::read_pending_switch(machine)? {
        let message = format!("a switch to {} is still waiting for confirmation", other.to);
        return Err(refused(message));
    }
    if machine.resolve_path(SHUTDOWN_MARKER).exists() {
        return Err(refused("this machine is about to reboot"));
    }
    let from = machine.running_system()?;
    let unconfirmed = PendingSwitch {
        nonce: nonce.to_owned(),
        to: args.system.clone(),
        default: machine.default_system().unwrap_or_else(|| from.clone()),
        from,
        way,
        test: args.test,
        once: false,
        confirming: false,
        has_booted: false,
        activated: false,
        window: args.window,
        boot: machine.boot_id()?,
    };
    add_gc_root(machine, "from", &unconfirmed.from)?;
    add_gc_root(machine, "to", &unconfirmed.to)?;
    activation::record_start(machine, nonce, &unconfirmed.to)?;
    record::record_pending_switch(machine, &unconfirmed)?;
    if let Err(error) = rollback::start_timer(
        machine,
        &unconfirmed,
        &rollback::window_timer_name(&unconfirmed.nonce),
        unconfirmed.window,
    ) {
        record::record_switch_result(
            machine,
            &unconfirmed,
            Some("could not start the rollback timer".to_owned()),
        )?;
        return Err(error);
    }
    Ok(unconfirmed)
}

/// Protects a system from garbage collection.
fn add_gc_root(machine: &Machine, name: &str, system: &StorePath) -> Result<(), NodeError> {
    let cannot = |error: std::io::Error| failed(format!("could not write {GC_ROOTS}/{name}")).because(error);
    let directory = machine.resolve_path(GC_ROOTS);
    fs::create_dir_all(&directory).map_err(cannot)?;
    let new = directory.join(format!(".{name}.{}", std::process::id()));
    std::os::unix::fs::symlink(system.as_str(), &new).map_err(cannot)?;
    fs::rename(new, directory.join(name)).map_err(cannot)
}

/// Activates a system without rebooting. The default for booting does not change until the confirmation.
fn switch_live(machine: &Machine, unconfirmed: &PendingSwitch, args: &SwitchArgs) -> Result<(), NodeError> {
    let activated = activate(machine, unconfirmed)?;
    // An activation that hung and was stopped by the rollback has the same exit status as a successful activation.
    if !has_unconfirmed_switch(machine, &unconfirmed.nonce)? {
        return fail_as_rolled_back(machine, unconfirmed);
    }
    match activated {
        // The health checks find out which units have failed, and whether they had failed before.
        ActivationResult::Yes | ActivationResult::WithFailedUnits => Ok(()),
        ActivationResult::NeedsBoot if args.refuse_reboot => {
            roll_back_with_reason(machine, &unconfirmed.nonce, "the system needs a reboot")?;
            refuse_reboot()
        }
        ActivationResult::NeedsBoot => {
            let way =
                if args.reboot == Reboot::Never { ActivationMethod::Later } else { ActivationMethod::Boot };
            let unconfirmed = PendingSwitch { way, ..unconfirmed.clone() };
            {
                let _lock = record::lock(machine)?;
                record::record_pending_switch(machine, &unconfirmed)?;
            }
            reboot_into_system(machine, &unconfirmed)
        }
        ActivationResult::No(why) => {
            roll_back_with_reason(machine, &unconfirmed.nonce, &why)?;
            fail_as_rolled_back(machine, unconfirmed)
        }
    }
}

/// Handles the end of an activation. systemd calls this even if the process that started the activation is gone. After a
/// successful activation, a nix8s that reaches the machine confirms within seconds, so a shorter timer is started. The timer for
/// the whole window keeps running, in case the shorter timer cannot be started.
pub fn handle_activation_end(machine: &Machine, nonce: &str, status: Option<i32>) -> Result<(), NodeError> {
    // The shell's status for a program that was killed.
    let recorded = activation::record_status(machine, nonce, status.unwrap_or(137));
    // If the lock is taken, another process is rolling back the switch, and waits for this activation to end.
    let Some(_lock) = record::try_lock(machine)? else { return recorded };
    let unconfirmed = record::read_pending_switch(machine)?.filter(|unconfirmed| unconfirmed.nonce == nonce);
    let went_well = status.map(|status| switch::parse_activation_status(status, ""));
    if let (Some(unconfirmed), Some(ActivationResult::Yes | ActivationResult::WithFailedUnits)) =
        (unconfirmed, went_well)
    {
        record::record_pending_switch(machine, &PendingSwitch { activated: true, ..unconfirmed.clone() })?;
        rollback::start_timer(
            machine,
            &unconfirmed,
            &rollback::confirmation_timer_name(nonce),
            unconfirmed.window.min(switch::LIVE_CONFIRM_TIMEOUT_S),
        )?;
    }
    recorded
}

/// Whether a switch is still unconfirmed; waits for a rollback in progress.
fn has_unconfirmed_switch(machine: &Machine, nonce: &str) -> Result<bool, NodeError> {
    let _lock = record::lock(machine)?;
    Ok(record::read_pending_switch(machine)?.is_some_and(|unconfirmed| unconfirmed.nonce == nonce))
}

/// Activates a system in a systemd service, which survives this process and its connection.
fn activate(machine: &Machine, unconfirmed: &PendingSwitch) -> Result<ActivationResult, NodeError> {
    let activate = format!("{}/bin/switch-to-configuration", unconfirmed.to);
    // With the minus sign, a failure to record the result does not make the activation fail.
    let after =
        format!("--property=ExecStopPost=-{} on-node activated {}", find_own_program()?, unconfirmed.nonce);
    let properties = [&SWITCH_ENVIRONMENT[..], &[&after]].concat();
    let (status, log) = machine.run_as_service(
        &activation_unit_name(&unconfirmed.nonce),
        &properties,
        &[&activate, "test"],
    )?;
    Ok(switch::parse_activation_status(status, &log))
}

/// Reboots into a system if the switch needs that.
fn reboot_into_system(machine: &Machine, unconfirmed: &PendingSwitch) -> Result<(), NodeError> {
    if unconfirmed.way != ActivationMethod::Boot {
        return Ok(());
    }
    let once = match select_for_next_boot(machine, unconfirmed) {
        Ok(once) => once,
        Err(error) => {
            roll_back_with_reason(machine, &unconfirmed.nonce, &error.to_string())?;
            return fail_as_rolled_back(machine, unconfirmed);
        }
    };
    let _lock = record::lock(machine)?;
    // The switch may have been rolled back while the boot loader was written: then the new system must not boot.
    if record::read_pending_switch(machine)?.is_none_or(|other| other.nonce != unconfirmed.nonce) {
        make_default(machine, &unconfirmed.default)?;
        return fail_as_rolled_back(machine, unconfirmed);
    }
    record::record_pending_switch(machine, &PendingSwitch { once, ..unconfirmed.clone() })?;
    reboot_soon(machine)?;
    Ok(())
}

/// Selects the new system for the next boot only, and the previous system for all other boots: if the new system does not come up,
/// restarting the machine is enough. If the boot loader does not support that, this returns `false`, and only the rollback selects
/// the previous system again.
fn select_for_next_boot(machine: &Machine, unconfirmed: &PendingSwitch) -> Result<bool, NodeError> {
    if unconfirmed.to != unconfirmed.default {
        if loader::prepare_one_shot_boot(machine, &unconfirmed.to, &unconfirmed.default)? {
            return Ok(true);
        }
        eprintln!(
            "the boot loader cannot select a system for a single boot: {} stays selected until it is rolled \
             back",
            unconfirmed.to
        );
    }
    make_default(machine, &unconfirmed.to)?;
    Ok(false)
}

/// Always returns the error for a switch that was rolled back, with the recorded reason.
fn fail_as_rolled_back(machine: &Machine, unconfirmed: &PendingSwitch) -> Result<(), NodeError> {
    let ended = record::read_switch_result(machine)?.filter(|ended| ended.nonce == unconfirmed.nonce);
    let why = ended.and_then(|ended| ended.back).unwrap_or_else(|| "it is rolling back".to_owned());
    Err(NodeError::new(ErrorKind::RolledBack, why))
}

/// Makes a system the default for booting. The running system does not change, so no rollback is needed.
fn set_boot_default_only(machine: &Machine, to: &StorePath) -> Result<(), NodeError> {
    let _lock = record::lock(machine)?;
    if let Some(other) = record::read_pending_switch(machine)? {
        return Err(refused(format!("a switch to {} is still waiting for confirmation", other.to)));
    }
    add_gc_root(machine, "to", to)?;
    activation::record_start(machine, "", to)?;
    make_default(machine, to)?;
    Ok(())
}

/// Activates a system that is known to work, without automatic rollback.
fn switch_without_rollback(
    machine: &Machine,
    args: &SwitchArgs,
    way: ActivationMethod,
) -> Result<(), NodeError> {
    let to = &args.system;
    let _lock = record::lock(machine)?;
    if let Some(unconfirmed) = record::read_pending_switch(machine)? {
        rollback::cancel_timers(machine, &unconfirmed.nonce);
        stop_activation(machine, &unconfirmed.nonce);
        record::record_switch_result(machine, &unconfirmed, Some("a rollback was requested".to_owned()))?;
    }
    make_default(machine, to)?;
    let activate = format!("{to}/bin/switch-to-configuration");
    let live = if way == ActivationMethod::Live {
        let (status, log) =
            machine.run_as_service(ROLLBACK_UNIT, &SWITCH_ENVIRONMENT, &[&activate, "test"])?;
        switch::parse_activation_status(status, &log)
    } else {
        ActivationResult::NeedsBoot
    };
    activation::finish_rollback(machine);
    match live {
        ActivationResult::Yes | ActivationResult::WithFailedUnits => Ok(()),
        ActivationResult::NeedsBoot if args.reboot == Reboot::Never => {
            Err(failed(format!("{to} is the boot default now, but only a reboot can activate it")))
        }
        ActivationResult::NeedsBoot => {
            reboot_soon(machine)?;
            Ok(())
        }
        ActivationResult::No(why) => Err(failed(why)),
    }
}

fn refuse_reboot() -> Result<(), NodeError> {
    println!("{NEEDS_REBOOT}");
    Err(refused("the system needs a reboot, which the plan does not have"))
}

/// Stops an activation: if it hangs, it holds the lock of switch-to-configuration.
fn stop_activation(machine: &Machine, nonce: &str) {
    let _ =
        machine.run_for_status(&["systemctl", "stop", &format!("{}.service", activation_unit_name(nonce))]);
}

/// Confirms the new system: it becomes the default for booting, and the rollback is cancelled.
pub fn confirm_switch(machine: &Machine, nonce: &str) -> Result<(), NodeError> {
    resume_after_reboot(machine)?;
    let _lock = record::lock(machine)?;
    let (unconfirmed, ended) = (record::read_pending_switch(machine)?, record::read_switch_result(machine)?);
    match switch::decide_confirmation(unconfirmed.as_ref(), ended.as_ref(), nonce, &machine.running_system()?)
    {
        ConfirmationResult::Now => {
            let unconfirmed = unconfirmed.expect("only an unconfirmed switch can be confirmed");
            if !unconfirmed.test {
                // If this is interrupted, the rollback restores the previous default.
                record::record_pending_switch(
                    machine,
                    &PendingSwitch { confirming: true, once: false, ..unconfirmed.clone() },
                )?;
                make_default(machine, &unconfirmed.to)?;
            }
            record::record_switch_result(machine, &unconfirmed, None)?;
            rollback::cancel_timers(machine, nonce);
            Ok(())
        }
        ConfirmationResult::Already => {
            rollback::cancel_timers(machine, nonce);
            Ok(())
        }
        ConfirmationResult::TooLate(why) => Err(NodeError::new(ErrorKind::RolledBack, why)),
        ConfirmationResult::Lost(why) => Err(refused(why)),
        ConfirmationResult::NotYet => Err(failed("the system is not running yet")),
        ConfirmationResult::Unknown => Err(refused("no switch is waiting for this confirmation")),
    }
}

/// Confirms a system whose switch was started by a run of nix8s that has ended.
pub fn confirm_boot(machine: &Machine, system: &StorePath) -> Result<(), NodeError> {
    resume_after_reboot(machine)?;
    let running = machine.running_system()?;
    let unconfirmed = record::read_pending_switch(machine)?
        .filter(|unconfirmed| {
            unconfirmed.to == *system && switch::only_lacks_confirmation(unconfirmed, &running)
        })
        .ok_or_else(|| refused(format!("{system} is not waiting for confirmation")))?;
    confirm_switch(machine, &unconfirmed.nonce)
}

/// Rolls a switch back. The timer calls this when no confirmation has arrived.
pub fn roll_back(machine: &Machine, nonce: &str) -> Result<(), NodeError> {
    roll_back_with_reason(machine, nonce, "it was not confirmed over a new connection")?;
    Ok(())
}

fn roll_back_with_reason(machine: &Machine, nonce: &str, why: &str) -> Result<(), NodeError> {
    let _lock = record::lock(machine)?;
    let Some(unconfirmed) =
        record::read_pending_switch(machine)?.filter(|unconfirmed| unconfirmed.nonce == nonce)
    else {
        return Ok(());
    };
    stop_activation(machine, nonce);
    match switch::choose_rollback(&unconfirmed, &machine.running_system()?) {
        RollbackMethod::Activate => {
            let activate = format!("{}/bin/switch-to-configuration", unconfirmed.from);
            let outcome =
                machine.run_as_service(ROLLBACK_UNIT, &SWITCH_ENVIRONMENT, &[&activate, "test"]).map_or_else(
                    |error| ActivationResult::No(error.to_string()),
                    |(status, log)| switch::parse_activation_status(status, &log),
                );
            activation::finish_rollback(machine);
            if unconfirmed.confirming {
                loader::roll_back_default(machine, &unconfirmed.default, &unconfirmed.to)?;
            }
            // If the disk is full, the next boot finds the result by itself.
            let noted = record::record_switch_result(machine, &unconfirmed, Some(why.to_owned()));
            if let ActivationResult::NeedsBoot | ActivationResult::No(_) = outcome {
                // The previous system is the default for booting.
                reboot_soon(machine)?;
            }
            noted?;
        }
        RollbackMethod::Nothing => {
            loader::roll_back_default(machine, &unconfirmed.default, &unconfirmed.to)?;
            record::record_switch_result(machine, &unconfirmed, Some(why.to_owned()))?;
        }
        RollbackMethod::Reboot => {
            match loader::roll_back_default(machine, &unconfirmed.default, &unconfirmed.to) {
                Ok(()) => record::record_switch_result(machine, &unconfirmed, Some(why.to_owned()))?,
                // A system that came up only partly may fail to write the boot loader. The previous system boots next anyway, and
                // finishes the rollback.
                Err(error) if unconfirmed.once => eprintln!("{error}"),
                Err(error) => return Err(error),
            }
            reboot_soon(machine)?;
        }
    }
    rollback::cancel_timers(machine, nonce);
    Ok(())
}

/// Updates a pending switch after a reboot: the switch either waits for its confirmation again, or was undone by the reboot
/// itself. This is called at boot, and before every command that depends on a switch.
pub fn resume_after_reboot(machine: &Machine) -> Result<(), NodeError> {
    let boot = machine.boot_id()?;
    // This first check must not take the lock: an activation starts the boot units too, and the rollback, which holds the lock,
    // waits for the activation.
    if record::read_last_pending_switch(machine)?.is_none_or(|unconfirmed| unconfirmed.boot == boot) {
        return Ok(());
    }
    let _lock = record::lock(machine)?;
    let Some(unconfirmed) = record::read_pending_switch(machine)? else {
        // The switch had ended, but the power failed before the removal of this file was durable.
        if record::read_last_pending_switch(machine)?.is_some() {
            record::remove_pending_switch(machine)?;
        }
        return Ok(());
    };
    match switch::decide_after_boot(&unconfirmed, &machine.running_system()?, &boot) {
        AfterBoot::Nothing => {}
        AfterBoot::Waits => {
            let unit = rollback::window_timer_name(&unconfirmed.nonce);
            // The timer may run already, if an earlier call was interrupted.
            if machine.run_for_status(&["systemctl", "--quiet", "is-active", &format!("{unit}.timer")])? != 0
            {
                rollback::start_timer(machine, &unconfirmed, &unit, unconfirmed.window)?;
            }
            record::record_pending_switch(machine, &PendingSwitch { boot, has_booted: true, ..unconfirmed })?;
        }
        AfterBoot::WentBack => {
            // If another system was made the default since then, that was on purpose.
            if machine
                .default_system()
                .is_none_or(|default| default == unconfirmed.to || default == unconfirmed.default)
            {
                loader::roll_back_default(machine, &unconfirmed.default, &unconfirmed.to)?;
            }
            let lost = switch::is_lost(&unconfirmed, record::read_switch_result(machine)?.as_ref());
            let why = match lost {
                true => "the machine rebooted before the new system was confirmed (first time)",
                false if unconfirmed.way == ActivationMethod::Boot && !unconfirmed.has_booted => {
                    "it did not come up"
                }
                false => "the machine rebooted before the new system was confirmed (second time)",
            };
            let PendingSwitch { nonce, to, .. } = unconfirmed;
            record::finish_switch(machine, &SwitchResult { nonce, to, back: Some(why.to_owned()), lost })?;
        }
    }
    Ok(())
}
