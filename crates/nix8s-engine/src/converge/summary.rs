//! The summary of a run, stored in the state directory as `runs/<id>.json`.

use jiff::Timestamp;
use nix8s_core::model::ClusterName;
use nix8s_core::planner::plan::Plan;
use serde::Serialize;

use super::Report;
use crate::ending::Ending;
use crate::progress::Observer;
use crate::progress::Progress;
use crate::state::layout;
use crate::world::World;

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Summary<'a> {
    schema: u32,
    run: &'a str,
    cluster: &'a ClusterName,
    command: &'a str,
    began: Timestamp,
    ended: Timestamp,
    #[serde(flatten)]
    report: &'a Report,
    /// The plan that broke a rule, for the bug report.
    plan: Option<&'a Plan>,
}

/// Writes the summary of a run. A failure to write it is reported, and does not affect the run.
pub fn write_summary(
    world: &World,
    command: &str,
    began: Timestamp,
    report: &Report,
    plan: Option<&Plan>,
    hear: &mut dyn Observer,
) {
    let broke_a_rule = matches!(report.ending, Ending::Bug { .. });
    let summary = Summary {
        schema: 1,
        run: &world.run,
        cluster: &world.cluster.name,
        command,
        began,
        ended: world.ports.clock.now(),
        report,
        plan: plan.filter(|_| broke_a_rule),
    };
    let path = layout::run_summary_path(&world.run);
    let bytes = serde_json::to_vec_pretty(&summary).expect("a report has string keys");
    if let Err(error) = world.ports.store.write(&path, &bytes) {
        hear.on_progress(&Progress::Warning { text: format!("writing {path}: {error}") });
    }
}
