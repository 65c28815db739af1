//! What a switch has broken: the units, reloads and activation scripts that fail now, and did not fail before it.
//!
//! `switch-to-configuration` only exits with 4 for all of these, and a unit whose reload has failed stays active.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::fmt;

use serde::Deserialize;
use serde::Serialize;

use crate::model::StorePath;
use crate::model::switch::ActivationResult;
use crate::model::switch::parse_activation_status;
use crate::model::unit::Unit;
use crate::model::unit::UnitState;
use crate::model::unit::is_ignored;

/// The file on a machine with the [`ActivationRecord`]. It exists until the new system has passed its health checks.
pub const ACTIVATION_FILE: &str = "/var/lib/nix8s/switch/activation.json";

/// The name under which the activation script is reported.
const SCRIPT: &str = "activation script";

/// These units fail whenever any network card has no link, and the confirmation has proved that the network works.
const HARMLESS_UNITS: [&str; 2] =
    ["systemd-networkd-wait-online.service", "NetworkManager-wait-online.service"];

/// Returns the output of an activation up to the end of its first failed part; `None` if no part has failed.
///
/// `switch-to-configuration` replaces the script's exit status if a unit fails as well, and a boot keeps no status. Only the line
/// that NixOS prints for the failed part remains (`nixos/modules/system/activation/activation-script.nix`).
pub fn find_script_failure(log: &str) -> Option<&str> {
    let at = log.find("Activation script snippet '")?;
    Some(&log[..log[at..].find('\n').map_or(log.len(), |end| at + end)])
}

/// A switch whose system has yet to pass its health checks.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ActivationRecord {
    /// The nonce of the switch; empty if the system waits for the next boot.
    pub nonce: String,
    /// The new system.
    pub to: StorePath,
    /// The boot in which the switch began.
    pub boot: String,
    /// What had failed before the switch.
    pub failed_before: BTreeMap<String, BreakageKind>,
    /// The exit status of `switch-to-configuration`, once it has ended.
    pub status: Option<i32>,
}

/// The units of a machine, and the result of its activation script.
#[derive(Debug, Clone, Default)]
pub struct SystemState {
    /// The services, and all failed units.
    pub units: Vec<Unit>,
    /// Whether the activation script of the running system has failed.
    pub has_failed_script: bool,
}

/// Something that a switch has broken.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Breakage {
    /// The unit, or `activation script`.
    pub name: String,
    /// How it fails.
    pub kind: BreakageKind,
    /// The end of its log.
    pub log: String,
}

/// How something fails.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum BreakageKind {
    /// The activation script has failed.
    Script,
    /// The unit's reload has failed.
    Reload,
    /// The unit has failed.
    Failed,
    /// The unit has failed, and systemd starts it again, so waiting may help.
    Restarting,
}

impl SystemState {
    /// Lists everything that fails.
    pub fn list_failures(&self) -> impl Iterator<Item = (&str, BreakageKind)> {
        let units = self.units.iter().filter(|unit| unit.is_started_by_system).filter_map(|unit| {
            let kind = match unit.state {
                UnitState::Failed => BreakageKind::Failed,
                UnitState::Restarting => BreakageKind::Restarting,
                UnitState::Active if unit.has_failed_reload => BreakageKind::Reload,
                UnitState::Active | UnitState::Starting | UnitState::Stopped => return None,
            };
            Some((unit.name.as_str(), kind))
        });
        self.has_failed_script.then_some((SCRIPT, BreakageKind::Script)).into_iter().chain(units)
    }
}

impl ActivationRecord {
    /// Lists what the switch has broken, without logs, and what no waiting can repair first. `boot` is the current boot.
    pub fn list_breakages(&self, now: &SystemState, boot: &str, ignored: &[String]) -> Vec<Breakage> {
        let is_exempt = |name: &str, kind: BreakageKind| {
            // A unit whose reload has failed still does its job.
            self.failed_before
                .get(name)
                .is_some_and(|before| *before != BreakageKind::Reload || kind == *before)
                || HARMLESS_UNITS.contains(&name)
                || name != SCRIPT && is_ignored(ignored, name)
        };
        let mut failures: BTreeSet<_> = now
            .list_failures()
            .filter(|(name, kind)| !is_exempt(name, *kind))
            .map(|(name, kind)| (kind, name))
            .collect();
        // The machine rolls back by itself in this case, unless the switch has cut the connection of nix8s.
        let result =
            self.status.filter(|_| self.boot == boot).map(|status| parse_activation_status(status, ""));
        failures.extend(
            matches!(result, Some(ActivationResult::No(_))).then_some((BreakageKind::Script, SCRIPT)),
        );
        failures
            .into_iter()
            .map(|(kind, name)| Breakage { name: name.to_owned(), kind, log: String::new() })
            .collect()
    }
}

impl fmt::Display for Breakage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = &self.name;
        match self.kind {
            BreakageKind::Script => write!(f, "its activation script failed")?,
            BreakageKind::Reload => write!(f, "the reload of {name} failed")?,
            BreakageKind::Failed => write!(f, "{name} failed")?,
            BreakageKind::Restarting => write!(f, "{name} keeps failing")?,
        }
        if self.log.is_empty() { Ok(()) } else { write!(f, " (log: {})", self.log) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list(units: Vec<Unit>, status: i32, ignored: &[&str]) -> Vec<(String, BreakageKind)> {
        let record = ActivationRecord {
            nonce: "1".to_owned(),
            to: StorePath::new("/nix/store/new"),
            boot: "b".to_owned(),
            failed_before: [
                ("old.service", BreakageKind::Restarting),
                ("worse.service", BreakageKind::Reload),
            ]
            .map(|(name, kind)| (name.to_owned(), kind))
            .into(),
            status: Some(status),
        };
        let ignored: Vec<String> = ignored.iter().map(|it| (*it).to_owned()).collect();
        let found = record.list_breakages(&SystemState { units, has_failed_script: false }, "b", &ignored);
        found.into_iter().map(|it| (it.name, it.kind)).collect()
    }

    #[test]
    fn only_new_failures_of_the_systems_own_units_count() {
        let units = vec![
            Unit::new("crashes.service", UnitState::Restarting),
            Unit::new("old.service", UnitState::Failed),
            Unit::new("worse.service", UnitState::Failed),
            Unit::new("exempt.service", UnitState::Failed),
            Unit::new("systemd-networkd-wait-online.service", UnitState::Failed),
            Unit { is_started_by_system: false, ..Unit::new("nightly.service", UnitState::Failed) },
            Unit { has_failed_reload: true, ..Unit::new("firewall.service", UnitState::Active) },
        ];
        let expected = [
            ("firewall.service".to_owned(), BreakageKind::Reload),
            ("worse.service".to_owned(), BreakageKind::Failed),
            ("crashes.service".to_owned(), BreakageKind::Restarting),
        ];
        assert_eq!(list(units, 4, &["exempt"]), expected);
    }

    #[test]
    fn no_pattern_exempts_a_failed_activation() {
        assert_eq!(list(Vec::new(), 2, &["*"]), [(SCRIPT.to_owned(), BreakageKind::Script)]);
    }
}
