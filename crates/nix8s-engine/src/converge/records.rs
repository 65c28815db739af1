//! Writes files into the state directory after each observation: exports, the overview that `status` shows, and the observation
//! itself.

use std::time::Duration;

use jiff::Timestamp;
use nix8s_core::planner::plan::Plan;
use nix8s_core::state::observed::Observed;

use crate::progress::Observer;
use crate::progress::Progress;
use crate::state::export::Exporter;
use crate::state::last_observation;
use crate::state::layout;
use crate::state::overview;
use crate::world::World;

/// How old the overview may become while there are steps to carry out. The overview lists every machine, so writing it after each
/// of many short cycles would take longer than the cycles. Readers bring the overview up to date from later events.
const OVERVIEW_INTERVAL: Duration = Duration::from_secs(60);

/// Writes the files after an observation, and remembers their content so that unchanged files are not written again.
#[derive(Default)]
pub struct RecordWriter {
    exporter: Exporter,
    overviews: overview::OverviewWriter,
    /// When the overview was last written.
    overview: Option<Timestamp>,
}

impl RecordWriter {
    /// Brings the files up to date. They are only for users: a failure to write them causes a warning and is retried.
    pub fn write(&mut self, world: &World, seen: &Observed, plan: &Plan, hear: &mut dyn Observer) {
        let store = &*world.ports.store;
        if let Err(error) = self.exporter.export(store, &world.cluster, &world.former, seen) {
            let text = format!("writing exports into the state directory: {error}");
            hear.on_progress(&Progress::Warning { text });
        }
        for text in store.take_warnings() {
            hear.on_progress(&Progress::Warning { text });
        }
        let is_due = self.overview.is_none_or(|last| plan.at >= last + OVERVIEW_INTERVAL);
        if !is_due && !plan.steps.is_empty() {
            return;
        }
        self.overview = Some(plan.at);
        if let Err(error) = self.overviews.write(store, &world.cluster, seen, plan, &world.approval) {
            hear.on_progress(&Progress::Warning { text: format!("writing {}: {error}", layout::OVERVIEW) });
        }
        if let Err(error) = last_observation::save(store, seen) {
            hear.on_progress(&Progress::Warning {
                text: format!("writing {}: {error}", layout::LAST_OBSERVATION),
            });
        }
    }
}
