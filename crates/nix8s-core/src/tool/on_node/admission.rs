//! A machine admits a command only if it is the machine that nix8s means, and no newer run has changed it (rule 11).

use serde::Deserialize;
use serde::Serialize;

use crate::state::observed::IdentityMark;
use crate::tool::Output;

/// The file with the [`Fence`] of the newest run that a machine has admitted. `probe.sh` reads this file.
pub const FENCE_FILE: &str = "/var/lib/nix8s/fence.json";

/// Precedes the refusal on standard output. An exit status alone could come from a user's script.
const REFUSAL_PREFIX: &str = "nix8s-node refuses: ";

/// What a command expects of its machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Admission {
    /// The cluster in the identity mark.
    pub cluster: String,
    /// The machine in the identity mark.
    pub machine: String,
    /// The installation that was observed. `None` if none was, so that a machine without a mark is accepted too.
    pub installation: Option<String>,
    /// The run's place among the runs. `None` for work that may happen next to another run.
    pub fence: Option<Fence>,
}

/// Orders runs without clocks: a run takes a higher number than any that it has seen on the machines.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fence {
    /// The run's number.
    pub number: u64,
    /// The run's id. Of two runs with the same number, a machine admits the first.
    pub run: String,
    /// The run's host, for messages.
    pub host: String,
}

/// Why a machine has not run a command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[serde(rename_all = "kebab-case")]
pub enum Rejection {
    /// The machine has this other identity.
    #[error("the machine at this address is {}/{} (installation {}), not the planned one; see `nix8s plan`", .0.cluster, .0.machine, .0.installation)]
    OtherMachine(IdentityMark),
    /// The machine has lost its installation, or has booted something else.
    #[error("the machine at this address no longer runs the planned installation; see `nix8s plan`")]
    NotInstalled,
    /// A newer run, from this host, has been admitted.
    #[error("a newer run of nix8s on {0} has taken over")]
    Overtaken(String),
}

impl Admission {
    /// Decides whether a machine with this mark and this stored fence refuses the command.
    pub fn find_rejection(&self, mark: Option<&IdentityMark>, stored: Option<&Fence>) -> Option<Rejection> {
        let Some(mark) = mark else { return self.installation.as_ref().map(|_| Rejection::NotInstalled) };
        if !mark.is_of(&self.cluster, &self.machine)
            || self.installation.as_ref().is_some_and(|id| *id != mark.installation)
        {
            return Some(Rejection::OtherMachine(mark.clone()));
        }
        let (own, stored) = self.fence.as_ref().zip(stored)?;
        (stored.number >= own.number && stored.run != own.run)
            .then(|| Rejection::Overtaken(stored.host.clone()))
    }

    /// The fence that a machine stores after it has admitted the command, if that fence is new.
    pub fn find_new_fence(&self, stored: Option<&Fence>) -> Option<&Fence> {
        self.fence.as_ref().filter(|own| stored.is_none_or(|stored| stored.number < own.number))
    }
}

impl Fence {
    /// Parses [`FENCE_FILE`]. A damaged file, or a number that no run could exceed, must not lock every run out.
    pub fn parse(text: &str) -> Option<Self> {
        serde_json::from_str(text).ok().filter(|fence: &Self| fence.number < u64::MAX / 2)
    }
}

impl Rejection {
    /// The standard output of a machine that refuses.
    pub fn render(&self) -> String {
        format!("{REFUSAL_PREFIX}{}", serde_json::to_string(self).expect("plain data"))
    }

    /// Finds the refusal in the result of a command.
    pub fn from_output(output: &Output) -> Option<Self> {
        let line = output.stdout.lines().next_back().filter(|_| output.status == super::NOT_CONFIRMED)?;
        serde_json::from_str(line.strip_prefix(REFUSAL_PREFIX)?).ok()
    }
}
