//! Waits until objects are ready.

use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream;
use nix8s_core::objects::Hook;
use nix8s_core::objects::ObjectId;
use nix8s_core::objects::has_failed;
use nix8s_core::objects::has_status;
use nix8s_core::objects::is_deleted_when_finished;
use nix8s_core::objects::list_defined_kinds;
use nix8s_core::state::event::Failure;
use serde_json::Value;

use super::from_kube;
use super::transient;
use crate::execute::blocked::ObstacleReporter;
use crate::objects::LiveObjects;
use crate::objects::REQUESTS_AT_ONCE;
use crate::objects::explain_why_not_ready;
use crate::port::KubeError;
use crate::wanted::WantedObject;
use crate::wanted::WantedSet;
use crate::world::API_REQUEST_TIMEOUT;
use crate::world::World;

/// The first pause between two checks: it doubles each time, up to [`super::super::POLL`], so that objects which are
/// ready at once cause no delay.
const FIRST_PAUSE: Duration = Duration::from_millis(250);

/// The objects of a set that report their status. Hooks are left out: they were waited for when they ran, and may be
/// deleted.
pub fn list_objects_with_status(set: &WantedSet) -> Vec<&WantedObject> {
    let lasting = set.objects.iter().filter(|wanted| !Hook::is_hook(&wanted.object));
    lasting.filter(|wanted| has_status(&wanted.id.kind)).collect()
}

/// Why objects are not ready.
pub enum Unready {
    /// The objects did not become ready in time, or failed permanently.
    Late(String),
    /// Something else failed.
    Other(Failure),
}

impl From<Failure> for Unready {
    fn from(failure: Failure) -> Self {
        Self::Other(failure)
    }
}

impl From<Unready> for Failure {
    fn from(unready: Unready) -> Self {
        match unready {
            Unready::Late(why) => transient(why),
            Unready::Other(failure) => failure,
        }
    }
}

/// Waits until all objects are ready, for at most `limit`.
pub async fn wait_until_ready(
    world: &World,
    objects: &[&WantedObject],
    limit: Duration,
    hold: &mut ObstacleReporter,
) -> Result<(), Unready> {
    let until = world.ports.clock.now() + limit;
    let mut pause = FIRST_PAUSE;
    while let Some((why, is_final)) = find_unready_object(world, objects).await? {
        let now = world.ports.clock.now();
        if is_final || now >= until {
            return Err(Unready::Late(why));
        }
        hold.set_obstacle(&why, now);
        world.sleep(pause).await;
        pause = (pause * 2).min(super::super::POLL);
    }
    Ok(())
}

/// Finds the first object that is not ready. Returns the reason, and whether the object has failed permanently.
async fn find_unready_object(
    world: &World,
    objects: &[&WantedObject],
) -> Result<Option<(String, bool)>, Failure> {
    let listed = LiveObjects::prefetch(world, objects.iter().map(|wanted| &wanted.id).collect()).await;
    let mut all = stream::iter(objects.iter().copied())
        .map(|wanted| async { (&wanted.id, &wanted.object, listed.get(world, &wanted.id).await) })
        .buffered(REQUESTS_AT_ONCE);
    while let Some((id, object, live)) = all.next().await {
        match live.map_err(|error| from_kube(&format!("reading {id}"), &error))? {
            Some(live) => {
                if let Some(why) = explain_why_not_ready(world, id, &live).await {
                    return Ok(Some((why, has_failed(id, &live))));
                }
                if let Some(why) = find_unserved_kind(world, id, &live).await? {
                    return Ok(Some((why, false)));
                }
            }
            None if is_deleted_when_finished(object) => {}
            None => return Ok(Some((format!("{id}: the object has been deleted"), false))),
        }
    }
    Ok(None)
}

/// Explains why a kind of an established CRD cannot be used yet. Discovery lists the kind a moment later (kube-rs/kube#951), and a
/// CRD that gets a new version stays established all the time.
async fn find_unserved_kind(world: &World, id: &ObjectId, live: &Value) -> Result<Option<String>, Failure> {
    for kind in list_defined_kinds(id, live) {
        let answer =
            match world.call_api(API_REQUEST_TIMEOUT, world.ports.kube.objects().find_scope(&kind)).await {
                Ok(Some(_)) => continue,
                Ok(None) => String::new(),
                Err(KubeError::Refused { message }) => format!(": {message}"),
                Err(error) => return Err(from_kube(&format!("looking for the kinds of {id}"), &error)),
            };
        return Ok(Some(format!("{id}: the API server does not serve {} yet{answer}", kind.api_version)));
    }
    Ok(None)
}
