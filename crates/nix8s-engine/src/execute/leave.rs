//! Removes a member: from etcd, from its distribution's own state, and from the API server.

use std::time::Duration;

use nix8s_core::model::Distribution;
use nix8s_core::model::MachineName;
use nix8s_core::state::observed::Cleanup;
use nix8s_core::tool::etcd;
use nix8s_core::tool::on_node;

use super::StepResult;
use super::access::find_machine;
use super::failure::from_kube;
use super::failure::run_checked;
use super::failure::transient;
use super::failure::with_hint;
use crate::world::API_REQUEST_TIMEOUT;
use crate::world::World;

/// How long k3s may take to act on the removal annotation. k3s polls every few seconds, and etcd has to agree.
const ETCD_REMOVAL_TIMEOUT: Duration = Duration::from_secs(180);

/// How long controllers may take to remove their finalizers from a deleted node.
const NODE_DELETION_TIMEOUT: Duration = Duration::from_secs(60);

/// Removes a member from etcd.
pub async fn leave_etcd(world: &World, name: &MachineName, via: &MachineName, there: bool) -> StepResult {
    match world.cluster.distribution {
        Distribution::K3s => {
            if there {
                run_checked(
                    world,
                    "telling k3s not to rejoin",
                    &on_node::prevent_k3s_restart(find_machine(world, name)?),
                )
                .await?;
            }
            let result =
                world.call_api(ETCD_REMOVAL_TIMEOUT, world.ports.kube.remove_etcd_member(name)).await;
            // k3s removes a member through an annotation of its Node, but a member can outlive its Node.
            if result.is_err()
                && matches!(
                    world.call_api(API_REQUEST_TIMEOUT, world.ports.kube.get_node(name)).await,
                    Ok(None)
                )
            {
                return leave_by_etcdctl(world, name, via).await;
            }
            result.map_err(|e| from_kube("removing the machine from etcd", &e))?;
            Ok(None)
        }
        Distribution::Kubeadm | Distribution::K0s => leave_by_etcdctl(world, name, via).await,
    }
}

async fn leave_by_etcdctl(world: &World, name: &MachineName, via: &MachineName) -> StepResult {
    let via = find_machine(world, via)?;
    let asked =
        run_checked(world, &format!("asking {} for etcd's members", via.name), &on_node::probe(via)).await?;
    let probe = on_node::parse_probe(&asked.stdout).map_err(|e| transient(e.to_string()))?;
    let Some(members) = probe.etcd else {
        return Err(transient(format!("etcd on {} does not list its members", via.name)));
    };
    let Some(member) = members.iter().find(|member| member.name == name.as_str()) else {
        return Ok(Some("the machine was no longer an etcd member".to_owned()));
    };
    let doing = format!("removing etcd member {} through {}", member.id, via.name);
    run_checked(world, &doing, &etcd::remove_member(via, &member.id)).await?;
    Ok(None)
}

/// Stops the distribution and removes its state; data disks are untouched.
pub async fn clean_machine(world: &World, name: &MachineName, is_orphan: bool) -> StepResult {
    let cleanup = match is_orphan {
        _ if world.approval.destroy => Cleanup::Destruction,
        true => Cleanup::Leftovers,
        false => Cleanup::Removal,
    };
    let command =
        on_node::remove_kubernetes_state(find_machine(world, name)?, world.cluster.distribution, cleanup);
    run_checked(world, "removing the distribution's state", &command).await?;
    Ok(None)
}

/// Deletes the Node object with the planned uid, but no other Node of the same name, and waits until the Node is gone.
///
/// k3s keeps a deleted control plane listed until its controllers have removed their finalizers. Without waiting, the
/// next observation would take it for a member.
pub async fn delete_node(world: &World, name: &MachineName, uid: &str) -> StepResult {
    let result = world.call_api(API_REQUEST_TIMEOUT, world.ports.kube.delete_node(name, uid)).await;
    result.map_err(|e| from_kube("deleting the node", &e))?;
    let deadline = world.ports.clock.now() + NODE_DELETION_TIMEOUT;
    loop {
        let seen = world.call_api(API_REQUEST_TIMEOUT, world.ports.kube.get_node(name)).await;
        let seen = seen.map_err(|e| from_kube("checking whether the node is gone", &e))?;
        if seen.is_none_or(|node| node.uid != uid) {
            return Ok(None);
        }
        if world.ports.clock.now() >= deadline {
            let failure = transient(
                "the Node was deleted a minute ago, but is still blocked by a finalizer".to_owned(),
            );
            let advice = format!(
                "`kubectl get node {name} -o yaml` shows the finalizer, which its controller has to remove"
            );
            return Err(with_hint(failure, advice));
        }
        world.sleep(Duration::from_secs(1)).await;
    }
}
