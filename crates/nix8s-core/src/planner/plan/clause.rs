//! Clauses and values that are embedded in the messages of plans.

use std::collections::BTreeMap;
use std::fmt;

use jiff::Timestamp;
use serde::Serialize;

use super::Remedy;
use super::sentence::sentences;
use crate::model::List;
use crate::model::MacAddr;
use crate::model::MachineName;
use crate::model::format_seconds;

sentences! {
    /// The evidence that the machine at an address is not the machine that was installed.
    Sign
    OtherUuid { name: MachineName, is: String, had: String } "its UUID is {is}, but {name} had {had}";
    OtherNetworkCard { mac: MacAddr } "none of its network cards has {mac}";
    OtherMark { whose: String } "it is installed as {whose}";
    NoMark { os: String } "it runs {os}, but nix8s had installed NixOS on it";
}

sentences! {
    /// What to do if a machine was replaced by another one.
    Replacement
    Replace { name: MachineName } "{}" => Replace { machine: name };
    ChangeMacAndReplace { name: MachineName } "set its new `mac` in the configuration, then {}" => Replace { machine: name };
    ChangeMac "set its new `mac` in the configuration";
}

sentences! {
    /// How a new system failed on the first machine that got it.
    Fault
    HealthCheck { why: String } "{why}";
    Script { script: String } "its script {script} failed";
    Switch "switching to it failed";
}

/// How long a machine has not answered, and at which address.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Silence {
    /// The address or name that SSH uses.
    pub at: Option<String>,
    /// Seconds; `None` if the time is too short to mention.
    pub seconds: Option<i64>,
}

impl fmt::Display for Silence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.seconds.is_some() { "has not answered" } else { "does not answer" })?;
        if let Some(at) = &self.at {
            write!(f, " at {at}")?;
        }
        match self.seconds {
            Some(seconds) => write!(f, " for {}", format_seconds(seconds)),
            None => Ok(()),
        }
    }
}

/// How long ago something happened.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct Age {
    /// The elapsed time, in seconds.
    pub seconds: i64,
}

impl fmt::Display for Age {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&format_seconds(self.seconds))
    }
}

/// A timestamp that is displayed as a date.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct Day(pub Timestamp);

impl fmt::Display for Day {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0.strftime("%Y-%m-%d"))
    }
}

/// The disks that a machine has: their sizes in bytes, by path.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct DiskSizes(pub BTreeMap<String, u64>);

impl fmt::Display for DiskSizes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let disks = self.0.iter().map(|(path, bytes)| format!("{path} ({} GB)", bytes / 1_000_000_000));
        f.write_str(&disks.collect::<Vec<_>>().join(", "))
    }
}

/// Some machines by name, and the number of others.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct TruncatedNames {
    /// The names of the first machines.
    pub named: List,
    /// The number of machines that are not named.
    pub more: usize,
}

impl fmt::Display for TruncatedNames {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.named.is_empty(), self.more) {
            (true, _) => f.write_str("another"),
            (false, 0) => write!(f, "{}", self.named),
            (false, more) => write!(f, "{} and {more} more", self.named),
        }
    }
}
