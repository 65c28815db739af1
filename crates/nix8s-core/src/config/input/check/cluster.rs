//! Checks a cluster as a whole: control planes, high availability, secrets, settings without effect.

use super::super::fleet::member::Member;
use super::super::get;
use super::super::get::is_feature_enabled;
use super::super::resolve::suggest_name;
use super::context::CheckContext;
use crate::model::API_PORT;
use crate::model::Action;
use crate::model::Ha;
use crate::model::HaMode;
use crate::model::Provisioner;
use crate::model::Role;
use crate::model::distribution::DistributionRow;
use crate::model::distribution::ROWS;
use crate::tool::lima::NETWORKS;
use crate::value::redacted::reference::has_reference;
use crate::value::syntax::code;
use crate::value::syntax::report::Path;
use crate::value::syntax::report::Problem;
use crate::value::syntax::report::Report;
use crate::value::syntax::report::quote_for_message;
use crate::value::syntax::tree::Tree;

/// Checks a cluster as a whole.
pub fn check_cluster(cx: &CheckContext<'_>, ha: &Ha, members: &[Member<'_>], report: &mut Report) {
    check_control_plane_count(cx, ha, members, report);
    check_schedulable_machines(cx, members, report);
    check_high_availability(cx, ha, members, report);
    check_first_server(cx, members, report);
    check_test_action(cx, members, report);
    check_inline_secrets(cx, report);
    warn_about_other_distributions(cx, report);
    for feature in ["audit", "cozystack", "linstor", "localStorage", "metallb", "monitoring"]
        .into_iter()
        .filter_map(|key| cx.tree.entry(key))
    {
        super::machine::warn_about_empty_feature(feature, cx.path, report);
    }
    super::content::check_feature_settings(cx, report);
    super::addon::check_addons(cx, members, report);
    super::balancer::check_load_balancers(cx, report);
    super::linstor::check_linstor(cx, members, report);
    super::merge::check_server_side_apply(cx, report);
    super::distribution::check_distribution(cx, ha, report);
    super::passed_flags::check_flags(cx, members, report);
    super::access::check_access(cx, report);
    super::nat::check_public_addresses(cx, ha, members, report);
    super::upkeep::check_power(cx, members, report);
    super::upkeep::check_tang_servers(cx, members, report);
    super::upkeep::check_maintenance(cx, report);
}

fn check_control_plane_count(cx: &CheckContext<'_>, ha: &Ha, members: &[Member<'_>], report: &mut Report) {
    let count = |role: Role| members.iter().filter(|m| m.machine.role == role).count();
    let (voters, workers) = (count(Role::ControlPlane), count(Role::Worker));
    let written = cx.tree.get("members").map(Tree::entries).unwrap_or_default().len();
    let (span, path) = (cx.entry.key_span, cx.path);
    if written == 0 && !report.has_unknown_key(path) {
        let message = "has no members, so there is nothing to do".to_owned();
        report.add_warning(Problem { code: code::NO_MEMBERS, span, path, message, help: None });
    } else if voters == 0 && workers > 0 && written == members.len() {
        let message = "has workers but no control plane".to_owned();
        let help = Some("give at least one member the role control-plane".to_owned());
        report.add_error(Problem { code: code::NO_CONTROL_PLANE, span, path, message, help });
    }
    let is_behind_ports = members.iter().any(is_behind_forwarded_ports);
    if voters > 1 && ha.vip.is_none() && !is_behind_ports {
        let message = format!(
            "has {voters} control planes but no vip: when the first control plane is down, no machine can join"
        );
        let help = match members.iter().any(|member| member.machine.provisioner == Provisioner::Terraform) {
            true => {
                "set ha.vip to a free address, or in a cloud to a load balancer's address with ha.mode: external"
            }
            false => "set ha.vip to a free address in the machines' network",
        };
        let help = Some(help.to_owned());
        report.add_warning(Problem { code: code::NO_VIP, span, path, message, help });
    }
    if voters > 0 && voters.is_multiple_of(2) {
        let message = match voters {
            2 => "has 2 control planes: if either fails, etcd loses quorum".to_owned(),
            _ => format!(
                "has {voters} control planes: etcd tolerates the loss of only {}, the same as with {} control planes",
                (voters - 1) / 2,
                voters - 1
            ),
        };
        let help = Some("use 1, 3 or 5 control planes".to_owned());
        report.add_warning(Problem { code: code::EVEN_VOTERS, span, path, message, help });
    }
}

