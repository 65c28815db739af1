//! Checks the addresses that MetalLB gives to Services: nothing else may use them.

use std::collections::BTreeMap;
use std::net::IpAddr;

use ipnet::IpNet;

use super::super::fleet::member::Member;
use super::super::fleet::member::read_addresses;
use super::super::get;
use super::super::get::is_feature_enabled;
use super::context::CheckContext;
use super::route;
use crate::model::Ha;
use crate::model::setting::form;
use crate::value::syntax::code;
use crate::value::syntax::report::Path;
use crate::value::syntax::report::Problem;
use crate::value::syntax::report::Report;
use crate::value::syntax::tree::Tree;

/// A range of addresses.
#[derive(Debug, Clone, Copy)]
pub struct Pool<'d> {
    /// The first and the last address.
    pub ends: (IpAddr, IpAddr),
    /// The range's index in `metallb.addresses`.
    pub index: usize,
    /// The value in the document.
    pub tree: &'d Tree,
}

/// The ranges of a cluster's MetalLB.
pub fn list_pools(cluster: &Tree) -> impl Iterator<Item = Pool<'_>> {
    let metallb = cluster.get("metallb").filter(|metallb| is_feature_enabled(metallb));
    let written = metallb.and_then(|metallb| metallb.get("addresses")).map(Tree::items).unwrap_or_default();
    written.iter().enumerate().filter_map(|(index, tree)| {
        let text = tree.text()?;
        let net = || text.parse::<IpNet>().ok().map(|net| (net.network(), net.broadcast()));
        Some(Pool { ends: form::parse_address_range(&text).or_else(net)?, index, tree })
    })
}

/// Checks that no range contains the vip, an address or gateway of a machine, or an address inside the cluster.
pub fn check_pools(cx: &CheckContext<'_>, ha: &Ha, members: &[Member<'_>], report: &mut Report) {
    let mut pools = list_pools(cx.tree).peekable();
    if pools.peek().is_none() {
        return;
    }
    let mut taken: BTreeMap<IpAddr, String> = BTreeMap::new();
    for member in members {
        let (name, network) = (&member.entry.key, member.settings.tree.get("network"));
        let links =
            route::list_links(&member.settings.tree).flat_map(route::list_static_addresses).map(|(ip, _)| ip);
        for ip in member.machine.ip.into_iter().chain(read_addresses(&member.entry.tree)).chain(links) {
            taken.entry(ip).or_insert_with(|| format!("the address of {name}"));
        }
        if let Some(gateway) = network.and_then(|network| get::parsed(network, &["gateway"])) {
            taken.entry(gateway).or_insert_with(|| format!("the gateway of {name}"));
        }
    }
    if let Some(vip) = ha.vip {
        taken.insert(vip, "the vip".to_owned());
    }
    let inside = [("pod", cx.network.pod_cidr), ("service", cx.network.service_cidr)];
    for pool in pools {
        let meets = |net: &IpNet| net.network() <= pool.ends.1 && pool.ends.0 <= net.broadcast();
        let met = inside.iter().find_map(|(of, nets)| Some((of, nets.iter().find(meets)?)));
        if let Some((of, net)) = met {
            report_address_in_pool(
                cx.path,
                &pool,
                format!("the range overlaps the {of} network, {net}"),
                report,
            );
            continue;
        }
        let mut found = taken.range(pool.ends.0..=pool.ends.1);
        let Some((ip, whose)) = found.next() else { continue };
        let more = match found.count() {
            0 => String::new(),
            more => format!(", and {more} more in use"),
        };
        report_address_in_pool(cx.path, &pool, format!("the range includes {ip}, {whose}{more}"), report);
    }
}

/// Reports a range that contains an address that something else uses.
pub fn report_address_in_pool(cluster: &Path<'_>, pool: &Pool<'_>, message: String, report: &mut Report) {
    let above = cluster.key("metallb");
    let above = above.key("addresses");
    let help = Some("choose an unused range in the machines' network".to_owned());
    let (span, path) = (pool.tree.span, &above.item(pool.index));
    report.add_warning(Problem { code: code::IN_POOL, span, path, message, help });
}
