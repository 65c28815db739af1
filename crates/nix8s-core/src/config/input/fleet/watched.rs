//! Reads the settings of a distribution whose change needs more than an ordinary rollout. The modules in
//! `nix/distributions` report the same settings of real systems.

use std::collections::BTreeMap;

use super::distribution_setting::DistributionSetting;
use super::network;
use crate::config::input::get;
use crate::model::Distribution;
use crate::model::WatchedSettings;
use crate::model::distribution::FIXED_SETTINGS;
use crate::model::distribution::k3s::flags;
use crate::value::digest;
use crate::value::syntax::json;
use crate::value::syntax::tree::Tree;

/// The keys of `k0s.config.spec` that a worker reads from its profile.
const K0S_WORKER_KEYS: [&str; 4] =
    ["workerProfiles", "images", "network.nodeLocalLoadBalancing", "api.externalAddress"];

/// Reads the watched settings of a cluster.
pub fn read_watched_settings(cluster: &Tree, distribution: Distribution) -> WatchedSettings {
    let fixed: BTreeMap<String, String> = match distribution {
        Distribution::K3s => {
            let flag =
                DistributionSetting::for_k3s("cluster-dns", &[]).find_in_distribution(cluster, distribution);
            let address = flag.map_or_else(
                || network::read_cluster_network(cluster, distribution).cluster_dns.to_string(),
                |(text, _)| text,
            );
            BTreeMap::from([("network.clusterDns".to_owned(), address)])
        }
        Distribution::Kubeadm => {
            let read_key = |key: &&str| {
                let below = key.strip_prefix("kubeadm.config.")?;
                let value = format_canonical_value(cluster, key).or_else(|| {
                    format_canonical_value(cluster, &format!("kubeadm.config.ClusterConfiguration.{below}"))
                });
                Some(((*key).to_owned(), value?))
            };
            FIXED_SETTINGS.iter().filter_map(read_key).collect()
        }
        Distribution::K0s => BTreeMap::new(),
    };
    let fetched = describe_fetched_settings(cluster, distribution);
    WatchedSettings {
        fixed: Some(fixed),
        from_control_planes: Some(digest::short_sha256(fetched.as_bytes())),
    }
}

/// The settings that a worker fetches from a control plane when it starts, as one string.
pub fn describe_fetched_settings(cluster: &Tree, distribution: Distribution) -> String {
    let keys: Vec<String> = match distribution {
        Distribution::K3s => {
            flags::list_fetched_by_agents().map(|flag| format!("k3s.config.{flag}")).collect()
        }
        Distribution::K0s => K0S_WORKER_KEYS.iter().map(|key| format!("k0s.config.spec.{key}")).collect(),
        Distribution::Kubeadm => return String::new(),
    };
    let mut settings: Vec<String> = keys
        .iter()
        .filter_map(|key| Some(format!("{key}={}", format_canonical_value(cluster, key)?)))
        .collect();
    if distribution == Distribution::K3s {
        let arguments = get::texts(cluster, &["k3s", "extraArgs", "control-plane"]);
        let (passed, _) = flags::parse_arguments(arguments.iter().map(String::as_str));
        let fetched =
            passed.iter().filter(|flag| flags::list_fetched_by_agents().any(|name| name == flag.name));
        settings.extend(fetched.map(ToString::to_string));
        settings.extend(get::text(cluster, &["network", "mesh"]).filter(|mesh| mesh != "none"));
    }
    settings.join(";")
}

fn format_canonical_value(cluster: &Tree, key: &str) -> Option<String> {
    let mut value = json::convert_without_nulls(cluster.get_path(&key.split('.').collect::<Vec<_>>())?);
    value.sort_all_objects();
    Some(value.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_modules_of_real_systems_watch_the_same_settings() {
        let kubeadm = include_str!("../../../../../../nix/distributions/kubeadm/reconfigure.nix");
        let (_, keys) = kubeadm.split_once("fixedKeys = [").unwrap();
        let keys = keys.split_once(']').unwrap().0.split_whitespace().map(|key| key.trim_matches('"'));
        assert!(keys.eq(FIXED_SETTINGS.iter().filter_map(|key| key.strip_prefix("kubeadm.config."))));

        let k0s = include_str!("../../../../../../nix/distributions/k0s/configuration.nix");
        assert!(K0S_WORKER_KEYS.iter().all(|key| k0s.contains(&format!("= configured.{key} or null;"))));
    }
}
