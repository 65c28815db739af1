//! Checks that local storage, MetalLB, monitoring and the device plugin fit the cluster and its machines.

use super::super::fleet::gpu;
use super::super::fleet::local_storage;
use super::super::fleet::member::Member;
use super::super::fleet::monitoring;
use super::super::get;
use super::super::get::is_feature_enabled;
use super::context::CheckContext;
use super::context::refuse_setting;
use crate::model::Distribution;
use crate::value::syntax::code;
use crate::value::syntax::report::Report;

/// System directories that must not hold volumes. The empty string means `/`.
const SYSTEM_DIRECTORIES: &[&str] =
    &["", "/boot", "/etc", "/home", "/nix", "/run", "/tmp", "/usr", "/var", "/var/lib", "/var/log"];

/// Checks the add-ons of a cluster.
pub fn check_addons(cx: &CheckContext<'_>, members: &[Member<'_>], report: &mut Report) {
    let mut unfit = |at: &[&str], message: &str, help: &str| {
        refuse_setting(cx, at, code::UNFIT, message.to_owned(), help, report);
    };
    let has_path = cx
        .tree
        .get("localStorage")
        .is_some_and(|tree| is_feature_enabled(tree) && tree.get("path").is_some());
    if has_path && local_storage::is_built_in(cx.tree, cx.distribution) {
        let help =
            "set `k3s.config.default-local-storage-path` instead, or add local-storage to `k3s.disable`";
        unfit(&["localStorage", "path"], "k3s runs this provisioner itself, with its own directory", help);
    }
    let path = get::text(cx.tree, &["localStorage", "path"]);
    if path.is_some_and(|path| SYSTEM_DIRECTORIES.contains(&path.trim_end_matches('/'))) {
        let message = "is a system directory, and would become accessible only to root";
        unfit(&["localStorage", "path"], message, "choose a dedicated directory");
    }
    let metallb = cx.tree.get("metallb").filter(|tree| is_feature_enabled(tree));
    if metallb
        .is_some_and(|tree| tree.get("peers").is_some_and(is_feature_enabled) && tree.get("mode").is_none())
    {
        unfit(
            &["metallb", "peers"],
            "peers are only for BGP, but the default mode is layer 2",
            "set mode: bgp",
        );
    }
    if monitoring::is_on(cx.tree) && cx.tree.get("cozystack").is_some_and(is_feature_enabled) {
        unfit(&["monitoring"], "Cozystack has its own monitoring", "remove `monitoring`");
    }
    for member in members.iter().filter(|member| gpu::has_plugin(member)) {
        let tree = &member.settings.tree;
        let is_amd = get::text(tree, &["extensions", "gpu", "vendor"]).as_deref() == Some("amd");
        let has_runtime = get::flag(tree, &["extensions", "gpu", "containerRuntime"]) != Some(false);
        if is_amd || !has_runtime || cx.distribution == Distribution::K0s {
            let message = "extensions.gpu.devicePlugin needs vendor: nvidia, containerRuntime: true, and k3s or kubeadm";
            unfit(&["members", member.machine.member.as_str()], message, "remove devicePlugin");
        }
    }
}
