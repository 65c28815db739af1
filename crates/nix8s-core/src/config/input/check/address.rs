//! Checks IP addresses: overlapping networks, machine addresses inside the cluster's networks, and the virtual IP.

use std::collections::BTreeMap;
use std::net::IpAddr;

use ipnet::IpNet;

use super::super::fleet::cozystack::read_join_cidr;
use super::super::fleet::distribution_setting;
use super::super::fleet::distribution_setting::DistributionSetting;
use super::super::fleet::member::Member;
use super::super::fleet::member::read_addresses;
use super::super::get::is_feature_enabled;
use super::context::CheckContext;
use super::dhcp::check_addresses_outside_range;
use super::host_address::check_host_address;
use super::route;
use crate::model::Ha;
use crate::model::Networks;
use crate::model::Role;
use crate::value::syntax::code;
use crate::value::syntax::report::Path;
use crate::value::syntax::report::Problem;
use crate::value::syntax::report::Report;
use crate::value::syntax::tree::Span;
use crate::value::syntax::tree::Tree;

/// Checks the addresses of a cluster.
pub fn check_addresses(
    cx: &CheckContext<'_>,
    ha: &Ha,
    members: &[Member<'_>],
    document: &Tree,
    report: &mut Report,
) {
    let networks = list_networks(cx);
    check_overlaps(cx, &networks, report);
    check_dns_address(cx, report);
    let mut seen: BTreeMap<IpAddr, &str> = BTreeMap::new();
    let (above, high) = (cx.path.key("members"), cx.path.key("ha"));
    if let Some(vip) = ha.vip {
        let (span, path) = (cx.span(&["ha", "vip"]), &high.key("vip"));
        let is_one = check_host_address(vip, None, span, path, report);
        check_outside_networks(vip, span, path, &networks, report);
        if is_one && !networks.iter().any(|net| net.net.contains(&vip)) {
            super::vip::check_vip(cx, ha.mode, vip, members, report);
            super::vip::check_interface(cx, ha, members, report);
        }
    }
    check_ssh_destinations(cx, members, report);
    check_ip_versions(cx, members, report);
    for member in members {
        let Some(ip) = member.machine.ip else { continue };
        let span = member.entry.tree.get("ip").map_or(member.entry.key_span, |tree| tree.span);
        let path = above.key(&member.entry.key);
        let length = member.settings.tree.get_path(&["network", "prefixLength"]).and_then(Tree::integer);
        let length = length.and_then(|length| u8::try_from(length).ok());
        let is_one = check_host_address(ip, length, span, &path.key("ip"), report);
        check_outside_networks(ip, span, &path.key("ip"), &networks, report);
        if ha.vip == Some(ip) {
            let message = format!("the vip {ip} is the address of {}", member.entry.key);
            let help =
                Some("set ha.vip to an unused address: the vip moves between control planes".to_owned());
            let (span, path) = (cx.span(&["ha", "vip"]), &high.key("vip"));
            report.add_error(Problem { code: code::VIP_IS_MACHINE, span, path, message, help });
        }
        route::check_machine_network(member, ip, is_one, &path, report);
        if let Some(first) = seen.insert(ip, &member.entry.key) {
            let message = format!("{ip} is also the address of {first}");
            report.add_error(Problem {
                code: code::DUPLICATE_IP,
                span,
                path: &path.key("ip"),
                message,
                help: None,
            });
        }
    }
    check_additional_addresses(members, &above, &mut seen, report);
    check_addresses_outside_range(cx, ha, members, document, report);
}

/// Checks that the addresses of bonds, VLANs and additional interfaces are unique. A template would give the same addresses to all
/// of its members.
fn check_additional_addresses<'m>(
    members: &'m [Member<'_>],
    above: &Path<'_>,
    seen: &mut BTreeMap<IpAddr, &'m str>,
    report: &mut Report,
) {
    for member in members {
        let path = above.key(&member.entry.key);
        let owner = member.find_owner(&path, &["network"]);
        let owner = owner.as_path();
        let links = route::list_links(&member.settings.tree).flat_map(route::list_static_addresses);
        let links = links.map(|(ip, written)| (ip, written.span, owner.key("network")));
        let second = read_addresses(&member.entry.tree).skip(1);
        let second = second.filter_map(|ip| Some((ip, member.entry.tree.get("ip")?.span, path.key("ip"))));
        for (ip, span, path) in links.chain(second) {
            let first = seen.insert(ip, &member.entry.key);
            let Some(first) = first.filter(|first| *first != &*member.entry.key) else { continue };
            let message = format!("{ip} is an address of {first} and of {}", member.entry.key);
            let help = Some("set a different address on each member".to_owned());
            report.add_warning(Problem { code: code::DUPLICATE_IP, span, path: &path, message, help });
        }
    }
}

