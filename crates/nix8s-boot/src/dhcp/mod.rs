//! Answers DHCP messages. The answer depends on the message, the settings, the leases and the time only.

pub mod advice;
pub mod client;
pub mod lease;
pub mod packet;

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::net::SocketAddrV4;
use std::time::Duration;

use ipnet::Ipv4Net;
use jiff::Timestamp;
use nix8s_core::model::DhcpMode;

use self::client::Client;
use self::lease::Lease;
use self::lease::Leases;
use self::packet::MessageType;
use self::packet::Packet;
use self::packet::option;
use crate::news::Problem;

/// The port of servers and relays.
pub const SERVER_PORT: u16 = 67;
/// The port of clients.
const CLIENT_PORT: u16 = 68;
/// The port at which firmware asks again for its boot file (PXE 2.1, section 2.2.5).
pub const BOOT_PORT: u16 = 4011;

/// PXE options that make firmware load the offered file at once, without a search for boot servers. EDK2 reads the menu
/// prompt too.
const LOAD_AT_ONCE: [u8; 10] = [6, 1, 8, 10, 4, 0, b'P', b'X', b'E', option::END];

/// A Raspberry Pi only accepts a server whose boot menu (9) has this entry.
const RASPBERRY_BOOT_MENU: &[u8] = b"\x06\x01\x03\x0a\x04\0PXE\x09\x14\0\0\x11Raspberry Pi Boot\xff";

/// The settings of the DHCP server.
#[derive(Debug, Clone)]
pub struct Settings {
    /// Whether the server assigns addresses, only announces boot files, or is off.
    pub mode: DhcpMode,
    /// The address of this server.
    pub server: Ipv4Addr,
    /// The subnet of the addresses that the server assigns.
    pub subnet: Ipv4Net,
    /// The gateway for clients.
    pub gateway: Option<Ipv4Addr>,
    /// The name servers for clients.
    pub dns: Vec<Ipv4Addr>,
    /// The duration of a lease.
    pub lease: Duration,
}

/// The port at which a message arrived.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Port {
    /// Port 67.
    Dhcp,
    /// Port 4011.
    Boot,
}

/// A message with its origin.
#[derive(Debug, Clone, Copy)]
pub struct Request<'a> {
    /// The message.
    pub packet: &'a Packet,
    /// The address of the sender.
    pub from: SocketAddrV4,
    /// The port at which the message arrived.
    pub port: Port,
    /// The file that the client should boot: a name for TFTP, or a URL.
    pub file: Option<&'a str>,
}

/// The reaction to a message.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Answer {
    /// The reply, and its destination.
    pub reply: Option<(Packet, SocketAddrV4)>,
    /// A lease that must be on disk before the reply is sent.
    pub lease: Option<Lease>,
    /// A problem in the network, and its description.
    pub problem: Option<(Problem, String)>,
}

impl Answer {
    fn from_problem(problem: Problem, why: String) -> Self {
        Self { problem: Some((problem, why)), ..Self::default() }
    }
}

