//! Writes the commented configuration of a new cluster, and proposes its virtual IP address.

use std::fmt::Write;
use std::net::IpAddr;
use std::net::Ipv4Addr;

use ipnet::IpNet;
use ipnet::Ipv4Net;
use serde_json::json;

use super::Candidate;
use super::candidate::choose_disk_path;
use crate::config::export::member::Setting;
use crate::config::export::member::format_comment;
use crate::config::export::member::format_settings;
use crate::config::export::member::format_text;
use crate::model::ClusterName;
use crate::model::DEFAULTS;
use crate::model::MemberName;
use crate::model::Role;
use crate::model::hardware::Disk;

/// How many addresses are tried for the API endpoint.
const VIP_CANDIDATES: usize = 12;

/// The highest addresses of a network often belong to routers and switches, which may be switched off at the moment.
const VIP_MARGIN: usize = 4;

/// A new machine with the user's choices.
#[derive(Debug, Clone)]
pub struct NewMember<'a> {
    /// The machine's key in `members`.
    pub name: MemberName,
    /// The machine's role.
    pub role: Role,
    /// The machine.
    pub candidate: &'a Candidate,
    /// The machine's system disk.
    pub disk: &'a Disk,
}

impl NewMember<'_> {
    /// All settings of the member, except for those that its template has.
    pub fn list_settings(&self, template: Option<&str>, shared: &[Setting]) -> Vec<Setting> {
        let mut settings = Vec::from_iter(template.map(|name| ("node", json!(name))));
        settings.extend([("role", json!(self.role)), ("ip", json!(self.candidate.address.addr()))]);
        settings.push(("install.disk", json!(choose_disk_path(self.disk))));
        settings
            .extend(self.candidate.derive_settings().into_iter().filter(|setting| !shared.contains(setting)));
        settings
    }
}

/// A new cluster.
#[derive(Debug, Clone)]
pub struct NewCluster<'a> {
    /// The name of the cluster.
    pub name: ClusterName,
    /// The release of nixpkgs.
    pub nixpkgs: &'a str,
    /// The Kubernetes version.
    pub version: &'a str,
    /// The virtual IP address, if there are several control planes.
    pub vip: Option<IpAddr>,
    /// The machines of the cluster.
    pub members: Vec<NewMember<'a>>,
}

impl NewCluster<'_> {
    /// The content of `nix8s.yaml`. The settings that all machines have in common go into a template.
    pub fn render_yaml(&self) -> String {
        let Self { name, nixpkgs, version, vip, members } = self;
        let mut shared = members.first().map(|first| first.candidate.derive_settings()).unwrap_or_default();
        for member in members {
            let own = member.candidate.derive_settings();
            shared.retain(|setting| own.contains(setting));
        }
        let mut text = format!(
            "# After a change to this file, `nix8s plan` shows what `nix8s apply` would do.\n\
             # `nix8s explain KEY` describes each key.\n\n\
             # The NixOS release of all machines.\n\
             nixpkgs: {nixpkgs}\n\n\
             # Templates hold the settings that several machines share.\n\
             nodes:\n  machine:\n    # The machines keep their present addresses as static addresses.\n{}\n\
             clusters:\n  {}:\n    # k3s, kubeadm or k0s. To upgrade Kubernetes later, raise the version.\n    \
             distribution: k3s\n    version: \"{version}\"\n    \
             # The production defaults of this date: replicated DNS, reserved memory, the audit log, and more.\n    \
             defaults: \"{DEFAULTS}\"\n",
            format_settings(&shared, 4),
            format_text(name.as_str()),
        );
        if let Some(vip) = vip {
            text.push_str(
                "    # The API endpoint. This address moves to another control plane if its holder fails.\n",
            );
            text.push_str(&format_settings(&[("ha.vip", json!(vip)), ("ha.mode", json!("keepalived"))], 4));
        }
        text.push_str(
            "    # Snapshots of etcd stay on the control planes. Add `backup` for copies that survive the machines.\n    \
             etcd: { snapshot: { interval: 6h, retention: 20 } }\n    \
             secrets:\n      \
             # Encrypts the Kubernetes Secrets in etcd.\n      \
             encryptionAtRest: true\n      \
             # The age keys that can decrypt the cluster's secrets.\n      \
             # recipients: [RECIPIENT]\n\n    \
             # The installation erases each `install.disk`. `nix8s node add ADDRESS` adds a machine.\n    members:\n",
        );
        for member in members {
            text.push_str(&format_comment(&member.candidate.describe_hardware(member.disk), 6));
            let _ = writeln!(text, "      {}:", format_text(member.name.as_str()));
            text.push_str(&format_settings(&member.list_settings(Some("machine"), &shared), 8));
        }
        text
    }
}

/// The addresses to try for the API endpoint, best first. DHCP pools rarely reach the end of a network, so these addresses are
/// near the end. In a large network, they are in the same /24 as the machine.
pub fn list_vip_candidates(address: IpNet) -> Vec<IpAddr> {
    let IpNet::V4(address) = address else { return Vec::new() };
    let near = Ipv4Net::new(address.addr(), address.prefix_len().max(24)).unwrap_or(address);
    let hosts: Vec<Ipv4Addr> = near.hosts().rev().collect();
    let margin = if hosts.len() > VIP_CANDIDATES + VIP_MARGIN { VIP_MARGIN } else { 0 };
    hosts.into_iter().skip(margin).take(VIP_CANDIDATES).map(IpAddr::V4).collect()
}
