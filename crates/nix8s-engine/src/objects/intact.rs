//! Finds the charts that have not changed since nix8s applied them, with one request for each kind, however many charts there are.

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use futures_util::StreamExt;
use futures_util::TryStreamExt;
use futures_util::future::try_join;
use futures_util::stream;
use nix8s_core::objects::ChartOutline;
use nix8s_core::objects::ClusterMetadata;
use nix8s_core::objects::Inventory;
use nix8s_core::objects::ObjectKind;
use nix8s_core::objects::find_current_outline;
use serde_json::Value;

use super::REQUESTS_AT_ONCE;
use crate::port::KubeError;
use crate::world::API_REQUEST_TIMEOUT;
use crate::world::World;

/// The outlines of charts, by the names of their sets.
pub type Outlines<'i> = BTreeMap<&'i str, &'i ChartOutline>;

/// Returns the configured charts whose settings, releases and objects have not changed. Their files and values may have changed.
pub async fn find_intact_charts<'i>(
    world: &World,
    inventories: &'i BTreeMap<String, Inventory>,
) -> Result<Outlines<'i>, KubeError> {
    let mut charts = Vec::new();
    for settings in &world.cluster.objects {
        let Some((name, inventory)) = inventories.get_key_value(&settings.name) else { continue };
        charts.extend(
            find_current_outline(settings, inventory).map(|outline| (name.as_str(), inventory, outline)),
        );
    }
    if charts.is_empty() {
        return Ok(Outlines::new());
    }
    let (mut kinds, mut unlabelled) = (BTreeSet::new(), BTreeSet::new());
    for (_, inventory, outline) in &charts {
        kinds.extend(inventory.objects.iter().map(|applied| &applied.id.kind));
        unlabelled.extend(outline.prerequisites.iter().map(|id| &id.kind));
    }
    let list_kind = |kind: &'i ObjectKind| {
        let labels = if unlabelled.contains(kind) { "" } else { "app.kubernetes.io/managed-by=Helm" };
        async move { list_metadata(world, kind, labels).await.map(|objects| (kind, objects)) }
    };
    let secrets = ObjectKind::new("v1", "Secret");
    let (lists, revisions): (Vec<_>, _) = try_join(
        stream::iter(kinds.union(&unlabelled).copied())
            .map(list_kind)
            .buffer_unordered(REQUESTS_AT_ONCE)
            .try_collect(),
        list_metadata(world, &secrets, "owner=helm,status!=superseded"),
    )
    .await?;
    let mut live = ClusterMetadata::default();
    for (kind, objects) in &lists {
        objects.iter().for_each(|object| live.add_object(kind, object));
    }
    revisions.iter().for_each(|secret| live.add_revision(secret));
    charts.retain(|(_, inventory, outline)| live.is_chart_intact(inventory, outline));
    Ok(charts.into_iter().map(|(name, _, outline)| (name, outline)).collect())
}

/// Lists the metadata of a kind's objects. If the kind cannot be listed, its objects count as missing, and the full comparison of
/// their charts reports the cause.
async fn list_metadata(world: &World, kind: &ObjectKind, labels: &str) -> Result<Vec<Value>, KubeError> {
    match world
        .call_api(API_REQUEST_TIMEOUT, world.ports.kube.objects().list_metadata(kind, None, labels))
        .await
    {
        Err(KubeError::NotFound { .. } | KubeError::Refused { .. } | KubeError::Forbidden { .. }) => {
            Ok(Vec::new())
        }
        listed => listed,
    }
}
