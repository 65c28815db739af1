//! How nix8s controls the power of a machine.

use std::time::Duration;

/// `power` of a machine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Power {
    /// A baseboard management controller.
    Bmc(Bmc),
    /// Wake-on-LAN, which can only switch a machine on.
    WakeOnLan {
        /// The broadcast address for the magic packet.
        address: String,
    },
}

/// A baseboard management controller (BMC).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Bmc {
    /// The protocol.
    pub protocol: BmcProtocol,
    /// Redfish: a URL. IPMI: a host, with an optional port.
    pub address: String,
    /// The user name.
    pub username: String,
    /// A reference to the password.
    pub password: String,
    /// Redfish: the PEM file with the BMC's own certificate, or with the CA that has signed that certificate.
    pub ca: Option<String>,
    /// Redfish: whether any certificate is accepted.
    pub insecure: bool,
    /// How long the machine may be unreachable before it counts as hung.
    pub boot_timeout: Duration,
}

/// The protocol of a BMC.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BmcProtocol {
    /// DMTF Redfish.
    Redfish,
    /// IPMI 2.0 over LAN.
    Ipmi,
}
