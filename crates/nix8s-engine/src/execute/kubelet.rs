//! The certificate with which a kubelet of kubeadm logs in.
//!
//! A running kubelet renews it. On a machine that was off for too long it has expired, and then the kubelet does not start
//! (<https://kubernetes.io/docs/setup/production-environment/tools/kubeadm/troubleshooting-kubeadm/#kubelet-client-cert>).

use nix8s_core::event::Failure;
use nix8s_core::model::Machine;
use nix8s_core::model::Role;
use nix8s_core::tool::kubeadm;

use super::failure::run;
use super::failure::transient;
use crate::world::World;

/// Gives a kubelet a new certificate from the first control plane that can sign it. A control plane always signs for itself: the
/// certificate comes with the signer's `ca.crt`, which during a CA rotation may not match this machine's `ca.key`.
pub async fn renew_certificate(world: &World, machine: &Machine) -> Result<(), Failure> {
    let own = (machine.role == Role::ControlPlane).then_some(machine);
    let others = world.cluster.managed_control_planes().filter(|_| own.is_none());
    let mut failure = transient("no control plane can make a certificate for its kubelet");
    for via in own.into_iter().chain(others) {
        let doing = format!("making a certificate for its kubelet on {}", via.name);
        match run(world, &doing, &kubeadm::kubelet_certificate(via, &machine.name)).await {
            Ok(made) => {
                let take = kubeadm::take_certificate(machine, made.stdout);
                return run(world, "giving its kubelet a new certificate", &take).await.map(drop);
            }
            Err(why) => failure = why,
        }
    }
    Err(failure)
}
