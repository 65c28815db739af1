//! Observes which Cozystack release runs, and which of its parts are not ready.

use nix8s_core::objects::find_unready_reason;
use nix8s_core::objects::platform;
use nix8s_core::objects::platform::ReleaseScope;
use nix8s_core::state::observed::ObservedApi;

use crate::objects::explain_why_not_ready;
use crate::port::KubeError;
use crate::world::API_REQUEST_TIMEOUT;
use crate::world::World;

/// Adds the state of the platform, if the cluster has one.
pub async fn inspect_platform(world: &World, api: &mut ObservedApi) -> Result<(), KubeError> {
    let Some(wanted) = &world.cluster.platform else { return Ok(()) };
    let id = platform::operator_id();
    let Some(operator) = world.call_api(API_REQUEST_TIMEOUT, world.ports.kube.objects().get(&id)).await?
    else {
        return Ok(());
    };
    let Some(running) = platform::read_operator_version(&operator) else { return Ok(()) };
    api.unready_packages = if running != wanted.version {
        explain_unready_platform(world, ReleaseScope::All).await
    } else if let Some(why) = explain_why_not_ready(world, &id, &operator).await {
        Some(why)
    } else {
        let migrations = world
            .call_api(API_REQUEST_TIMEOUT, world.ports.kube.objects().get(&platform::migrations_id()))
            .await?;
        let left =
            migrations.and_then(|migrations| platform::describe_pending_migrations(&running, &migrations));
        let all: Vec<String> = left
            .into_iter()
            .chain(explain_unready_platform(world, ReleaseScope::OfThePlatform).await)
            .collect();
        (!all.is_empty()).then(|| all.join("; "))
    };
    api.platforms.insert(wanted.name.clone(), running);
    Ok(())
}

/// Explains why the Package or one of the selected releases is not ready, or why their state is unknown; `None` if all are ready.
pub async fn explain_unready_platform(world: &World, which: ReleaseScope) -> Option<String> {
    let (objects, id) = (world.ports.kube.objects(), platform::package_id());
    let package = match world.call_api(API_REQUEST_TIMEOUT, objects.get(&id)).await {
        Ok(package) => package.and_then(|live| find_unready_reason(&id, &live)),
        Err(error) => Some(error.to_string()),
    };
    if let Some(why) = package {
        return Some(format!("{id}: {why}"));
    }
    match world.call_api(API_REQUEST_TIMEOUT, objects.list(&platform::release_kind(), None, "")).await {
        Ok(releases) => platform::describe_unready_releases(&releases, which),
        Err(error) => Some(format!("could not list the platform's Helm releases: {error}")),
    }
}