/// Whether a member is a control plane in Lima's default network, where this computer reaches machines only through forwarded
/// ports.
fn is_behind_forwarded_ports(member: &Member<'_>) -> bool {
    let network = member.machine.vm.as_ref().and_then(|vm| vm.settings.get("network"));
    let is_usual =
        network.and_then(|network| network.as_str()).is_none_or(|network| network == NETWORKS[0].0);
    member.machine.role == Role::ControlPlane && member.machine.provisioner == Provisioner::Lima && is_usual
}

/// Checks that at least one machine accepts pods.
fn check_schedulable_machines(cx: &CheckContext<'_>, members: &[Member<'_>], report: &mut Report) {
    let is_closed = |taint: &String| taint.ends_with(":NoSchedule") || taint.ends_with(":NoExecute");
    // kubeadm taints control planes unless taints are configured.
    let keeps_own = |member: &Member<'_>| {
        cx.distribution.row().taints_control_planes
            && member.machine.role == Role::ControlPlane
            && member
                .settings
                .tree
                .get_path(&["kubernetes", "taints"])
                .is_none_or(|taints| !taints.items().is_empty())
            && !cx.tree.get("cozystack").is_some_and(is_feature_enabled)
            && cx
                .tree
                .get_path(&["kubeadm", "config", "InitConfiguration", "nodeRegistration", "taints"])
                .is_none()
    };
    let mut nodes = members.iter().filter(|member| member.machine.role != Role::None).peekable();
    if nodes.peek().is_none()
        || !nodes.all(|member| keeps_own(member) || member.machine.node.taints.iter().any(is_closed))
    {
        return;
    }
    let (message, help) = if cx.distribution.row().taints_control_planes {
        (
            "has no workers, and kubeadm taints control planes, so no workloads would run",
            "set kubernetes.taints: [] on the control planes, or add a worker",
        )
    } else {
        ("has a taint on every machine, so no pods would run", "remove the taints from at least one machine")
    };
    let (span, path, help) = (cx.entry.key_span, cx.path, Some(help.to_owned()));
    report.add_warning(Problem { code: code::NO_PODS, span, path, message: message.to_owned(), help });
}

fn check_high_availability(cx: &CheckContext<'_>, ha: &Ha, members: &[Member<'_>], report: &mut Report) {
    let above = cx.path.key("ha");
    if ha.mode != HaMode::None && ha.vip.is_some() && members.iter().any(is_behind_forwarded_ports) {
        let message = "does not work in this Lima network, where this computer reaches machines through forwarded ports";
        let help = Some("remove ha.vip, or set provisioning.lima.network (macOS only)".to_owned());
        let (span, path) = (cx.span(&["ha", "vip"]), &above.key("vip"));
        report.add_warning(Problem { code: code::NO_EFFECT, span, path, message: message.to_owned(), help });
    }
    if ha.mode != HaMode::None && cx.tree.get_path(&["ha", "vip"]).is_none() {
        let span = cx.span(&["ha", "mode"]);
        let message = format!("{} needs a vip", get::text(cx.tree, &["ha", "mode"]).unwrap_or_default());
        let help = Some("set ha.vip to a free address in the machines' network".to_owned());
        report.add_error(Problem {
            code: code::HA_WITHOUT_VIP,
            span,
            path: &above.key("mode"),
            message,
            help,
        });
    }
    if ha.mode == HaMode::None && cx.tree.get_path(&["ha", "vip"]).is_some() {
        let message = "has no effect, because high availability is disabled".to_owned();
        let (span, path) = (cx.span(&["ha", "vip"]), &above.key("vip"));
        report.add_warning(Problem { code: code::NO_EFFECT, span, path, message, help: None });
    }
    if ha.mode == HaMode::Haproxy && ha.port == API_PORT {
        let message = "HAProxy cannot listen on port 6443, because the API server uses that port".to_owned();
        let (span, path) = (cx.span(&["ha", "port"]), &above.key("port"));
        let help = Some("remove ha.port to use 8443".to_owned());
        report.add_error(Problem { code: code::PORT_TAKEN, span, path, message, help });
    }
}

