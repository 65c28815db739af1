//! Reads the volume claims that a change of objects may delete, and follows their owners upwards.

use std::collections::BTreeSet;

use futures_util::StreamExt;
use futures_util::TryStreamExt;
use futures_util::stream;
use nix8s_core::objects::ObjectId;
use nix8s_core::objects::ObjectKind;
use nix8s_core::objects::Scope;
use nix8s_core::objects::claims::ClaimAtStake;
use nix8s_core::objects::claims::Parents;
use nix8s_core::objects::claims::ScaleDown;
use nix8s_core::objects::claims::assess_claim;
use nix8s_core::objects::claims::is_lasting_claim;
use nix8s_core::objects::list_defined_kinds;
use serde_json::Value;

use super::REQUESTS_AT_ONCE;
use super::place::read_object;
use crate::port::KubeError;
use crate::wanted::WantedObject;
use crate::world::API_REQUEST_TIMEOUT;
use crate::world::World;

/// Lists the claims that Kubernetes would delete if some objects were deleted now, and others were applied.
pub async fn survey_claims(
    world: &World,
    deleted: &[&ObjectId],
    applied: &[&WantedObject],
) -> Result<Vec<ClaimAtStake>, KubeError> {
    let mut scaled = Vec::new();
    for wanted in applied.iter().filter(|it| it.id.kind.is_stateful_set() && !deleted.contains(&&it.id)) {
        let Some(live) = read_object(world, &wanted.id).await? else { continue };
        scaled.extend(ScaleDown::find(&wanted.id, &live, &wanted.merge_with_live(Some(&live))));
    }
    // An object in a namespace can only own objects in that namespace.
    let causes = deleted.iter().copied().chain(scaled.iter().map(|it| &it.id));
    let mut namespaces: BTreeSet<_> = causes.map(|id| id.namespace.as_deref()).collect();
    let is_cluster_wide = namespaces.contains(&None);
    namespaces.retain(|namespace| namespace.is_none() == is_cluster_wide);
    let (kind, mut claims) = (ObjectKind::new("v1", "PersistentVolumeClaim"), Vec::new());
    for namespace in namespaces {
        let listed = world
            .call_api(API_REQUEST_TIMEOUT, world.ports.kube.objects().list(&kind, namespace, ""))
            .await?;
        claims.extend(listed.into_iter().filter(is_lasting_claim));
    }
    let mut parents = Parents::new();
    if !deleted.is_empty() && !claims.is_empty() {
        let crds = if is_cluster_wide { read_owned_crds(world).await? } else { Vec::new() };
        parents = read_ancestors(world, &claims, &crds).await?;
    }
    Ok(claims.iter().flat_map(|claim| assess_claim(claim, &parents, deleted, &scaled)).collect())
}

/// A kind with the CRD that defines it.
type Definition = (ObjectKind, ObjectId);

/// nix8s deletes no CRD, but may delete the owner of a CRD.
async fn read_owned_crds(world: &World) -> Result<Vec<Definition>, KubeError> {
    let (kind, mut all) =
        (ObjectKind::new("apiextensions.k8s.io/v1", "CustomResourceDefinition"), Vec::new());
    let listed = world
        .call_api(API_REQUEST_TIMEOUT, world.ports.kube.objects().list_metadata(&kind, None, ""))
        .await?;
    let owned = listed.iter().filter(|crd| crd["metadata"]["ownerReferences"].is_array());
    for name in owned.filter_map(|crd| crd["metadata"]["name"].as_str()) {
        let id = ObjectId { kind: kind.clone(), namespace: None, name: name.to_owned() };
        let Some(crd) = read_object(world, &id).await? else { continue };
        all.extend(list_defined_kinds(&id, &crd).into_iter().map(|defined| (defined, id.clone())));
    }
    Ok(all)
}

/// Reads the parents of the claims, their parents, and so on. Each object is read once.
async fn read_ancestors(world: &World, claims: &[Value], crds: &[Definition]) -> Result<Parents, KubeError> {
    let mut parents = Parents::new();
    for claim in claims {
        let Ok(id) = ObjectId::from_object(claim) else { continue };
        let above = list_parents(world, &id, claim, crds).await?;
        parents.insert(id, above);
    }
    loop {
        let unread: BTreeSet<_> =
            parents.values().flatten().filter(|id| !parents.contains_key(id)).cloned().collect();
        if unread.is_empty() {
            return Ok(parents);
        }
        let read = |id: ObjectId| async move {
            let live = read_object(world, &id).await?.unwrap_or_default();
            list_parents(world, &id, &live, crds).await.map(|above| (id, above))
        };
        parents
            .extend(stream::iter(unread).map(read).buffered(REQUESTS_AT_ONCE).try_collect::<Vec<_>>().await?);
    }
}

async fn list_parents(
    world: &World,
    id: &ObjectId,
    live: &Value,
    crds: &[Definition],
) -> Result<Vec<ObjectId>, KubeError> {
    let namespace = id.namespace.clone().map(|name| ObjectId {
        kind: ObjectKind::new("v1", "Namespace"),
        namespace: None,
        name,
    });
    let crd = crds.iter().find(|(kind, _)| *kind == id.kind).map(|(_, crd)| crd.clone());
    let mut all = Vec::from_iter(namespace.into_iter().chain(crd));
    for owner in live["metadata"]["ownerReferences"].as_array().into_iter().flatten() {
        let [api, kind, name] =
            ["apiVersion", "kind", "name"].map(|key| owner[key].as_str().unwrap_or_default());
        let kind = ObjectKind::new(api, kind);
        let scope = world.call_api(API_REQUEST_TIMEOUT, world.ports.kube.objects().find_scope(&kind)).await?;
        let namespace = id.namespace.clone().filter(|_| scope != Some(Scope::Cluster));
        all.push(ObjectId { kind, namespace, name: name.to_owned() });
    }
    Ok(all)
}
