//! Reads the description file of a system, `etc/nix8s/system.json`.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::Deserialize;

use crate::model::Machine;
use crate::model::Parts;
use crate::model::StorePath;
use crate::model::Version;
use crate::state::observed::System;
use crate::tool::Command;
use crate::tool::SHORT_TIMEOUT;

/// The path of the description in a system.
pub const DESCRIPTION: &str = "/etc/nix8s/system.json";

/// Prints the description of a system that is on the machine.
pub fn read_description(machine: &Machine, system: &StorePath) -> Command {
    Command::on_machine(machine, ["cat".to_owned(), format!("{system}{DESCRIPTION}")], SHORT_TIMEOUT)
}

/// Succeeds if a system on the machine has `secrets.encryptionAtRest`. Older systems show that only in the unit of k3s.
pub fn test_secrets_encryption(machine: &Machine, system: &StorePath) -> Command {
    let (unit, description) =
        (format!("{system}/etc/systemd/system/k3s.service"), format!("{system}{DESCRIPTION}"));
    Command::on_machine(machine, ["grep", "-qsE", ENCRYPTION_PATTERN, &unit, &description], SHORT_TIMEOUT)
}

/// What [`test_secrets_encryption`] searches for.
pub const ENCRYPTION_PATTERN: &str = r"secrets\.encryptionAtRest|--secrets-encryption";

/// Parses a description. Without a valid description, every part of the system counts as different from other systems.
pub fn parse_system(path: StorePath, description: &str) -> System {
    #[derive(Default, Deserialize)]
    struct Description {
        parts: Arc<Parts>,
        version: Option<Version>,
        #[serde(default)]
        foundation: serde_json::Value,
        #[serde(default)]
        layout: Option<Arc<BTreeMap<String, String>>>,
    }
    let Description { parts, version, foundation, layout } =
        serde_json::from_str(description).unwrap_or_default();
    System {
        path,
        parts,
        version,
        foundation: serde_json::from_value(foundation).ok(),
        layout,
        needs: None,
        warnings: Vec::new(),
    }
}
