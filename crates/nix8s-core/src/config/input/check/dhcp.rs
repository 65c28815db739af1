//! Checks the range of addresses that the boot server hands out.

use std::net::IpAddr;

use super::context::CheckContext;
use super::pool;
use crate::config::input::fleet::member::Member;
use crate::config::input::fleet::pxe;
use crate::model::DhcpMode;
use crate::model::Ha;
use crate::value::syntax::code;
use crate::value::syntax::report::Path;
use crate::value::syntax::report::Problem;
use crate::value::syntax::report::Report;
use crate::value::syntax::tree::Span;
use crate::value::syntax::tree::Tree;

/// The first and the last address of the DHCP range, if the boot server assigns addresses at all.
fn read_range(document: &Tree) -> Option<(IpAddr, IpAddr)> {
    let dhcp = pxe::read_settings(document).dhcp;
    dhcp.range.filter(|_| dhcp.mode == DhcpMode::Full)
}

/// Warns if the range leaves its subnet. Only the boot server refuses such a range, so other commands keep working.
pub fn check_range_in_subnet(document: &Tree, report: &mut Report) {
    let (Some((first, last)), Some(subnet)) =
        (read_range(document), pxe::read_settings(document).dhcp.subnet)
    else {
        return;
    };
    if subnet.contains(&first) && subnet.contains(&last) {
        return;
    }
    let root = Path::Root;
    let above = root.key("provisioning");
    let above = above.key("pxe");
    let above = above.key("dhcp");
    report.add_warning(Problem {
        code: code::RANGE_OUTSIDE_SUBNET,
        span: document.get_path(&["provisioning", "pxe", "dhcp", "range"]).unwrap_or(document).span,
        path: &above.key("range"),
        message: format!(
            "{first}-{last} is not inside the subnet {subnet}, so the boot server will not start"
        ),
        help: Some("correct the range or the subnet".to_owned()),
    });
}

/// Warns about a cluster's addresses that the boot server could give to another machine.
pub fn check_addresses_outside_range(
    cx: &CheckContext<'_>,
    ha: &Ha,
    members: &[Member<'_>],
    document: &Tree,
    report: &mut Report,
) {
    let Some((from, to)) = read_range(document) else { return };
    let mut warn = |(first, last): (IpAddr, IpAddr), span: Span, path: &Path<'_>| {
        if first.is_ipv4() == from.is_ipv4() && from <= last && first <= to {
            let ip = first.max(from);
            let message = format!(
                "{ip} is inside the DHCP range {from}-{to}: DHCP may assign this address to another machine"
            );
            let help = Some("exclude the address from provisioning.pxe.dhcp.range".to_owned());
            report.add_warning(Problem { code: code::IN_DHCP_RANGE, span, path, message, help });
        }
    };
    if let Some(vip) = ha.vip {
        warn((vip, vip), cx.span(&["ha", "vip"]), &cx.path.key("ha").key("vip"));
    }
    let above = cx.path.key("members");
    for member in members {
        if let (Some(ip), Some(written)) = (member.machine.ip, member.entry.tree.get("ip")) {
            warn((ip, ip), written.span, &above.key(&member.entry.key).key("ip"));
        }
    }
    for pool in pool::list_pools(cx.tree) {
        warn(pool.ends, pool.tree.span, &cx.path.key("metallb").key("addresses").item(pool.index));
    }
}
