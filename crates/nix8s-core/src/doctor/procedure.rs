//! Reports a procedure, such as a restore, that was not finished.

use super::Check;
use super::Facts;
use super::Finding;
use crate::model::Cluster;
use crate::secret::procedure::find_unfinished;

pub fn check_procedure(cluster: &Cluster, facts: &Facts) -> Option<Finding> {
    let records =
        facts.machines.values().filter_map(|probed| probed.seen.probe.as_ref()?.procedure.as_deref());
    let record = find_unfinished(&cluster.name, records)?;
    let text = format!("a {} of {} is unfinished", record.noun(), cluster.name);
    let advice =
        format!("If no other nix8s is working on it, finish it with `{}`.", record.finishing_command());
    Some(Finding::problem(Check::Procedure, text, advice))
}
