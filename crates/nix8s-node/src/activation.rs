//! Records what had failed before a switch, and reports what the switch has broken. `nix8s-core` makes the decisions.

use std::fs;

use nix8s_core::model::StorePath;
use nix8s_core::model::activation::ACTIVATION_FILE;
use nix8s_core::model::activation::ActivationRecord;
use nix8s_core::model::activation::BreakageKind;
use nix8s_core::model::activation::SystemState;
use nix8s_core::model::activation::find_script_failure;
use nix8s_core::model::unit::Unit;
use nix8s_core::model::unit::UnitState;
use nix8s_core::tool::last_lines;
use nix8s_core::tool::on_node::HealthCheckResults;
use nix8s_core::tool::on_node::SwitchCheck;
use nix8s_core::tool::systemd;

use super::failed;
use super::machine::Machine;
use super::record::read_json;
use super::record::write_json;
use crate::error::NodeError;

/// How many logs are quoted. Further units usually fail because of the first.
const LOGS_MAX: usize = 3;

/// The journal's matches for the activation during a boot, with the scripted initrd and with the systemd initrd.
const BOOT_ACTIVATION: &[&str] =
    &["SYSLOG_IDENTIFIER=stage-2-init", "+", "_SYSTEMD_UNIT=initrd-nixos-activation.service"];

/// How long after a boot the checks wait for starting units. systemd gives up on a unit or a disk after 90 seconds by default, but
/// some units may take for ever.
const BOOT_WAIT_S: u32 = 120;

/// The unit that activates the system of a switch.
pub fn activation_unit_name(nonce: &str) -> String {
    format!("nix8s-activate-{nonce}")
}

/// Records what fails before a switch.
pub fn record_start(machine: &Machine, nonce: &str, to: &StorePath) -> Result<(), NodeError> {
    let failed_before = match read_running_record(machine) {
        // What the previous switch has broken is no excuse for this one.
        Some(earlier) => earlier.failed_before,
        // A system whose systemd does not answer must still be replaceable.
        None => read_state(machine)
            .unwrap_or_default()
            .list_failures()
            .map(|(name, kind)| (name.to_owned(), kind))
            .collect(),
    };
    let (nonce, to, boot) = (nonce.to_owned(), to.clone(), machine.boot_id()?);
    write_json(machine, ACTIVATION_FILE, &ActivationRecord { nonce, to, boot, failed_before, status: None })
}

/// Records the exit status of `switch-to-configuration`.
pub fn record_status(machine: &Machine, nonce: &str, status: i32) -> Result<(), NodeError> {
    match read_record(machine).filter(|record| record.nonce == nonce) {
        Some(record) => {
            write_json(machine, ACTIVATION_FILE, &ActivationRecord { status: Some(status), ..record })
        }
        None => Ok(()),
    }
}

/// Finishes a rollback to a system that is active again.
///
/// A reload of NixOS's firewall first runs `extraStopCommands`, which fail if the broken system has not loaded their rules. The
/// reload then ends with a rule that drops every packet. A restart loads the rules regardless.
pub fn finish_rollback(machine: &Machine) {
    let _ = fs::remove_file(machine.resolve_path(ACTIVATION_FILE));
    for unit in show_units(machine, &["firewall.service", "nftables.service"]).unwrap_or_default() {
        if unit.has_failed_reload {
            let _ = machine.run_for_status(&["timeout", "60", "systemctl", "restart", &unit.name]);
        }
    }
}

/// Adds what the last switch has broken to the results of the health checks.
pub fn check_last_switch(
    machine: &Machine,
    check: &SwitchCheck,
    results: &mut HealthCheckResults,
) -> Result<(), NodeError> {
    let Some(record) = read_running_record(machine) else { return Ok(()) };
    results.is_unaccepted = true;
    let mut state = read_state(machine).ok_or_else(|| failed("systemctl could not list the units"))?;
    let unit = format!("{}.service", activation_unit_name(&record.nonce));
    if state.units.iter().any(|it| it.name == unit && it.state != UnitState::Failed) {
        results.failed.insert("switch".to_owned(), "the activation is still running".to_owned());
        return Ok(());
    }
    let boot = machine.boot_id()?;
    let script_log = match record.boot == boot {
        true => read_journal(machine, &[&format!("_SYSTEMD_UNIT={unit}")]),
        false => read_journal(machine, BOOT_ACTIVATION),
    };
    let script_failure = find_script_failure(&script_log);
    state.has_failed_script = script_failure.is_some();
    results.broken = record.list_breakages(&state, &boot, &check.ignore_units);
    for breakage in results.broken.iter_mut().take(LOGS_MAX) {
        breakage.log = match breakage.kind {
            BreakageKind::Script => last_lines(script_failure.unwrap_or(&script_log)),
            BreakageKind::Reload | BreakageKind::Failed | BreakageKind::Restarting => {
                quote_unit_log(machine, &breakage.name)
            }
        };
    }
    if is_booting(machine) {
        results.failed.insert("boot".to_owned(), "units are still starting".to_owned());
    }
    Ok(())
}

