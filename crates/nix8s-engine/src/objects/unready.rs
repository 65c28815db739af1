//! Finds out why an object is not ready, from the object itself and from its pods.

use nix8s_core::objects::ObjectId;
use nix8s_core::objects::ObjectKind;
use nix8s_core::objects::find_pod_problem;
use nix8s_core::objects::find_unready_reason;
use nix8s_core::objects::format_pod_selector;
use serde_json::Value;

use crate::world::API_REQUEST_TIMEOUT;
use crate::world::World;

/// Explains why an object is not ready, in a message that names the object; `None` if the object is ready.
pub async fn explain_why_not_ready(world: &World, id: &ObjectId, live: &Value) -> Option<String> {
    let why = find_unready_reason(id, live)?;
    let pods = match format_pod_selector(live) {
        Some(labels) => {
            let kind = ObjectKind::new("v1", "Pod");
            let pods = world.ports.kube.objects().list(&kind, id.namespace.as_deref(), &labels);
            // An error is ignored: without the pods, the explanation is less precise but still true.
            world.call_api(API_REQUEST_TIMEOUT, pods).await.unwrap_or_default()
        }
        None if id.kind.is_kind("", "Pod") => vec![live.clone()],
        None => Vec::new(),
    };
    Some(match find_pod_problem(&pods) {
        Some(cause) => format!("{id}: {why}; {cause}"),
        None => format!("{id}: {why}"),
    })
}
