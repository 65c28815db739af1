//! Checks the sizes of the pod and service networks. Each machine takes a subnet of the pod network, and the API server limits the
//! size of the service network.

use ipnet::IpNet;

use super::super::fleet::distribution_setting;
use super::super::fleet::distribution_setting::DistributionSetting;
use super::super::fleet::member::Member;
use super::super::get;
use super::super::get::is_feature_enabled;
use super::context::CheckContext;
use crate::model::Distribution;
use crate::model::Role;
use crate::model::Version;
use crate::model::distribution::k3s::flags;
use crate::value::syntax::code;
use crate::value::syntax::report::Path;
use crate::value::syntax::report::Problem;
use crate::value::syntax::report::Report;
use crate::value::syntax::tree::Tree;

/// The last minor release in which the API server kept one bit for each service address (`MultiCIDRServiceAllocator`
/// and `DisableAllocatorDualWrite` are both on from 1.34).
const LAST_MINOR_WITH_BITMAP: u32 = 33;
/// The maximum number of host bits in a service network up to Kubernetes 1.33, and with kubeadm in every release.
const SERVICE_HOST_BITS_MAX: u8 = 20;
/// The maximum number of node subnets in a pod network, as a power of two. The controller manager has this limit for IPv6, and
/// kubeadm has it for both IP versions.
const NODE_SUBNET_BITS_MAX: u8 = 16;