/// Ends the checks of the last switch, if its system is running.
pub fn forget_switch(machine: &Machine) -> Result<(), NodeError> {
    match read_running_record(machine) {
        Some(_) => fs::remove_file(machine.resolve_path(ACTIVATION_FILE))
            .map_err(|error| failed(format!("could not remove {ACTIVATION_FILE}")).because(error)),
        None => Ok(()),
    }
}

/// A damaged record no longer says what had failed before, so every failure of the running system counts.
fn read_record(machine: &Machine) -> Option<ActivationRecord> {
    read_json(machine, ACTIVATION_FILE).unwrap_or_else(|error| {
        eprintln!("{error}");
        let (nonce, boot, failed_before) = Default::default();
        Some(ActivationRecord {
            nonce,
            to: machine.running_system().ok()?,
            boot,
            failed_before,
            status: None,
        })
    })
}

fn read_running_record(machine: &Machine) -> Option<ActivationRecord> {
    read_record(machine).filter(|record| machine.running_system().is_ok_and(|running| running == record.to))
}

/// Whether units of this boot may still run into their time limit.
fn is_booting(machine: &Machine) -> bool {
    let uptime = fs::read_to_string(machine.resolve_path("/proc/uptime")).unwrap_or_default();
    uptime
        .split('.')
        .next()
        .and_then(|seconds| seconds.parse::<u32>().ok())
        .is_some_and(|seconds| seconds < BOOT_WAIT_S)
        && machine
            .capture_stdout(&["timeout", "30", "systemctl", "show", "--property=SystemState", "--value"])
            .is_some_and(|state| state.trim() == "starting")
}

fn read_state(machine: &Machine) -> Option<SystemState> {
    let failed = machine.capture_stdout(&[
        "timeout",
        "30",
        "systemctl",
        "list-units",
        "--plain",
        "--no-legend",
        "--full",
        "--state=failed,bad-setting,error",
    ])?;
    let names: Vec<&str> =
        failed.lines().filter_map(|line| line.split_whitespace().next()).chain(["*.service"]).collect();
    let has_failed_script = find_script_failure(&read_journal(machine, BOOT_ACTIVATION)).is_some();
    let mut units = show_units(machine, &names)?;
    // A reload may fail before or after it has removed the rules.
    if let Some(firewall) =
        units.iter_mut().find(|unit| unit.name == "firewall.service" && unit.has_failed_reload)
        && machine
            .capture_stdout(&["timeout", "30", "iptables", "--wait", "--list-rules", "INPUT"])
            .is_some_and(|rules| !rules.contains("-j nixos-fw"))
    {
        firewall.state = UnitState::Failed;
    }
    Some(SystemState { units, has_failed_script })
}

fn show_units(machine: &Machine, names: &[&str]) -> Option<Vec<Unit>> {
    let show = ["timeout", "30", "systemctl", "show", systemd::PROPERTIES, "--"];
    systemd::parse_units(&machine.capture_stdout(&[&show[..], names].concat())?)
}

/// The last lines of this boot that match; empty if the journal cannot be read.
fn read_journal(machine: &Machine, matches: &[&str]) -> String {
    let argv =
        ["timeout", "10", "journalctl", "--quiet", "--no-pager", "--boot", "--output=cat", "--lines=500"];
    machine.capture_stdout(&[&argv[..], matches].concat()).unwrap_or_default()
}

fn quote_unit_log(machine: &Machine, name: &str) -> String {
    // systemd's own lines about a unit would crowd out the unit's error.
    let own = read_journal(machine, &[&format!("_SYSTEMD_UNIT={name}")]);
    last_lines(&if own.trim().is_empty() { read_journal(machine, &[&format!("--unit={name}")]) } else { own })
}
