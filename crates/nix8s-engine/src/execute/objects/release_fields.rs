//! Keeps the fields that controllers manage in the objects of a Helm release.
//!
//! Helm gets a manifest with the live values of these fields, but applies it only after the hooks, which can take minutes. Helm
//! cannot make that write conditional. So nix8s follows the objects meanwhile, and restores the values that Helm has overwritten.

use std::pin::pin;
use std::time::Duration;

use nix8s_core::objects::FieldManager;
use nix8s_core::objects::find_last_own_write;
use nix8s_core::objects::restore_other_owners;
use nix8s_core::objects::restore_reverted_fields;
use serde_json::Value;

use crate::objects::read_object;
use crate::port::ApplyOptions;
use crate::port::KubeError;
use crate::wanted::WantedObject;
use crate::world::API_REQUEST_TIMEOUT;
use crate::world::World;

const READ_INTERVAL: Duration = Duration::from_millis(500);

/// Enough for the chart's own webhook to restart.
const ATTEMPTS_MAX: u32 = 120;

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

/// Awaits a Helm command that applies `manifest`, and keeps what controllers write meanwhile. Also returns why a write could not be restored.
pub async fn keep_controller_writes<T>(
    world: &World,
    manifest: &[WantedObject],
    helm: impl Future<Output = T>,
) -> (T, Option<String>) {
    let mut objects: Vec<_> = manifest
        .iter()
        .filter(|frozen| may_lose_writes(frozen))
        .map(|frozen| SharedObject { frozen, before: None, is_written: false })
        .collect();
    follow_all(world, &mut objects).await;
    let mut helm = pin!(helm);
    let output = loop {
        tokio::select! {
            output = &mut helm => break output,
            // A restore that is cancelled here is repeated below.
            () = async { world.sleep(READ_INTERVAL).await; follow_all(world, &mut objects).await; } => {}
        }
    };
    let mut attempts = 0;
    while let Some(failure) = follow_all(world, &mut objects).await {
        attempts += 1;
        if attempts > ATTEMPTS_MAX {
            return (output, Some(failure));
        }
        world.sleep(READ_INTERVAL).await;
    }
    (output, None)
}

/// Whether an object has ignored fields or the placeholders of a Secret. Autoscalers and CA injectors repeat their writes anyway.
pub fn may_lose_writes(frozen: &WantedObject) -> bool {
    let mut data = frozen.object["data"].as_object().into_iter().flatten();
    !frozen.ignored.is_empty()
        || (frozen.id.kind.is_kind("", "Secret") && data.any(|(_, value)| value.is_null() || *value == ""))
}

/// Reads each object that Helm has not written yet. Returns the last failure.
async fn follow_all(world: &World, objects: &mut [SharedObject<'_>]) -> Option<String> {
    let mut failure = None;
    for object in objects.iter_mut().filter(|object| !object.is_written) {
        if let Err(error) = object.follow(world).await {
            let (id, why) =
                (&object.frozen.id, object.fit_to_earlier_state().redact_message(&error.to_string()));
            failure = Some(format!(
                "Helm may have reverted a controller's change to {id}, and restoring it failed: {why}. Check the object"
            ));
        }
    }
    failure
}

/// An object that both Helm and a controller write to.
struct SharedObject<'m> {
    /// The object as Helm applies it.
    frozen: &'m WantedObject,
    /// The last state that was read before Helm's write.
    before: Option<Value>,
    /// Whether Helm has written the object, and nothing is left to restore.
    is_written: bool,
}

impl SharedObject<'_> {
    /// What Helm should have applied.
    fn fit_to_earlier_state(&self) -> WantedObject {
        WantedObject { object: fit_for_helm(self.frozen, self.before.as_ref()), ..self.frozen.clone() }
    }

    async fn follow(&mut self, world: &World) -> Result<(), KubeError> {
        let Some(live) = read_object(world, &self.frozen.id).await? else { return Ok(()) };
        let Some(before) =
            self.before.as_ref().filter(|before| find_last_own_write(&live) > find_last_own_write(before))
        else {
            self.before = Some(live);
            return Ok(());
        };
        let current = fit_for_helm(self.frozen, Some(&live));
        let mut restored = current.clone();
        restore_reverted_fields(&mut restored, &self.frozen.object, &self.fit_to_earlier_state().object);
        if restored != current {
            restored["metadata"]["resourceVersion"] = live["metadata"]["resourceVersion"].clone();
            let how = ApplyOptions { is_dry_run: false, takes_over: true, manager: FieldManager::Helm };
            let (objects, id) = (world.ports.kube.objects(), &self.frozen.id);
            let after = world.call_api(API_REQUEST_TIMEOUT, objects.apply(&restored, how)).await?;
            // The next upgrade keeps a filled placeholder only if a controller owns it.
            if id.kind.is_kind("", "Secret") {
                let owners = restore_other_owners(&after, before);
                world.call_api(API_REQUEST_TIMEOUT, objects.set_owners(id, &after, &owners)).await?;
            }
        }
        self.is_written = true;
        Ok(())
    }
}
