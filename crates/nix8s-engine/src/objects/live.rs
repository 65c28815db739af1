//! Reads the present state of objects: many of one kind with one request.

use std::collections::BTreeMap;

use nix8s_core::objects::ObjectId;
use nix8s_core::objects::ObjectKey;
use nix8s_core::objects::ObjectKind;
use serde_json::Value;

use crate::port::KubeError;
use crate::world::REQUEST;
use crate::world::World;

/// From how many objects of a kind in a namespace all of them are listed. A list also has those of others, which may be large.
const LISTED_FROM: usize = 25;

/// Objects as they were a moment ago.
pub struct Live<'i> {
    /// Those that were listed; `None` if one does not exist.
    listed: BTreeMap<ObjectKey<'i>, Option<Value>>,
}

impl<'i> Live<'i> {
    /// Lists the kinds of which many objects are needed. If that fails, [`Self::get`] asks for each, and returns the reason.
    pub async fn of(world: &World, ids: Vec<&'i ObjectId>) -> Self {
        let mut places: BTreeMap<(&ObjectKind, Option<&str>), Vec<&'i ObjectId>> = BTreeMap::new();
        for id in ids {
            places.entry((&id.kind, id.namespace.as_deref())).or_default().push(id);
        }
        places.retain(|_, ids| ids.len() >= LISTED_FROM);
        let mut listed = BTreeMap::new();
        for ((kind, namespace), ids) in places {
            let all = world.kube(REQUEST, world.ports.kube.objects().list(kind, namespace, "")).await;
            let Ok(all) = all else { continue };
            let named = |object: Value| Some((object["metadata"]["name"].as_str()?.to_owned(), object));
            let mut all: BTreeMap<String, Value> = all.into_iter().filter_map(named).collect();
            listed.extend(ids.into_iter().map(|id| (id.key(), all.remove(&id.name))));
        }
        Self { listed }
    }

    /// The state of an object, if it exists.
    pub async fn get(&self, world: &World, id: &ObjectId) -> Result<Option<Value>, KubeError> {
        match self.listed.get(&id.key()).cloned() {
            Some(object) => Ok(object),
            None => world.kube(REQUEST, world.ports.kube.objects().get(id)).await,
        }
    }
}
