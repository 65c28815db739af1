//! `provisioning.pxe`: how machines boot over the network.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use ipnet::IpNet;
use serde::Serialize;

use super::Role;

/// The settings of the boot server, which all clusters of a configuration share.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Pxe {
    /// The address at which machines reach the boot server. `None` means the address of `interface`.
    pub ip: Option<IpAddr>,
    /// The interface that the boot server listens on. `None` means the interface that has `ip`.
    pub interface: Option<String>,
    /// The DHCP settings.
    pub dhcp: PxeDhcp,
    /// Whether the boot server serves TFTP (default: true).
    pub tftp: bool,
    /// The port of the HTTP server (default: 8080).
    pub http_port: u16,
    /// The port at which installers report (default: 8443).
    pub tls_port: u16,
    /// How long a machine may take from fetching its boot script to its first report (default: 10m).
    pub boot_timeout: Duration,
    /// What happens to machines that are not configured.
    pub discovery: Discovery,
}

/// DHCP settings of the boot server: `provisioning.pxe.dhcp`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct PxeDhcp {
    /// Whether the boot server assigns addresses.
    pub mode: DhcpMode,
    /// The first and the last address that the boot server assigns.
    pub range: Option<(IpAddr, IpAddr)>,
    /// The subnet of the assigned addresses. `None` means the subnet of the interface.
    pub subnet: Option<IpNet>,
    /// The gateway that is announced to DHCP clients.
    pub gateway: Option<IpAddr>,
    /// The name servers that are announced to DHCP clients.
    pub dns: Vec<IpAddr>,
    /// How long a lease lasts (default: 1h).
    pub lease: Duration,
}

/// Whether the boot server assigns addresses: `provisioning.pxe.dhcp.mode`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum DhcpMode {
    /// The boot server assigns addresses. The default if a range is set.
    Full,
    /// Another server assigns addresses, and the boot server adds the boot options. The default without a
    /// range.
    Proxy,
    /// The boot server does not answer DHCP: another server sends the boot options, too.
    Off,
}

/// What happens to unknown machines: `provisioning.pxe.discovery`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Discovery {
    /// Whether unknown machines are booted and recorded (default: true).
    pub enable: bool,
    /// Whether machines that match a rule become members without approval (default: false).
    pub auto_approve: bool,
    /// How long a machine is remembered after its last answer (default: 1h).
    pub ttl: Duration,
    /// How the boot server checks that discovered machines are still reachable.
    pub heartbeat: Heartbeat,
    /// Rules that choose a template by hardware; the first match wins.
    pub rules: Vec<DiscoveryRule>,
    /// The role of machines whose template sets none.
    pub role: Option<Role>,
}

/// How the boot server checks that discovered machines are still reachable: `provisioning.pxe.discovery.heartbeat`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Heartbeat {
    /// The interval between checks (default: 1m).
    pub interval: Duration,
    /// How long after its last answer a machine is reported as gone (default: 5m).
    pub timeout: Duration,
}

/// An entry of `provisioning.pxe.discovery.rules`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct DiscoveryRule {
    /// The conditions on the hardware, as configured: for example, the key `memoryGb` with the value `>= 128`.
    pub matches: BTreeMap<String, String>,
    /// The template to use.
    pub assign: String,
}
