//! Checks the network settings of a machine: whether it is reachable, and can reach others, after installation.

use std::net::IpAddr;

use ipnet::IpNet;

use super::super::fleet::member::Member;
use super::super::get;
use super::host_address::is_link_local;
use crate::value::syntax::code;
use crate::value::syntax::report::Path;
use crate::value::syntax::report::Problem;
use crate::value::syntax::report::Report;
use crate::value::syntax::tree::Entry;
use crate::value::syntax::tree::Tree;

/// Checks the network of a machine with this address. `is_one` says whether the address is a valid host address.
pub fn check_machine_network(
    member: &Member<'_>,
    ip: IpAddr,
    is_one: bool,
    path: &Path<'_>,
    report: &mut Report,
) {
    let Some(network) = member.settings.tree.get("network") else { return };
    let owner = member.find_owner(path, &["network"]);
    let above = owner.as_path();
    let above = above.key("network");
    let bits = if ip.is_ipv4() { 32 } else { 128 };
    if let Some(length) = network.get("prefixLength")
        && length.integer().is_some_and(|length| length > bits)
    {
        let message = format!("is more than the {bits} bits of {ip}");
        let (span, path) = (length.span, &above.key("prefixLength"));
        let help = Some("most IPv4 networks have the prefix length 24".to_owned());
        report.add_error(Problem { code: code::RANGE, span, path, message, help });
    }
    let gateway: Option<IpAddr> = get::parsed(network, &["gateway"]);
    if gateway == Some(ip) {
        let message = format!("{ip} is this machine's own address");
        let (span, path) =
            (network.get("gateway").map_or(network.span, |tree| tree.span), &above.key("gateway"));
        let help = Some("set the gateway to the router's address".to_owned());
        report.add_error(Problem { code: code::DUPLICATE_IP, span, path, message, help });
        return;
    }
    if is_one {
        check_gateway(member, ip, gateway, path, report);
        check_ssh_address(member, ip, path, report);
    }
}

/// The subnet of a machine's address, and whether its prefix length is configured. The default prefix length is 24 for IPv4 and 64
/// for IPv6.
pub fn find_subnet(settings: &Tree, ip: IpAddr) -> Option<(IpNet, bool)> {
    let configured = settings.get_path(&["network", "prefixLength"]).and_then(Tree::integer);
    let length =
        configured.and_then(|length| u8::try_from(length).ok()).unwrap_or(if ip.is_ipv4() { 24 } else { 64 });
    IpNet::new(ip, length).ok().map(|net| (net, configured.is_some()))
}

/// Checks that a machine with a static address has a gateway, and that the gateway is in its network.
fn check_gateway(
    member: &Member<'_>,
    ip: IpAddr,
    gateway: Option<IpAddr>,
    path: &Path<'_>,
    report: &mut Report,
) {
    let settings = &*member.settings.tree;
    let Some((net, _)) = find_subnet(settings, ip).filter(|_| member.settings.has_static_address) else {
        return;
    };
    let span = member.entry.tree.get("ip").map_or(member.entry.key_span, |tree| tree.span);
    let (message, help) = match gateway {
        // With a prefix length of 32 or 128, the provider's gateway is always outside and reached over the link.
        Some(_) if net.prefix_len() == net.max_prefix_len() => return,
        Some(gateway) if net.contains(&gateway) || is_link_local(gateway) => return,
        Some(gateway) => (
            format!(
                "{ip} is in {}, but the gateway {gateway} is not, so the machine would be unreachable",
                net.trunc()
            ),
            "correct ip, network.gateway or network.prefixLength; if your provider's gateway is outside the subnet, set prefixLength to 32",
        ),
        None if is_configured_otherwise(settings) || list_links(settings).any(has_route) => return,
        None => (
            format!(
                "{ip} is static and has no gateway: the machine cannot reach addresses outside {}",
                net.trunc()
            ),
            "set network.gateway",
        ),
    };
    report.add_warning(Problem {
        code: code::NO_WAY_OUT,
        span,
        path: &path.key("ip"),
        message,
        help: Some(help.to_owned()),
    });
}

/// Additional interfaces, bonds, VLANs and bridges.
pub fn list_links(settings: &Tree) -> impl Iterator<Item = &Entry> {
    let kinds = ["interfaces", "bonds", "vlans", "bridges"].into_iter();
    kinds.filter_map(|kind| settings.get_path(&["network", kind])).flat_map(Tree::entries)
}

/// The static addresses of a link, each with its node in the document.
pub fn list_static_addresses(link: &Entry) -> impl Iterator<Item = (IpAddr, &Tree)> {
    let written = link.tree.get("addresses").map(Tree::items).unwrap_or_default();
    written.iter().filter_map(|tree| Some((tree.text()?.parse::<IpNet>().ok()?.addr(), tree)))
}

fn uses_dhcp(link: &Entry) -> bool {
    get::flag(&link.tree, &["dhcp"]) == Some(true)
}

fn has_route(link: &Entry) -> bool {
    uses_dhcp(link) || link.tree.get("gateway").is_some() || link.tree.get("routes").is_some()
}

/// Whether NixOS options may configure the network as well.
fn is_configured_otherwise(settings: &Tree) -> bool {
    ["networking", "systemd"].iter().any(|key| settings.get_path(&["nixos", key]).is_some())
}

/// Checks that the SSH address of a machine is still on one of its interfaces after installation.
fn check_ssh_address(member: &Member<'_>, ip: IpAddr, path: &Path<'_>, report: &mut Report) {
    let settings = &*member.settings.tree;
    let host = member.machine.ssh.host.as_deref().and_then(|host| host.parse::<IpAddr>().ok());
    let Some(host) = host.filter(|host| *host != ip && Some(*host) != member.machine.public_ip) else {
        return;
    };
    // Without any of these, every card uses DHCP.
    let is_chosen =
        ["interface", "mac", "bonds"].iter().any(|key| settings.get_path(&["network", key]).is_some());
    let is_on_one = list_links(settings)
        .any(|link| uses_dhcp(link) || list_static_addresses(link).any(|(address, _)| address == host));
    let is_forwarded =
        settings.get_path(&["network", "interfaces"]).is_some_and(|all| all.entries().is_empty());
    if !(is_chosen || member.settings.has_static_address)
        || is_on_one
        || is_forwarded
        || is_configured_otherwise(settings)
    {
        return;
    }
    let owner = member.find_owner(path, &["ssh"]);
    let above = owner.as_path();
    let above = above.key("ssh");
    let message =
        format!("the installed machine would have only the address {ip}, so SSH to {host} would fail");
    let help = "configure the interface with this address under network.interfaces.NAME (dhcp: true, or addresses and gateway); if a router forwards the address to the machine, write network.interfaces: {}";
    let span = settings.get_path(&["ssh", "host"]).map_or(member.entry.key_span, |tree| tree.span);
    let problem = Problem {
        code: code::NO_INTERFACE,
        span,
        path: &above.key("host"),
        message,
        help: Some(help.to_owned()),
    };
    report.add_warning(problem);
}
