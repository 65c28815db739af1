//! Exchanges with clients and relays, as a full server and as a proxy.

use nix8s_core::model::MacAddr;

use super::*;

pub fn discover(last: u8) -> Packet {
    Packet {
        kind: MessageType::Discover,
        from_server: false,
        xid: 7,
        broadcast: false,
        client: Ipv4Addr::UNSPECIFIED,
        yours: Ipv4Addr::UNSPECIFIED,
        next_server: Ipv4Addr::UNSPECIFIED,
        relay: Ipv4Addr::UNSPECIFIED,
        mac: MacAddr::new([2, 0, 0, 0, 0, last]),
        file: String::new(),
        options: BTreeMap::new(),
    }
}

fn ip(last: u8) -> Ipv4Addr {
    Ipv4Addr::new(10, 0, 0, last)
}

fn settings(mode: DhcpMode) -> Settings {
    Settings {
        mode,
        server: ip(1),
        subnet: "10.0.0.0/24".parse().unwrap(),
        gateway: Some(ip(254)),
        dns: vec![ip(253), ip(252)],
        lease: Duration::from_secs(3600),
    }
}

struct Server {
    settings: Settings,
    leases: Leases,
}

impl Server {
    fn new(mode: DhcpMode) -> Self {
        Self { settings: settings(mode), leases: Leases::new(Some((ip(10), ip(20))), []) }
    }

    fn ask(&mut self, packet: &Packet, port: Port, file: Option<&str>) -> Answer {
        let from = SocketAddrV4::new(packet.client, 68);
        let request = Request { packet, from, port, file };
        answer_request(&request, &self.settings, &mut self.leases, Timestamp::UNIX_EPOCH)
    }

    fn reply(
        &mut self,
        packet: &Packet,
        file: Option<&str>,
    ) -> Option<(MessageType, Ipv4Addr, SocketAddrV4)> {
        let (reply, to) = self.ask(packet, Port::Dhcp, file).reply?;
        Some((reply.kind, reply.yours, to))
    }
}

fn request(last: u8, options: &[(u8, Ipv4Addr)]) -> Packet {
    let options = options.iter().map(|(number, ip)| (*number, ip.octets().to_vec())).collect();
    Packet { kind: MessageType::Request, options, ..discover(last) }
}

const TO_ALL: SocketAddrV4 = SocketAddrV4::new(Ipv4Addr::BROADCAST, 68);

#[test]
fn a_full_server_gives_an_address_in_four_messages() {
    let mut server = Server::new(DhcpMode::Full);
    assert_eq!(server.reply(&discover(1), None), Some((MessageType::Offer, ip(10), TO_ALL)));
    let take = request(1, &[(option::SERVER_ID, ip(1)), (option::REQUESTED_IP, ip(10))]);
    let answer = server.ask(&take, Port::Dhcp, None);
    assert_eq!(answer.lease.map(|lease| lease.ip), Some(ip(10)), "it is written down first");
    let (ack, _) = answer.reply.unwrap();
    assert_eq!((ack.kind, ack.yours), (MessageType::Ack, ip(10)));
    assert_eq!(ack.ip_option(option::SUBNET_MASK), Some(Ipv4Addr::new(255, 255, 255, 0)));
    assert_eq!(ack.ip_option(option::ROUTER), Some(ip(254)));
    assert_eq!(ack.option(option::DNS).map(<[u8]>::len), Some(8));
    assert_eq!(ack.option(option::LEASE_TIME), Some(&3600_u32.to_be_bytes()[..]));
    assert_eq!(ack.option(option::BOOT_FILE), None);
    // The client renews its lease at the server itself.
    let renew = Packet { client: ip(10), ..request(1, &[]) };
    assert_eq!(server.reply(&renew, None), Some((MessageType::Ack, ip(10), SocketAddrV4::new(ip(10), 68))));
}

