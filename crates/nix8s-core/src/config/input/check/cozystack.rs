//! Warns about settings with which Cozystack cannot come up.

use super::context::CheckContext;
use crate::config::input::fleet::cni::Facts;
use crate::config::input::fleet::cozystack::is_installed;
use crate::config::input::get;
use crate::model::Ha;
use crate::model::HaMode;
use crate::value::syntax::code;
use crate::value::syntax::report::Path;
use crate::value::syntax::report::Problem;
use crate::value::syntax::report::Report;

/// Checks the variant, the domain, the API endpoint and the address families.
pub fn check_requirements(cx: &CheckContext<'_>, facts: &Facts<'_>, ha: &Ha, report: &mut Report) {
    if !is_installed(cx.tree) {
        return;
    }
    let mut warn = |at: &[&str], message: &str, help: &str| {
        let path = format!("{}.{}", cx.path, at.join("."));
        let (span, message, help) = (cx.span(at), message.to_owned(), Some(help.to_owned()));
        report.add_warning(Problem {
            code: code::COZYSTACK_UNFIT,
            span,
            path: &Path::Printed(&path),
            message,
            help,
        });
    };
    let variant = ["cozystack", "variant"];
    match get::text(cx.tree, &variant).as_deref() {
        // These two variants install no Cilium.
        Some("default" | "isp-hosted") => {}
        Some("isp-full") => {
            warn(&variant, "this variant needs the API proxy of Talos Linux", "use isp-full-generic");
        }
        None | Some("isp-full-generic") => {
            if matches!(ha.mode, HaMode::Keepalived | HaMode::Haproxy) {
                let message = "Cozystack's Cilium drops keepalived's VRRP packets, so every control plane would take the vip";
                warn(&["ha", "mode"], message, "use kube-vip or external");
            }
        }
        Some(_) => {
            warn(&variant, "Cozystack has no such variant", "use isp-full-generic, isp-hosted or default");
        }
    }
    if facts.domain != "cozy.local" {
        warn(
            &["clusterDomain"],
            "several charts of Cozystack always use the domain cozy.local",
            "remove the cluster domain",
        );
    }
    match facts.endpoint {
        None => warn(
            &["cozystack"],
            "Cozystack runs without kube-proxy, and needs a fixed API endpoint",
            "set ha.vip, or the ip of the first control plane",
        ),
        Some(api) if api.is_ipv6() || facts.network.pod_cidr.first().addr().is_ipv6() => {
            warn(
                &["cozystack"],
                "Cozystack needs IPv4 for the API endpoint and for pods",
                "list IPv4 addresses and networks first",
            );
        }
        Some(_) => {}
    }
}
