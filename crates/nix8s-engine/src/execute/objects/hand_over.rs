//! Hands a set of objects over to another tool.

use nix8s_core::objects::Inventory;
use nix8s_core::objects::transfer_to_kubectl;

use super::save_inventory;
use crate::execute::StepResult;
use crate::execute::failure::from_kube;
use crate::objects::read_object;
use crate::world::API_REQUEST_TIMEOUT;
use crate::world::World;

/// Gives up field ownership of all objects, and empties the inventory, so that nix8s can never delete the objects.
pub async fn hand_over_set(world: &World, name: &str, inventory: &Inventory) -> StepResult {
    for id in inventory.objects.iter().map(|applied| &applied.id) {
        let explain = |error| from_kube(&format!("handing over {id}"), &error);
        if let Some(live) = read_object(world, id).await.map_err(explain)?
            && let Some(owners) = transfer_to_kubectl(&live)
        {
            world
                .call_api(API_REQUEST_TIMEOUT, world.ports.kube.objects().set_owners(id, &live, &owners))
                .await
                .map_err(explain)?;
        }
    }
    save_inventory(
        world,
        name,
        &Inventory { settled: true, installed: true, handed_over: true, ..Inventory::default() },
    )
    .await?;
    Ok(None)
}
