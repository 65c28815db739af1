//! Checks `network.cni`: the pod network must suit the cluster, and no second pod network may be configured.

use super::super::fleet::cni::Facts;
use super::super::fleet::cni::find_pod_network;
use super::super::fleet::distribution_setting::FLANNEL;
use super::super::get;
use super::super::get::is_feature_enabled;
use super::context::CheckContext;
use super::context::refuse_setting;
use crate::model::Distribution;
use crate::value::syntax::code;
use crate::value::syntax::report::Report;

/// The path of the setting.
const CNI_PATH: &[&str] = &["network", "cni"];

/// Checks the pod network of a cluster.
pub fn check_pod_network(cx: &CheckContext<'_>, facts: &Facts<'_>, report: &mut Report) {
    let Some(cni) = get::text(cx.tree, CNI_PATH) else { return };
    let mut unfit =
        |message: String, help: &str| refuse_setting(cx, CNI_PATH, code::UNFIT, message, help, report);
    if cx.tree.get("cozystack").is_some_and(is_feature_enabled) {
        return unfit("Cozystack installs its own pod network".to_owned(), "remove network.cni");
    }
    if let Some(other) = find_conflicting_setting(cx, &cni) {
        return unfit(format!("the pod network is {cni}, but {other}"), "remove one of the two settings");
    }
    let Some(row) = find_pod_network(cx.tree, cx.distribution) else { return };
    if !facts.has_kube_proxy && !row.replaces_kube_proxy {
        let message = format!("{cni} needs kube-proxy, which is disabled");
        return unfit(message, "enable kube-proxy, or use cilium or calico, which work without kube-proxy");
    }
    let api = if cni == "calico" { facts.endpoint } else { facts.api };
    if !facts.has_kube_proxy && api.is_none() {
        let message = format!("without kube-proxy, {cni} needs a fixed API endpoint");
        return unfit(message, "set ha.vip, or the ip of the first control plane");
    }
    if cni == "kube-ovn" && facts.control_planes.is_none() {
        let message = "kube-ovn needs the addresses of all control planes".to_owned();
        unfit(message, "set ip on every control plane, or choose another network.cni");
    }
}

/// The setting of the distribution that contradicts `network.cni`, if there is one.
fn find_conflicting_setting(cx: &CheckContext<'_>, cni: &str) -> Option<String> {
    match cx.distribution {
        Distribution::K3s => {
            let (backend, _) = FLANNEL.find_in_distribution(cx.tree, cx.distribution)?;
            let is_off = backend == "none";
            (is_off == (cni == "flannel"))
                .then(|| format!("k3s is configured with flannel-backend: {backend}"))
        }
        Distribution::K0s => {
            let provider = get::text(cx.tree, &["k0s", "config", "spec", "network", "provider"])?;
            (provider != "custom").then(|| format!("k0s is configured with network.provider: {provider}"))
        }
        Distribution::Kubeadm => None,
    }
}
