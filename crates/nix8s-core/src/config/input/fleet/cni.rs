//! `network.cni`: the chart of the pod network, and the values that suit the cluster.

use std::net::IpAddr;
use std::net::Ipv4Addr;
use std::net::SocketAddr;

use ipnet::IpNet;
use serde_json::Value as Json;
use serde_json::json;

use super::super::get;
use super::super::get::is_feature_enabled;
use super::chart::ChartRow;
use super::chart::FeatureChart;
use super::distribution_setting::DistributionSetting;
use super::distribution_setting::read_domain;
use crate::model::API_PORT;
use crate::model::ClusterNetwork;
use crate::model::Distribution;
use crate::model::Ha;
use crate::model::Machine;
use crate::model::Mesh;
use crate::model::Networks;
use crate::model::Role;
use crate::model::distribution::k3s::flags;
use crate::value::syntax::tree::Tree;

/// The local API endpoint on every k3s machine: the agent's load balancer on workers, and the API server on control planes.
const K3S_API: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 6444);

/// A pod network that is installed as a chart.
#[derive(Debug)]
pub struct PodNetworkRow {
    /// The chart, whose release name is also the value of `network.cni`.
    pub chart: ChartRow,
    /// Whether the pod network handles Services itself, so that the cluster needs no kube-proxy.
    pub replaces_kube_proxy: bool,
    /// The values of the chart.
    values: fn(&Facts<'_>) -> Json,
}

/// Every pod network that is installed as a chart.
pub const POD_NETWORKS: &[PodNetworkRow] = &[
    PodNetworkRow {
        chart: ChartRow {
            name: "flannel",
            chart: "flannel/flannel",
            repository: Some("https://flannel-io.github.io/flannel/"),
            version: "v0.28.9",
            namespace: "kube-flannel",
        },
        replaces_kube_proxy: false,
        values: build_flannel_values,
    },
    PodNetworkRow {
        chart: ChartRow {
            name: "cilium",
            chart: "cilium/cilium",
            repository: Some("https://helm.cilium.io/"),
            version: "1.19.5",
            namespace: "kube-system",
        },
        replaces_kube_proxy: true,
        values: build_cilium_values,
    },
    PodNetworkRow {
        chart: ChartRow {
            name: "calico",
            chart: "projectcalico/tigera-operator",
            repository: Some("https://docs.tigera.io/calico/charts"),
            version: "v3.31.7",
            namespace: "tigera-operator",
        },
        replaces_kube_proxy: true,
        values: build_calico_values,
    },
    PodNetworkRow {
        chart: ChartRow {
            name: "kube-ovn",
            chart: "oci://ghcr.io/kubeovn/charts/kube-ovn-v2",
            repository: None,
            version: "v1.16.2",
            namespace: "kube-system",
        },
        replaces_kube_proxy: false,
        values: build_kube_ovn_values,
    },
];

/// The facts about a cluster that the chart values depend on.
pub struct Facts<'c> {
    /// The networks of the cluster.
    pub network: &'c ClusterNetwork,
    /// The API address that every machine can use before Services work. `None` if unknown.
    pub api: Option<SocketAddr>,
    /// The address of the API: the vip, or the first control plane.
    pub endpoint: Option<SocketAddr>,
    /// Whether kube-proxy handles Services.
    pub has_kube_proxy: bool,
    /// The addresses of the control planes, starting with the first server. `None` if any address is not known yet.
    pub control_planes: Option<Vec<IpAddr>>,
    /// The number of machines that run pods.
    pub nodes: usize,
    /// The cluster's domain.
    pub domain: String,
}

impl<'c> Facts<'c> {
    /// Collects the facts about a cluster.
    pub fn collect(
        cluster: &Tree,
        distribution: Distribution,
        network: &'c ClusterNetwork,
        ha: &Ha,
        machines: &[&Machine],
    ) -> Self {
        let mut control_planes: Vec<_> = machines.iter().filter(|m| m.role == Role::ControlPlane).collect();
        control_planes.sort_by_key(|machine| (machine.name != ha.first_server, &machine.name));
        let first = control_planes.first().and_then(|first| first.ip).map(|ip| SocketAddr::new(ip, API_PORT));
        let endpoint = ha.vip.map(|vip| SocketAddr::new(vip, ha.port)).or(first);
        Self {
            network,
            api: find_local_api(cluster, distribution).or(endpoint),
            endpoint,
            has_kube_proxy: has_kube_proxy(cluster, distribution),
            control_planes: control_planes.iter().map(|machine| machine.ip).collect(),
            nodes: machines.iter().filter(|machine| machine.role != Role::None).count(),
            domain: read_domain(cluster, distribution),
        }
    }
}

