//! Checks clusters against each other: no two may use the same address.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use super::pool;
use super::pool::Pool;
use crate::model::Cluster;
use crate::model::ClusterName;
use crate::model::HaMode;
use crate::model::Machine;
use crate::value::syntax::code;
use crate::value::syntax::report::Path;
use crate::value::syntax::report::Problem;
use crate::value::syntax::report::Report;
use crate::value::syntax::tree::Span;
use crate::value::syntax::tree::Tree;

/// The owner of an address.
struct AddressOwner<'f> {
    cluster: &'f Cluster,
    /// The machine; `None` if the address is the cluster's virtual IP.
    machine: Option<&'f Machine>,
}

/// Checks that no address is in two clusters.
pub fn check_addresses_across_clusters(
    document: &Tree,
    clusters: &BTreeMap<ClusterName, Arc<Cluster>>,
    report: &mut Report,
) {
    if clusters.len() < 2 {
        return;
    }
    let mut seen: BTreeMap<IpAddr, Vec<AddressOwner<'_>>> = BTreeMap::new();
    for cluster in clusters.values() {
        let machines = cluster.machines.values().filter(|machine| !machine.skip);
        let machines = machines.filter_map(|machine| Some((machine.ip?, Some(&**machine))));
        for (ip, machine) in cluster.ha.vip.map(|vip| (vip, None)).into_iter().chain(machines) {
            let this = AddressOwner { cluster, machine };
            let others = seen.entry(ip).or_default();
            if let Some(first) = others.iter().find(|other| other.cluster.name != cluster.name) {
                report_shared_address(document, ip, first, &this, report);
            }
            others.push(this);
        }
    }
    check_metallb_pools(document, clusters, &seen, report);
}

/// Checks that no MetalLB range contains another cluster's addresses, or overlaps another cluster's MetalLB range.
fn check_metallb_pools(
    document: &Tree,
    clusters: &BTreeMap<ClusterName, Arc<Cluster>>,
    seen: &BTreeMap<IpAddr, Vec<AddressOwner<'_>>>,
    report: &mut Report,
) {
    let mut before: Vec<(Pool<'_>, AddressOwner<'_>)> = Vec::new();
    for cluster in clusters.values() {
        let above = Path::Root.key("clusters");
        let path = above.key(cluster.name.as_str());
        let Some(tree) = document.get_path(&["clusters", cluster.name.as_str()]) else { continue };
        let first = before.len();
        for pool in pool::list_pools(tree) {
            let this = AddressOwner { cluster, machine: None };
            let is_near = |other: &AddressOwner<'_>| {
                other.cluster.name != cluster.name && this.compare_networks(other) != NetworkOverlap::Never
            };
            let mut all = seen.range(pool.ends.0..=pool.ends.1);
            let whose = all.find_map(|(ip, all)| Some((ip, all.iter().find(|other| is_near(other))?)));
            let same = before[..first].iter().find(|(other, whose)| {
                other.ends.0 <= pool.ends.1 && pool.ends.0 <= other.ends.1 && is_near(whose)
            });
            if let Some((ip, other)) = whose {
                pool::report_address_in_pool(
                    &path,
                    &pool,
                    format!("the range includes {ip}, {}", other.describe_owner()),
                    report,
                );
            } else if let Some((_, other)) = same {
                let message =
                    format!("the range overlaps a MetalLB range of the cluster {}", other.cluster.name);
                pool::report_address_in_pool(&path, &pool, message, report);
            }
            before.push((pool, this));
        }
    }
}

fn report_shared_address(
    document: &Tree,
    ip: IpAddr,
    first: &AddressOwner<'_>,
    this: &AddressOwner<'_>,
    report: &mut Report,
) {
    let meets = this.compare_networks(first);
    if meets == NetworkOverlap::Never || (this.is_balancer() && first.is_balancer()) {
        return;
    }
    let (keys, span) = this.locate_setting(document);
    let path = format!("clusters.{}.{}", this.cluster.name, keys.join("."));
    let whose = first.describe_owner();
    let code = match (this.machine, first.machine) {
        (None, None) => code::VIP_TWICE,
        (Some(_), Some(_)) => code::DUPLICATE_IP,
        (None, Some(_)) | (Some(_), None) => code::VIP_IS_MACHINE,
    };
    let perhaps =
        if meets == NetworkOverlap::Here { "" } else { "; this works only if they are in separate networks" };
    let message = format!("{ip} is also {whose}{perhaps}");
    let help = Some("use a different address; a machine can belong to only one cluster".to_owned());
    let problem = Problem { code, span, path: &Path::Printed(&path), message, help };
    if meets == NetworkOverlap::Here { report.add_error(problem) } else { report.add_warning(problem) }
}

/// Whether two equal addresses are in the same network.
#[derive(Clone, Copy, PartialEq)]
enum NetworkOverlap {
    /// Both are in the same network.
    Here,
    /// It is not known whether the addresses are in the same network.
    Perhaps,
    /// The addresses are in different networks, because they are reached through different jump hosts.
    Never,
}

impl AddressOwner<'_> {
    /// Describes the owner of the address, for messages.
    fn describe_owner(&self) -> String {
        match self.machine {
            Some(machine) => format!("the address of {}, a machine of {}", machine.member, self.cluster.name),
            None => format!("the vip of {}", self.cluster.name),
        }
    }

    /// The machine whose SSH settings show how the network is reached; for a vip, a control plane.
    fn find_representative(&self) -> Option<&Machine> {
        self.machine.or_else(|| self.cluster.control_planes().next().map(|machine| &**machine))
    }

    fn compare_networks(&self, other: &Self) -> NetworkOverlap {
        let (Some(one), Some(two)) = (self.find_representative(), other.find_representative()) else {
            return NetworkOverlap::Here;
        };
        let is_by_ip = |machine: &Machine| machine.ip.map(|ip| ip.to_string()) == machine.ssh.host;
        if one.ssh.jump != two.ssh.jump {
            NetworkOverlap::Never
        } else if (is_by_ip(one) && is_by_ip(two) && one.ssh.port == two.ssh.port)
            || (one.ssh.host == two.ssh.host && one.ssh.port == two.ssh.port)
        {
            NetworkOverlap::Here
        } else {
            NetworkOverlap::Perhaps
        }
    }

    /// Whether the address belongs to an external load balancer, which can serve several clusters on different ports.
    fn is_balancer(&self) -> bool {
        self.machine.is_none() && self.cluster.ha.mode == HaMode::External
    }

    /// The path of the address's setting within its cluster, and the setting's source position.
    fn locate_setting(&self, document: &Tree) -> (Vec<&str>, Span) {
        let keys = match self.machine {
            Some(machine) => vec!["members", machine.member.as_str(), "ip"],
            None => vec!["ha", "vip"],
        };
        let cluster = document.get_path(&["clusters", self.cluster.name.as_str()]);
        let span =
            cluster.and_then(|cluster| cluster.get_path(&keys)).map_or(document.span, |tree| tree.span);
        (keys, span)
    }
}
