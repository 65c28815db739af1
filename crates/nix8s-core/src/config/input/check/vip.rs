//! Checks the virtual IP of the API, which must be unused and in the subnet of the control planes.

use std::collections::BTreeSet;
use std::net::IpAddr;

use super::super::fleet::member::Member;
use super::super::get;
use super::context::CheckContext;
use super::host_address::check_host_address;
use super::route::find_subnet;
use crate::model::Distribution;
use crate::model::Ha;
use crate::model::HaMode;
use crate::model::Role;
use crate::value::syntax::code;
use crate::value::syntax::report::Problem;
use crate::value::syntax::report::Report;
use crate::value::syntax::tree::Tree;

/// Checks the vip of a cluster against the networks of its machines.
pub fn check_vip(
    cx: &CheckContext<'_>,
    mode: HaMode,
    vip: IpAddr,
    members: &[Member<'_>],
    report: &mut Report,
) {
    // An external load balancer may have any address, even the router's.
    if mode == HaMode::External {
        return;
    }
    let above = cx.path.key("ha");
    let (span, path) = (cx.span(&["ha", "vip"]), &above.key("vip"));
    if let Some(whose) = members.iter().find_map(|member| find_address_use(member, vip)) {
        let message = format!("the vip {vip} is {whose}");
        let help = Some("set ha.vip to an unused address: the vip moves between control planes".to_owned());
        return report.add_error(Problem { code: code::VIP_IS_MACHINE, span, path, message, help });
    }
    let control_planes = members.iter().filter(|member| member.machine.role == Role::ControlPlane);
    let networks = control_planes.filter_map(|member| {
        let (net, is_configured) = find_subnet(&member.settings.tree, member.machine.ip?)?;
        Some((net, is_configured || member.settings.has_static_address, &*member.entry.key))
    });
    let (near, far): (Vec<_>, Vec<_>) = networks.partition(|(net, ..)| net.contains(&vip));
    if let Some((net, ..)) = near.iter().find(|(_, is_configured, _)| *is_configured) {
        check_host_address(vip, Some(net.prefix_len()), span, path, report);
    }
    if far.is_empty() {
        return;
    }
    let networks: BTreeSet<String> = far.iter().map(|(net, ..)| net.trunc().to_string()).collect();
    let networks: Vec<String> = networks.into_iter().take(3).collect();
    let names: Vec<&str> = far.iter().take(3).map(|(.., name)| *name).collect();
    let message = format!(
        "the vip {vip} is not in {}, the network of {}: machines in that network could not reach the vip",
        networks.join(" or "),
        names.join(", ")
    );
    let help = if far.iter().all(|(_, is_configured, _)| *is_configured) {
        "set ha.vip to a free address in the control planes' network"
    } else {
        "set ha.vip to a free address in the control planes' network, or set network.prefixLength if that network is larger"
    };
    report.add_warning(Problem {
        code: code::VIP_ELSEWHERE,
        span,
        path,
        message,
        help: Some(help.to_owned()),
    });
}

/// Checks that kube-vip puts the vip on the cluster's interface. With k3s, one manifest serves all control planes, so
/// kube-vip takes the interface of the default route unless `ha.interface` names another.
pub fn check_interface(cx: &CheckContext<'_>, ha: &Ha, members: &[Member<'_>], report: &mut Report) {
    if cx.distribution != Distribution::K3s || ha.mode != HaMode::KubeVip || ha.interface.is_some() {
        return;
    }
    let control_planes = || members.iter().filter(|member| member.machine.role == Role::ControlPlane);
    let routed_aside = |member| Some((member, find_other_default_route(member)?));
    let Some((member, other)) = control_planes().find_map(routed_aside) else { return };
    let names: BTreeSet<Option<String>> = control_planes().map(find_cluster_interface).collect();
    let help = match Vec::from_iter(names).as_slice() {
        [Some(name)] => format!("set ha.interface: {name}"),
        _ => "set ha.interface if the cluster's interface has the same name on all control planes; otherwise use mode: keepalived"
            .to_owned(),
    };
    let message = format!(
        "kube-vip would put the vip on {other}, which has the default route of {}, instead of the cluster's interface",
        member.entry.key
    );
    let above = cx.path.key("ha");
    let (span, path) = (cx.span(&["ha", "mode"]), &above.key("mode"));
    report.add_warning(Problem { code: code::VIP_INTERFACE, span, path, message, help: Some(help) });
}

/// The name of the link with the machine's address, as `nix/nixos/network.nix` chooses it.
fn find_cluster_interface(member: &Member<'_>) -> Option<String> {
    let named = get::text(&member.settings.tree, &["network", "interface"]);
    let bonds = member.settings.tree.get_path(&["network", "bonds"]).map(Tree::entries).unwrap_or_default();
    let bond = bonds.iter().find(|bond| {
        named.as_ref().is_none_or(|named| get::texts(&bond.tree, &["interfaces"]).contains(named))
    });
    bond.map(|bond| bond.key.to_string()).or(named)
}

/// The second card that has the machine's default route, by the metrics in `nix/nixos/network.nix`.
fn find_other_default_route<'m>(member: &'m Member<'_>) -> Option<&'m str> {
    let (settings, machine) = (&*member.settings.tree, &member.machine);
    let has_own_route =
        !member.settings.has_static_address || settings.get_path(&["network", "gateway"]).is_some();
    let is_reached_aside = machine.ssh.host != machine.ip.map(|ip| ip.to_string());
    let own = find_cluster_interface(member);
    let cards = settings.get_path(&["network", "interfaces"]).map(Tree::entries).unwrap_or_default();
    let card = cards.iter().filter(|card| own.as_deref() != Some(&*card.key)).find(|card| {
        if get::flag(&card.tree, &["dhcp"]) == Some(true) {
            is_reached_aside || !has_own_route
        } else {
            card.tree.get("gateway").is_some() && !has_own_route
        }
    })?;
    Some(&card.key)
}

/// Describes how a member's settings already use an address; `None` if they do not use it.
fn find_address_use(member: &Member<'_>, vip: IpAddr) -> Option<String> {
    let (network, name) = (member.settings.tree.get("network"), &member.entry.key);
    if network.and_then(|network| get::parsed(network, &["gateway"])) == Some(vip) {
        return Some(format!("the gateway of {name}: the whole network would lose its default route"));
    }
    let is_vip = |tree: &Tree| tree.text().is_some_and(|text| text.parse() == Ok(vip));
    if network
        .and_then(|network| network.get("nameservers"))
        .is_some_and(|all| all.items().iter().any(is_vip))
    {
        return Some(format!("a name server of {name}"));
    }
    let is_reached =
        member.machine.ip != Some(vip) && member.machine.ssh.host.as_deref() == Some(&*vip.to_string());
    is_reached.then(|| format!("the SSH address of {name}"))
}
