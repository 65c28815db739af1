//! Reads the conditions of the Nodes, and the state of the DNS pods and the node-critical pods.

use futures_util::future::try_join3;
use k8s_openapi::api::apps::v1::DaemonSet;
use k8s_openapi::api::core::v1::Node;
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::api::core::v1::Service;
use kube::Api;
use kube::Client;
use kube::ResourceExt;
use kube::api::ListParams;
use kube::core::Selector;
use nix8s_core::state::observed::PAUSED_ANNOTATION;
use nix8s_core::state::vitals::ApiVitals;
use nix8s_core::state::vitals::DnsVitals;
use nix8s_core::state::vitals::NodeCondition;
use nix8s_core::state::vitals::NodeVitals;
use nix8s_core::state::vitals::PodVitals;

use super::PAGE_SIZE;
use super::failure::classify_error;
use super::node;
use super::workloads::visit_all;
use crate::port::KubeError;

/// The namespace and the name of the DNS Service in k3s, kubeadm and k0s.
const DNS_SERVICE: (&str, &str) = ("kube-system", "kube-dns");

pub async fn read_vitals(client: &Client) -> Result<ApiVitals, KubeError> {
    let nodes = node::convert_nodes(client, |node| Ok(convert_node(node)));
    let (nodes, dns, unready_agents) =
        try_join3(nodes, read_dns(client), list_unready_agents(client)).await?;
    Ok(ApiVitals { nodes, dns, unready_agents })
}

/// kube-proxy and the agents of all CNI plugins are node-critical DaemonSets in the host's network. Their pods are only listed if
/// some are missing, because a large cluster has thousands.
async fn list_unready_agents(client: &Client) -> Result<Vec<PodVitals>, KubeError> {
    let mut incomplete = Vec::new();
    visit_all(client, "", |set: &DaemonSet| {
        let (Some(spec), Some(status)) = (&set.spec, &set.status) else { return };
        let is_agent = spec.template.spec.as_ref().is_some_and(|pod| {
            pod.host_network == Some(true)
                && pod.priority_class_name.as_deref() == Some("system-node-critical")
        });
        if is_agent && status.number_ready < status.desired_number_scheduled {
            incomplete.extend(set.namespace().zip(Selector::try_from(spec.selector.clone()).ok()));
        }
    })
    .await?;
    let mut unready = Vec::new();
    for (namespace, selector) in incomplete {
        let pods = Api::<Pod>::namespaced(client.clone(), &namespace);
        let pods = pods.list(&ListParams::default().labels_from(&selector)).await;
        let pods = pods.map_err(|why| classify_error("list of node-critical pods", &why))?;
        let current = pods.items.into_iter().filter(|pod| pod.metadata.deletion_timestamp.is_none());
        unready.extend(current.map(convert_pod).filter(|pod| !pod.is_ready));
    }
    Ok(unready)
}

fn convert_node(node: &Node) -> NodeVitals {
    let conditions = node.status.iter().flat_map(|status| status.conditions.iter().flatten());
    let conditions = conditions.map(|condition| NodeCondition {
        kind: condition.type_.clone(),
        status: condition.status.clone(),
        reason: condition.reason.clone().unwrap_or_default(),
        message: condition.message.clone().unwrap_or_default(),
        since: condition.last_transition_time.as_ref().map(|time| time.0),
    });
    let is_cordoned = node.spec.as_ref().is_some_and(|spec| spec.unschedulable == Some(true));
    NodeVitals {
        conditions: conditions.collect(),
        is_cordoned,
        is_paused: is_cordoned && node::read_annotations(node).contains_key(PAUSED_ANNOTATION),
    }
}

async fn read_dns(client: &Client) -> Result<Option<DnsVitals>, KubeError> {
    let (namespace, name) = DNS_SERVICE;
    let service = Api::<Service>::namespaced(client.clone(), namespace).get_opt(name).await;
    let Some(service) = service.map_err(|why| classify_error("Service kube-dns", &why))? else {
        return Ok(None);
    };
    // Without a selector, something other than pods provides the service.
    let Some(selector) = service.spec.and_then(|spec| spec.selector) else { return Ok(None) };
    let labels: Vec<String> = selector.iter().map(|(key, value)| format!("{key}={value}")).collect();
    let request =
        ListParams::default().labels(&labels.join(",")).fields("status.phase!=Failed").limit(PAGE_SIZE);
    let pods = Api::<Pod>::namespaced(client.clone(), namespace).list(&request).await;
    let pods = pods.map_err(|why| classify_error("list of DNS pods", &why))?;
    let created = service.metadata.creation_timestamp.map(|time| time.0);
    // A terminating pod gets no queries, and does not explain why no other pod is ready.
    let pods = pods.items.into_iter().filter(|pod| pod.metadata.deletion_timestamp.is_none());
    Ok(Some(DnsVitals { created, pods: pods.map(convert_pod).collect() }))
}

fn convert_pod(pod: Pod) -> PodVitals {
    let status = pod.status.unwrap_or_default();
    let find_condition =
        |kind: &str| status.conditions.iter().flatten().find(|condition| condition.type_ == kind);
    let mut containers = status.init_container_statuses.iter().chain(&status.container_statuses).flatten();
    let waiting = containers.find_map(|container| container.state.as_ref()?.waiting.as_ref()?.reason.clone());
    PodVitals {
        namespace: pod.metadata.namespace.unwrap_or_default(),
        name: pod.metadata.name.unwrap_or_default(),
        node: pod.spec.and_then(|spec| spec.node_name?.parse().ok()),
        created: pod.metadata.creation_timestamp.map(|time| time.0),
        is_ready: find_condition("Ready").is_some_and(|ready| ready.status == "True"),
        since: find_condition("Ready").and_then(|ready| Some(ready.last_transition_time.as_ref()?.0)),
        reason: waiting.or_else(|| find_condition("PodScheduled")?.reason.clone()),
    }
}
