//! Observes which Cozystack release runs, and which of its parts are not ready.

use nix8s_core::objects::platform;
use nix8s_core::objects::platform::parts::LINSTOR;
use nix8s_core::objects::platform::parts::Parts;
use nix8s_core::state::observed::ObservedApi;

use crate::objects::explain_why_not_ready;
use crate::port::KubeError;
use crate::world::API_REQUEST_TIMEOUT;
use crate::world::World;

/// Adds the state of the cluster's platform, or else of its LINSTOR.
pub async fn inspect_platform(world: &World, api: &mut ObservedApi) -> Result<(), KubeError> {
    let Some(wanted) = &world.cluster.platform else {
        if world.cluster.objects.iter().any(|set| set.name == LINSTOR) {
            api.unready_packages = explain_unready_platform(world, Parts::Linstor).await;
        }
        return Ok(());
    };
    let id = platform::operator_id();
    let Some(operator) = world.call_api(API_REQUEST_TIMEOUT, world.ports.kube.objects().get(&id)).await?
    else {
        return Ok(());
    };
    let Some(running) = platform::read_operator_version(&operator) else { return Ok(()) };
    api.unready_packages = if running != wanted.version {
        explain_unready_platform(world, Parts::WithTenants).await
    } else if let Some(why) = explain_why_not_ready(world, &id, &operator).await {
        Some(why)
    } else {
        let migrations = world
            .call_api(API_REQUEST_TIMEOUT, world.ports.kube.objects().get(&platform::migrations_id()))
            .await?;
        let left =
            migrations.and_then(|migrations| platform::describe_pending_migrations(&running, &migrations));
        let all: Vec<String> =
            left.into_iter().chain(explain_unready_platform(world, Parts::Platform).await).collect();
        (!all.is_empty()).then(|| all.join("; "))
    };
    api.platforms.insert(wanted.name.clone(), running);
    Ok(())
}

/// Explains why one of the parts is not ready, or why their state is unknown; `None` if all are ready.
pub async fn explain_unready_platform(world: &World, parts: Parts) -> Option<String> {
    let mut all = Vec::new();
    for kind in &parts.list_kinds() {
        match world.call_api(API_REQUEST_TIMEOUT, world.ports.kube.objects().list(kind, None, "")).await {
            Ok(objects) => all.extend(objects),
            // The chart or the Package that defines the kind is disabled, or is itself not ready.
            Err(KubeError::NotFound { .. }) => {}
            Err(error) => return Some(format!("could not list the objects of kind {}: {error}", kind.kind)),
        }
    }
    parts.describe_unready(&all)
}
