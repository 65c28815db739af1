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

/// The path of the unit of k3s in a system.
pub const K3S_UNIT: &str = "/etc/systemd/system/k3s.service";

/// The files and strings that show `secrets.encryptionAtRest` in a system. Older systems show it only in the unit of k3s.
pub const ENCRYPTION_SIGNS: [(&str, &str); 2] =
    [(DESCRIPTION, "secrets.encryptionAtRest"), (K3S_UNIT, "--secrets-encryption")];

/// Takes pairs of a file and a string, and prints the strings that it finds. It skips a missing file, and fails on an unreadable one.
pub const FIND_TEXTS: &str =
    r#"while [ $# -gt 0 ]; do [ ! -e "$1" ] || grep -oFe "$2" "$1" || [ $? = 1 ] || exit; shift 2; done"#;

/// Prints the [`ENCRYPTION_SIGNS`] that a system on the machine has.
pub fn find_encryption_signs(machine: &Machine, system: &StorePath) -> Command {
    let signs =
        ENCRYPTION_SIGNS.iter().flat_map(|(file, text)| [format!("{system}{file}"), (*text).to_owned()]);
    let script = ["sh", "-c", FIND_TEXTS, "sh"].map(str::to_owned);
    Command::on_machine(machine, script.into_iter().chain(signs), SHORT_TIMEOUT)
}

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
