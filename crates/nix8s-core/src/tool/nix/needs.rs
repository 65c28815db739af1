//! Evaluates only the hardware requirements of systems, which is much faster than evaluating the whole systems.

use std::collections::BTreeMap;

use serde::Deserialize;

use super::SystemEvaluation;
use super::quote_string;
use crate::model::Cluster;
use crate::model::MachineName;
use crate::model::hardware::Needs;
use crate::tool::Command;
use crate::tool::UnexpectedOutput;
use crate::tool::parse_json;

/// The flag that leaves the lock file unchanged. Unlike the other evaluations of systems, `doctor` must change no file.
pub const NO_WRITE_LOCK_FLAG: &str = "--no-write-lock-file";

/// Evaluates the needs of these machines' systems.
pub fn evaluate_needs(flake: &str, cluster: &Cluster, machines: &[MachineName]) -> Command {
    let names: String = machines.iter().map(|name| format!("{} ", quote_string(name.as_str()))).collect();
    let select = format!(
        "all: builtins.mapAttrs (_: one: {{ needs = one.needs or null; }}) {{ inherit (all) {names}; }}"
    );
    SystemEvaluation::for_cluster(flake, cluster, &cluster.version).build_eval_command(&[
        NO_WRITE_LOCK_FLAG,
        "--apply",
        &select,
    ])
}

/// Reads what [`evaluate_needs`] printed. A flake that is locked to an earlier nix8s reports no needs.
///
/// # Errors
/// If the output is not a map by machine.
pub fn parse_needs(stdout: &str) -> Result<BTreeMap<MachineName, Needs>, UnexpectedOutput> {
    #[derive(Deserialize)]
    struct Reported {
        needs: Option<Needs>,
    }
    let all: BTreeMap<MachineName, Reported> = parse_json("nix eval", stdout)?;
    Ok(all.into_iter().filter_map(|(name, evaluated)| Some((name, evaluated.needs?))).collect())
}
