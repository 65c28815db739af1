//! The data that changes with the cluster's members, and is therefore not part of any NixOS system: hosts, proxy backends, VRRP
//! peers and the join address.

use std::net::IpAddr;

use serde::Deserialize;
use serde::Serialize;

use crate::model::Cluster;
use crate::model::MachineName;
use crate::model::Role;
use crate::state::observed::ObservedApi;

/// The content of `/var/lib/nix8s/membership.json`, the same on every machine of a cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Membership {
    /// SHA-256 of `content`, 16 hexadecimal digits.
    pub digest: String,
    /// The document, as JSON.
    pub content: String,
}

/// The membership document. The keys are sorted, because machines compare digests of the document.
#[derive(Serialize)]
struct Document<'a> {
    hosts: Vec<Host<'a>>,
    port: u16,
    #[serde(rename = "publicIp", skip_serializing_if = "Option::is_none")]
    public_ip: Option<IpAddr>,
    version: u32,
    vip: Option<IpAddr>,
}

#[derive(Serialize)]
struct Host<'a> {
    ip: Option<IpAddr>,
    name: &'a MachineName,
    #[serde(rename = "publicIp", skip_serializing_if = "Option::is_none")]
    public_ip: Option<IpAddr>,
    role: Role,
}

/// Renders the membership data of a cluster: every configured machine, and every member that has not left yet, each at the address
/// of its Node. Firewalls block machines that are not listed.
pub fn render_membership(cluster: &Cluster, api: Option<&ObservedApi>) -> Membership {
    let ip = |name, configured| api.and_then(|api| api.nodes.get(name)?.ip).or(configured);
    let configured = cluster.machines.values().map(|m| Host {
        ip: ip(&m.name, m.ip),
        name: &m.name,
        public_ip: m.public_ip,
        role: m.role,
    });
    let others = api
        .into_iter()
        .flat_map(|api| &api.nodes)
        .filter(|(name, node)| node.ip.is_some() && !cluster.machines.contains_key(*name));
    let others = others.map(|(name, node)| {
        let role = if node.control_plane { Role::ControlPlane } else { Role::Worker };
        Host { ip: node.ip, name, public_ip: None, role }
    });
    let mut hosts: Vec<Host<'_>> = configured.chain(others).collect();
    hosts.sort_by_key(|host| host.name);
    let document = Document {
        hosts,
        port: cluster.ha.port,
        public_ip: cluster.ha.public_ip,
        version: 1,
        vip: cluster.ha.vip,
    };
    let content = serde_json::to_string(&document).expect("names, addresses and numbers");
    Membership { digest: crate::value::digest::short_sha256(content.as_bytes()), content }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_of_the_document_are_sorted() {
        let public_ip = "198.51.100.7".parse().ok();
        let host = Host { ip: None, name: &"w1".parse().unwrap(), public_ip, role: Role::Worker };
        let document = Document { hosts: vec![host], port: 6443, public_ip, version: 1, vip: None };
        let text = serde_json::to_string(&document).unwrap();
        let sorted: serde_json::Value = serde_json::from_str(&text).unwrap();
        assert_eq!(text, sorted.to_string());
    }
}
