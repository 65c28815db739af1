//! Effects on the cluster as a whole and on its records: secrets, membership data, metadata, kubeconfig.

use std::collections::BTreeSet;

use nix8s_core::backup::LastBackup;
use nix8s_core::backup::with_checked;
use nix8s_core::backup::with_made;
use nix8s_core::effect::MetadataPatch;
use nix8s_core::event::Failure;
use nix8s_core::model::Distribution;
use nix8s_core::model::MachineName;
use nix8s_core::secret::Secret;
use nix8s_core::tool::backup;
use nix8s_core::tool::on_node;
use nix8s_core::tool::secrets;

use super::StepResult;
use super::access::machine;
use super::failure::from_kube;
use super::failure::hint;
use super::failure::permanent;
use super::failure::run;
use super::failure::transient;
use super::join::rejoins;
use crate::kubeconfig;
use crate::observe;
use crate::state::layout::BACKUP;
use crate::state::layout::KUBECONFIG;
use crate::world::REQUEST;
use crate::world::World;

/// Makes the secrets that are missing.
pub async fn generate_secrets(world: &World, missing: &BTreeSet<Secret>) -> StepResult {
    run(world, "generating secrets", &secrets::generate(&world.cluster.name, missing)).await?;
    Ok(None)
}

/// Writes the planned membership data, and the server that the machine uses to join again.
pub async fn write_membership(
    world: &World,
    name: &MachineName,
    digest: &str,
    server: Option<&MachineName>,
) -> StepResult {
    let membership = world.membership();
    if membership.digest != digest {
        return Err(transient("the membership data has changed since the plan was made"));
    }
    let command = on_node::write(machine(world, name)?, on_node::MEMBERSHIP_FILE, membership.content.clone());
    run(world, "writing membership data", &command).await?;
    if let Some(server) = server {
        rejoins(world, name, server).await?;
    }
    Ok(None)
}

/// Sets labels, taints and annotations as configured.
pub async fn set_metadata(world: &World, name: &MachineName, patch: &MetadataPatch) -> StepResult {
    let result = world.kube(REQUEST, world.ports.kube.set_metadata(name, patch)).await;
    result.map_err(|e| from_kube("setting labels, taints and annotations", &e))?;
    Ok(None)
}

/// Makes a backup, and notes that there is one.
pub async fn back_up(world: &World, via: &MachineName) -> StepResult {
    let output = run(world, "backing up the cluster", &backup::now(&world.cluster.name, via)).await?;
    let made = backup::made(&output.stdout).map_err(|error| transient(error.to_string()))?;
    let last = with_made(observe::last_backup(world), made);
    note(world, &last)
        .map_err(|error| transient(format!("it was made, but could not be recorded: {error}")))?;
    Ok(Some(format!("{} in {}", last.name, last.places.join(" and "))))
}

/// Checks the newest backup, and records that it is good.
pub async fn check_backup(world: &World) -> StepResult {
    let output = run(world, "checking the newest backup", &backup::check_newest(&world.cluster.name)).await?;
    let checked = backup::checked(&output.stdout).map_err(|error| transient(error.to_string()))?;
    let reported = format!("{} can be restored: {} keys", checked.name, checked.keys);
    let last = with_checked(observe::last_backup(world), checked);
    let noted = last.map_or(Ok(()), |last| note(world, &last));
    noted.map_err(|error| transient(format!("it is good, but that could not be recorded: {error}")))?;
    Ok(Some(reported))
}

fn note(world: &World, last: &LastBackup) -> std::io::Result<()> {
    world.ports.store.write(BACKUP, &serde_json::to_vec(last).expect("plain data"))
}

/// Fetches the admin kubeconfig, changes its address to one that is reachable from here, and saves it.
pub async fn fetch_kubeconfig(world: &World, via: &MachineName) -> StepResult {
    let text = fetched_kubeconfig(world, via).await?;
    if matches!(world.ports.store.read(KUBECONFIG), Ok(Some(kept)) if kept == text.as_bytes()) {
        let same = transient(format!("the kubeconfig on {via} is the one that does not work"));
        let renews = match world.cluster.distribution {
            Distribution::Kubeadm => {
                "`kubeadm certs renew all` there renews it, as `nix8s apply` does 30 days before it expires"
            }
            Distribution::K3s | Distribution::K0s => "restarting it there renews it",
        };
        return Err(hint(same, format!("its certificate may have expired: {renews}")));
    }
    let written = world.ports.store.write(KUBECONFIG, text.as_bytes());
    written.map_err(|e| transient(format!("writing {KUBECONFIG} into the state directory: {e}")))?;
    Ok(None)
}

/// This control plane's admin kubeconfig, changed so that it works from here.
///
/// # Errors
/// When it could not be fetched.
pub async fn fetched_kubeconfig(world: &World, via: &MachineName) -> Result<String, Failure> {
    let via = machine(world, via)?;
    let path = world.cluster.distribution.row().kubeconfig;
    let output = run(world, "reading the admin kubeconfig", &on_node::read(via, path)).await?;
    let server = kubeconfig::server(&world.cluster, via);
    let server = server.ok_or_else(|| transient("the API server has no address yet"))?;
    let prepared = kubeconfig::prepared(&output.stdout, &server, world.cluster.name.as_str());
    prepared.map_err(|why| permanent(format!("{path} on {}: {why}", via.name)))
}