/// The chart of the pod network. `None` if there is no pod network, or it does not come from a chart.
pub fn build_chart(cluster: &Tree, distribution: Distribution, facts: &Facts<'_>) -> Option<FeatureChart> {
    let row = find_pod_network(cluster, distribution)?;
    let mut values = (row.values)(facts);
    if distribution == Distribution::Kubeadm && facts.network.mesh == Mesh::Wireguard {
        match row.chart.name {
            "flannel" => values["flannel"] = json!({ "backend": "wireguard" }),
            _ => values["encryption"] = json!({ "enabled": true, "type": "wireguard" }),
        }
    }
    Some(FeatureChart { row: &row.chart, values })
}

/// The pod network that `network.cni` names. `None` if there is none, or it does not come from a chart.
pub fn find_pod_network(cluster: &Tree, distribution: Distribution) -> Option<&'static PodNetworkRow> {
    let cni = get::text(cluster, &["network", "cni"])?;
    let is_brought = distribution == Distribution::K3s && cni == "flannel";
    let has_other = is_brought || cluster.get("cozystack").is_some_and(is_feature_enabled);
    POD_NETWORKS.iter().find(|row| row.chart.name == cni && !has_other)
}

/// Whether the distribution installs kube-proxy.
pub fn has_kube_proxy(cluster: &Tree, distribution: Distribution) -> bool {
    let disables = |key: &str| get::texts(cluster, &[key, "disable"]).iter().any(|word| word == "kube-proxy");
    let is_set = |path: &[&str]| get::flag(cluster, path) == Some(true);
    let is_off = match distribution {
        Distribution::K3s => is_k3s_flag_on(cluster, "disable-kube-proxy"),
        Distribution::Kubeadm => {
            disables("kubeadm")
                || is_set(&["kubeadm", "config", "proxy", "disabled"])
                || is_set(&["kubeadm", "config", "ClusterConfiguration", "proxy", "disabled"])
        }
        Distribution::K0s => {
            disables("k0s") || is_set(&["k0s", "config", "spec", "network", "kubeProxy", "disabled"])
        }
    };
    !is_off
}

/// The value of a boolean flag of k3s. The last occurrence counts.
fn is_k3s_flag_on(cluster: &Tree, flag: &str) -> bool {
    let arguments = get::texts(cluster, &["k3s", "extraArgs", "control-plane"]);
    let (configured, _) = flags::parse_arguments(arguments.iter().map(String::as_str));
    match configured.into_iter().rfind(|configured| configured.name == flag) {
        Some(configured) => configured.value.as_deref() != Some("false"),
        None => get::flag(cluster, &["k3s", "config", flag]) == Some(true),
    }
}

/// The local address of the API with k3s, unless its port or load balancer is configured differently.
fn find_local_api(cluster: &Tree, distribution: Distribution) -> Option<SocketAddr> {
    let has_usual_port = DistributionSetting::for_k3s("lb-server-port", &[])
        .find_in_distribution(cluster, distribution)
        .is_none();
    let has_balancer = has_usual_port && !is_k3s_flag_on(cluster, "disable-apiserver-lb");
    (distribution == Distribution::K3s && has_balancer).then_some(K3S_API)
}

/// The IPv4 or the IPv6 network.
fn find_network_of_version(networks: Networks, is_v4: bool) -> Option<String> {
    networks.iter().find(|net| net.addr().is_ipv4() == is_v4).map(|net| net.to_string())
}

fn build_flannel_values(facts: &Facts<'_>) -> Json {
    let pods = |is_v4| find_network_of_version(facts.network.pod_cidr, is_v4).unwrap_or_default();
    json!({ "podCidr": pods(true), "podCidrv6": pods(false) })
}

fn build_cilium_values(facts: &Facts<'_>) -> Json {
    let has = |is_v4| find_network_of_version(facts.network.pod_cidr, is_v4).is_some();
    let mut values = json!({
        // Kubernetes gives each machine a part of `network.podCidr`.
        "ipam": { "mode": "kubernetes" },
        "ipv4": { "enabled": has(true) },
        "ipv6": { "enabled": has(false) },
        // Two replicas never run on the same machine, so with one machine the second replica would never become ready.
        "operator": { "replicas": facts.nodes.clamp(1, 2) },
        // Hubble's certificates would be created once, and never renewed.
        "hubble": { "enabled": false },
        "kubeProxyReplacement": !facts.has_kube_proxy,
    });
    if !has(true) {
        // Cilium's tunnel uses IPv4 by default, also on machines without an IPv4 address.
        values["underlayProtocol"] = "ipv6".into();
    }
    if let Some(api) = facts.api.filter(|_| !facts.has_kube_proxy) {
        values["k8sServiceHost"] = api.ip().to_string().into();
        values["k8sServicePort"] = api.port().into();
    }
    values
}

