//! Finds the controller of a workload that has no pods. Without that, an operator that has not yet replaced its evicted pods would
//! look like a deleted workload, and a rollout would not wait for it.

use k8s_openapi::api::apps::v1::ReplicaSet;
use k8s_openapi::api::core::v1::ReplicationController;
use kube::Api;
use kube::Client;
use kube::Error;
use kube::api::DynamicObject;
use kube::core::ApiResource;
use kube::discovery::Discovery;
use kube::discovery::Scope;
use nix8s_core::state::observed::ObservedWorkloads;
use nix8s_core::state::observed::Workload;
use nix8s_core::state::observed::WorkloadKind;

/// Adds those of the named workloads that have no pod, but still have their controller.
pub(super) async fn add_workloads_without_pods(
    client: &Client,
    names: Vec<String>,
    seen: &mut ObservedWorkloads,
) -> Result<(), Error> {
    for workload in names {
        if !seen.by_name.contains_key(&workload) && has_controller(client, &workload).await? {
            seen.by_name.insert(workload, Workload { kind: WorkloadKind::Stateful, ..Workload::default() });
        }
    }
    Ok(())
}

async fn has_controller(client: &Client, workload: &str) -> Result<bool, Error> {
    let [namespace, kind, name] = workload.split('/').collect::<Vec<_>>()[..] else { return Ok(false) };
    for (resource, scope) in list_resources(client, kind).await? {
        let api: Api<DynamicObject> = match scope {
            Scope::Cluster => Api::all_with(client.clone(), &resource),
            Scope::Namespaced => Api::namespaced_with(client.clone(), namespace, &resource),
        };
        let wants_pods =
            |it: DynamicObject| it.metadata.deletion_timestamp.is_none() && it.data["spec"]["replicas"] != 0;
        if api.get_opt(name).await?.is_some_and(wants_pods) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Lists the resources with this kind in lower case. The name of a workload has no API group.
async fn list_resources(client: &Client, kind: &str) -> Result<Vec<(ApiResource, Scope)>, Error> {
    Ok(match kind {
        // These controllers are listed, whether or not they have pods.
        "deployment" | "statefulset" | "daemonset" => Vec::new(),
        "replicaset" => vec![(ApiResource::erase::<ReplicaSet>(&()), Scope::Namespaced)],
        "replicationcontroller" => {
            vec![(ApiResource::erase::<ReplicationController>(&()), Scope::Namespaced)]
        }
        _ => {
            // Unlike a request for each group, this also answers while an extension such as metrics-server is down.
            let discovery = Discovery::new(client.clone()).run_aggregated().await?;
            let all = discovery.groups().flat_map(|group| group.resources_by_stability());
            let named = all.filter(|(resource, _)| resource.kind.eq_ignore_ascii_case(kind));
            named.map(|(resource, capabilities)| (resource, capabilities.scope)).collect()
        }
    })
}
