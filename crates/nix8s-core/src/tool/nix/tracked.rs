//! Evaluates the systems of a generated flake with `nix/lib/tracked.nix`, which reports the settings that each system reads.

use std::time::Duration;

use serde::Deserialize;
use serde_json::Value;

use super::ENABLE_FLAKES;
use super::SystemEvaluation;
use super::quote_string;
use crate::model::MachineName;
use crate::tool::Command;

/// The prefix of the trace lines that carry a report.
const PREFIX: &str = "trace: nix8s-";

/// The answer to [`SystemEvaluation::resolve_fleet`].
#[derive(Debug, Deserialize)]
pub struct ResolvedFleet {
    /// The digest of the flake that Nix has read.
    pub state: String,
    /// The configuration, as NixOS modules get it.
    pub fleet: Value,
}

/// One report of [`SystemEvaluation::track`].
#[derive(Debug, PartialEq)]
pub enum Trace {
    /// The evaluator has read the flake with this digest. This report comes first.
    State(String),
    /// A machine's evaluation has read a setting.
    Read(MachineName, String),
    /// A machine's evaluation has finished.
    System(MachineName, Value),
}

impl SystemEvaluation {
    /// Prints a [`ResolvedFleet`]. This evaluates no NixOS module.
    pub fn resolve_fleet(&self) -> Command {
        self.apply_to_tracked(&format!(
            "{{ inherit (it) state; fleet = it.resolve {}; }}",
            self.format_arguments()
        ))
    }

    /// Evaluates these machines, and writes a [`Trace`] to standard error for each step.
    pub fn track(&self, machines: &[MachineName]) -> Command {
        let names: String = machines.iter().map(|name| format!("{} ", quote_string(name.as_str()))).collect();
        let evaluate = format!("it.evaluate {} [ {names}]", self.format_arguments());
        self.apply_to_tracked(&format!("builtins.trace \"nix8s-state ${{it.state}}\" ({evaluate})"))
    }

    fn format_arguments(&self) -> String {
        format!("{} {}", quote_string(self.cluster.as_str()), quote_string(&self.version.to_string()))
    }

    fn apply_to_tracked(&self, body: &str) -> Command {
        // Without the dot, Nix would look for a package of that name first.
        let (attribute, function) = (format!("{}#.nix8sTracked", self.flake), format!("it: {body}"));
        let options = ["--json", &attribute, "--option", "eval-cache", "false", "--apply", &function];
        Command::local(
            ["nix", "eval"].into_iter().chain(ENABLE_FLAKES).chain(options),
            Duration::from_secs(1800),
        )
    }
}

/// Parses one line of standard error. `None` if the line is another message of Nix.
pub fn parse_trace(line: &str) -> Option<Trace> {
    let (kind, rest) = line.strip_prefix(PREFIX)?.split_once(' ')?;
    if kind == "state" {
        return Some(Trace::State(rest.to_owned()));
    }
    let (machine, json) = rest.split_once(' ')?;
    match kind {
        "read" => Some(Trace::Read(machine.parse().ok()?, serde_json::from_str(json).ok()?)),
        "system" => Some(Trace::System(machine.parse().ok()?, serde_json::from_str(json).ok()?)),
        _ => None,
    }
}

/// Whether a line of standard error is a report, even a damaged report.
pub fn is_trace(line: &str) -> bool {
    line.contains(PREFIX)
}
