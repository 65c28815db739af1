//! The networks of a cluster, from the distribution's own settings, which take precedence, or from `network`.

use std::net::IpAddr;

use super::super::get;
use super::super::get::is_asked_for;
use super::super::schema::cluster::NETWORK;
use super::cni;
use super::cozystack;
use crate::distribution::k3s::flags;
use crate::model::ClusterNetwork;
use crate::model::Distribution;
use crate::model::Mesh;
use crate::model::Networks;
use crate::syntax::tree::Tree;

/// A setting that the distribution's own settings may have as well, such as networks that a cluster keeps for its
/// lifetime. The first of these fields takes precedence.
#[derive(Debug, Clone, Copy)]
pub struct DistributionSetting {
    /// The flag of k3s.
    flag: &'static str,
    /// The key of kubeadm's `networking`.
    networking: &'static str,
    /// The key of the document.
    pub own: &'static [&'static str],
}

/// The pod network.
pub const PODS: DistributionSetting =
    DistributionSetting { flag: "cluster-cidr", networking: "podSubnet", own: &["network", "podCidr"] };
/// The service network.
pub const SERVICES: DistributionSetting = DistributionSetting {
    flag: "service-cidr",
    networking: "serviceSubnet",
    own: &["network", "serviceCidr"],
};
/// The backend of flannel in k3s.
pub const FLANNEL: DistributionSetting = DistributionSetting::of_k3s("flannel-backend", &[]);
/// The cluster domain.
pub const DOMAIN: DistributionSetting =
    DistributionSetting { flag: "cluster-domain", networking: "dnsDomain", own: &["clusterDomain"] };

impl DistributionSetting {
    /// A setting that only k3s has, and the key for it in the document.
    pub const fn of_k3s(flag: &'static str, own: &'static [&'static str]) -> Self {
        Self { flag, networking: "", own }
    }

    /// The effective value.
    pub fn value(&self, cluster: &Tree, distribution: Distribution) -> Option<String> {
        let reported = self.reported(cluster, distribution).map(|(text, _)| text);
        reported.or_else(|| cluster.at(self.own).and_then(joined))
    }

    /// The value in the distribution's own settings, and its path.
    pub fn reported(
        &self,
        cluster: &Tree,
        distribution: Distribution,
    ) -> Option<(String, Vec<&'static str>)> {
        let at = |path: Vec<&'static str>| Some((joined(cluster.at(&path)?)?, path));
        match distribution {
            Distribution::K3s => {
                let arguments = ["k3s", "extraArgs", "control-plane"];
                let written = get::texts(cluster, &arguments);
                let (configured, _) = flags::read(written.iter().map(String::as_str));
                let last =
                    configured.into_iter().rfind(|flag| flag.name == self.flag).and_then(|flag| flag.value);
                last.map(|value| (value, arguments.to_vec())).or_else(|| at(vec!["k3s", "config", self.flag]))
            }
            Distribution::Kubeadm => {
                at(vec!["kubeadm", "config", "networking", self.networking]).or_else(|| {
                    at(vec!["kubeadm", "config", "ClusterConfiguration", "networking", self.networking])
                })
            }
            Distribution::K0s => None,
        }
    }

    /// The path of the effective value, or of the key in the document if it is not set.
    pub fn place(&self, cluster: &Tree, distribution: Distribution) -> Vec<&'static str> {
        self.reported(cluster, distribution).map_or_else(|| self.own.to_vec(), |(_, path)| path)
    }
}

/// A string, or the strings of a list joined by commas.
pub fn joined(tree: &Tree) -> Option<String> {
    match tree.items() {
        [] => tree.text().map(std::borrow::Cow::into_owned),
        items => items.iter().map(Tree::text).collect::<Option<Vec<_>>>().map(|texts| texts.join(",")),
    }
}

