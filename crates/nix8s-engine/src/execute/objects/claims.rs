//! Protects volume claims right before nix8s or Helm deletes, replaces or scales down an object.

use std::collections::BTreeSet;
use std::time::Duration;

use nix8s_core::model::List;
use nix8s_core::objects::ObjectId;
use nix8s_core::objects::claims::ClaimAtStake;
use nix8s_core::state::event::Failure;
use serde_json::json;

use super::CONFLICTS_MAX;
use super::OBJECT_WAIT_TIMEOUT;
use crate::execute::failure::from_kube;
use crate::execute::failure::transient;
use crate::execute::failure::with_hint;
use crate::objects::read_object;
use crate::objects::survey_claims;
use crate::port::KubeError;
use crate::wanted::WantedObject;
use crate::world::API_REQUEST_TIMEOUT;
use crate::world::World;

/// Detaches the claims that stay, and fails if another claim would be deleted without an approval. The claims are read again, because
/// the plan knows neither the newest claims nor those of a rollback.
pub async fn protect_claims(
    world: &World,
    deleted: &[&ObjectId],
    applied: &[&WantedObject],
) -> Result<(), Failure> {
    let mut attached = list_claims_to_detach(world, deleted, applied).await?;
    let stateful_sets = Vec::from_iter(deleted.iter().filter(|id| id.kind.is_stateful_set()));
    for id in &stateful_sets {
        retain_claims(world, id).await?;
    }
    if attached.is_empty() && stateful_sets.is_empty() {
        return Ok(());
    }
    let mut why = "another program keeps making it the owner".to_owned();
    for _ in 0..CONFLICTS_MAX {
        for it in &attached {
            // Controllers write to the claim too, so only the next survey shows whether it is free.
            if let Err(error) = detach_claim(world, it).await {
                why = error.to_string();
            }
        }
        attached = list_claims_to_detach(world, deleted, applied).await?;
        if attached.is_empty() {
            return Ok(());
        }
    }
    let ClaimAtStake { claim, through, .. } = &attached[0];
    let failure = transient(format!("detaching {claim} from {through}, which was not deleted: {why}"));
    Err(with_hint(failure, "remove that owner from the claim's `metadata.ownerReferences`"))
}

async fn list_claims_to_detach(
    world: &World,
    deleted: &[&ObjectId],
    applied: &[&WantedObject],
) -> Result<Vec<ClaimAtStake>, Failure> {
    let all = survey_claims(world, deleted, applied)
        .await
        .map_err(|error| from_kube("reading the volume claims and their owners", &error))?;
    let (kept, mut lost): (Vec<_>, Vec<_>) = all.into_iter().partition(|it| it.is_kept);
    lost.retain(|it| !world.approval.lose_claims.contains(&it.format_name()));
    if lost.is_empty() {
        return Ok(kept);
    }
    let through = List::new(lost.iter().map(|it| &it.through).collect::<BTreeSet<_>>());
    let claims = List::new(lost.iter().map(ClaimAtStake::format_name).collect::<BTreeSet<_>>());
    Err(transient(format!(
        "changing {through} would delete the volume claims {claims}, which needs `--lose-volumes` with the name of each claim"
    )))
}

/// Stops the StatefulSet controller from making the StatefulSet the owner of its claims again.
async fn retain_claims(world: &World, id: &ObjectId) -> Result<(), Failure> {
    const POLICY: &str = "persistentVolumeClaimRetentionPolicy";
    let doing = format!("setting {id} to retain its volume claims");
    let explain = |error| from_kube(&doing, &error);
    let until = world.ports.clock.now() + OBJECT_WAIT_TIMEOUT;
    while let Some(live) = read_object(world, id).await.map_err(explain)? {
        let deletes = ["whenDeleted", "whenScaled"].iter().any(|when| live["spec"][POLICY][when] == "Delete");
        // Until then, the controller may still work with the former policy, also after a run that was killed here.
        let is_observed =
            live["status"]["observedGeneration"].as_u64() >= live["metadata"]["generation"].as_u64();
        // The controller reports nothing about a StatefulSet for which it cannot even create a revision.
        let was_never_changed = live["metadata"]["generation"] == 1;
        if live["spec"]["volumeClaimTemplates"][0].is_null()
            || (!deletes && (is_observed || was_never_changed))
        {
            break;
        }
        if world.ports.clock.now() >= until {
            let failure =
                transient(format!("{doing}: its controller has not taken the policy up within a minute"));
            return Err(with_hint(
                failure,
                "check kube-controller-manager, and whether another program changes the StatefulSet",
            ));
        }
        if deletes {
            let change = json!({ "spec": { POLICY: { "whenDeleted": "Retain", "whenScaled": "Retain" } } });
            world
                .call_api(API_REQUEST_TIMEOUT, world.ports.kube.objects().patch(id, &change))
                .await
                .map_err(explain)?;
        }
        world.sleep(Duration::from_millis(250)).await;
    }
    Ok(())
}

async fn detach_claim(
    world: &World,
    ClaimAtStake { claim, through, .. }: &ClaimAtStake,
) -> Result<(), KubeError> {
    let Some(live) = read_object(world, claim).await? else { return Ok(()) };
    let owners = live["metadata"]["ownerReferences"].as_array().into_iter().flatten();
    let others = Vec::from_iter(
        owners.filter(|owner| owner["kind"] != through.kind.kind || owner["name"] != through.name),
    );
    let change = json!({ "metadata": { "ownerReferences": others, "resourceVersion": live["metadata"]["resourceVersion"] } });
    world.call_api(API_REQUEST_TIMEOUT, world.ports.kube.objects().patch(claim, &change)).await
}
