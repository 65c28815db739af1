//! Settings of nix8s itself: the reconcile loop and what it may do without asking.

use std::time::Duration;

use serde::Deserialize;
use serde::Serialize;

/// `reconciler`: how the loop runs.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ReconcilerSettings {
    /// The time between observations if no event triggers one earlier.
    #[serde(with = "crate::value::size::duration")]
    pub interval: Duration,
    /// How long `apply` tries to converge.
    #[serde(with = "crate::value::size::duration")]
    pub timeout: Duration,
    /// How many steps of each lane may run at once.
    pub concurrency: Concurrency,
}

/// How much runs at once: `reconciler.concurrency`.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct Concurrency {
    /// How many machines are observed at once. This limits the sockets on this computer. OpenSSH's MaxStartups does not matter
    /// here, because it applies to each machine separately.
    pub observe: usize,
    /// How many systems are built at once.
    pub build: usize,
    /// How many systems are copied at once.
    pub copy: usize,
    /// How many machines are installed at once.
    pub install: usize,
    /// How many machines join at once.
    pub join: usize,
}

/// `policy`: what `run` and `apply --yes` may do without asking.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Policy {
    /// Whether running workloads and services may be interrupted (drain, restart, reboot).
    pub interrupt: bool,
    /// Whether members may be removed.
    pub remove: bool,
    /// Has no effect, but still appears in output. A machine is erased only if the user names the machine.
    pub erase: bool,
    /// How many machines one run may interrupt or remove. `None`: half of the workers, or 5 if that is more.
    pub max_affected: Option<u32>,
    /// Whether a machine may be power-cycled only because it is unreachable.
    #[serde(default)]
    pub power_cycle: bool,
}