fn check_first_server(cx: &CheckContext<'_>, members: &[Member<'_>], report: &mut Report) {
    let Some(named) = cx.tree.get_path(&["ha", "firstServer"]) else { return };
    let Some(name) = named.text() else { return };
    let is_it = |m: &&Member<'_>| *m.entry.key == *name || m.machine.name.as_str() == name;
    let above = cx.path.key("ha");
    let (span, path) = (named.span, &above.key("firstServer"));
    let control_planes =
        members.iter().filter(|m| m.machine.role == Role::ControlPlane).map(|m| &*m.entry.key);
    let help = suggest_name(&name, control_planes);
    match members.iter().find(is_it) {
        Some(member) if member.machine.role == Role::ControlPlane => {}
        Some(_) => {
            let message = format!("{} is not a control plane", quote_for_message(&name));
            report.add_error(Problem { code: code::FIRST_SERVER, span, path, message, help });
        }
        None => {
            let message = format!("{} is not a member of this cluster", quote_for_message(&name));
            report.add_error(Problem { code: code::FIRST_SERVER, span, path, message, help });
        }
    }
}

/// Refuses `upgrade.reboot: always` together with the action `test`, because a reboot discards the tested system.
fn check_test_action(cx: &CheckContext<'_>, members: &[Member<'_>], report: &mut Report) {
    let always = get::text(cx.tree, &["upgrade", "reboot"]).is_some_and(|word| word == "always");
    let Some(member) = members.iter().find(|m| always && m.machine.action == Action::Test) else { return };
    let message = format!(
        "reboots every machine after a change, but provisioning.nixos-rebuild.action is test: the reboot would discard the tested system on {}",
        member.machine.name
    );
    let help = Some("set action to switch or boot, or reboot to auto or never".to_owned());
    let (span, above) = (cx.span(&["upgrade", "reboot"]), cx.path.key("upgrade"));
    let path = &above.key("reboot");
    report.add_error(Problem { code: code::TEST_RESTARTS, span, path, message, help });
}

fn check_inline_secrets(cx: &CheckContext<'_>, report: &mut Report) {
    for (key, other) in [("accessKey", "secretKey"), ("secretKey", "accessKey")] {
        super::content::check_required_key(
            cx.tree.get("backup").filter(|backup| backup.get(key).is_some()),
            other,
            &cx.path.key("backup"),
            report,
        );
    }
    let made = "remove the key: nix8s generates secrets and stores them in an encrypted file";
    let kept = "store the value with `nix8s secrets set NAME`, and write `${secret:NAME}` here, in quotes";
    let refers = |tree: &&Tree| tree.text().is_some_and(|text| has_reference(&text));
    let bucket = cx
        .tree
        .get_path(&["etcd", "snapshot", "s3"])
        .filter(|bucket| bucket.get("secretKey").as_ref().is_some_and(refers));
    super::content::check_required_key(
        bucket,
        "accessKey",
        &Path::Printed(&format!("{}.etcd.snapshot.s3", cx.path)),
        report,
    );
    let all = [
        (["secrets", "token"].as_slice(), made),
        (&["secrets", "agentToken"], made),
        (&["etcd", "snapshot", "s3", "secretKey"], kept),
    ];
    for (keys, help) in all {
        if let Some(tree) = cx.tree.get_path(keys).filter(|tree| !refers(tree)) {
            let message = "is in plain text in the configuration".to_owned();
            let path = format!("{}.{}", cx.path, keys.join("."));
            let (span, path, help) = (tree.span, &Path::Printed(&path), Some(help.to_owned()));
            report.add_warning(Problem { code: code::INLINE_SECRET, span, path, message, help });
        }
    }
}

fn warn_about_other_distributions(cx: &CheckContext<'_>, report: &mut Report) {
    for &DistributionRow { name: key, distribution, .. } in ROWS {
        let Some(entry) = cx.tree.entry(key) else { continue };
        if distribution != cx.distribution && is_feature_enabled(&entry.tree) {
            let message = format!("has no effect, because the distribution is {}", cx.distribution);
            let (span, path) = (entry.key_span, &cx.path.key(key));
            report.add_warning(Problem { code: code::NO_EFFECT, span, path, message, help: None });
        }
    }
}
