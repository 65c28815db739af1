//! Reads live objects, with one list request where many objects of one kind are needed.

use std::collections::BTreeMap;

use nix8s_core::objects::ObjectId;
use nix8s_core::objects::ObjectKey;
use nix8s_core::objects::ObjectKind;
use serde_json::Value;

use crate::port::KubeError;
use crate::world::API_REQUEST_TIMEOUT;
use crate::world::World;

/// The number of needed objects of one kind in a namespace from which one list request replaces the single requests. A list also
/// returns unrelated objects, which may be large.
const LIST_THRESHOLD: usize = 25;

/// A short-lived cache of live objects.
pub struct LiveObjects<'i> {
    /// The prefetched objects; `None` for an object that does not exist.
    listed: BTreeMap<ObjectKey<'i>, Option<Value>>,
}

impl<'i> LiveObjects<'i> {
    /// Prefetches the kinds of which many objects are needed. If a list request fails, [`Self::get`] requests each object, and
    /// returns the error.
    pub async fn prefetch(world: &World, ids: Vec<&'i ObjectId>) -> Self {
        let mut places: BTreeMap<(&ObjectKind, Option<&str>), Vec<&'i ObjectId>> = BTreeMap::new();
        for id in ids {
            places.entry((&id.kind, id.namespace.as_deref())).or_default().push(id);
        }
        places.retain(|_, ids| ids.len() >= LIST_THRESHOLD);
        let mut listed = BTreeMap::new();
        for ((kind, namespace), ids) in places {
            let all = world
                .call_api(API_REQUEST_TIMEOUT, world.ports.kube.objects().list(kind, namespace, ""))
                .await;
            let Ok(all) = all else { continue };
            let named = |object: Value| Some((object["metadata"]["name"].as_str()?.to_owned(), object));
            let mut all: BTreeMap<String, Value> = all.into_iter().filter_map(named).collect();
            listed.extend(ids.into_iter().map(|id| (id.key(), all.remove(&id.name))));
        }
        Self { listed }
    }

    /// Returns a live object from the cache, or else from the API server; `None` if the object does not exist.
    pub async fn get(&self, world: &World, id: &ObjectId) -> Result<Option<Value>, KubeError> {
        match self.listed.get(&id.key()).cloned() {
            Some(object) => Ok(object),
            None => world.call_api(API_REQUEST_TIMEOUT, world.ports.kube.objects().get(id)).await,
        }
    }
}
