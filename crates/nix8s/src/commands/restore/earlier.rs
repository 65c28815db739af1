//! Machines that return to the release before an upgrade, while their cluster is restored from a backup of that time.

use std::sync::Arc;

use nix8s_core::approval::Approval;
use nix8s_core::model::Cluster;
use nix8s_core::plan::Step;
use nix8s_core::procedure::ProcedureRecord;
use nix8s_core::recovery::Present;
use nix8s_core::restore::NoWayBack;
use nix8s_core::restore::WayBack;
use nix8s_core::restore::way_back;
use nix8s_engine::observe::inspect;
use nix8s_engine::state::dir::StateDir;

use crate::commands::procedure;
use crate::context::Cx;
use crate::context::environment;
use crate::context::state_dir;
use crate::context::systems;
use crate::error::CliError;
use crate::error::ErrorKind;

/// Whether a control plane runs a later minor release than the configured one.
pub fn goes_back(cluster: &Cluster, present: &[Present]) -> bool {
    let versions = present
        .iter()
        .filter_map(|one| one.probe.running.as_ref().and_then(|system| system.version.as_ref()));
    versions.into_iter().any(|runs| runs.minor > cluster.version.minor)
}

/// Brings the systems of the configured release to the machines, and returns the steps that activate them.
pub fn copy_earlier_systems(
    cx: &Cx<'_>,
    cluster: &Arc<Cluster>,
    state: &Arc<StateDir>,
    record: &ProcedureRecord,
) -> Result<Vec<Step>, CliError> {
    let history = state_dir::read_history(state)?;
    systems::prepare_systems(cx, cluster, &history)?;
    let (seen, _) = environment::build_runtime(cx.global)?.block_on(async {
        let world = environment::open_for_changes(cx, cluster, state, Approval::default())?.world;
        Ok::<_, CliError>(inspect(&world, &history).await)
    })?;
    let WayBack { prepare, switch } = way_back(cluster, &seen, &record.on).map_err(|why| {
        let hint = match &why {
            NoWayBack::Silent(name) => {
                format!("Start it again; or, if it is gone for good, run `nix8s node delete --lost {name}`.")
            }
            NoWayBack::NoSystem { .. } => {
                "`nix8s plan` shows what is wrong with the configuration.".to_owned()
            }
        };
        CliError::new(
            ErrorKind::MachineRefused,
            format!("{} cannot return to the earlier release: {why}", cluster.name),
        )
        .hint(hint)
    })?;
    procedure::carry_out_plan(cx, cluster, state, record, prepare)?;
    Ok(switch.steps)
}
