//! Whether the saved kubeconfig works: the check of `nix8s kubeconfig --check`.

use futures_util::future::join_all;
use k8s_openapi::api::core::v1::Node;
use kube::Api;
use kube::Client;
use kube::api::ListParams;
use kube::api::ObjectList;
use kube::core::PartialObjectMeta;
use nix8s_core::model::Cluster;
use nix8s_core::model::Machine;
use nix8s_core::state::observed::KubeconfigSeen;

use super::client;
use super::failure;
use crate::kubeconfig;
use crate::port::KubeError;

/// The start of rustls's message when it does not accept a server's certificate.
const NOT_VERIFIED: &str = "invalid peer certificate";

/// Tests a kubeconfig with a request that the API server answers only for authorised users.
///
/// # Errors
/// When the API server does not answer, so that nothing is known.
pub async fn check_kubeconfig(kept: Option<&[u8]>, cluster: &Cluster) -> Result<KubeconfigSeen, KubeError> {
    let Some(kept) = kept else { return Ok(KubeconfigSeen::Missing) };
    let server = std::str::from_utf8(kept).ok().and_then(|text| kubeconfig::read_server_url(text).ok());
    let names =
        |machine: &&Machine| server.is_some() && kubeconfig::choose_server_url(cluster, machine) == server;
    let Some(named) = cluster.managed_control_planes().find(names) else {
        return Ok(check_new_address(kept, cluster).await);
    };
    let Ok(client) = client::from_kubeconfig(kept, None).await else { return Ok(KubeconfigSeen::Stale) };
    match list_one_node(client).await {
        Ok(_) => Ok(KubeconfigSeen::Works),
        Err(why) => match failure::classify_error("list of nodes", &why) {
            KubeError::NotAccepted { .. } | KubeError::Forbidden { .. } => Ok(KubeconfigSeen::Stale),
            // The server's certificate is from another CA, so the kubeconfig's cluster no longer exists.
            KubeError::NotReached { why } if why.contains(NOT_VERIFIED) => Ok(KubeconfigSeen::Stale),
            // Other API servers may answer. The caller tries them too, and then knows whether to fetch a kubeconfig for another
            // server.
            KubeError::NotReached { .. } | KubeError::Unreachable | KubeError::Refused { .. }
                if kubeconfig::list_server_urls(cluster).len() > 1 =>
            {
                Ok(KubeconfigSeen::Away(named.name.clone()))
            }
            other => Err(other),
        },
    }
}

async fn list_one_node(client: Client) -> kube::Result<ObjectList<PartialObjectMeta<Node>>> {
    Api::all(client).list_metadata(&ListParams::default().limit(1)).await
}

/// Checks a kubeconfig whose address is no longer configured. The previous address stays in use until the cluster answers at a new
/// address.
async fn check_new_address(kept: &[u8], cluster: &Cluster) -> KubeconfigSeen {
    let answers = async |server: Option<&str>| match client::from_kubeconfig(kept, server).await {
        Ok(client) => list_one_node(client).await.is_ok(),
        Err(_) => false,
    };
    let wanted = kubeconfig::list_server_urls(cluster);
    let wanted = join_all(wanted.iter().map(|server| answers(Some(server))));
    let (is_there, still_works) = tokio::join!(wanted, answers(None));
    match still_works && !is_there.contains(&true) {
        true => KubeconfigSeen::Works,
        false => KubeconfigSeen::Stale,
    }
}
