//! Activates a system with automatic rollback (rule 12). The module `switch` of `nix8s-core` makes the decisions.
//!
//! systemd runs everything that must survive the ssh connection: the activation as a service, and the rollback as a timer. All the
//! data that they need is in files under /var/lib/nix8s/switch, which are written atomically.

use std::fs;

use nix8s_core::model::Reboot;
use nix8s_core::model::StorePath;
use nix8s_core::switch;
use nix8s_core::switch::Activated;
use nix8s_core::switch::AfterBoot;
use nix8s_core::switch::Back;
use nix8s_core::switch::Confirmed;
use nix8s_core::switch::PendingSwitch;
use nix8s_core::switch::SwitchResult;
use nix8s_core::switch::Way;

use super::failed;
use super::loader;
use super::loader::VARIABLES;
use super::loader::make_default;
use super::machine::Machine;
use super::power::BOOTS;
use super::power::reboot_soon;
use super::record;
use super::rollback;
use crate::error::ErrorKind;
use crate::error::NodeError;

/// The directory of the GC roots that keep the previous and the new system while they may still be needed.
const ROOTS: &str = "/nix/var/nix/gcroots/nix8s";

/// How a system is switched to.
#[derive(Debug, clap::Args)]
pub struct SwitchArgs {
    /// The system
    #[arg(value_parser = super::system)]
    system: StorePath,
    /// When to reboot
    #[arg(long, value_parser = reboot, default_value = "never")]
    reboot: Reboot,
    /// Who may confirm: the client that sends this
    #[arg(long, required_unless_present_any = ["without_rollback", "boot_only"])]
    nonce: Option<String>,
    /// Activate without automatic rollback, for a manual rollback
    #[arg(long = "unarmed", conflicts_with = "nonce")]
    without_rollback: bool,
    /// Only makes it the system that is booted; what runs stays
    #[arg(long, conflicts_with_all = ["nonce", "without_rollback"])]
    boot_only: bool,
    /// What is booted stays as it is, also after the confirmation
    #[arg(long, requires = "nonce")]
    test: bool,
    /// How long it waits for its confirmation, in seconds
    #[arg(long, default_value_t = switch::BOOTED_WITHIN)]
    window: u64,
}

fn reboot(text: &str) -> Result<Reboot, String> {
    match text {
        "auto" => Ok(Reboot::Auto),
        "always" => Ok(Reboot::Always),
        "never" => Ok(Reboot::Never),
        _ => Err("it must be auto, always or never".to_owned()),
    }
}

fn refused(message: impl Into<String>) -> NodeError {
    NodeError::new(ErrorKind::Refused, message)
}

fn activation(nonce: &str) -> String {
    format!("nix8s-activate-{nonce}")
}

/// The unit that activates the previous system.
const BACK: &str = "nix8s-activate-back";

/// The path of this program, for units that run it later.
pub(super) fn find_own_program() -> Result<String, NodeError> {
    let path = std::env::current_exe()
        .map_err(|error| failed("could not find the nix8s program file").because(error))?;
    Ok(path.display().to_string())
}

/// Sets up the rollback and activates a system; the confirmation is a separate command.
pub fn switch_system(machine: &Machine, args: &SwitchArgs) -> Result<(), NodeError> {
    let to = &args.system;
    let activate = machine.at(to.as_str()).join("bin/switch-to-configuration");
    if !activate.is_file() {
        return Err(failed(format!("{to} is not a NixOS system, or is not on this machine")));
    }
    // The last switch may have ended with a boot into a system that nix8s does not manage, and such a system does not record the
    // result.
    match resume_after_reboot(machine) {
        Ok(_) => {}
        // A rollback to a working system must not depend on the state of another switch.
        Err(error) if args.without_rollback => eprintln!("{error}"),
        Err(error) => return Err(error),
    }
    if args.boot_only {
        return only_boot(machine, to);
    }
    let (booted, wanted) = (machine.booted(), machine.boot_of(to));
    let way = switch::choose_activation(args.reboot, &booted, &wanted, machine.is_inhibited(to));
    let Some(nonce) = &args.nonce else { return without_rollback(machine, to, way) };
    if nonce.is_empty() || !nonce.bytes().all(|b| b.is_ascii_alphanumeric()) {
        return Err(NodeError::new(ErrorKind::Usage, "a nonce can only contain letters and digits"));
    }
    let unconfirmed = arm(machine, args, nonce, way)?;
    match way {
        Way::Live => live(machine, &unconfirmed, args.reboot),
        Way::Boot | Way::Later => boot(machine, &unconfirmed),
    }
}

