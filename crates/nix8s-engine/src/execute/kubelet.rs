//! Renews the client certificate of a kubeadm kubelet.
//!
//! A running kubelet renews its own certificate. If a machine was off for too long, the certificate has expired and the kubelet
//! does not start
//! (<https://kubernetes.io/docs/setup/production-environment/tools/kubeadm/troubleshooting-kubeadm/#kubelet-client-cert>).

use futures_util::future::join_all;
use nix8s_core::model::Machine;
use nix8s_core::model::Role;
use nix8s_core::state::event::Failure;
use nix8s_core::state::observed::Probe;
use nix8s_core::tool::kubeadm;

use super::failure::run_checked;
use super::failure::transient;
use crate::observe::survey::probe_machine;
use crate::world::World;

/// Gives a kubelet a new certificate. A control plane always signs for itself: the certificate comes with the signer's `ca.crt`, which
/// during a CA rotation may not match this machine's `ca.key`.
pub async fn renew_certificate(world: &World, machine: &Machine) -> Result<(), Failure> {
    let signers = if machine.role == Role::ControlPlane { vec![machine] } else { list_signers(world).await };
    let mut failure = transient("no control plane with an etcd quorum can issue a kubelet certificate");
    for via in signers {
        let doing = format!("issuing a kubelet certificate on {}", via.name);
        match run_checked(world, &doing, &kubeadm::issue_kubelet_certificate(via, &machine.name)).await {
            Ok(made) => {
                let take = kubeadm::install_kubelet_certificate(machine, made.stdout);
                return run_checked(world, "installing the new kubelet certificate", &take).await.map(drop);
            }
            Err(why) => failure = why,
        }
    }
    Err(failure)
}

/// The control planes whose CA a worker may trust. A control plane that was off during a restore can have another CA, and has no quorum.
async fn list_signers(world: &World) -> Vec<&Machine> {
    let all = world.list_current_control_planes().unwrap_or_default();
    let probes = join_all(all.iter().map(|machine| probe_machine(world, machine))).await;
    // No member has a quorum after all certificates have expired.
    if probes.iter().all(|probe| probe.as_ref().is_ok_and(|probe| !probe.sees_quorum())) {
        return all;
    }
    let working =
        all.into_iter().zip(probes).filter(|(_, probe)| probe.as_ref().is_ok_and(Probe::sees_quorum));
    working.map(|(machine, _)| machine).collect()
}