/// Answers a message.
pub fn answer_request(
    request: &Request<'_>,
    settings: &Settings,
    leases: &mut Leases,
    now: Timestamp,
) -> Answer {
    let packet = request.packet;
    if packet.from_server {
        return Answer::default();
    }
    let with = |kind, lease: Option<Lease>| Answer {
        reply: Some(build_reply(request, settings, kind, lease.as_ref())),
        lease,
        problem: None,
    };
    let is_managed = packet.ip_option(option::SERVER_ID).is_none_or(|server| server == settings.server);
    match (settings.mode, request.port, packet.kind) {
        (DhcpMode::Off, ..) => Answer::default(),
        (_, Port::Boot, MessageType::Request | MessageType::Inform) if request.file.is_some() => {
            with(MessageType::Ack, None)
        }
        (_, Port::Boot, _) => Answer::default(),
        // Machines without a boot file get no answer, and their firmware goes on as it would without this server.
        (DhcpMode::Proxy, _, MessageType::Discover) if request.file.is_some() => {
            with(MessageType::Offer, None)
        }
        (DhcpMode::Proxy, _, MessageType::Request)
            if request.file.is_some() && is_managed && has_server_id(packet) =>
        {
            with(MessageType::Ack, None)
        }
        (DhcpMode::Proxy, ..) => Answer::default(),
        // Clients of other subnets are ignored. Only clients without an address are checked: the others bypass their relay and
        // send to the server directly.
        (DhcpMode::Full, ..)
            if packet.client.is_unspecified()
                && !settings.subnet.contains(&find_link_ip(packet, settings)) =>
        {
            Answer::default()
        }
        (DhcpMode::Full, _, MessageType::Discover) => {
            match leases.offer(packet.mac, packet.ip_option(option::REQUESTED_IP), now) {
                // An offer need not survive a restart.
                Some(lease) => Answer { lease: None, ..with(MessageType::Offer, Some(lease)) },
                None => explain_missing_address(leases.reserved_ip(packet.mac)),
            }
        }
        // Clients send their choice of a server to all servers.
        (DhcpMode::Full, _, MessageType::Request) if !is_managed => {
            let other = packet.ip_option(option::SERVER_ID).unwrap_or(Ipv4Addr::UNSPECIFIED);
            let why = format!(
                "the machine has chosen the DHCP server {other}: stop that server, or set provisioning.pxe.dhcp.mode to proxy"
            );
            Answer::from_problem(Problem::OtherServer, why)
        }
        (DhcpMode::Full, _, MessageType::Request) => match decide_request(packet, settings, leases, now) {
            LeaseDecision::Granted(lease) => with(MessageType::Ack, Some(lease)),
            LeaseDecision::Refused => with(MessageType::Nak, None),
            LeaseDecision::Unmanaged => Answer::default(),
        },
        (DhcpMode::Full, _, MessageType::Inform) => with(MessageType::Ack, None),
        (DhcpMode::Full, _, MessageType::Release) if is_managed => {
            Answer { lease: leases.release(packet.mac, packet.client, now), ..Answer::default() }
        }
        (DhcpMode::Full, _, MessageType::Decline) if is_managed => {
            let ip = packet.ip_option(option::REQUESTED_IP).unwrap_or(packet.client);
            let lease = leases.decline(packet.mac, ip, settings.lease, now);
            Answer {
                lease,
                ..Answer::from_problem(Problem::AddressInUse, format!("the client found {ip} already in use"))
            }
        }
        (
            DhcpMode::Full,
            _,
            MessageType::Release
            | MessageType::Decline
            | MessageType::Offer
            | MessageType::Ack
            | MessageType::Nak,
        ) => Answer::default(),
    }
}

fn explain_missing_address(reserved: Option<Ipv4Addr>) -> Answer {
    match reserved {
        Some(ip) => Answer::from_problem(
            Problem::AddressInUse,
            format!("{ip} is leased to another machine until the lease expires"),
        ),
        None => Answer::from_problem(
            Problem::NoAddress,
            "provisioning.pxe.dhcp.range has no free address".to_owned(),
        ),
    }
}

/// The result of a request for an address (RFC 2131, section 4.3.2).
enum LeaseDecision {
    Granted(Lease),
    Refused,
    /// The lease is unknown.
    Unmanaged,
}

fn decide_request(
    packet: &Packet,
    settings: &Settings,
    leases: &mut Leases,
    now: Timestamp,
) -> LeaseDecision {
    let server = packet.ip_option(option::SERVER_ID);
    let keeps = !packet.client.is_unspecified();
    let wanted = if keeps { Some(packet.client) } else { packet.ip_option(option::REQUESTED_IP) };
    let Some(ip) = wanted else { return LeaseDecision::Unmanaged };
    // The client remembers an address from before its restart, which may be from another server.
    let remembers = server.is_none() && !keeps;
    if remembers && leases.find_ip(packet.mac).is_none() && settings.subnet.contains(&ip) {
        return LeaseDecision::Unmanaged;
    }
    match leases.grant(packet.mac, ip, settings.lease, now) {
        Some(lease) => LeaseDecision::Granted(lease),
        None => LeaseDecision::Refused,
    }
}

/// Whether the request has a server identifier. Otherwise the client confirms or renews its address, which a proxy does not
/// assign.
fn has_server_id(packet: &Packet) -> bool {
    packet.option(option::SERVER_ID).is_some()
}

/// An address in the client's network: the address of the client's relay, or else of this server.
fn find_link_ip(packet: &Packet, settings: &Settings) -> Ipv4Addr {
    if packet.relay.is_unspecified() { settings.server } else { packet.relay }
}

