//! Checks this computer and the machines of a cluster for problems.

mod needs;
mod this_computer;

use std::sync::Arc;

use nix8s_core::doctor;
use nix8s_core::model::Cluster;
use nix8s_core::state::history::History;
use nix8s_engine::doctor::gather_facts;

use crate::cluster::OpenCluster;
use crate::context::Cx;
use crate::context::state_dir;
use crate::error::CliError;
use crate::report::findings::ExaminedCluster;

/// Collects facts about this computer and the machines of a cluster, and derives the findings.
pub fn examine_cluster(cx: &Cx<'_>, cluster: &Arc<Cluster>) -> Result<ExaminedCluster, CliError> {
    let state = state_dir::open_to_read(cx, &cluster.name)?;
    let (history, unreadable) = match state_dir::read_history(&state) {
        Ok(history) => (history, None),
        Err(error) => (History::default(), Some(error.to_string())),
    };
    let here = this_computer::inspect_this_computer(cx, cluster, &state, unreadable)?;
    let open = OpenCluster::new(cx, cluster, &state);
    let mut facts = open.read(async |world| Ok(gather_facts(world, history, here).await))?;
    facts.needs = needs::evaluate_hardware_needs(cx, cluster, &open, &facts);
    let mut findings = doctor::run_checks(cluster, &facts);
    findings.extend(crate::backups::examine_backups(cx, cluster));
    Ok(ExaminedCluster { cluster: Arc::clone(cluster), findings, facts })
}
