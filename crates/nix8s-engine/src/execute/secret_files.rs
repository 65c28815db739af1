//! Delivers the user's secret files, and restarts the units that read them.

use nix8s_core::model::MachineName;
use nix8s_core::secret::user_files::render_file_bundle;
use nix8s_core::tool::on_node;

use super::Answer;
use super::StepResult;
use super::access::find_machine;
use super::blocked::ObstacleReporter;
use super::failure::run_checked;
use super::failure::transient;
use super::gates;
use crate::user_secrets;
use crate::world::World;

/// Writes a machine's secret files, unless their content has changed since the plan was made.
pub async fn write_files(world: &World, name: &MachineName, digest: Option<&String>) -> StepResult {
    let values = user_secrets::load_values(world).await.map_err(transient)?;
    let parcel = render_file_bundle(&world.cluster, name, &values.secrets, &values.salt)
        .map_err(|missing| transient(missing.to_string()))?;
    if parcel.digest.as_ref() != digest {
        return Err(transient("a secret has changed since the plan was made"));
    }
    run_checked(
        world,
        "writing secret files",
        &on_node::write_secret_files(find_machine(world, name)?, &parcel),
    )
    .await?;
    Ok(None)
}

/// Restarts the units whose secret files have changed. The units count as stale until the health checks pass, so a wrong secret
/// stops the rollout at the first machine. A failure does not count against the system, because a rollback would not bring the
/// previous secret back.
pub async fn restart_units(world: &World, name: &MachineName, hold: &mut ObstacleReporter) -> StepResult {
    let machine = find_machine(world, name)?;
    run_checked(world, "restarting the units", &on_node::restart_stale_units(machine)).await?;
    if let Ok(Answer::No(why) | Answer::NotAsked(why)) | Err(gates::BrokenSwitch(why)) =
        gates::wait_for_checks(world, machine, hold).await
    {
        return Err(transient(format!("the health checks fail with the changed secret: {why}")));
    }
    run_checked(world, "recording the restart", &on_node::forget_stale_units(machine)).await?;
    Ok(None)
}
