//! The actions that create, copy and publish certificate authorities (CAs).

use nix8s_core::model::Distribution;
use nix8s_core::model::Machine;
use nix8s_core::secret::authority::Goal;
use nix8s_core::secret::authority::read_staged_trust;
use nix8s_core::tool::authority;
use nix8s_core::tool::kubeadm;
use nix8s_core::tool::on_node;

use super::run_step;
use crate::execute::StepResult;
use crate::execute::failure::permanent;
use crate::execute::failure::run_checked;
use crate::execute::kubeconfig::read_admin_kubeconfig;
use crate::state::layout::KUBECONFIG;
use crate::world::World;

pub async fn stage_next_authorities(world: &World, machine: &Machine, goal: Goal) -> StepResult {
    let distribution = world.cluster.distribution;
    let created =
        run_checked(world, "creating the next CAs", &authority::create_next(machine, distribution, goal))
            .await?;
    let Some(file) = authority::staging_file(distribution) else { return Ok(None) };
    write_staged(world, machine, file, created.stdout).await
}

pub async fn copy_staged(world: &World, source: &Machine, target: &Machine) -> StepResult {
    let Some(file) = authority::staging_file(world.cluster.distribution) else { return Ok(None) };
    let doing = format!("reading the next CAs on {}", source.name);
    let staged = run_checked(world, &doing, &authority::print_staged(source, file)).await?;
    write_staged(world, target, file, staged.stdout).await
}

async fn write_staged(world: &World, machine: &Machine, file: &str, authorities: String) -> StepResult {
    if read_staged_trust(&authorities).is_none() {
        return Err(permanent("the next CAs have no readable certificate"));
    }
    run_step(world, "writing the next CAs", on_node::write_file(machine, file, authorities)).await
}

pub async fn delete_staged(world: &World, machine: &Machine) -> StepResult {
    let Some(file) = authority::staging_file(world.cluster.distribution) else { return Ok(None) };
    run_step(world, "deleting the staged CAs", authority::delete_staged(machine, file)).await
}

pub async fn publish_in_cluster(world: &World, via: &Machine) -> StepResult {
    match world.cluster.distribution {
        Distribution::K3s => Ok(None),
        Distribution::Kubeadm => {
            run_step(world, "updating the ConfigMap cluster-info", kubeadm::publish_authority(via)).await
        }
        Distribution::K0s => {
            run_step(world, "restarting the pods in kube-system", authority::restart_system_pods(via)).await
        }
    }
}

pub async fn save_kubeconfig(world: &World, via: &Machine) -> StepResult {
    let text = read_admin_kubeconfig(world, &via.name).await?;
    let written = world.ports.store.write(KUBECONFIG, text.as_bytes());
    written
        .map(|()| None)
        .map_err(|error| permanent(format!("writing {KUBECONFIG} into the state directory: {error}")))
}
