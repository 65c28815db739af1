//! Finds the machines on the local networks that run the generic installer, by mDNS (RFC 6762).
//!
//! Any host can forge an answer. So only the sender's address is used, and the user confirms the host key at that address.

use std::collections::BTreeSet;
use std::io;
use std::net::IpAddr;
use std::net::Ipv4Addr;
use std::net::SocketAddr;
use std::net::UdpSocket;
use std::time::Duration;
use std::time::Instant;

use ipnet::Ipv4Net;
use simple_dns::CLASS;
use simple_dns::Name;
use simple_dns::Packet;
use simple_dns::PacketFlag;
use simple_dns::Question;
use simple_dns::TYPE;
use socket2::Domain;
use socket2::Socket;
use socket2::Type;

/// The service in `nix/provisioners/installer.dnssd`.
const SERVICE: &str = "_nix8s._tcp.local";

const GROUP: Ipv4Addr = Ipv4Addr::new(224, 0, 0, 251);
const PORT: u16 = 5353;

/// The query is repeated, because multicast packets get lost on Wi-Fi. Responders ignore a repetition within one second.
const QUERIES: usize = 2;
const ANSWER_TIMEOUT: Duration = Duration::from_millis(1100);

/// A flood of forged answers must not cause thousands of SSH connections.
const ANSWERS_MAX: usize = 256;

/// The addresses from which an installer answers. A network that cannot be queried is skipped.
pub fn find_installers() -> io::Result<BTreeSet<IpAddr>> {
    let networks: Vec<Ipv4Net> =
        nix8s_boot::interface::list_active()?.iter().map(|interface| interface.net).collect();
    // A query from the mDNS port is answered by multicast, and any other query by unicast. Firewalls often pass only one kind.
    let queries =
        networks.iter().flat_map(|network| [(*network, (GROUP, PORT)), (*network, (network.addr(), 0))]);
    Ok(std::thread::scope(|scope| {
        let threads: Vec<_> = queries
            .map(|(network, local)| scope.spawn(move || query_network(network, local.into())))
            .collect();
        threads.into_iter().filter_map(|thread| thread.join().ok()?.ok()).flatten().collect()
    }))
}

fn query_network(network: Ipv4Net, local: SocketAddr) -> io::Result<BTreeSet<IpAddr>> {
    let socket = open_socket(network.addr(), local)?;
    let mut query = Packet::new_query(0);
    query.questions.push(Question::new(
        Name::new_unchecked(SERVICE),
        TYPE::PTR.into(),
        CLASS::IN.into(),
        false,
    ));
    let query = query.build_bytes_vec().map_err(io::Error::other)?;
    let (mut found, mut buffer) = (BTreeSet::new(), [0; 9000]);
    for _ in 0..QUERIES {
        socket.send_to(&query, (GROUP, PORT))?;
        let end = Instant::now() + ANSWER_TIMEOUT;
        while Instant::now() < end && found.len() < ANSWERS_MAX {
            if let Ok((length, SocketAddr::V4(sender))) = socket.recv_from(&mut buffer)
                && network.contains(sender.ip())
                && is_announcement(&buffer[..length])
            {
                found.insert(IpAddr::V4(*sender.ip()));
            }
        }
    }
    Ok(found)
}

fn open_socket(interface: Ipv4Addr, local: SocketAddr) -> io::Result<UdpSocket> {
    let socket = Socket::new(Domain::IPV4, Type::DGRAM, None)?;
    // Avahi or systemd-resolved may use the mDNS port too.
    socket.set_reuse_address(true)?;
    socket.bind(&local.into())?;
    socket.join_multicast_v4(&GROUP, &interface)?;
    socket.set_multicast_if_v4(&interface)?;
    socket.set_multicast_ttl_v4(255)?;
    socket.set_read_timeout(Some(ANSWER_TIMEOUT / 10))?;
    Ok(socket.into())
}

fn is_announcement(bytes: &[u8]) -> bool {
    let Ok(packet) = Packet::parse(bytes) else { return false };
    // A machine that shuts down withdraws its record with a lifetime of zero.
    let mut names =
        packet.answers.iter().filter(|answer| answer.ttl > 0).map(|answer| answer.name.to_string());
    packet.has_flags(PacketFlag::RESPONSE) && names.any(|name| name.eq_ignore_ascii_case(SERVICE))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// A response with one PTR record of the service.
    const ANSWER: &[u8] =
        b"\0\0\x84\0\0\0\0\x01\0\0\0\0\x06_nix8s\x04_tcp\x05local\0\0\x0c\0\x01\0\0\0\x78\0\x04\x01a\xc0\x0c";

    fn change_byte(index: usize, byte: u8) -> Vec<u8> {
        let mut bytes = ANSWER.to_vec();
        bytes[index] = byte;
        bytes
    }

    #[test]
    fn a_query_another_service_and_a_withdrawal_are_no_announcements() {
        assert!(is_announcement(ANSWER));
        for (index, byte) in [(2, 0), (14, b'x'), (ANSWER.len() - 7, 0)] {
            assert!(!is_announcement(&change_byte(index, byte)), "byte {index}");
        }
    }

    proptest! {
        #[test]
        fn a_truncated_packet_is_no_announcement(index in 0..ANSWER.len(), byte: u8, length in 0..ANSWER.len() - 6) {
            let damaged = change_byte(index, byte);
            is_announcement(&damaged);
            prop_assert!(!is_announcement(&damaged[..length]));
        }
    }
}