/// Checks that no two members have the same SSH destination: a template would give its `ssh.host` to all of its members.
fn check_ssh_destinations(cx: &CheckContext<'_>, members: &[Member<'_>], report: &mut Report) {
    let mut seen: BTreeMap<(&str, u16, Option<&str>), &str> = BTreeMap::new();
    for member in members {
        let ssh = &member.machine.ssh;
        let own = member.machine.ip.map(|ip| ip.to_string());
        let Some(host) = ssh.host.as_deref().filter(|host| own.as_deref() != Some(*host)) else { continue };
        if let Some(first) = seen.insert((host, ssh.port, ssh.jump.as_deref()), &member.entry.key) {
            let above = cx.path.key("members");
            let (path, tree) = (above.key(&member.entry.key), member.entry.tree.get_path(&["ssh", "host"]));
            let span = tree.map_or(member.entry.key_span, |tree| tree.span);
            let message = format!("{host}, port {}, is also the SSH address of {first}", ssh.port);
            let help = Some("set a different `ssh.host` on each member, or remove the key to connect to the machine's `ip`".to_owned());
            let path = path.key("ssh");
            let path = &path.key("host");
            report.add_error(Problem { code: code::DUPLICATE_IP, span, path, message, help });
        }
    }
}

/// Checks that machines have addresses of the same IP version as pods and services.
fn check_ip_versions(cx: &CheckContext<'_>, members: &[Member<'_>], report: &mut Report) {
    let (pods, services) = (cx.network.pod_cidr, cx.network.service_cidr);
    if pods.is_dual() != services.is_dual() {
        let (kept, one, two) = if pods.is_dual() {
            (distribution_setting::SERVICES, services, pods)
        } else {
            (distribution_setting::PODS, pods, services)
        };
        let message = format!("{one} is single-stack, but {two} are dual-stack");
        let help = Some("use the same IP versions in podCidr and serviceCidr".to_owned());
        return report_ip_version_mismatch(cx, kept, message, help, report);
    }
    warn_about_single_addresses(cx, members, report);
    let (turned, members): (Vec<_>, Vec<_>) =
        members.iter().partition(|member| has_wrong_address_order(member, services));
    for member in turned {
        report_address_order(cx, member, services, report);
    }
    let networks = [
        (distribution_setting::PODS, pods),
        (distribution_setting::SERVICES, Networks::from(services.first())),
    ];
    let other = networks.into_iter().find_map(|(kept, net)| {
        let mut ips = members.iter().filter_map(|member| member.machine.ip);
        ips.find(|ip| !net.has_family_of(*ip)).map(|ip| (kept, net, ip))
    });
    let Some((kept, net, ip)) = other else { return };
    let (pods, services) =
        if ip.is_ipv4() { ("10.42.0.0/16", "10.43.0.0/16") } else { ("fd42::/56", "fd43::/112") };
    let message = format!("{net} and the machine address {ip} have different IP versions");
    let help = Some(format!("set podCidr and serviceCidr to networks such as {pods} and {services}"));
    report_ip_version_mismatch(cx, kept, message, help, report);
}

/// Whether a machine has an address of the first Service network's IP version, but not as its first address.
fn has_wrong_address_order(member: &Member<'_>, services: Networks) -> bool {
    let first = Networks::from(services.first());
    member.machine.ip.is_some_and(|ip| !first.has_family_of(ip))
        && read_addresses(&member.entry.tree).skip(1).any(|ip| first.has_family_of(ip))
}

fn report_address_order(cx: &CheckContext<'_>, member: &Member<'_>, services: Networks, report: &mut Report) {
    let Some(written) = member.entry.tree.get("ip") else { return };
    let mut all: Vec<String> = read_addresses(&member.entry.tree).map(|ip| ip.to_string()).collect();
    let message = format!(
        "the machine's first address, {}, has a different IP version than the first Service network ({})",
        all.first().map_or("", String::as_str),
        services.first()
    );
    all.reverse();
    let order = if written.items().is_empty() {
        format!("\"{}\"", all.join(","))
    } else {
        format!("[{}]", all.join(", "))
    };
    let help = Some(format!("write ip: {order}"));
    let above = cx.path.key("members");
    let path = above.key(&member.entry.key);
    let problem =
        Problem { code: code::OTHER_FAMILY, span: written.span, path: &path.key("ip"), message, help };
    report.add_error(problem);
}

fn report_ip_version_mismatch(
    cx: &CheckContext<'_>,
    kept: DistributionSetting,
    message: String,
    help: Option<String>,
    report: &mut Report,
) {
    let place = kept.find_path(cx.tree, cx.distribution);
    let (span, path) = (cx.span(&place), format!("{}.{}", cx.path, place.join(".")));
    report.add_error(Problem { code: code::OTHER_FAMILY, span, path: &Path::Printed(&path), message, help });
}