/// An IP pool with all the defaults of Calico's operator (`pkg/controller/ippool/defaults.go`). Server-side apply gives the whole
/// list of pools a single owner, so nix8s would otherwise keep removing the fields that the operator adds.
fn describe_calico_pool(network: IpNet) -> Json {
    let (name, block_size, nat) = match network {
        IpNet::V4(_) => ("default-ipv4-ippool", 26, "Enabled"),
        IpNet::V6(_) => ("default-ipv6-ippool", 122, "Disabled"),
    };
    json!({
        "name": name,
        "cidr": network.to_string(),
        "encapsulation": "VXLAN",
        "blockSize": block_size,
        "natOutgoing": nat,
        "nodeSelector": "all()",
        "allowedUses": ["Workload", "Tunnel"],
        "disableBGPExport": false,
        "disableNewAllocations": false,
        "assignmentMode": "Automatic",
    })
}

/// The gateway of a kube-ovn subnet. With IPv6, the first host is the network's own address, which kube-ovn refuses.
pub fn choose_gateway(network: IpNet) -> String {
    network.hosts().find(|host| *host != network.network()).unwrap_or(network.network()).to_string()
}

fn build_calico_values(facts: &Facts<'_>) -> Json {
    // On machines with several cards, use the address that Kubernetes has for the node.
    let by_node = json!({ "kubernetes": "NodeInternalIP" });
    let mut network = json!({
        "bgp": "Disabled",
        "ipPools": facts.network.pod_cidr.iter().map(describe_calico_pool).collect::<Vec<_>>(),
    });
    for (is_v4, key) in [(true, "nodeAddressAutodetectionV4"), (false, "nodeAddressAutodetectionV6")] {
        if find_network_of_version(facts.network.pod_cidr, is_v4).is_some() {
            network[key] = by_node.clone();
        }
    }
    let mut values = json!({ "installation": { "calicoNetwork": network } });
    // Calico also gives this address to pods outside of the host's network, so a loopback address cannot work.
    if let Some(api) = facts.endpoint.filter(|_| !facts.has_kube_proxy) {
        values["installation"]["calicoNetwork"]["linuxDataplane"] = "BPF".into();
        values["kubernetesServiceEndpoint"] =
            json!({ "host": api.ip().to_string(), "port": api.port().to_string() });
    }
    values
}

fn build_kube_ovn_values(facts: &Facts<'_>) -> Json {
    let (pods, services) = (facts.network.pod_cidr, facts.network.service_cidr);
    let stack = match (pods.is_dual(), pods.first().addr().is_ipv4()) {
        (true, _) => "Dual",
        (false, true) => "IPv4",
        (false, false) => "IPv6",
    };
    let mut networking = json!({
        "stack": stack,
        "pods": { "cidr": {}, "gateways": {} },
        "services": { "cidr": {} },
        // Without TLS, anyone who can reach kube-ovn's databases can change them.
        "enableSsl": true,
    });
    for (is_v4, key) in [(true, "v4"), (false, "v6")] {
        if let Some(net) = pods.iter().find(|net| net.addr().is_ipv4() == is_v4) {
            networking["pods"]["cidr"][key] = net.to_string().into();
            networking["pods"]["gateways"][key] = choose_gateway(net).into();
        }
        if let Some(net) = find_network_of_version(services, is_v4) {
            networking["services"]["cidr"][key] = net.into();
        }
    }
    let masters: Vec<String> = facts.control_planes.iter().flatten().map(ToString::to_string).collect();
    json!({
        // The first node initialises the database, and must be available when the other nodes are not.
        "masterNodes": masters,
        "masterNodesLabels": { "kube-ovn/role": null, "node-role.kubernetes.io/control-plane": "" },
        "clusterDomain": facts.domain,
        "networking": networking,
        // The NixOS system loads the kernel modules.
        "ovsOvn": { "disableModulesManagement": true },
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_chart_is_known_as_a_pod_network() {
        let names: Vec<&str> = POD_NETWORKS.iter().map(|row| row.chart.name).collect();
        assert_eq!(names, crate::model::NETWORK_CHARTS);
    }

    #[test]
    fn the_values_of_an_ipv6_cluster_without_kube_proxy_have_usable_addresses() {
        let mut network = super::super::network::read_cluster_network(
            &Tree::empty(crate::value::syntax::tree::Span::default()),
            Distribution::K3s,
        );
        network.pod_cidr = "fd00:42::/56".parse().unwrap();
        let endpoint = "[2001:db8::10]:6443".parse().ok();
        let facts = Facts {
            network: &network,
            api: Some(K3S_API),
            endpoint,
            has_kube_proxy: false,
            control_planes: None,
            nodes: 1,
            domain: String::new(),
        };
        assert_eq!(build_cilium_values(&facts)["underlayProtocol"], "ipv6");
        assert_eq!(build_kube_ovn_values(&facts)["networking"]["pods"]["gateways"]["v6"], "fd00:42::1");
        assert_eq!(build_calico_values(&facts)["kubernetesServiceEndpoint"]["host"], "2001:db8::10");
        assert_eq!(
            build_calico_values(&facts)["installation"]["calicoNetwork"]["ipPools"][0]["blockSize"],
            122
        );
    }
}