/// Sets up the automatic rollback: from here on, the machine rolls back by itself.
fn arm(machine: &Machine, args: &SwitchArgs, nonce: &str, way: Way) -> Result<PendingSwitch, NodeError> {
    let _lock = record::lock(machine)?;
    if let Some(other) = record::pending_switch(machine)? {
        let message = format!("a switch to {} is still waiting for confirmation", other.to);
        return Err(refused(message));
    }
    if machine.at(BOOTS).exists() {
        return Err(refused("this machine is about to reboot"));
    }
    let from = machine.running()?;
    let unconfirmed = PendingSwitch {
        nonce: nonce.to_owned(),
        to: args.system.clone(),
        default: machine.default().unwrap_or_else(|| from.clone()),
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
    keep(machine, "from", &unconfirmed.from)?;
    keep(machine, "to", &unconfirmed.to)?;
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
fn keep(machine: &Machine, name: &str, system: &StorePath) -> Result<(), NodeError> {
    let cannot = |error: std::io::Error| failed(format!("could not write {ROOTS}/{name}")).because(error);
    let directory = machine.at(ROOTS);
    fs::create_dir_all(&directory).map_err(cannot)?;
    let new = directory.join(format!(".{name}.{}", std::process::id()));
    std::os::unix::fs::symlink(system.as_str(), &new).map_err(cannot)?;
    fs::rename(new, directory.join(name)).map_err(cannot)
}

/// Activates a system without rebooting. The default for booting does not change until the confirmation.
fn live(machine: &Machine, unconfirmed: &PendingSwitch, reboot: Reboot) -> Result<(), NodeError> {
    let activated = activate(machine, unconfirmed)?;
    // An activation that hung and was stopped by the rollback has the same exit status as a successful activation.
    if !has_unconfirmed_switch(machine, &unconfirmed.nonce)? {
        return went_back(machine, unconfirmed);
    }
    match activated {
        Activated::Yes => Ok(()),
        Activated::WithFailedUnits => {
            eprintln!("some units failed; the health checks decide whether that matters");
            Ok(())
        }
        Activated::NeedsBoot => {
            let way = if reboot == Reboot::Never { Way::Later } else { Way::Boot };
            let unconfirmed = PendingSwitch { way, ..unconfirmed.clone() };
            {
                let _lock = record::lock(machine)?;
                record::record_pending_switch(machine, &unconfirmed)?;
            }
            boot(machine, &unconfirmed)
        }
        Activated::No(why) => {
            go_back(machine, &unconfirmed.nonce, &why)?;
            went_back(machine, unconfirmed)
        }
    }
}

/// Handles the end of an activation. systemd calls this even if the process that started the activation is gone. After a
/// successful activation, a nix8s that reaches the machine confirms within seconds, so a shorter timer is started. The timer for
/// the whole window keeps running, in case the shorter timer cannot be started.
pub fn handle_activation_end(machine: &Machine, nonce: &str, status: Option<i32>) -> Result<(), NodeError> {
    // If the lock is taken, another process is rolling back the switch, and waits for this activation to end.
    let Some(_lock) = record::try_lock(machine)? else { return Ok(()) };
    let unconfirmed = record::pending_switch(machine)?.filter(|unconfirmed| unconfirmed.nonce == nonce);
    let went_well = status.map(|status| switch::parse_activation_status(status, ""));
    if let (Some(unconfirmed), Some(Activated::Yes | Activated::WithFailedUnits)) = (unconfirmed, went_well) {
        record::record_pending_switch(machine, &PendingSwitch { activated: true, ..unconfirmed.clone() })?;
        rollback::start_timer(
            machine,
            &unconfirmed,
            &rollback::confirmation_timer_name(nonce),
            unconfirmed.window.min(switch::CONFIRMED_WITHIN),
        )?;
    }
    Ok(())
}

/// Whether a switch is still unconfirmed; waits for a rollback in progress.
fn has_unconfirmed_switch(machine: &Machine, nonce: &str) -> Result<bool, NodeError> {
    let _lock = record::lock(machine)?;
    Ok(record::pending_switch(machine)?.is_some_and(|unconfirmed| unconfirmed.nonce == nonce))
}

/// Activates a system in a systemd service, which survives this process and its connection.
fn activate(machine: &Machine, unconfirmed: &PendingSwitch) -> Result<Activated, NodeError> {
    let activate = format!("{}/bin/switch-to-configuration", unconfirmed.to);
    // With the minus sign, a failure to record the result does not make the activation fail.
    let after =
        format!("--property=ExecStopPost=-{} on-node activated {}", find_own_program()?, unconfirmed.nonce);
    let properties = [&VARIABLES[..], &[&after]].concat();
    let (status, log) =
        machine.service(&activation(&unconfirmed.nonce), &properties, &[&activate, "test"])?;
    Ok(switch::parse_activation_status(status, &log))
}

/// Reboots into a system if the switch needs that.
fn boot(machine: &Machine, unconfirmed: &PendingSwitch) -> Result<(), NodeError> {
    if unconfirmed.way != Way::Boot {
        return Ok(());
    }
    let once = match start_with_next_boot(machine, unconfirmed) {
        Ok(once) => once,
        Err(error) => {
            go_back(machine, &unconfirmed.nonce, &error.to_string())?;
            return went_back(machine, unconfirmed);
        }
    };
    let _lock = record::lock(machine)?;
    // The switch may have been rolled back while the boot loader was written: then the new system must not boot.
    if record::pending_switch(machine)?.is_none_or(|other| other.nonce != unconfirmed.nonce) {
        make_default(machine, &unconfirmed.default)?;
        return went_back(machine, unconfirmed);
    }
    record::record_pending_switch(machine, &PendingSwitch { once, ..unconfirmed.clone() })?;
    reboot_soon(machine)?;
    Ok(())
}

/// Selects the new system for the next boot only, and the previous system for all other boots: if the new system does not come up,
/// restarting the machine is enough. If the boot loader does not support that, this returns `false`, and only the rollback selects
/// the previous system again.
fn start_with_next_boot(machine: &Machine, unconfirmed: &PendingSwitch) -> Result<bool, NodeError> {
    if unconfirmed.to != unconfirmed.default {
        if loader::start_once(machine, &unconfirmed.to, &unconfirmed.default)? {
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
fn went_back(machine: &Machine, unconfirmed: &PendingSwitch) -> Result<(), NodeError> {
    let ended = record::read_switch_result(machine)?.filter(|ended| ended.nonce == unconfirmed.nonce);
    let why = ended.and_then(|ended| ended.back).unwrap_or_else(|| "it is rolling back".to_owned());
    Err(NodeError::new(ErrorKind::RolledBack, why))
}

/// Makes a system the default for booting. The running system does not change, so no rollback is needed.
fn only_boot(machine: &Machine, to: &StorePath) -> Result<(), NodeError> {
    let _lock = record::lock(machine)?;
    if let Some(other) = record::pending_switch(machine)? {
        return Err(refused(format!("a switch to {} is still waiting for confirmation", other.to)));
    }
    keep(machine, "to", to)?;
    make_default(machine, to)?;
    Ok(())
}

/// Activates a system that is known to work, without automatic rollback.
fn without_rollback(machine: &Machine, to: &StorePath, way: Way) -> Result<(), NodeError> {
    let _lock = record::lock(machine)?;
    if let Some(unconfirmed) = record::pending_switch(machine)? {
        rollback::cancel_timers(machine, &unconfirmed.nonce);
        stop_activation(machine, &unconfirmed.nonce);
        record::record_switch_result(machine, &unconfirmed, Some("a rollback was requested".to_owned()))?;
    }
    make_default(machine, to)?;
    let activate = format!("{to}/bin/switch-to-configuration");
    let live = if way == Way::Live {
        let (status, log) = machine.service(BACK, &VARIABLES, &[&activate, "test"])?;
        switch::parse_activation_status(status, &log)
    } else {
        Activated::NeedsBoot
    };
    match live {
        Activated::Yes | Activated::WithFailedUnits => Ok(()),
        Activated::NeedsBoot => {
            reboot_soon(machine)?;
            Ok(())
        }
        Activated::No(why) => Err(failed(why)),
    }
}

/// Stops an activation: if it hangs, it holds the lock of switch-to-configuration.
fn stop_activation(machine: &Machine, nonce: &str) {
    let _ = machine.status(&["systemctl", "stop", &format!("{}.service", activation(nonce))]);
}

/// Confirms the new system: it becomes the default for booting, and the rollback is cancelled.
pub fn confirm_switch(machine: &Machine, nonce: &str) -> Result<(), NodeError> {
    resume_after_reboot(machine)?;
    let _lock = record::lock(machine)?;
    let (unconfirmed, ended) = (record::pending_switch(machine)?, record::read_switch_result(machine)?);
    match switch::decide_confirmation(unconfirmed.as_ref(), ended.as_ref(), nonce, &machine.running()?) {
        Confirmed::Now => {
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
        Confirmed::Already => {
            rollback::cancel_timers(machine, nonce);
            Ok(())
        }
        Confirmed::TooLate(why) => Err(NodeError::new(ErrorKind::RolledBack, why)),
        Confirmed::Lost(why) => Err(refused(why)),
        Confirmed::NotYet => Err(failed("the system is not running yet")),
        Confirmed::Unknown => Err(refused("no switch is waiting for this confirmation")),
    }
}

/// Confirms a system whose switch was started by a run of nix8s that has ended.
pub fn confirm_boot(machine: &Machine, system: &StorePath) -> Result<(), NodeError> {
    resume_after_reboot(machine)?;
    let running = machine.running()?;
    let unconfirmed = record::pending_switch(machine)?
        .filter(|unconfirmed| {
            unconfirmed.to == *system && switch::only_lacks_confirmation(unconfirmed, &running)
        })
        .ok_or_else(|| refused(format!("{system} is not waiting for confirmation")))?;
    confirm_switch(machine, &unconfirmed.nonce)
}

/// Rolls a switch back. The timer calls this when no confirmation has arrived.
pub fn roll_back(machine: &Machine, nonce: &str) -> Result<(), NodeError> {
    go_back(machine, nonce, "it was not confirmed over a new connection")?;
    Ok(())
}

fn go_back(machine: &Machine, nonce: &str, why: &str) -> Result<(), NodeError> {
    let _lock = record::lock(machine)?;
    let Some(unconfirmed) = record::pending_switch(machine)?.filter(|unconfirmed| unconfirmed.nonce == nonce)
    else {
        return Ok(());
    };
    stop_activation(machine, nonce);
    match switch::choose_rollback(&unconfirmed, &machine.running()?) {
        Back::Activate => {
            let activate = format!("{}/bin/switch-to-configuration", unconfirmed.from);
            let outcome = machine.service(BACK, &VARIABLES, &[&activate, "test"]).map_or_else(
                |error| Activated::No(error.to_string()),
                |(status, log)| switch::parse_activation_status(status, &log),
            );
            if unconfirmed.confirming {
                loader::return_to(machine, &unconfirmed.default, &unconfirmed.to)?;
            }
            // If the disk is full, the next boot finds the result by itself.
            let noted = record::record_switch_result(machine, &unconfirmed, Some(why.to_owned()));
            if let Activated::NeedsBoot | Activated::No(_) = outcome {
                // The previous system is the default for booting.
                reboot_soon(machine)?;
            }
            noted?;
        }
        Back::Nothing => {
            loader::return_to(machine, &unconfirmed.default, &unconfirmed.to)?;
            record::record_switch_result(machine, &unconfirmed, Some(why.to_owned()))?;
        }
        Back::Reboot => {
            match loader::return_to(machine, &unconfirmed.default, &unconfirmed.to) {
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
    if record::last_pending_switch(machine)?.is_none_or(|unconfirmed| unconfirmed.boot == boot) {
        return Ok(());
    }
    let _lock = record::lock(machine)?;
    let Some(unconfirmed) = record::pending_switch(machine)? else {
        // The switch had ended, but the power failed before the removal of this file was durable.
        if record::last_pending_switch(machine)?.is_some() {
            record::remove_pending_switch(machine)?;
        }
        return Ok(());
    };
    match switch::decide_after_boot(&unconfirmed, &machine.running()?, &boot) {
        AfterBoot::Nothing => {}
        AfterBoot::Waits => {
            let unit = rollback::window_timer_name(&unconfirmed.nonce);
            // The timer may run already, if an earlier call was interrupted.
            if machine.status(&["systemctl", "--quiet", "is-active", &format!("{unit}.timer")])? != 0 {
                rollback::start_timer(machine, &unconfirmed, &unit, unconfirmed.window)?;
            }
            record::record_pending_switch(machine, &PendingSwitch { boot, has_booted: true, ..unconfirmed })?;
        }
        AfterBoot::WentBack => {
            // If another system was made the default since then, that was on purpose.
            if machine
                .default()
                .is_none_or(|default| default == unconfirmed.to || default == unconfirmed.default)
            {
                loader::return_to(machine, &unconfirmed.default, &unconfirmed.to)?;
            }
            let lost = switch::is_lost(&unconfirmed, record::read_switch_result(machine)?.as_ref());
            let why = match lost {
                true => "the machine rebooted before the new system was confirmed (first time)",
                false if unconfirmed.way == Way::Boot && !unconfirmed.has_booted => "it did not come up",
                false => "the machine rebooted before the new system was confirmed (second time)",
            };
            let PendingSwitch { nonce, to, .. } = unconfirmed;
            record::end_as(machine, &SwitchResult { nonce, to, back: Some(why.to_owned()), lost })?;
        }
    }
    Ok(())
}
