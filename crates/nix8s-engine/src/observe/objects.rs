//! The state of the objects that a cluster should contain.

use std::collections::BTreeMap;
use std::sync::Arc;

use nix8s_core::objects::ObservedObjectSet;
use nix8s_core::state::history::History;
use nix8s_core::state::observed::Known;
use nix8s_core::state::observed::ObservedApi;

use crate::objects::compare_sets;
use crate::objects::read_inventories;
use crate::objects::render_wanted_objects;
use crate::world::World;

/// Observes every set that is or was configured. An error becomes a warning, and the state of those objects is unknown.
pub async fn inspect_object_sets(
    world: &World,
    history: &History,
    api: &Known<ObservedApi>,
) -> Result<BTreeMap<String, ObservedObjectSet>, String> {
    if api.as_option().is_none() || (world.cluster.objects.is_empty() && history.objects.is_empty()) {
        return Ok(BTreeMap::new());
    }
    let explain = |error| format!("comparing objects of the cluster: {error}");
    let inventories = read_inventories(world).await.map_err(explain)?;
    let wanted = render_wanted_objects(world, &inventories).await.map_err(|error| error.to_string())?;
    let compared = compare_sets(world, &wanted, &inventories).await.map_err(explain);
    world.set_objects(Arc::new(wanted));
    compared
}
