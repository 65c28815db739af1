//! Checks the address of the API: it must be unused, and in the network of the control planes.

use std::collections::BTreeSet;
use std::net::IpAddr;

use super::super::fleet::machine::Member;
use super::super::get;
use super::address::one_machine;
use super::context::CheckContext;
use super::route::around;
use crate::model::HaMode;
use crate::model::Role;
use crate::syntax::code;
use crate::syntax::report::Problem;
use crate::syntax::report::Report;
use crate::syntax::tree::Tree;

/// Checks the vip of a cluster against the networks of its machines.
pub fn check(cx: &CheckContext<'_>, mode: HaMode, vip: IpAddr, members: &[Member<'_>], report: &mut Report) {
    // An external load balancer may have any address, even the router's.
    if mode == HaMode::External {
        return;
    }
    let above = cx.path.key("ha");
    let (span, path) = (cx.span(&["ha", "vip"]), &above.key("vip"));
    if let Some(whose) = members.iter().find_map(|member| taken(member, vip)) {
        let message = format!("the vip {vip} is {whose}");
        let help = Some(
            "the vip moves between control planes: it needs an address that nothing else has".to_owned(),
        );
        return report.error(Problem { code: code::VIP_IS_MACHINE, span, path, message, help });
    }
    let control_planes = members.iter().filter(|member| member.machine.role == Role::ControlPlane);
    let networks = control_planes.filter_map(|member| {
        let (net, is_configured) = around(&member.settings.tree, member.machine.ip?)?;
        Some((net, is_configured || member.settings.has_static_address, &*member.entry.key))
    });
    let (near, far): (Vec<_>, Vec<_>) = networks.partition(|(net, ..)| net.contains(&vip));
    if let Some((net, ..)) = near.iter().find(|(_, is_configured, _)| *is_configured) {
        one_machine(vip, Some(net.prefix_len()), span, path, report);
    }
    if far.is_empty() {
        return;
    }
    let networks: BTreeSet<String> = far.iter().map(|(net, ..)| net.trunc().to_string()).collect();
    let networks: Vec<String> = networks.into_iter().take(3).collect();
    let names: Vec<&str> = far.iter().take(3).map(|(.., name)| *name).collect();
    let message = format!(
        "the vip {vip} is not in {}, the network of {}: machines there would not find it",
        networks.join(" or "),
        names.join(", ")
    );
    let help = if far.iter().all(|(_, is_configured, _)| *is_configured) {
        "set ha.vip to a free address of the control planes' network"
    } else {
        "set ha.vip to a free address of the control planes' network, or network.prefixLength where that is larger"
    };
    report.warning(Problem { code: code::VIP_ELSEWHERE, span, path, message, help: Some(help.to_owned()) });
}

/// What already uses an address, according to the settings of a member.
fn taken(member: &Member<'_>, vip: IpAddr) -> Option<String> {
    let (network, name) = (member.settings.tree.get("network"), &member.entry.key);
    if network.and_then(|network| get::parsed(network, &["gateway"])) == Some(vip) {
        return Some(format!("the gateway of {name}: its whole network would lose the way out"));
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
    is_reached.then(|| format!("where {name} is reached"))
}
