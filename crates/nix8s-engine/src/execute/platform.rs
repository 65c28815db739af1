//! Installs a platform's operator, or changes it to another release.

use nix8s_core::model::Machine;
use nix8s_core::objects::FieldManager;
use nix8s_core::objects::platform::build_cilium_node;
use nix8s_core::objects::platform::operator_id;
use nix8s_core::objects::platform::parts::Parts;
use nix8s_core::objects::platform::read_operator_version;
use nix8s_core::state::event::Failure;

use super::StepResult;
use super::failure::from_kube;
use super::failure::transient;
use crate::observe::platform::explain_unready_platform;
use crate::port::ApplyOptions;
use crate::port::KubeError;
use crate::world::API_REQUEST_TIMEOUT;
use crate::world::World;

/// Applies the objects of the platform's operator. An upgrade is planned only when all packages are ready, and their readiness is
/// checked again here.
pub async fn install_platform(world: &World, name: &str, wanted: &str) -> StepResult {
    let platform =
        world.cluster.platform.as_ref().filter(|known| known.name == name && known.version == wanted);
    let Some(platform) = platform else {
        return Err(transient(format!("{name} has changed since the plan was made")));
    };
    let doing = |error: KubeError| from_kube(&format!("installing {name} {wanted}"), &error);
    let objects = world.ports.kube.objects();
    let running = world.call_api(API_REQUEST_TIMEOUT, objects.get(&operator_id())).await.map_err(doing)?;
    if running.as_ref().and_then(read_operator_version).is_some_and(|running| running != wanted)
        && let Some(why) = explain_unready_platform(world, Parts::WithTenants).await
    {
        return Err(transient(format!("its packages are no longer ready: {why}")));
    }
    let how = ApplyOptions { is_dry_run: false, takes_over: true, manager: FieldManager::Nix8s };
    for object in &platform.objects {
        world.call_api(API_REQUEST_TIMEOUT, objects.apply(object, how)).await.map_err(doing)?;
    }
    Ok(None)
}

/// Lets a joining control plane reach etcd through the platform's host firewall.
pub async fn admit_control_plane(world: &World, machine: &Machine) -> Result<(), Failure> {
    let Some(address) = machine.ip.filter(|_| world.cluster.platform.is_some()) else { return Ok(()) };
    let object = build_cilium_node(machine.name.as_str(), address);
    let how = ApplyOptions { is_dry_run: false, takes_over: true, manager: FieldManager::Nix8s };
    match world.call_api(API_REQUEST_TIMEOUT, world.ports.kube.objects().apply(&object, how)).await {
        // Without Cilium's CRDs there is no host firewall yet.
        Ok(_) | Err(KubeError::NotFound { .. }) => Ok(()),
        Err(error) => Err(from_kube("creating the machine's CiliumNode", &error)),
    }
}
