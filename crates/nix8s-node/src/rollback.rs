//! The timers that roll a machine back to its previous system if the new system is not confirmed.

use nix8s_core::model::switch::PendingSwitch;

use super::machine::Machine;
use super::switch::find_own_program;
use crate::error::NodeError;

/// The name of the timer that covers the whole confirmation window of a switch.
pub fn window_timer_name(nonce: &str) -> String {
    format!("nix8s-roll-back-{nonce}")
}

/// The name of the shorter timer for a system that is activated and only needs its confirmation.
pub fn confirmation_timer_name(nonce: &str) -> String {
    format!("{}-soon", window_timer_name(nonce))
}

/// Starts a timer that rolls the switch back after this many seconds.
pub fn start_timer(
    machine: &Machine,
    unconfirmed: &PendingSwitch,
    unit: &str,
    seconds: u64,
) -> Result<(), NodeError> {
    let program = find_own_program()?;
    machine.run(&[
        "systemd-run",
        "--quiet",
        "--collect",
        "--unit",
        unit,
        "--on-active",
        &format!("{seconds}s"),
        "--timer-property=AccuracySec=100ms",
        // The rollback must also work on a system that never gets far enough to start ordinary units.
        "--timer-property=DefaultDependencies=no",
        "--property=DefaultDependencies=no",
        "--property=Type=oneshot",
        // A failed rollback is repeated, because no other process can do it.
        "--property=Restart=on-failure",
        "--property=RestartSec=10s",
        "--property=StartLimitIntervalSec=0",
        &program,
        "on-node",
        "roll-back",
        &unconfirmed.nonce,
    ])
}

/// Cancels the rollback of a switch.
pub fn cancel_timers(machine: &Machine, nonce: &str) {
    // A timer that no longer exists needs no stopping.
    let timers =
        [window_timer_name(nonce), confirmation_timer_name(nonce)].map(|unit| format!("{unit}.timer"));
    let _ = machine.run_for_status(&["systemctl", "stop", &timers[0], &timers[1]]);
}
