//! Evaluates only the hardware requirements of systems, which is much faster than evaluating the whole systems.

use std::collections::BTreeMap;

use serde::Deserialize;

use super::Evaluates;
use super::quote_string;
use crate::hardware::Needs;
use crate::model::Cluster;
use crate::model::MachineName;
use crate::tool::Command;
use crate::tool::NotUnderstood;
use crate::tool::json;

/// The flag that leaves the lock file unchanged. Unlike the other evaluations of systems, `doctor` must change no file.
pub const KEEPS_LOCK: &str = "--no-write-lock-file";

/// Evaluates the needs of these machines' systems.
pub fn evaluate_needs(flake: &str, cluster: &Cluster, machines: &[MachineName]) -> Command {
    let names: String = machines.iter().map(|name| format!("{} ", quote_string(name.as_str()))).collect();
    let select = format!(
        "all: builtins.mapAttrs (_: one: {{ needs = one.needs or null; }}) {{ inherit (all) {names}; }}"
    );
    Evaluates::of_cluster(flake, cluster, &cluster.version).command(&[KEEPS_LOCK, "--apply", &select])
}

/// Reads what [`evaluate_needs`] printed. A flake that is locked to an earlier nix8s reports no needs.
///
/// # Errors
/// If the output is not a map by machine.
pub fn parse_needs(stdout: &str) -> Result<BTreeMap<MachineName, Needs>, NotUnderstood> {
    #[derive(Deserialize)]
    struct Reported {
        needs: Option<Needs>,
    }
    let all: BTreeMap<MachineName, Reported> = json("nix eval", stdout)?;
    Ok(all.into_iter().filter_map(|(name, evaluated)| Some((name, evaluated.needs?))).collect())
}
