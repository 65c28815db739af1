//! `nix8s doctor --knock`: resolves names and tries ports from this computer. It is a separate program so
//! that the simulation can answer in its place.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::net::IpAddr;

use serde::Deserialize;
use serde::Serialize;

use super::Command;
use super::SHORT_TIMEOUT;
use super::UnexpectedOutput;
use super::parse_json;

/// The names and ports to check.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Endpoints {
    /// Names to resolve.
    pub names: BTreeSet<String>,
    /// Ports to connect to, as `host:port` or `[IPv6]:port`.
    pub ports: BTreeSet<String>,
}

/// The results of these checks.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reachability {
    /// The addresses of each name; empty if it does not resolve.
    pub names: BTreeMap<String, BTreeSet<IpAddr>>,
    /// The state of each port.
    pub ports: BTreeMap<String, PortState>,
}

/// The result of a connection attempt.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum PortState {
    /// The connection was accepted.
    Open,
    /// The connection was refused.
    Refused,
    /// There was no answer.
    Silent,
}

/// Runs the checks.
pub fn try_endpoints(knocks: &Endpoints) -> Command {
    let text = serde_json::to_string(knocks).expect("two lists of strings");
    Command::local(["nix8s", "-o", "json", "doctor", "--knock"], SHORT_TIMEOUT).with_stdin(text)
}

/// Reads what [`try_endpoints`] printed.
///
/// # Errors
/// If the output has an unexpected format.
pub fn parse_reachability(stdout: &str) -> Result<Reachability, UnexpectedOutput> {
    parse_json("nix8s doctor --knock", stdout)
}
