//! Checks that exactly one load balancer gives addresses to Services of type `LoadBalancer`, unless the user wants none.

use super::super::fleet::metallb;
use super::super::fleet::objects;
use super::super::get;
use super::super::get::is_feature_enabled;
use super::context::CheckContext;
use crate::model::Distribution;
use crate::value::syntax::code;
use crate::value::syntax::report::Problem;
use crate::value::syntax::report::Report;

/// The load balancer of k3s.
const K3S_BALANCER: &str = "servicelb";

/// Parts of the names of charts, manifests and pod networks that can give addresses to Services.
const OTHER_BALANCERS: &[&str] =
    &["balancer", "cilium", "cloud-controller", "cloud-provider", "kube-vip", "loxilb", "openelb", "purelb"];

/// Checks the load balancers of a cluster.
pub fn check_load_balancers(cx: &CheckContext<'_>, report: &mut Report) {
    let asks = |key: &str| cx.tree.get(key).is_some_and(is_feature_enabled);
    // `metallb` switches off the load balancer of k3s, and Cozystack has its own. kubeadm and k0s have no load balancer.
    if asks("cozystack") || asks("metallb") || cx.distribution != Distribution::K3s {
        return;
    }
    let sets = objects::read_object_sets(cx.tree, None);
    let brought = sets.iter().find(|set| metallb::is_installed_by(set));
    let is_off = get::texts(cx.tree, &["k3s", "disable"]).iter().any(|word| word == K3S_BALANCER);
    let has_other = get::text(cx.tree, &["network", "cni"])
        .is_some_and(|cni| OTHER_BALANCERS.contains(&cni.as_str()))
        || sets.iter().any(|set| OTHER_BALANCERS.iter().any(|name| set.name.contains(name)));
    match (brought, cx.tree.get_path(&["k3s", "disable"])) {
        (Some(set), _) if !is_off => {
            let message =
                format!("{} and the k3s load balancer would both assign addresses to Services", set.name);
            let help = "set MetalLB's addresses under `metallb`, or write `k3s: { disable: [servicelb] }`";
            let (above, span) = (cx.path, cx.tree.span);
            let key = if set.name.starts_with("helm.") { "helm" } else { "manifests" };
            let (span, path) = (cx.tree.entry(key).map_or(span, |entry| entry.key_span), &above.key(key));
            report.add_error(Problem { code: code::UNFIT, span, path, message, help: Some(help.to_owned()) });
        }
        (None, Some(disable)) if is_off && !has_other => {
            let message =
                "without servicelb, nothing assigns addresses to Services of type LoadBalancer".to_owned();
            let help = "configure `metallb`, or keep servicelb enabled, unless you run another load balancer";
            let above = cx.path.key("k3s");
            let (span, path) = (disable.span, &above.key("disable"));
            report.add_warning(Problem {
                code: code::NO_BALANCER,
                span,
                path,
                message,
                help: Some(help.to_owned()),
            });
        }
        _ => {}
    }
}
