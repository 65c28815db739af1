//! pxe: the machine boots an installer over the network, and nixos-anywhere installs it from there.

use super::COMMON_SETTINGS;
use super::FirstSystem;
use super::Provisioner;
use super::ProvisionerRow;
use super::SystemDisk;
use crate::model::setting::form;
use crate::model::setting::Key;
use crate::model::setting::Kind;
use crate::model::setting::key;
use crate::model::setting::key_with_default;
use crate::model::setting::ROLE;
use crate::model::setting::deprecated_key;

/// The keys of network boot, at `provisioning.pxe`.
pub const PXE: Kind = Kind::Table(ROW.settings);

pub(super) const ROW: ProvisionerRow = ProvisionerRow {
    provisioner: Provisioner::Pxe,
    name: "pxe",
    about: "Install by network boot: nix8s answers DHCP, TFTP and HTTP.",
    settings: &[COMMON_SETTINGS, SETTINGS],
    first_system: FirstSystem::Installed,
    disk: SystemDisk::Named,
    needs_mac: true,
    learns_address: true,
    creates: false,
    expects: "power on the machine and boot it over the network while `nix8s pxe serve` or `nix8s apply --serve` is running",
};

const SETTINGS: &[Key] = &[
    deprecated_key("enable", Kind::Flag, "provisioning.pxe"),
    key("server", SERVER, "The address and interface that the boot server listens on."),
    key("dhcp", DHCP, "The DHCP server."),
    key("tftp", TFTP, "The TFTP server, for firmware without HTTP boot."),
    key("http", HTTP, "The HTTP server, for kernels and images."),
    // Servers with a lot of RAM run memory tests for minutes before they boot.
    key_with_default("bootTimeout", Kind::Text(&form::MINUTES), "10m", "How long a machine may take to boot before it counts as failed."),
    key("discovery", DISCOVERY, "Discovery of unconfigured machines that boot over the network."),
];

const SERVER: Kind = Kind::Table(&[&[
    key("ip", Kind::Text(&form::IP), "The address of the boot server."),
    key("interface", Kind::Text(&form::INTERFACE), "The network interface of the boot server."),
    deprecated_key("dhcp", DHCP, "provisioning.pxe.dhcp"),
]]);

const DHCP: Kind = Kind::Table(&[&[
    key("mode", Kind::Words(&["full", "proxy", "off"], &["false"]), "`full`: assign addresses. `proxy`: add boot settings to the answers of your own DHCP server. `off`: do not answer DHCP requests."),
    key("range", Kind::Text(&form::IP_RANGE), "The addresses to assign."),
    key("subnet", Kind::Text(&form::CIDR), "The network of the addresses to assign."),
    key("gateway", Kind::Text(&form::IP), "The gateway that machines get by DHCP."),
    key("dns", Kind::Either(&[Kind::Text(&form::IP), Kind::List(&Kind::Text(&form::IP))]), "The DNS servers that machines get by DHCP."),
    key_with_default("lease", Kind::Text(&form::HOURS), "1h", "The duration of a DHCP lease."),
]]);

const TFTP: Kind = Kind::Table(&[&[
    key_with_default("enable", Kind::Flag, "true", "Run the TFTP server."),
]]);

const HTTP: Kind = Kind::Table(&[&[
    key_with_default("port", PORT, "8080", "The port of the HTTP server."),
    key_with_default("tlsPort", PORT, "8443", "The HTTPS port that installers send their reports to."),
]]);

const PORT: Kind = Kind::Int(1, 65_535);

const DISCOVERY: Kind = Kind::Table(&[&[
    key_with_default("enable", Kind::Flag, "true", "Record unconfigured machines that boot over the network."),
    key_with_default("autoApprove", Kind::Flag, "false", "Add machines to the cluster without approval, if a rule has a template for them."),
    key_with_default("ttl", Kind::Text(&form::HOURS), "1h", "How long the running boot server remembers a discovered machine after the machine's last answer."),
    key("heartbeat", HEARTBEAT, "How the boot server checks that discovered machines are still reachable."),
    key("rules", Kind::List(&RULE), "Rules that choose a template by hardware. The first matching rule is used."),
    key("defaults", DISCOVERED, "Settings for machines that no rule matches."),
]]);

const HEARTBEAT: Kind = Kind::Table(&[&[
    key_with_default("interval", Kind::Text(&form::DURATION), "1m", "How often the boot server asks each discovered machine for its SSH host key."),
    key_with_default("timeout", Kind::Text(&form::DURATION), "5m", "How long after its last answer a machine is reported as gone."),
]]);

const RULE: Kind = Kind::Table(&[&[
    key("match", Kind::AnyMap, "The hardware conditions that a machine must match."),
    key("assign", Kind::Text(&form::TEXT), "The template for machines that match."),
]]);

const DISCOVERED: Kind = Kind::Table(&[&[
    key("role", ROLE, "The role of machines that no rule matches."),
]]);
