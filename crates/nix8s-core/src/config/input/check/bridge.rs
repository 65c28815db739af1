//! Checks the links that run on top of other links: bridges, VLANs and VPNs.

use super::route;
use crate::config::input::fleet::member::Member;
use crate::config::input::get;
use crate::model::hardware::is_vpn_interface;
use crate::value::syntax::code;
use crate::value::syntax::report::Path;
use crate::value::syntax::report::Problem;
use crate::value::syntax::report::Report;
use crate::value::syntax::tree::Entry;
use crate::value::syntax::tree::Span;
use crate::value::syntax::tree::Tree;

/// The MTU of a link for which none is configured.
const DEFAULT_MTU: u32 = 1500;

/// A mistake: its source position, its message and its advice.
type Mistake = (Span, String, String);

/// Checks the bridges, the MTUs of VLANs, and that a machine with its address in a VPN has a network card.
pub fn check_stacked_links(member: &Member<'_>, path: &Path<'_>, report: &mut Report) {
    let settings = &*member.settings.tree;
    let Some(network) = settings.get("network") else { return };
    let owner = member.find_owner(path, &["network"]);
    let above = owner.as_path();
    let path = &above.key("network");
    for (span, message, help) in
        find_bridge_mistakes(settings, network).into_iter().chain(find_misplaced_dhcp(settings, network))
    {
        report.add_error(Problem { code: code::UNFIT, span, path, message, help: Some(help) });
    }
    for (span, message, help) in
        list_entries(network, "vlans").iter().filter_map(|vlan| find_oversized_mtu(settings, network, vlan))
    {
        report.add_warning(Problem { code: code::NO_EFFECT, span, path, message, help: Some(help) });
    }
    if let Some(vpn) = get::text(network, &["interface"]).filter(|name| is_vpn_interface(name))
        && route::list_links(settings).next().is_none()
    {
        let message = format!(
            "{vpn} belongs to a VPN, and no network card is configured: the installed machine would have no network"
        );
        let help =
            Some("configure the card under network.interfaces, for example eno1: { dhcp: true }".to_owned());
        report.add_warning(Problem { code: code::NO_WAY_OUT, span: network.span, path, message, help });
    }
}

fn list_entries<'t>(network: &'t Tree, key: &str) -> &'t [Entry] {
    network.get(key).map(Tree::entries).unwrap_or_default()
}

fn find_link<'t>(settings: &'t Tree, name: &str) -> Option<&'t Entry> {
    route::list_links(settings).find(|link| *link.key == *name)
}

fn find_bond<'t>(network: &'t Tree, card: &str) -> Option<&'t Entry> {
    list_entries(network, "bonds")
        .iter()
        .find(|bond| get::texts(&bond.tree, &["interfaces"]).iter().any(|name| name == card))
}

fn find_bridge_mistakes(settings: &Tree, network: &Tree) -> Vec<Mistake> {
    let named = get::text(network, &["interface"]);
    let main = named.as_deref().map(|name| find_bond(network, name).map_or(name, |bond| &bond.key));
    let (mut mistakes, mut used_ports) = (Vec::new(), Vec::new());
    for Entry { key: bridge, key_span, tree } in list_entries(network, "bridges") {
        let mut add = |message: String, help: String| mistakes.push((*key_span, message, help));
        if main.is_none() {
            add(
                "has a bridge, but no interface is configured for the machine's address".to_owned(),
                format!("set network.interface, for example to {bridge}"),
            );
        }
        let ports = get::texts(tree, &["interfaces"]);
        if main == Some(bridge) && ports.is_empty() {
            add(
                format!(
                    "{bridge} has the machine's address but no ports, so the machine would be unreachable"
                ),
                format!("add the network card to network.bridges.{bridge}.interfaces"),
            );
        }
        for port in ports {
            let own = find_link(settings, &port).map(|link| &link.tree);
            if main == Some(&port) {
                add(
                    format!("{port} is a port of {bridge}, and cannot have the machine's address"),
                    format!("set network.interface: {bridge}"),
                );
            } else if let Some(bond) = find_bond(network, &port) {
                add(
                    format!("{port} is part of the bond {}, and cannot be a port of {bridge}", bond.key),
                    format!("use {} as the bridge port instead", bond.key),
                );
            } else if used_ports.contains(&port) || network.get_path(&["bridges", &port]).is_some() {
                add(
                    format!("{port} is a bridge, or a port of another bridge"),
                    format!("remove {port} from {bridge}"),
                );
            } else if own
                .is_some_and(|own| own.get("addresses").is_some() || get::flag(own, &["dhcp"]) == Some(true))
            {
                add(
                    format!("{port} is a port of {bridge}, and cannot have addresses"),
                    format!("move addresses and dhcp to {bridge}"),
                );
            } else if network.get_path(&["vlans", &port]).is_some_and(|vlan| vlan.get("interface").is_none())
            {
                add(
                    format!("the VLAN {port} is a port of {bridge}, but has no parent interface"),
                    format!("set network.vlans.{port}.interface"),
                );
            }
            used_ports.push(port);
        }
    }
    mistakes
}

/// Finds a `dhcp` key on the link with the machine's address. Only `network.dhcp` applies to that link.
fn find_misplaced_dhcp(settings: &Tree, network: &Tree) -> Option<Mistake> {
    let link = find_link(settings, &get::text(network, &["interface"])?)?;
    let flag = link.tree.get("dhcp").filter(|_| network.get_path(&["interfaces", &link.key]).is_none())?;
    Some((
        flag.span,
        format!("{} has the machine's address, so its own dhcp has no effect", link.key),
        "set network.dhcp instead".to_owned(),
    ))
}

/// Finds a VLAN whose MTU is larger than the MTU of its parent, which Linux refuses.
fn find_oversized_mtu(settings: &Tree, network: &Tree, vlan: &Entry) -> Option<Mistake> {
    let main = get::text(network, &["interface"]);
    let resolve = |name: String| find_bond(network, &name).map_or(name, |bond| bond.key.to_string());
    let is_main = |name: &str| main.clone().is_some_and(|main| resolve(main) == name);
    let find_mtu = |name: &str| {
        network.get("mtu").filter(|_| is_main(name)).or_else(|| find_link(settings, name)?.tree.get("mtu"))
    };
    let written = find_mtu(&vlan.key)?;
    let only_bond = || list_entries(network, "bonds").first().map(|bond| bond.key.to_string());
    let parent = get::text(&vlan.tree, &["interface"])
        .or_else(|| main.clone().filter(|_| !is_main(&vlan.key)))
        .map(resolve)
        .or_else(only_bond);
    let limit =
        parent.as_deref().and_then(find_mtu).or_else(|| network.get("mtu").filter(|_| main.is_none()));
    let limit = limit.and_then(|mtu| get::number(mtu, &[])).unwrap_or(DEFAULT_MTU);
    let mtu = get::number::<u32>(written, &[]).filter(|mtu| *mtu > limit)?;
    let parent = parent.unwrap_or_else(|| "its network card".to_owned());
    let message =
        format!("the MTU {mtu} of {} has no effect, because {parent} has the MTU {limit}", vlan.key);
    Some((written.span, message, format!("set the mtu of {parent} to {mtu}, too")))
}
