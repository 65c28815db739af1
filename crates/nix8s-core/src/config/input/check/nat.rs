//! Checks the public addresses of machines behind NAT. `nix/nixos/nat.nix` translates these addresses.

use std::collections::BTreeMap;
use std::net::IpAddr;

use super::context::CheckContext;
use super::context::refuse_setting;
use crate::config::input::fleet::member::Member;
use crate::model::Ha;
use crate::model::HaMode;
use crate::model::Mesh;
use crate::model::Role;
use crate::value::syntax::code;
use crate::value::syntax::report::Problem;
use crate::value::syntax::report::Report;

/// Checks that each public address leads to exactly one IPv4 address, and warns about unencrypted pod traffic.
pub fn check_public_addresses(cx: &CheckContext<'_>, ha: &Ha, members: &[Member<'_>], report: &mut Report) {
    if ha.public_ip.is_some() && !ha.vip.is_some_and(|vip| vip.is_ipv4()) {
        let message = "has no address to forward to, because the cluster has no IPv4 vip".to_owned();
        refuse_setting(
            cx,
            &["ha", "publicIp"],
            code::UNFIT,
            message,
            "set ha.vip, or remove ha.publicIp",
            report,
        );
    }
    let behind_nat: Vec<_> =
        members.iter().filter_map(|member| Some((member, member.machine.public_ip?))).collect();
    if behind_nat.is_empty() {
        return;
    }
    let mut owners: BTreeMap<IpAddr, &str> =
        members.iter().filter_map(|member| Some((member.machine.ip?, &*member.entry.key))).collect();
    owners.extend(ha.public_ip.map(|ip| (ip, "ha.publicIp")));
    let above = cx.path.key("members");
    for (member, public) in behind_nat {
        let path = above.key(&member.entry.key);
        let path = path.key("network");
        let path = &path.key("publicIp");
        let span = member
            .settings
            .tree
            .get_path(&["network", "publicIp"])
            .map_or(member.entry.key_span, |tree| tree.span);
        let (code, message, help) = match owners.insert(public, &member.entry.key) {
            _ if !member.machine.ip.is_some_and(|ip| ip.is_ipv4()) => (
                code::NO_IP,
                "has no address to forward to, because the machine has no fixed IPv4 address".to_owned(),
                "set ip to the machine's address behind the router",
            ),
            Some(_) if member.machine.ip == Some(public) => (
                code::DUPLICATE_IP,
                "is the same as ip".to_owned(),
                "remove publicIp: only a machine behind NAT needs it",
            ),
            Some(other) => (
                code::DUPLICATE_IP,
                format!("{public} is also the address of {other}"),
                "give each machine its own public address, or connect the machines with a VPN",
            ),
            None => continue,
        };
        report.add_error(Problem { code, span, path, message, help: Some(help.to_owned()) });
    }
    let has_control_plane_behind_nat =
        members.iter().any(|it| it.machine.role == Role::ControlPlane && it.machine.public_ip.is_some());
    if has_control_plane_behind_nat
        && ha.mode != HaMode::External
        && ha.vip.is_some()
        && ha.public_ip.is_none()
    {
        let message =
            "is behind NAT like the control planes, so other networks cannot reach the API at this address"
                .to_owned();
        let help = Some("forward a public address to the vip, and set it as ha.publicIp".to_owned());
        let above = cx.path.key("ha");
        report.add_warning(Problem {
            code: code::VIP_ELSEWHERE,
            span: cx.span(&["ha", "vip"]),
            path: &above.key("vip"),
            message,
            help,
        });
    }
    if cx.network.mesh == Mesh::None {
        let message = "members behind NAT exchange pod traffic without encryption".to_owned();
        let help =
            Some("set network.mesh: wireguard, unless you trust the networks between the members".to_owned());
        report.add_warning(Problem {
            code: code::OPEN_POD_NETWORK,
            span: cx.span(&["network"]),
            path: &cx.path.key("network"),
            message,
            help,
        });
    }
}