/// Checks the sizes of a cluster's networks.
pub fn check_network_sizes(
    cx: &CheckContext<'_>,
    version: &Version,
    members: &[Member<'_>],
    report: &mut Report,
) {
    for net in cx.network.service_cidr.iter() {
        check_service_network(cx, version, net, report);
    }
    let arguments = read_controller_manager_arguments(cx);
    let configured = |name: &str| arguments.iter().rfind(|(key, _)| key == name).map(|(_, value)| &**value);
    if cx.distribution == Distribution::K0s || configured("allocate-node-cidrs") == Some("false") {
        return;
    }
    let nodes = members.iter().filter(|member| member.machine.role != Role::None && !member.machine.skip);
    let nodes = nodes.count();
    for net in cx.network.pod_cidr.iter() {
        let (own, usual) = match net {
            IpNet::V4(_) => ("node-cidr-mask-size-ipv4", 24),
            IpNet::V6(_) => ("node-cidr-mask-size-ipv6", 64),
        };
        let written = configured(own).or_else(|| configured("node-cidr-mask-size"));
        let written = written.and_then(|length| length.parse().ok());
        let length = written.filter(|length| *length <= net.max_prefix_len()).unwrap_or(usual);
        check_pod_network(cx, net, length, nodes, report);
    }
}

fn check_service_network(cx: &CheckContext<'_>, version: &Version, net: IpNet, report: &mut Report) {
    let has_bits = cx.distribution == Distribution::Kubeadm || version.minor <= LAST_MINOR_WITH_BITMAP;
    let (least, example) = match net {
        IpNet::V4(_) if has_bits => (32 - SERVICE_HOST_BITS_MAX, "a /16 such as 10.43.0.0/16"),
        IpNet::V4(_) => return,
        IpNet::V6(_) if has_bits => (128 - SERVICE_HOST_BITS_MAX, "a /112 such as fd43::/112"),
        IpNet::V6(_) => (64, "a /112 such as fd43::/112"),
    };
    if net.prefix_len() < least {
        let message = format!(
            "{net} is too large for services: {} {version} supports at most a /{least}",
            cx.distribution
        );
        report_network_size(
            cx,
            distribution_setting::SERVICES,
            message,
            format!("use {example}"),
            Report::add_error,
            report,
        );
    }
}

/// Checks that the pod network has a subnet with this prefix length for every machine.
fn check_pod_network(cx: &CheckContext<'_>, net: IpNet, length: u8, nodes: usize, report: &mut Report) {
    let example = if net.addr().is_ipv4() { "10.42.0.0/16" } else { "fd42::/56" };
    let bits = length.checked_sub(net.prefix_len());
    let is_divided_so = net.addr().is_ipv6() || cx.distribution == Distribution::Kubeadm;
    if bits.is_some_and(|bits| bits > NODE_SUBNET_BITS_MAX) && is_divided_so {
        let message = format!(
            "{net} is too large for pods: each machine gets a /{length}, and Kubernetes supports at most {} such subnets",
            1_u32 << NODE_SUBNET_BITS_MAX
        );
        let help = format!("use a /{} or smaller, for example {example}", length - NODE_SUBNET_BITS_MAX);
        return report_network_size(cx, distribution_setting::PODS, message, help, Report::add_error, report);
    }
    let room = bits.map_or(0, |bits| 1_usize << bits.min(NODE_SUBNET_BITS_MAX));
    if room >= nodes {
        return;
    }
    // Only the built-in pod network of k3s is known to divide the range this way. Cozystack's network does not.
    let is_certain = room == 0 || cx.network.connects_pods;
    if !is_certain && cx.tree.get("cozystack").is_some_and(is_feature_enabled) {
        return;
    }
    let message = match room {
        0 => format!("{net} is too small for pods: each machine needs a /{length}"),
        room => {
            let perhaps =
                if is_certain { "" } else { ", unless your CNI plugin allocates subnets differently" };
            format!(
                "{net} is too small for pods: each of the {nodes} machines needs a /{length}, but only {room} fit{perhaps}"
            )
        }
    };
    let needed = u8::try_from(nodes.next_power_of_two().ilog2()).unwrap_or(NODE_SUBNET_BITS_MAX);
    let needed = length.saturating_sub(needed);
    let is_enough = example.parse::<IpNet>().is_ok_and(|example| example.prefix_len() <= needed);
    let example = if is_enough { format!(", for example {example}") } else { String::new() };
    let severity = if is_certain { Report::add_error } else { Report::add_warning };
    report_network_size(
        cx,
        distribution_setting::PODS,
        message,
        format!("use a /{needed} or larger{example}"),
        severity,
        report,
    );
}

fn report_network_size(
    cx: &CheckContext<'_>,
    kept: DistributionSetting,
    message: String,
    help: String,
    severity: fn(&mut Report, Problem<'_>),
    report: &mut Report,
) {
    let place = kept.find_path(cx.tree, cx.distribution);
    let (span, path) = (cx.span(&place), format!("{}.{}", cx.path, place.join(".")));
    let path = &Path::Printed(&path);
    severity(report, Problem { code: code::NETWORK_SIZE, span, path, message, help: Some(help) });
}

/// The arguments of the controller manager in the document. If a name is repeated, the last value counts.
fn read_controller_manager_arguments(cx: &CheckContext<'_>) -> Vec<(String, String)> {
    match cx.distribution {
        Distribution::K3s => {
            let flag = "kube-controller-manager-arg";
            let config = cx.tree.get_path(&["k3s", "config", flag]);
            let config = config.into_iter().flat_map(|tree| match tree.items() {
                [] => std::slice::from_ref(tree),
                items => items,
            });
            let written = get::texts(cx.tree, &["k3s", "extraArgs", "control-plane"]);
            let (configured, _) = flags::parse_arguments(written.iter().map(String::as_str));
            let configured = configured
                .into_iter()
                .filter(|configured| configured.name == flag)
                .filter_map(|configured| configured.value);
            let all = config.filter_map(|tree| Some(tree.text()?.into_owned())).chain(configured);
            all.filter_map(|text| {
                let (name, value) = text.trim_start_matches('-').split_once('=')?;
                Some((name.to_owned(), value.to_owned()))
            })
            .collect()
        }
        Distribution::Kubeadm => {
            let below = ["controllerManager", "extraArgs"];
            let config = cx.tree.get_path(&["kubeadm", "config"]);
            let kinds = [config.and_then(|config| config.get("ClusterConfiguration")), config];
            kinds
                .into_iter()
                .flatten()
                .filter_map(|kind| kind.get_path(&below))
                .flat_map(read_kubeadm_arguments)
                .collect()
        }
        Distribution::K0s => Vec::new(),
    }
}

/// The arguments of a component in the format of kubeadm: a list of names and values, or a map before v1beta4.
fn read_kubeadm_arguments(arguments: &Tree) -> Vec<(String, String)> {
    let text = |tree: &Tree| match tree.as_bool() {
        Some(truth) => Some(truth.to_string()),
        None => tree.text().map(std::borrow::Cow::into_owned),
    };
    let listed = arguments
        .items()
        .iter()
        .filter_map(|item| Some((text(item.get("name")?)?, text(item.get("value")?)?)));
    let mapped =
        arguments.entries().iter().filter_map(|entry| Some((entry.key.to_string(), text(&entry.tree)?)));
    listed.chain(mapped).collect()
}
