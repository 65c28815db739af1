//! The networks of a cluster, from the distribution's own settings, which take precedence, or from `network`.

use std::net::IpAddr;

use super::super::get;
use super::super::get::is_feature_enabled;
use super::super::schema::cluster::NETWORK;
use super::cni;
use super::cozystack;
use super::distribution_setting::DOMAIN;
use super::distribution_setting::DistributionSetting;
use super::distribution_setting::FLANNEL;
use super::distribution_setting::PODS;
use super::distribution_setting::SERVICES;
use super::distribution_setting::join_texts;
use crate::model::ClusterNetwork;
use crate::model::Distribution;
use crate::model::Mesh;
use crate::model::Networks;
use crate::value::syntax::tree::Tree;

/// The networks of a cluster.
pub fn read_cluster_network(tree: &Tree, distribution: Distribution) -> ClusterNetwork {
    let kept = |kept: DistributionSetting, key: &str| -> (Networks, bool) {
        let written = tree.get_path(kept.own).and_then(join_texts).and_then(|text| text.parse().ok());
        let written =
            written.unwrap_or_else(|| NETWORK.default_of(key).parse().expect("the defaults are networks"));
        let configured = kept
            .find_in_distribution(tree, distribution)
            .and_then(|(text, _)| text.parse().ok())
            .unwrap_or(written);
        (configured, configured != written)
    };
    let (pod_cidr, has_pods) = kept(PODS, "podCidr");
    let (service_cidr, has_services) = kept(SERVICES, "serviceCidr");
    let mesh = get::word(tree, &["network", "mesh"], &[("none", Mesh::None), ("wireguard", Mesh::Wireguard)]);
    ClusterNetwork {
        pod_cidr,
        service_cidr,
        cluster_dns: get::parsed(tree, &["network", "clusterDns"])
            .unwrap_or_else(|| compute_dns_address(service_cidr.first())),
        mesh: mesh.unwrap_or(Mesh::None),
        is_configured_otherwise: has_pods
            || has_services
            || DOMAIN.find_in_distribution(tree, distribution).is_some(),
        connects_pods: find_built_in_pod_network(tree, distribution).is_some(),
        cni: identify_pod_network(tree, distribution),
        cni_set: match cni::find_pod_network(tree, distribution) {
            Some(row) => Some(format!("helm.{}", row.chart.name)),
            None => cozystack::is_installed(tree).then(|| cozystack::SET_NAME.to_owned()),
        },
    }
}

/// The name of the pod network. Networks with the same name are equivalent for a cluster, whatever installed them.
fn identify_pod_network(tree: &Tree, distribution: Distribution) -> String {
    if tree.get("cozystack").is_some_and(is_feature_enabled) {
        return "cozystack".to_owned();
    }
    let configured = || get::text(tree, &["network", "cni"]);
    find_built_in_pod_network(tree, distribution).or_else(configured).unwrap_or_else(|| "none".to_owned())
}

/// The pod network that comes with the distribution: k3s and k0s have one, unless it is disabled. Cozystack installs
/// its own instead.
fn find_built_in_pod_network(tree: &Tree, distribution: Distribution) -> Option<String> {
    if tree.get("cozystack").is_some_and(is_feature_enabled) {
        return None;
    }
    match (distribution, get::text(tree, &["network", "cni"]).as_deref()) {
        (Distribution::K3s, None | Some("flannel")) => {
            let is_off = FLANNEL
                .find_in_distribution(tree, distribution)
                .is_some_and(|(backend, _)| backend == "none");
            (!is_off).then(|| "flannel".to_owned())
        }
        (Distribution::K0s, None) => {
            let provider = get::text(tree, &["k0s", "config", "spec", "network", "provider"]);
            let is_off = get::texts(tree, &["k0s", "disable"]).iter().any(|word| word == "network-provider");
            match provider.as_deref() {
                _ if is_off => None,
                Some("custom") => None,
                // k0s's Calico differs from the Calico of `network.cni`, and cannot be migrated to it.
                Some("calico") => Some("k0s-calico".to_owned()),
                _ => Some("kube-router".to_owned()),
            }
        }
        (Distribution::K3s | Distribution::K0s | Distribution::Kubeadm, _) => None,
    }
}

/// The tenth address of a service network, which is the conventional DNS address. If the network is too small, returns the network
/// address, which a check then reports.
pub fn compute_dns_address(net: ipnet::IpNet) -> IpAddr {
    let tenth = match net.network() {
        IpAddr::V4(ip) => IpAddr::V4(u32::from(ip).saturating_add(10).into()),
        IpAddr::V6(ip) => IpAddr::V6(u128::from(ip).saturating_add(10).into()),
    };
    if net.contains(&tenth) { tenth } else { net.network() }
}
