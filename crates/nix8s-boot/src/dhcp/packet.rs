//! Parses DHCP messages strictly (RFC 2131, section 2), and writes them in a way that old firmware understands.
//!
//! No library is used, because the raw bytes of options are needed, even of damaged and unknown options, and relay information has
//! to be returned unchanged.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use nix8s_core::model::MacAddr;

/// The length of the header, in bytes.
const HEADER_BYTES: usize = 236;
/// The magic cookie before the options (RFC 1497).
const COOKIE: [u8; 4] = [99, 130, 83, 99];
/// The shortest message that every BOOTP relay forwards (RFC 1542, section 2.1).
const PACKET_BYTES_MIN: usize = 300;
/// The header field for the name of the boot file, including the final zero.
const FILE: std::ops::Range<usize> = 108..236;
const SERVER_NAME: std::ops::Range<usize> = 44..108;

/// The numbers of the options that are read or written.
pub mod option {
    #![expect(missing_docs, reason = "RFC 2132, 3004, 3046, 4578 and iPXE's own call them so")]
    pub const SUBNET_MASK: u8 = 1;
    pub const ROUTER: u8 = 3;
    pub const DNS: u8 = 6;
    pub const BROADCAST: u8 = 28;
    pub const VENDOR: u8 = 43;
    pub const REQUESTED_IP: u8 = 50;
    pub const LEASE_TIME: u8 = 51;
    pub const OVERLOAD: u8 = 52;
    pub const MESSAGE_TYPE: u8 = 53;
    pub const SERVER_ID: u8 = 54;
    pub const RENEW_AFTER: u8 = 58;
    pub const REBIND_AFTER: u8 = 59;
    pub const VENDOR_CLASS: u8 = 60;
    pub const TFTP_SERVER: u8 = 66;
    pub const BOOT_FILE: u8 = 67;
    pub const USER_CLASS: u8 = 77;
    pub const RELAY: u8 = 82;
    pub const ARCHITECTURE: u8 = 93;
    pub const MACHINE_ID: u8 = 97;
    pub const IPXE: u8 = 175;
    pub const END: u8 = 255;
}

/// The type of a message (option 53).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MessageType {
    /// A client looks for servers.
    Discover,
    /// A server offers an address.
    Offer,
    /// A client requests an address, or renews its lease.
    Request,
    /// A client reports that another machine uses the address.
    Decline,
    /// A server assigns the address.
    Ack,
    /// A server refuses the address.
    Nak,
    /// A client no longer needs its address.
    Release,
    /// A client that has an address asks for the other settings.
    Inform,
}

impl MessageType {
    const ALL: [Self; 8] = [
        Self::Discover,
        Self::Offer,
        Self::Request,
        Self::Decline,
        Self::Ack,
        Self::Nak,
        Self::Release,
        Self::Inform,
    ];

    fn from_number(number: u8) -> Option<Self> {
        Self::ALL.get(usize::from(number).checked_sub(1)?).copied()
    }

    fn number(self) -> u8 {
        Self::ALL.iter().zip(1..).find(|(kind, _)| **kind == self).map_or(0, |(_, number)| number)
    }
}

/// A DHCP message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Packet {
    /// The message type.
    pub kind: MessageType,
    /// Whether a server sent the message.
    pub from_server: bool,
    /// The transaction id, which the client chooses.
    pub xid: u32,
    /// Whether replies must be broadcast.
    pub broadcast: bool,
    /// The client's current address.
    pub client: Ipv4Addr,
    /// The address that the client gets.
    pub yours: Ipv4Addr,
    /// The server with the boot file.
    pub next_server: Ipv4Addr,
    /// The relay that forwarded the message.
    pub relay: Ipv4Addr,
    /// The client's MAC address.
    pub mac: MacAddr,
    /// The name of the boot file.
    pub file: String,
    /// All other options, by number; the type is in `kind`.
    pub options: BTreeMap<u8, Vec<u8>>,
}

/// Why a packet is not a DHCP message that this server answers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Malformed {
    /// The packet ends before the options.
    #[error("the packet is too short")]
    Short,
    /// The packet is BOOTP, or another protocol.
    #[error("the packet has no DHCP options")]
    NoDhcp,
    /// The hardware type is not Ethernet.
    #[error("the hardware type is not Ethernet")]
    NotEthernet,
    /// An option is longer than the message.
    #[error("an option is truncated")]
    CutOff,
}

impl Packet {
    /// Parses a message.
    pub fn parse(bytes: &[u8]) -> Result<Self, Malformed> {
        let (header, rest) = bytes.split_at_checked(HEADER_BYTES).ok_or(Malformed::Short)?;
        let own = rest.strip_prefix(&COOKIE).ok_or(Malformed::NoDhcp)?;
        if header[1..3] != [1, 6] {
            return Err(Malformed::NotEthernet);
        }
        let mut options = BTreeMap::new();
        parse_options(own, &mut options)?;
        let overload =
            options.remove(&option::OVERLOAD).and_then(|value| value.first().copied()).unwrap_or(0);
        if overload & 1 != 0 {
            parse_options(&header[FILE], &mut options)?;
        }
        if overload & 2 != 0 {
            parse_options(&header[SERVER_NAME], &mut options)?;
        }
        let kind = options.remove(&option::MESSAGE_TYPE);
        let kind =
            kind.and_then(|value| MessageType::from_number(*value.first()?)).ok_or(Malformed::NoDhcp)?;
        let ip = |at: usize| Ipv4Addr::new(header[at], header[at + 1], header[at + 2], header[at + 3]);
        let file = header[FILE].split(|byte| *byte == 0).next().filter(|_| overload & 1 == 0);
        Ok(Self {
            kind,
            from_server: header[0] == 2,
            xid: u32::from_be_bytes([header[4], header[5], header[6], header[7]]),
            broadcast: header[10] & 0x80 != 0,
            client: ip(12),
            yours: ip(16),
            next_server: ip(20),
            relay: ip(24),
            mac: MacAddr::new([header[28], header[29], header[30], header[31], header[32], header[33]]),
            file: String::from_utf8_lossy(file.unwrap_or_default()).into_owned(),
            options,
        })
    }

