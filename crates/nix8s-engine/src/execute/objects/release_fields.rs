//! Keeps the fields that controllers manage in the objects of a Helm release.
//!
//! Helm gets a manifest with the live values of these fields, but applies it only after the hooks, which can take minutes. Helm
//! cannot make that write conditional. So the write passes through a proxy, which fits the object again and adds the condition.

use nix8s_core::state::event::Failure;
use nix8s_core::tool::helm::release::Helm;
use serde_json::Value;

use crate::execute::failure::from_kube;
use crate::port::objects::Proxy;
use crate::port::objects::SharedObject;
use crate::wanted::WantedObject;
use crate::world::World;

/// Fits an object to its live state for Helm. The live `spec.replicas` stays in the manifest, because Helm 3 would otherwise reset
/// an autoscaler's replicas.
pub fn fit_for_helm(wanted: &WantedObject, live: Option<&Value>) -> Value {
    let mut object = wanted.merge_with_live(live);
    if let Some(live) = live
        && wanted.object.pointer("/spec/replicas").is_some()
        && object.pointer("/spec/replicas").is_none()
    {
        object["spec"]["replicas"] = live["spec"]["replicas"].clone();
    }
    object
}

/// Points Helm at a proxy, if applying `manifest` could overwrite a controller's change. The proxy has to outlive Helm's command.
pub async fn keep_controller_writes(
    world: &World,
    manifest: &[WantedObject],
    helm: &mut Helm,
) -> Result<Option<Proxy>, Failure> {
    let share = |frozen: WantedObject| SharedObject {
        id: frozen.id.clone(),
        fit: Box::new(move |object, live| {
            fit_for_helm(&WantedObject { object, ..frozen.clone() }, Some(live))
        }),
    };
    // A generated password may be rotated at any time.
    let is_shared = |frozen: &&WantedObject| may_lose_writes(frozen) || !frozen.generated.is_empty();
    let shared: Vec<_> = manifest.iter().filter(is_shared).cloned().map(share).collect();
    if shared.is_empty() {
        return Ok(None);
    }
    let proxy = world.ports.kube.objects().open_proxy(shared).await;
    let proxy = proxy.map_err(|error| from_kube("opening a proxy for Helm on 127.0.0.1", &error))?;
    (helm.kubeconfig, helm.server, helm.uses_proxy) = (proxy.kubeconfig.clone(), None, true);
    Ok(Some(proxy))
}

/// Whether an object has ignored fields or the placeholders of a Secret. Autoscalers and CA injectors repeat their writes anyway.
pub fn may_lose_writes(frozen: &WantedObject) -> bool {
    let mut data = frozen.object["data"].as_object().into_iter().flatten();
    !frozen.ignored.is_empty()
        || (frozen.id.kind.is_kind("", "Secret") && data.any(|(_, value)| value.is_null() || *value == ""))
}
