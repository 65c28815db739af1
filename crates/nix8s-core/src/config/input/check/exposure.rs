//! Warns if the pod network is open to the internet. The pod network's tunnel has no authentication, and
//! `nix/distributions/tunnel.nix` can restrict the tunnel to members only if every machine names its interface.

use std::net::IpAddr;

use super::super::fleet::distribution_setting::FLANNEL;
use super::super::fleet::member::Member;
use super::super::get;
use super::context::CheckContext;
use crate::model::Distribution;
use crate::model::Mesh;
use crate::model::Provisioner;
use crate::tool::terraform;
use crate::value::syntax::code;
use crate::value::syntax::report::Problem;
use crate::value::syntax::report::Report;
use crate::value::syntax::tree::Tree;

/// How machines exchange the packets of pods.
#[derive(Debug, Clone, Copy)]
struct Tunnel {
    /// The port or protocol that a machine's firewall opens for the tunnel.
    port: &'static str,
    /// Whether nix8s can restrict the port to the addresses of members.
    can_be_restricted: bool,
}

/// Checks that the tunnel of the pod network is not open to everyone on a machine with a public address.
pub fn check_tunnel_exposure(
    cx: &CheckContext<'_>,
    document: &Tree,
    members: &[Member<'_>],
    report: &mut Report,
) {
    let Some(tunnel) = find_tunnel(cx) else { return };
    if tunnel.can_be_restricted && members.iter().all(names_its_interface) {
        return;
    }
    let cloud_server = members.iter().find(|member| is_unprotected_cloud_server(document, member));
    // Other machines may be behind a firewall that nix8s cannot see, so they get a warning only if a setting can remove the
    // exposure.
    let with_public_ip =
        || members.iter().find(|member| tunnel.can_be_restricted && member.machine.ip.is_some_and(is_public));
    let Some(exposed) = cloud_server.or_else(with_public_ip) else { return };

    let help = if cx.distribution == Distribution::K3s && cx.network.connects_pods {
        if FLANNEL.find_in_distribution(cx.tree, cx.distribution).is_some() {
            "remove flannel-backend, and set network.mesh: wireguard"
        } else {
            "set network.mesh: wireguard"
        }
    } else if cloud_server.is_some() {
        "create a cloud firewall that opens this port only to members, and add its ID to terraform.firewall_ids"
    } else {
        "set network.interface on every machine, so that nix8s can restrict the port to members"
    };
    let message = format!(
        "{} has a public address, and the pod network ({}) is open to everyone: anyone on the internet can reach every pod",
        exposed.entry.key, tunnel.port
    );
    report.add_warning(Problem {
        code: code::OPEN_POD_NETWORK,
        span: cx.span(&["network"]),
        path: &cx.path.key("network"),
        message,
        help: Some(help.to_owned()),
    });
}

/// The tunnel of the cluster's pod network; `None` if the tunnel is authenticated with a key, or if nix8s opens no port for it.
fn find_tunnel(cx: &CheckContext<'_>) -> Option<Tunnel> {
    let is_vxlan = match FLANNEL.find_in_distribution(cx.tree, cx.distribution) {
        Some((backend, _)) => backend == "vxlan",
        None => cx.network.mesh == Mesh::None,
    };
    let (port, can_be_restricted) = match cx.network.cni.as_str() {
        "flannel" if cx.network.connects_pods && !is_vxlan => return None,
        "flannel" | "cilium" => ("UDP 8472", true),
        "calico" => ("UDP 4789", true),
        "kube-ovn" => ("UDP 6081", true),
        "cozystack" => ("UDP 6081", false),
        "kube-router" => ("IP protocol 4", false),
        _ => return None,
    };
    Some(Tunnel { port, can_be_restricted })
}

fn names_its_interface(member: &Member<'_>) -> bool {
    ["interface", "mac", "bonds"].iter().any(|key| member.settings.tree.get_path(&["network", key]).is_some())
}

/// Whether Terraform creates the machine with the defaults of a cloud: a public address and no firewall.
fn is_unprotected_cloud_server(document: &Tree, member: &Member<'_>) -> bool {
    let machine = &member.machine;
    let is_set = |key: &str| machine.vm.as_ref().is_some_and(|vm| vm.settings.contains_key(key));
    machine.provisioner == Provisioner::Terraform
        && get::text(document, &["provisioning", "terraform", "provider"]).is_some()
        && document.get_path(&["provisioning", "terraform", "dir"]).is_none()
        && !is_set("firewall_ids")
        && !machine.vm.as_ref().is_some_and(|vm| terraform::is_private_server(&vm.settings))
}

/// Whether the internet routes to an address (RFC 6890).
fn is_public(ip: IpAddr) -> bool {
    match ip {
        IpAddr::V4(ip) => {
            let is_reserved =
                matches!(ip.octets(), [0 | 224.., ..] | [100, 64..=127, ..] | [198, 18 | 19, ..]);
            !(is_reserved
                || ip.is_private()
                || ip.is_loopback()
                || ip.is_link_local()
                || ip.is_documentation())
        }
        IpAddr::V6(ip) => {
            matches!(ip.segments(), [0x2000..0x3fff, ..]) && !matches!(ip.segments(), [0x2001, 0xdb8, ..])
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_addresses_that_the_internet_routes_are_public() {
        for ip in ["192.88.99.1", "100.128.0.1", "172.32.0.1", "2a00::1"] {
            assert!(is_public(ip.parse().unwrap()), "{ip}");
        }
        for ip in ["10.0.0.1", "100.64.0.1", "198.18.0.1", "198.51.100.1", "fd00::1", "2001:db8::1"] {
            assert!(!is_public(ip.parse().unwrap()), "{ip}");
        }
    }
}
