//! Fetches the admin kubeconfig from a control plane.

use nix8s_core::model::Distribution;
use nix8s_core::model::MachineName;
use nix8s_core::state::event::Failure;
use nix8s_core::tool::on_node;

use super::StepResult;
use super::access::find_machine;
use super::failure::permanent;
use super::failure::run_checked;
use super::failure::transient;
use super::failure::with_hint;
use crate::kubeconfig;
use crate::state::layout::KUBECONFIG;
use crate::world::World;

/// Fetches the admin kubeconfig, gives it a server address that this computer can reach, and saves it in the state directory.
pub async fn fetch_kubeconfig(world: &World, via: &MachineName) -> StepResult {
    let text = read_admin_kubeconfig(world, via).await?;
    if matches!(world.ports.store.read(KUBECONFIG), Ok(Some(kept)) if kept == text.as_bytes()) {
        let same = transient(format!(
            "the kubeconfig on {via} is the same as the local kubeconfig, which does not work"
        ));
        let renews = match world.cluster.distribution {
            Distribution::Kubeadm => {
                "run `kubeadm certs renew all` on that machine (`nix8s apply` renews certificates 30 days before they expire)"
            }
            Distribution::K3s | Distribution::K0s => {
                "restart the distribution on that machine to renew the certificate"
            }
        };
        return Err(with_hint(same, format!("the client certificate may have expired: {renews}")));
    }
    let written = world.ports.store.write(KUBECONFIG, text.as_bytes());
    written.map_err(|e| transient(format!("writing {KUBECONFIG} into the state directory: {e}")))?;
    Ok(None)
}

/// Reads a control plane's admin kubeconfig, and rewrites it for use on this computer.
///
/// # Errors
/// When the kubeconfig cannot be read or rewritten, or the API server has no address yet.
pub async fn read_admin_kubeconfig(world: &World, via: &MachineName) -> Result<String, Failure> {
    let via = find_machine(world, via)?;
    let path = world.cluster.distribution.row().kubeconfig;
    let output = run_checked(world, "reading the admin kubeconfig", &on_node::read_file(via, path)).await?;
    let server = kubeconfig::choose_server_url(&world.cluster, via);
    let server = server.ok_or_else(|| transient("the API server has no address yet"))?;
    let prepared = kubeconfig::rewrite_for_client(&output.stdout, &server, world.cluster.name.as_str());
    prepared.map_err(|why| permanent(format!("{path} on {}: {why}", via.name)))
}
