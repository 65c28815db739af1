//! Checks that nix8s has a `nix8s-node` program for the architecture of each machine.

use std::collections::BTreeSet;

use super::Check;
use super::Finding;
use crate::model::Cluster;
use crate::tool::on_node::NO_NODE_PROGRAM;

/// The `nix8s-node` programs that are installed with this nix8s.
#[derive(Debug, Clone)]
pub struct NodePrograms {
    /// The architectures that have a static program, as `uname -m` prints them.
    pub architectures: BTreeSet<String>,
    /// The directory that nix8s is installed in, such as `/usr/local`.
    pub prefix: String,
}

/// Returns a problem for each architecture of the cluster's machines that has no program.
pub fn check_node_programs(cluster: &Cluster, programs: &NodePrograms) -> Vec<Finding> {
    let machines = cluster.machines.values().filter(|machine| !machine.skip);
    let needed: BTreeSet<&str> =
        machines.map(|machine| machine.architecture.nix_system().trim_end_matches("-linux")).collect();
    let missing = needed.into_iter().filter(|architecture| !programs.architectures.contains(*architecture));
    let report = |architecture| {
        Finding::problem(
            Check::Program,
            describe_missing(architecture),
            format_install_hint(architecture, &programs.prefix),
        )
    };
    missing.map(report).collect()
}

/// The message that `nix8s-node` is missing for an architecture.
pub fn describe_missing(architecture: &str) -> String {
    format!("{NO_NODE_PROGRAM} for {architecture} machines")
}

/// Says how to add the program for an architecture to the nix8s that is installed below `prefix`.
pub fn format_install_hint(architecture: &str, prefix: &str) -> String {
    if prefix.starts_with("/nix/store/") {
        return "Install the package `nix8s-all-machines` of the nix8s flake instead.".to_owned();
    }
    format!("In a clone of nix8s, run `make install MACHINES={architecture} PREFIX={prefix}`.")
}