/// The networks of a cluster.
pub fn read(tree: &Tree, distribution: Distribution) -> ClusterNetwork {
    let kept = |kept: DistributionSetting, key: &str| -> (Networks, bool) {
        let written = tree.at(kept.own).and_then(joined).and_then(|text| text.parse().ok());
        let written =
            written.unwrap_or_else(|| NETWORK.default_of(key).parse().expect("the defaults are networks"));
        let reported =
            kept.reported(tree, distribution).and_then(|(text, _)| text.parse().ok()).unwrap_or(written);
        (reported, reported != written)
    };
    let (pod_cidr, has_pods) = kept(PODS, "podCidr");
    let (service_cidr, has_services) = kept(SERVICES, "serviceCidr");
    let mesh = get::word(tree, &["network", "mesh"], &[("none", Mesh::None), ("wireguard", Mesh::Wireguard)]);
    ClusterNetwork {
        pod_cidr,
        service_cidr,
        cluster_dns: get::parsed(tree, &["network", "clusterDns"])
            .unwrap_or_else(|| tenth(service_cidr.first())),
        mesh: mesh.unwrap_or(Mesh::None),
        is_configured_otherwise: has_pods || has_services || DOMAIN.reported(tree, distribution).is_some(),
        connects_pods: brought(tree, distribution).is_some(),
        cni: connects(tree, distribution),
        cni_set: match cni::row(tree, distribution) {
            Some(row) => Some(format!("helm.{}", row.chart.name)),
            None => cozystack::is_installed(tree).then(|| cozystack::SET.to_owned()),
        },
    }
}

/// The name of the pod network. Networks with the same name are equivalent for a cluster, whatever installed them.
fn connects(tree: &Tree, distribution: Distribution) -> String {
    if tree.get("cozystack").is_some_and(is_asked_for) {
        return "cozystack".to_owned();
    }
    let configured = || get::text(tree, &["network", "cni"]);
    brought(tree, distribution).or_else(configured).unwrap_or_else(|| "none".to_owned())
}

/// The pod network that comes with the distribution: k3s and k0s have one, unless it is disabled. Cozystack installs
/// its own instead.
fn brought(tree: &Tree, distribution: Distribution) -> Option<String> {
    if tree.get("cozystack").is_some_and(is_asked_for) {
        return None;
    }
    match (distribution, get::text(tree, &["network", "cni"]).as_deref()) {
        (Distribution::K3s, None | Some("flannel")) => {
            let is_off = FLANNEL.reported(tree, distribution).is_some_and(|(backend, _)| backend == "none");
            (!is_off).then(|| "flannel".to_owned())
        }
        (Distribution::K0s, None) => {
            let provider = get::text(tree, &["k0s", "config", "spec", "network", "provider"]);
            let is_off = get::texts(tree, &["k0s", "disable"]).iter().any(|word| word == "network-provider");
            match provider.as_deref() {
                _ if is_off => None,
                Some("custom") => None,
                // This Calico differs from the one of `network.cni`, and cannot be changed into it.
                Some("calico") => Some("k0s-calico".to_owned()),
                _ => Some("kube-router".to_owned()),
            }
        }
        (Distribution::K3s | Distribution::K0s | Distribution::Kubeadm, _) => None,
    }
}

/// The cluster domain.
pub fn domain(tree: &Tree, distribution: Distribution) -> String {
    let reported = DOMAIN.value(tree, distribution);
    let has_cozystack = tree.get("cozystack").is_some_and(is_asked_for);
    reported.unwrap_or_else(|| if has_cozystack { "cozy.local" } else { "cluster.local" }.to_owned())
}

/// The tenth address, the usual one of DNS. For smaller networks the first, which is reported.
pub fn tenth(net: ipnet::IpNet) -> IpAddr {
    let tenth = match net.network() {
        IpAddr::V4(ip) => IpAddr::V4(u32::from(ip).saturating_add(10).into()),
        IpAddr::V6(ip) => IpAddr::V6(u128::from(ip).saturating_add(10).into()),
    };
    if net.contains(&tenth) { tenth } else { net.network() }
}
