//! One fault at one step of a command, as `NIX8S_SIM_AT_STEP=KIND:NUMBER` asks for. Steps count from 1; 0 is the start of the command.

use nix8s_core::model::MachineName;
use nix8s_core::state::event::What;

use crate::world::Ms;
use crate::world::SECOND;
use crate::world::World;

/// The variable that orders a fault.
pub const VARIABLE: &str = "NIX8S_SIM_AT_STEP";

/// The kinds of faults, by their names in [`VARIABLE`].
pub const KINDS: [(&str, StepFaultKind); 12] = [
    ("kill-before", StepFaultKind::KillBefore),
    ("kill-after", StepFaultKind::KillAfter),
    ("miss-api", StepFaultKind::MissApi),
    ("silence", StepFaultKind::Silence),
    ("death-1", StepFaultKind::Death(0)),
    ("death-2", StepFaultKind::Death(1)),
    ("death-3", StepFaultKind::Death(2)),
    ("death-4", StepFaultKind::Death(3)),
    ("death-5", StepFaultKind::Death(4)),
    ("suspend-before", StepFaultKind::SuspendBefore),
    ("suspend-after", StepFaultKind::SuspendAfter),
    (TAKE_TURNS, StepFaultKind::TakeTurns),
];

/// The name of [`StepFaultKind::TakeTurns`].
pub const TAKE_TURNS: &str = "take-turns";

/// How long a machine is silent: longer than a step waits for a login, and than the pause before the next observation.
const SILENCE: Ms = 150 * SECOND;

/// What happens at the step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StepFaultKind {
    /// nix8s is killed when it has recorded the start of the step.
    KillBefore,
    /// nix8s is killed when the step has taken effect, and its result is not recorded yet.
    KillAfter,
    /// The next observation does not reach the API server, although the cluster is healthy.
    MissApi,
    /// This computer cannot reach the machine of the step for a while.
    Silence,
    /// The machine at this position in the order of names loses its power when the step begins.
    Death(usize),
    /// nix8s stops itself with SIGSTOP when the step is about to begin, so that another process can use the world.
    SuspendBefore,
    /// nix8s stops itself when the step has taken effect.
    SuspendAfter,
    /// From this step on, nix8s stops itself every few simulated seconds, so that two processes work at the same simulated time.
    TakeTurns,
}

/// A fault that has not happened yet.
#[derive(Debug, Clone, Copy)]
pub struct StepFault {
    kind: StepFaultKind,
    steps_left: u32,
}

impl std::str::FromStr for StepFault {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let parsed = text.split_once(':').and_then(|(name, number)| {
            Some(Self {
                kind: KINDS.iter().find(|(known, _)| *known == name)?.1,
                steps_left: number.parse().ok()?,
            })
        });
        parsed.ok_or_else(|| {
            format!("{VARIABLE} is {text:?}, but must be a kind and a number, such as miss-api:3")
        })
    }
}

impl World {
    /// Counts an event that is about to be recorded. Returns the fault that is due with this event.
    pub(crate) fn count_step(&mut self, what: &What) -> Option<StepFaultKind> {
        let fault = self.step_fault.as_mut()?;
        let machine =
            match (what, matches!(fault.kind, StepFaultKind::KillAfter | StepFaultKind::SuspendAfter)) {
                (What::RunStarted { .. }, _) if fault.steps_left == 0 => None,
                (What::Started { effect }, false)
                | (What::Done { effect, .. } | What::Failed { effect, .. }, true) => effect.machine(),
                _ => return None,
            };
        fault.steps_left = fault.steps_left.saturating_sub(1);
        let kind = self
            .step_fault
            .take_if(|fault| fault.steps_left == 0 && fault.kind != StepFaultKind::MissApi)?
            .kind;
        if kind == StepFaultKind::Silence {
            let name: MachineName = machine.unwrap_or(&self.fleet.ha.first_server).clone();
            self.disconnect(&name, SILENCE, 0);
        }
        if let StepFaultKind::Death(position) = kind
            && let Some(name) = self.hosts.keys().cycle().nth(position).cloned()
        {
            self.power_off(&name);
        }
        Some(kind)
    }

    /// Whether the observation that asks the API server now is the one to fail.
    pub(crate) fn misses_observation(&mut self) -> bool {
        self.step_fault
            .take_if(|fault| fault.steps_left == 0 && fault.kind == StepFaultKind::MissApi)
            .is_some()
    }
}
