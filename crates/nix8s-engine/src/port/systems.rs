//! A request for the wanted systems of a cluster, with the facts that make it unnecessary to evaluate some of the systems.

use std::collections::BTreeMap;
use std::sync::Arc;

use nix8s_core::model::Machine;
use nix8s_core::model::MachineName;
use nix8s_core::model::StorePath;
use nix8s_core::tool::Command;
use nix8s_core::tool::nix::SystemEvaluation;
use tokio::sync::watch;

/// The probe results that affect an evaluation, by machine.
pub type MachineStates = Arc<BTreeMap<MachineName, MachineState>>;

/// A request for [`super::Exec::evaluate_systems`].
pub struct SystemsRequest<'a> {
    /// The systems to evaluate.
    pub what: &'a SystemEvaluation,
    /// One command that evaluates all of the systems.
    pub command: &'a Command,
    /// The results of the probes, which run at the same time.
    pub machines: watch::Receiver<Option<MachineStates>>,
    /// How many machines may be contacted at once.
    pub connections: usize,
    /// Whether machines may get a record of their evaluation.
    pub may_write_records: bool,
    /// Receives the number of evaluated machines, and the number of machines to evaluate.
    pub report: &'a (dyn Fn(usize, usize) + Sync),
}

impl SystemsRequest<'_> {
    /// Waits until the probes have ended.
    pub async fn wait_for_machines(&self) -> MachineStates {
        let mut machines = self.machines.clone();
        let states = machines.wait_for(Option::is_some).await.ok().and_then(|states| states.clone());
        states.unwrap_or_default()
    }
}

/// What a probe means for the evaluation of a machine.
#[derive(Debug, Clone)]
pub enum MachineState {
    /// No step can use the machine's system until the machine answers, so the system may be left out.
    NotInstalledAndSilent,
    /// The machine belongs to this cluster, and may know how its system was evaluated.
    Running(RunningSystem),
}

/// The system of an installed machine.
#[derive(Debug, Clone)]
pub struct RunningSystem {
    /// The machine.
    pub machine: Arc<Machine>,
    /// The system that the machine runs.
    pub path: StorePath,
    /// The id of the machine's installation.
    pub installation: String,
}

impl MachineState {
    /// The running system, if the machine has one.
    pub fn running(&self) -> Option<&RunningSystem> {
        match self {
            Self::Running(running) => Some(running),
            Self::NotInstalledAndSilent => None,
        }
    }
}
