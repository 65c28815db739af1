//! Settings that can be written in the document or in the distribution's own configuration.

use super::super::get;
use super::super::get::is_feature_enabled;
use crate::model::Distribution;
use crate::model::distribution::k3s::flags;
use crate::value::syntax::tree::Tree;

/// A setting that can also be written in the distribution's own configuration, such as the pod and service networks. A value in
/// the distribution's configuration takes precedence over the nix8s key.
#[derive(Debug, Clone, Copy)]
pub struct DistributionSetting {
    /// The flag of k3s.
    flag: &'static str,
    /// The key of kubeadm's `networking`.
    networking: &'static str,
    /// The path of the nix8s key in the cluster.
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
pub const FLANNEL: DistributionSetting = DistributionSetting::for_k3s("flannel-backend", &[]);
/// The cluster domain.
pub const DOMAIN: DistributionSetting =
    DistributionSetting { flag: "cluster-domain", networking: "dnsDomain", own: &["clusterDomain"] };

impl DistributionSetting {
    /// A setting that only k3s has, and the key for it in the document.
    pub const fn for_k3s(flag: &'static str, own: &'static [&'static str]) -> Self {
        Self { flag, networking: "", own }
    }

    /// The effective value.
    pub fn find_value(&self, cluster: &Tree, distribution: Distribution) -> Option<String> {
        let configured = self.find_in_distribution(cluster, distribution).map(|(text, _)| text);
        configured.or_else(|| cluster.get_path(self.own).and_then(join_texts))
    }

    /// The value in the distribution's own settings, and its path.
    pub fn find_in_distribution(
        &self,
        cluster: &Tree,
        distribution: Distribution,
    ) -> Option<(String, Vec<&'static str>)> {
        let at = |path: Vec<&'static str>| Some((join_texts(cluster.get_path(&path)?)?, path));
        match distribution {
            Distribution::K3s => {
                let arguments = ["k3s", "extraArgs", "control-plane"];
                let written = get::texts(cluster, &arguments);
                let (configured, _) = flags::parse_arguments(written.iter().map(String::as_str));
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
    pub fn find_path(&self, cluster: &Tree, distribution: Distribution) -> Vec<&'static str> {
        self.find_in_distribution(cluster, distribution).map_or_else(|| self.own.to_vec(), |(_, path)| path)
    }
}

/// A string, or the strings of a list joined by commas.
pub fn join_texts(tree: &Tree) -> Option<String> {
    match tree.items() {
        [] => tree.text().map(std::borrow::Cow::into_owned),
        items => items.iter().map(Tree::text).collect::<Option<Vec<_>>>().map(|texts| texts.join(",")),
    }
}

/// The cluster domain.
pub fn read_domain(tree: &Tree, distribution: Distribution) -> String {
    let configured = DOMAIN.find_value(tree, distribution);
    let has_cozystack = tree.get("cozystack").is_some_and(is_feature_enabled);
    configured.unwrap_or_else(|| if has_cozystack { "cozy.local" } else { "cluster.local" }.to_owned())
}
