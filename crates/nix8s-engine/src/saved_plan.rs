//! Collects the facts for a saved plan, and compares a run with the saved plan that it follows.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use nix8s_core::objects::Inventory;
use nix8s_core::planner::plan::Plan;
use nix8s_core::planner::reconcile;
use nix8s_core::planner::saved_plan;
use nix8s_core::planner::saved_plan::ObjectSources;
use nix8s_core::state::effect::EffectKind;
use nix8s_core::state::observed::Observed;
use nix8s_core::tool::objects::PrintedSet;

use crate::objects;
use crate::objects::read_sources;
use crate::user_secrets;
use crate::world::World;

/// Digests the manifests and charts for a new saved plan.
///
/// # Errors
/// The cause, if the objects or the secrets cannot be read.
pub async fn digest_new_sources(world: &World, seen: &Observed) -> Result<ObjectSources, String> {
    let sets = read_sources(world).await?;
    let has_secrets = |set: &Arc<PrintedSet>| {
        !set.encrypted.is_empty()
            || set.chart.is_some()
            || set.objects.iter().any(|object| object["kind"] == "Secret")
    };
    let inventories = read_inventories(world, seen).await?;
    let mut applied = inventories.values().flat_map(|inventory| &inventory.objects);
    let had_secrets = applied.any(|applied| applied.has_secrets || applied.id.kind.is_kind("", "Secret"));
    let is_salted = saved_plan::has_salt(seen) && (had_secrets || sets.iter().any(has_secrets));
    digest_sets(world, &sets, &inventories, is_salted).await
}

async fn read_inventories(world: &World, seen: &Observed) -> Result<BTreeMap<String, Inventory>, String> {
    if seen.api.as_option().is_none_or(|api| api.objects.is_empty()) {
        return Ok(BTreeMap::new());
    }
    objects::read_inventories(world).await.map_err(|error| error.to_string())
}

async fn digest_sets(
    world: &World,
    sets: &[Arc<PrintedSet>],
    inventories: &BTreeMap<String, Inventory>,
    is_salted: bool,
) -> Result<ObjectSources, String> {
    let salt = if is_salted { Some(user_secrets::load_values(world).await?.salt) } else { None };
    Ok(saved_plan::digest_sources(sets.iter().map(Arc::as_ref), inventories, salt.as_ref()))
}

/// Digests the current manifests and charts, with retries, because a failed download does not make a plan outdated. The run's own
/// steps change the inventories, so only the first observation of a run is passed as `first`.
async fn digest_current_sources(
    world: &World,
    first: Option<&Observed>,
    is_salted: bool,
) -> Result<ObjectSources, String> {
    const RETRIES: u32 = 3;
    let digest = async || {
        let inventories = match first {
            Some(seen) => read_inventories(world, seen).await?,
            None => BTreeMap::new(),
        };
        digest_sets(world, &read_sources(world).await?, &inventories, is_salted).await
    };
    for _ in 0..RETRIES {
        if let Ok(sources) = digest().await {
            return Ok(sources);
        }
        world.sleep(Duration::from_secs(2)).await;
    }
    digest().await
}

/// The reasons why the run may not go on with this plan; none if the run follows no saved plan. Before the first step, the forecast and
/// all sources are compared too, so that an outdated plan is refused as a whole.
pub(crate) async fn list_differences(
    world: &World,
    seen: &Observed,
    plan: &Plan,
    has_begun: bool,
) -> Vec<String> {
    let Some(saved) = &world.saved_plan else { return Vec::new() };
    let mut sources = None;
    if !has_begun || plan.steps.iter().any(|step| step.effect.kind() == EffectKind::ApplyObjects) {
        match digest_current_sources(world, (!has_begun).then_some(seen), saved.sources.is_salted).await {
            Ok(digests) => sources = Some(digests),
            Err(cause) => return vec![format!("the manifests and charts could not be compared: {cause}")],
        }
    }
    let forecast = if has_begun {
        Vec::new()
    } else {
        reconcile::forecast_steps(&world.cluster, seen.clone(), plan, &world.approval)
    };
    let differences = saved_plan::find_differences(saved, seen, sources.as_ref(), [&plan.steps, &forecast]);
    differences.iter().map(ToString::to_string).collect()
}