fn build_reply(
    request: &Request<'_>,
    settings: &Settings,
    kind: MessageType,
    lease: Option<&Lease>,
) -> (Packet, SocketAddrV4) {
    let asked = request.packet;
    let mut options = BTreeMap::from([(option::SERVER_ID, settings.server.octets().to_vec())]);
    // Firmware ignores replies without its machine id (PXE 2.1), and relays ignore replies without their relay information.
    for number in [option::MACHINE_ID, option::RELAY] {
        options.extend(asked.option(number).map(|value| (number, value.to_vec())));
    }
    if kind != MessageType::Nak {
        if settings.mode == DhcpMode::Full && request.port == Port::Dhcp {
            add_network_options(settings, lease.map(|_| settings.lease), &mut options);
        }
        if let Some(file) = request.file {
            add_boot_options(Client::from_packet(asked), file, settings, &mut options);
        }
    }
    let packet = Packet {
        kind,
        from_server: true,
        xid: asked.xid,
        broadcast: asked.broadcast,
        client: if kind == MessageType::Nak { Ipv4Addr::UNSPECIFIED } else { asked.client },
        yours: lease.map_or(Ipv4Addr::UNSPECIFIED, |lease| lease.ip),
        next_server: if request.file.is_some() { settings.server } else { Ipv4Addr::UNSPECIFIED },
        relay: asked.relay,
        mac: asked.mac,
        file: request.file.filter(|_| kind != MessageType::Nak).unwrap_or_default().to_owned(),
        options,
    };
    (packet, choose_destination(request, kind))
}

/// The destination of a reply (RFC 2131, section 4.1). A client without an address gets a broadcast, which it receives
/// whether it asked for one or not.
fn choose_destination(request: &Request<'_>, kind: MessageType) -> SocketAddrV4 {
    let asked = request.packet;
    if request.port == Port::Boot {
        request.from
    } else if !asked.relay.is_unspecified() {
        SocketAddrV4::new(asked.relay, SERVER_PORT)
    } else if !asked.client.is_unspecified() && kind != MessageType::Nak {
        SocketAddrV4::new(asked.client, CLIENT_PORT)
    } else {
        SocketAddrV4::new(Ipv4Addr::BROADCAST, CLIENT_PORT)
    }
}

fn add_network_options(settings: &Settings, lease: Option<Duration>, options: &mut BTreeMap<u8, Vec<u8>>) {
    options.insert(option::SUBNET_MASK, settings.subnet.netmask().octets().to_vec());
    options.insert(option::BROADCAST, settings.subnet.broadcast().octets().to_vec());
    options.extend(settings.gateway.map(|gateway| (option::ROUTER, gateway.octets().to_vec())));
    if !settings.dns.is_empty() {
        options.insert(option::DNS, settings.dns.iter().flat_map(Ipv4Addr::octets).collect());
    }
    if let Some(lease) = lease {
        let seconds = u32::try_from(lease.as_secs()).unwrap_or(u32::MAX);
        let rebind = seconds / 8 * 7;
        for (number, after) in [
            (option::LEASE_TIME, seconds),
            (option::RENEW_AFTER, seconds / 2),
            (option::REBIND_AFTER, rebind),
        ] {
            options.insert(number, after.to_be_bytes().to_vec());
        }
    }
}

fn add_boot_options(client: Client, file: &str, settings: &Settings, options: &mut BTreeMap<u8, Vec<u8>>) {
    // Some firmware expects the name to end with a NUL byte.
    let end = if matches!(client, Client::Pxe(_)) { &b"\0"[..] } else { b"" };
    options.insert(option::BOOT_FILE, [file.as_bytes(), end].concat());
    match client {
        Client::Http(_) => {
            options.insert(option::VENDOR_CLASS, b"HTTPClient".to_vec());
        }
        Client::Pxe(_) | Client::Raspberry | Client::UBoot | Client::Ipxe => {
            let menu = if client == Client::Raspberry { RASPBERRY_BOOT_MENU } else { &LOAD_AT_ONCE };
            options.insert(option::VENDOR_CLASS, b"PXEClient".to_vec());
            options.insert(option::VENDOR, menu.to_vec());
            options.insert(option::TFTP_SERVER, settings.server.to_string().into_bytes());
        }
        Client::Other => {}
    }
}

#[cfg(test)]
pub(crate) mod tests;
