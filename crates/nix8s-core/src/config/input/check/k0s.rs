//! Refuses k0s settings that nix8s's NixOS modules do not support. `nix/distributions/k0s` refuses the same settings.

use super::super::get::is_feature_enabled;
use super::super::resolve::suggest_name;
use super::context::CheckContext;
use super::context::refuse_setting;
use crate::model::Ha;
use crate::model::HaMode;
use crate::model::distribution::k0s::refused;
use crate::value::syntax::code;
use crate::value::syntax::report::Path;
use crate::value::syntax::report::Problem;
use crate::value::syntax::report::Report;
use crate::value::syntax::tree::Tree;

/// Checks the settings of k0s.
pub fn check_k0s(cx: &CheckContext<'_>, ha: &Ha, report: &mut Report) {
    check_flags(cx, report);
    check_config(cx, report);
    check_components(cx, report);
    let mut unfit = |at: &[&str], message: &str, help: &str| {
        refuse_setting(cx, at, code::UNFIT, message.to_owned(), help, report);
    };
    if ha.mode == HaMode::KubeVip {
        let message = "nix8s supports kube-vip with k3s and kubeadm only";
        unfit(&["ha", "mode"], message, "use keepalived, which is the default with k0s");
    }
    if cx.tree.get("cozystack").is_some_and(is_feature_enabled) {
        unfit(&["cozystack"], "nix8s does not support Cozystack with k0s", "use k3s or kubeadm");
    }
    let (pods, services) = (cx.network.pod_cidr.first(), cx.network.service_cidr.first());
    if pods.addr().is_ipv6() || services.addr().is_ipv6() {
        let at = if pods.addr().is_ipv6() { "podCidr" } else { "serviceCidr" };
        let message = "k0s supports IPv6 networks only in addition to IPv4";
        unfit(&["network", at], message, "put an IPv4 network first: \"10.42.0.0/16,fd42::/108\"");
    }
}

/// Refuses flags that nix8s sets itself.
fn check_flags(cx: &CheckContext<'_>, report: &mut Report) {
    let above = cx.path.key("k0s");
    let above = above.key("extraArgs");
    for role in ["control-plane", "worker"] {
        let items = cx.tree.get_path(&["k0s", "extraArgs", role]).map(Tree::items).unwrap_or_default();
        for (index, item) in items.iter().enumerate() {
            let text = item.text().unwrap_or_default();
            let Some(why) = refused::find_flag_refusal(&text) else { continue };
            let name = text.split('=').next().unwrap_or_default();
            let message = format!("{name} cannot be set: {why}");
            let (span, above) = (item.span, above.key(role));
            let (path, help) = (&above.item(index), Some("remove it".to_owned()));
            report.add_error(Problem { code: code::FLAG, span, path, message, help });
        }
    }
}

/// Checks `k0s.config`, of which users may only write `spec`.
fn check_config(cx: &CheckContext<'_>, report: &mut Report) {
    let above = cx.path.key("k0s");
    let above = above.key("config");
    for entry in cx.tree.get_path(&["k0s", "config"]).map(Tree::entries).unwrap_or_default() {
        if &*entry.key != "spec" {
            let message = format!("{} cannot be set in the k0s configuration", entry.key);
            let (span, path) = (entry.key_span, &above.key(&entry.key));
            let help = Some("write settings under spec, as in k0s.yaml".to_owned());
            report.add_error(Problem { code: code::UNKNOWN_KEY, span, path, message, help });
        }
    }
    for (key, why) in refused::list_settings() {
        let at: Vec<&str> = ["k0s", "config", "spec"].into_iter().chain(key.split('.')).collect();
        if cx.tree.get_path(&at).is_some() {
            refuse_setting(
                cx,
                &at,
                code::UNFIT,
                format!("this key cannot be set: {why}"),
                "remove it",
                report,
            );
        }
    }
}

/// Refuses unknown components, with which k0s does not start.
fn check_components(cx: &CheckContext<'_>, report: &mut Report) {
    let above = cx.path.key("k0s");
    let above = above.key("disable");
    let items = cx.tree.get_path(&["k0s", "disable"]).map(Tree::items).unwrap_or_default();
    for (index, item) in items.iter().enumerate() {
        let word = item.text().unwrap_or_default();
        let (span, path): (_, &Path<'_>) = (item.span, &above.item(index));
        if word == "control-api" {
            let message = "cannot be disabled: control planes join through control-api".to_owned();
            let help = Some("remove it".to_owned());
            report.add_error(Problem { code: code::UNFIT, span, path, message, help });
        } else if !refused::list_optional_components().any(|known| known == word) {
            let message = format!("{word} is not a component of k0s");
            let help = suggest_name(&word, refused::list_optional_components());
            report.add_error(Problem { code: code::WORD, span, path, message, help });
        }
    }
}