/// Warns about machines with one address in a cluster whose pods have IPv4 and IPv6 addresses.
fn warn_about_single_addresses(cx: &CheckContext<'_>, members: &[Member<'_>], report: &mut Report) {
    let above = cx.path.key("members");
    let is_configured =
        |member: &Member<'_>| member.settings.tree.get_path(&["nixos", "nix8s", "node", "ip"]).is_some();
    let members = members.iter().filter(|member| member.machine.role != Role::None && !is_configured(member));
    for member in members.filter(|_| cx.network.pod_cidr.is_dual()) {
        let (Some(ip), 1) = (member.machine.ip, read_addresses(&member.entry.tree).count()) else { continue };
        let message = format!("the machine has only the address {ip}, but pods have IPv4 and IPv6 addresses");
        let other = if ip.is_ipv4() { "2001:db8::11" } else { "10.0.0.11" };
        let help = Some(format!(
            "write both addresses, as ip: \"{ip},{other}\"; otherwise the machine has to detect its second address itself"
        ));
        let span = member.entry.tree.get("ip").map_or(member.entry.key_span, |tree| tree.span);
        let path = above.key(&member.entry.key);
        report.add_warning(Problem { code: code::ONE_ADDRESS, span, path: &path.key("ip"), message, help });
    }
}

/// A network, with the path and the source position of its setting.
struct Net {
    name: String,
    net: IpNet,
    span: Span,
}

fn list_networks(cx: &CheckContext<'_>) -> Vec<Net> {
    let mut all = Vec::new();
    for (kept, networks) in [
        (distribution_setting::PODS, cx.network.pod_cidr),
        (distribution_setting::SERVICES, cx.network.service_cidr),
    ] {
        let place = kept.find_path(cx.tree, cx.distribution);
        all.extend(networks.iter().map(|net| Net { name: place.join("."), net, span: cx.span(&place) }));
    }
    let cozystack = cx.tree.get("cozystack").filter(|cozystack| is_feature_enabled(cozystack));
    if let Some(cozystack) = cozystack {
        let path = ["cozystack", "network", "joinCidr"];
        let net = read_join_cidr(cozystack);
        all.push(Net { name: path.join("."), net, span: cx.span(&path) });
    }
    let chart = cx.tree.get_path(&["helm", "charts", "kube-ovn"]);
    let may_be_moved = chart.is_some_and(|chart| {
        chart.get("valuesFile").or(chart.get_path(&["values", "networking", "join"])).is_some()
    });
    if cx.network.cni == "kube-ovn" && cozystack.is_none() && !may_be_moved {
        let (name, net) = (
            "helm.charts.kube-ovn.values.networking.join".to_owned(),
            "100.64.0.0/16".parse().expect("the chart's default"),
        );
        all.push(Net { name, net, span: cx.span(&["network", "cni"]) });
    }
    all
}

fn check_overlaps(cx: &CheckContext<'_>, networks: &[Net], report: &mut Report) {
    for (index, one) in networks.iter().enumerate() {
        for other in &networks[index + 1..] {
            if one.net.contains(&other.net) || other.net.contains(&one.net) {
                let message =
                    format!("{} ({}) and {} ({}) overlap", one.name, one.net, other.name, other.net);
                let help = Some("choose networks that do not overlap".to_owned());
                let span = if other.span == cx.entry.key_span { one.span } else { other.span };
                let path = format!("{}.{}", cx.path, if span == one.span { &one.name } else { &other.name });
                report.add_error(Problem {
                    code: code::OVERLAP,
                    span,
                    path: &Path::Printed(&path),
                    message,
                    help,
                });
            }
        }
    }
}

fn check_dns_address(cx: &CheckContext<'_>, report: &mut Report) {
    let above = cx.path.key("network");
    let (dns, services) = (cx.network.cluster_dns, cx.network.service_cidr);
    if cx.tree.get_path(&["network", "clusterDns"]).is_some()
        && !services.iter().any(|net| net.contains(&dns))
    {
        let message = format!("{dns} is not inside serviceCidr ({})", cx.network.service_cidr);
        let (span, path) = (cx.span(&["network", "clusterDns"]), &above.key("clusterDns"));
        let help = Some("remove clusterDns to use the tenth address of serviceCidr".to_owned());
        report.add_error(Problem { code: code::DNS_OUTSIDE, span, path, message, help });
    } else if dns == services.first().network() {
        let message = format!("{} is too small for services", cx.network.service_cidr);
        let (span, path) = (cx.span(&["network", "serviceCidr"]), &above.key("serviceCidr"));
        report.add_error(Problem {
            code: code::RANGE,
            span,
            path,
            message,
            help: Some("use a /16".to_owned()),
        });
    }
}

fn check_outside_networks(ip: IpAddr, span: Span, path: &Path<'_>, networks: &[Net], report: &mut Report) {
    for net in networks.iter().filter(|net| net.net.contains(&ip)) {
        let message = format!("{ip} is inside {} ({})", net.name, net.net);
        let help = Some("use an address outside the cluster's internal networks".to_owned());
        report.add_error(Problem { code: code::INSIDE, span, path, message, help });
    }
}