    /// Writes the message as bytes.
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = vec![0; HEADER_BYTES];
        bytes[..4].copy_from_slice(&[if self.from_server { 2 } else { 1 }, 1, 6, 0]);
        bytes[4..8].copy_from_slice(&self.xid.to_be_bytes());
        bytes[10] = if self.broadcast { 0x80 } else { 0 };
        for (at, ip) in [(12, self.client), (16, self.yours), (20, self.next_server), (24, self.relay)] {
            bytes[at..at + 4].copy_from_slice(&ip.octets());
        }
        bytes[28..34].copy_from_slice(&self.mac.bytes());
        // Firmware that only reads the header gets as much of the name as fits. The boot file option has the whole name.
        let file = self.file.as_bytes();
        let file = &file[..file.len().min(FILE.len() - 1)];
        bytes[FILE.start..FILE.start + file.len()].copy_from_slice(file);
        bytes.extend(COOKIE);
        bytes.extend([option::MESSAGE_TYPE, 1, self.kind.number()]);
        // Relay information comes last (RFC 3046, section 2.1).
        let is_relay = |number: &&u8| **number == option::RELAY;
        let others = self.options.keys().filter(|number| !is_relay(number));
        for number in others.chain(self.options.keys().filter(is_relay)) {
            let value = &self.options[number];
            if value.is_empty() {
                bytes.extend([*number, 0]);
            }
            // Longer values are split into several options (RFC 3396).
            for part in value.chunks(255) {
                bytes.extend([*number, u8::try_from(part.len()).unwrap_or(u8::MAX)]);
                bytes.extend(part);
            }
        }
        bytes.push(option::END);
        bytes.resize(bytes.len().max(PACKET_BYTES_MIN), 0);
        bytes
    }

    /// The value of an option.
    pub fn option(&self, number: u8) -> Option<&[u8]> {
        self.options.get(&number).map(Vec::as_slice)
    }

    /// The value of an option as an address.
    pub fn ip_option(&self, number: u8) -> Option<Ipv4Addr> {
        let bytes: [u8; 4] = self.option(number)?.try_into().ok()?;
        Some(bytes.into())
    }
}

/// Parses options. Several options with the same number are parts of one value (RFC 3396).
fn parse_options(mut bytes: &[u8], options: &mut BTreeMap<u8, Vec<u8>>) -> Result<(), Malformed> {
    loop {
        match bytes {
            // Some clients omit the end option.
            [] | [option::END, ..] => return Ok(()),
            [0, rest @ ..] => bytes = rest,
            [number, length, rest @ ..] => {
                let (value, rest) = rest.split_at_checked(usize::from(*length)).ok_or(Malformed::CutOff)?;
                options.entry(*number).or_default().extend(value);
                bytes = rest;
            }
            [_] => return Err(Malformed::CutOff),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn discover() -> Packet {
        Packet {
            kind: MessageType::Discover,
            from_server: false,
            xid: 7,
            broadcast: true,
            client: Ipv4Addr::UNSPECIFIED,
            yours: Ipv4Addr::UNSPECIFIED,
            next_server: Ipv4Addr::UNSPECIFIED,
            relay: Ipv4Addr::new(10, 0, 0, 1),
            mac: MacAddr::new([2, 0, 0, 0, 0, 1]),
            file: String::new(),
            options: BTreeMap::from([(option::RELAY, vec![1, 2]), (option::BOOT_FILE, vec![b'a'; 300])]),
        }
    }

    #[test]
    fn written_messages_are_parsed_again() {
        let bytes = discover().to_bytes();
        assert_eq!(Packet::parse(&bytes), Ok(discover()));
        // Relay information is the last option.
        let end = bytes.iter().rposition(|byte| *byte == option::END).unwrap();
        assert_eq!(bytes[end - 4..end], [option::RELAY, 2, 1, 2]);
    }

    #[test]
    fn damaged_messages_are_refused_with_a_reason() {
        let bytes = discover().to_bytes();
        assert_eq!(Packet::parse(&bytes[..100]), Err(Malformed::Short));
        assert_eq!(Packet::parse(&bytes[..245]), Err(Malformed::CutOff));
        let mut other = bytes.clone();
        other[236] = 0;
        assert_eq!(Packet::parse(&other), Err(Malformed::NoDhcp));
        other = bytes;
        other[2] = 16;
        assert_eq!(Packet::parse(&other), Err(Malformed::NotEthernet));
    }

    proptest! {
        #[test]
        fn no_bytes_make_it_panic(tail in proptest::collection::vec(any::<u8>(), 0..400), from in 0_usize..300) {
            let mut bytes = discover().to_bytes();
            bytes.truncate(from);
            bytes.extend(tail);
            if let Ok(packet) = Packet::parse(&bytes) {
                let again = Packet::parse(&packet.to_bytes());
                prop_assert_eq!(again.map(|again| again.options), Ok(packet.options));
            }
        }
    }
}