#[test]
fn addresses_of_other_clients_and_other_networks_are_refused() {
    let mut server = Server::new(DhcpMode::Full);
    server.reply(&Packet { client: ip(10), ..request(1, &[]) }, None).unwrap();
    let take = request(2, &[(option::SERVER_ID, ip(1)), (option::REQUESTED_IP, ip(10))]);
    assert_eq!(server.reply(&take, None), Some((MessageType::Nak, Ipv4Addr::UNSPECIFIED, TO_ALL)));
    let elsewhere = request(2, &[(option::REQUESTED_IP, Ipv4Addr::new(192, 168, 0, 9))]);
    assert_eq!(server.reply(&elsewhere, None).map(|(kind, ..)| kind), Some(MessageType::Nak));
    // An unknown lease may belong to another server, and a request that names another server is for that one.
    assert_eq!(server.reply(&request(3, &[(option::REQUESTED_IP, ip(11))]), None), None);
    let other = request(3, &[(option::SERVER_ID, ip(9)), (option::REQUESTED_IP, ip(11))]);
    assert_eq!(server.reply(&other, None), None);
}

#[test]
fn a_proxy_announces_the_boot_file_and_is_silent_without_one() {
    let mut server = Server::new(DhcpMode::Proxy);
    let mut packet = discover(1);
    packet.options.insert(option::VENDOR_CLASS, b"PXEClient:Arch:00007".to_vec());
    packet.options.insert(option::MACHINE_ID, vec![0; 17]);
    assert_eq!(server.ask(&packet, Port::Dhcp, None), Answer::default());
    let (offer, to) = server.ask(&packet, Port::Dhcp, Some("snponly.efi")).reply.unwrap();
    assert_eq!((offer.yours, offer.next_server, to), (Ipv4Addr::UNSPECIFIED, ip(1), TO_ALL));
    assert_eq!(offer.file, "snponly.efi");
    assert_eq!(offer.option(option::VENDOR_CLASS), Some(&b"PXEClient"[..]));
    assert_eq!(offer.option(option::MACHINE_ID).map(<[u8]>::len), Some(17), "firmware wants its id back");
    assert_eq!(offer.option(option::LEASE_TIME), None);
    // The request for the address is for the other server.
    let take = request(1, &[(option::SERVER_ID, ip(9)), (option::REQUESTED_IP, ip(50))]);
    assert_eq!(server.ask(&take, Port::Dhcp, Some("snponly.efi")), Answer::default());
}

#[test]
fn port_4011_answers_to_the_port_of_the_request_if_there_is_a_boot_file() {
    let mut server = Server::new(DhcpMode::Proxy);
    let packet = Packet { client: ip(50), ..request(1, &[]) };
    assert_eq!(server.ask(&packet, Port::Boot, None), Answer::default());
    let (ack, to) = server.ask(&packet, Port::Boot, Some("undionly.kpxe")).reply.unwrap();
    assert_eq!(
        (ack.kind, &*ack.file, to),
        (MessageType::Ack, "undionly.kpxe", SocketAddrV4::new(ip(50), 68))
    );
}

#[test]
fn uefi_http_boot_gets_a_url_and_the_vendor_class_that_it_requires() {
    let mut server = Server::new(DhcpMode::Proxy);
    let mut packet = discover(1);
    packet.options.insert(option::VENDOR_CLASS, b"HTTPClient:Arch:00016".to_vec());
    let url = "http://10.0.0.1:8080/loader/snponly.efi";
    let (offer, _) = server.ask(&packet, Port::Dhcp, Some(url)).reply.unwrap();
    assert_eq!(offer.option(option::VENDOR_CLASS), Some(&b"HTTPClient"[..]));
    assert_eq!(offer.option(option::BOOT_FILE), Some(url.as_bytes()));
    assert_eq!(offer.option(option::VENDOR), None);
}

#[test]
fn replies_to_relays_return_their_information() {
    let mut server = Server::new(DhcpMode::Full);
    let mut packet = Packet { relay: ip(2), ..discover(1) };
    packet.options.insert(option::RELAY, vec![1, 1, 5]);
    let (offer, to) = server.ask(&packet, Port::Dhcp, None).reply.unwrap();
    assert_eq!((offer.relay, to), (ip(2), SocketAddrV4::new(ip(2), 67)));
    assert_eq!(offer.option(option::RELAY), Some(&[1, 1, 5][..]));
    // The server has no addresses for other networks.
    packet.relay = Ipv4Addr::new(10, 9, 9, 9);
    assert_eq!(server.reply(&packet, None), None);
}

#[test]
fn nothing_is_answered_if_the_server_is_off_or_the_message_is_a_reply() {
    assert_eq!(Server::new(DhcpMode::Off).reply(&discover(1), Some("x")), None);
    let packet = Packet { from_server: true, ..discover(1) };
    assert_eq!(Server::new(DhcpMode::Full).reply(&packet, None), None);
}
