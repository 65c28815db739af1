//! Many machines at once, as load for `cargo xtask bench boot`. Each is a thread with an address of its own.
//!
//! - `machines tftp COUNT` prints how many have loaded a loader, and the seconds until the last one had it or gave up.
//! - `machines boot COUNT` prints the same for DHCP, the loader, the script, the kernel, the initrd and the report.
//! - `machines report COUNT`, and `report-kept` without a TLS handshake for each, print reports per second, and their p99 in milliseconds.

use std::collections::BTreeMap;
use std::io;
use std::io::BufRead;
use std::io::BufReader;
use std::io::Read;
use std::io::Write;
use std::net::Ipv4Addr;
use std::net::SocketAddr;
use std::net::TcpStream;
use std::net::UdpSocket;
use std::sync::Barrier;
use std::thread;
use std::time::Duration;
use std::time::Instant;

use nix8s_boot::dhcp::packet::MessageType;
use nix8s_boot::dhcp::packet::Packet;
use nix8s_boot::dhcp::packet::option;
use nix8s_core::model::MacAddr;
use nix8s_core::tool::on_node::report::parse_receiver;
use nix8s_node::tls;
use socket2::Domain;
use socket2::Socket;
use socket2::Type;

const SERVER: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 1);
/// The address of the first machine.
const FIRST: Ipv4Addr = Ipv4Addr::new(10, 77, 128, 1);
/// After this time without an answer, a packet is repeated.
const AGAIN: Duration = Duration::from_secs(1);
/// After this time, a machine gives up.
const LIMIT: Duration = Duration::from_secs(150);
/// The machines that report at the same time.
const REPORTERS: usize = 32;
const BLOCK: usize = 1468;

fn main() -> io::Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [what, count] = &arguments[..] else { return Err(io::Error::other("usage: machines WHAT COUNT")) };
    let count: usize = count.parse().map_err(io::Error::other)?;
    // The report of a machine is in the current directory.
    let body = std::fs::read_to_string("report.json")?;
    if what.starts_with("report") {
        return reports(count, &body, if what == "report-kept" { count } else { 1 });
    }
    let (done, time) =
        together(count, |number| if what == "tftp" { tftp(number) } else { boot(number, &body) });
    println!("{} {:.3}", done.iter().flatten().count(), time.as_secs_f64());
    Ok(())
}

/// Starts machines at the same moment, and returns their results and the time until the last one.
fn together<T: Send>(
    count: usize,
    work: impl Fn(usize) -> io::Result<T> + Sync,
) -> (Vec<io::Result<T>>, Duration) {
    let (start, work) = (&Barrier::new(count + 1), &work);
    thread::scope(|scope| {
        let machine = |number| {
            scope.spawn(move || {
                start.wait();
                work(number)
            })
        };
        let all: Vec<_> = (0..count).map(machine).collect();
        let begun = Instant::now();
        start.wait();
        (all.into_iter().map(|one| one.join().expect("it does not panic")).collect(), begun.elapsed())
    })
}

fn address(number: usize) -> Ipv4Addr {
    Ipv4Addr::from(FIRST.to_bits() + number as u32)
}

fn card(number: usize) -> MacAddr {
    let [.., high, low] = number.to_be_bytes();
    MacAddr::new([2, 0, 0, 0, high, low])
}

fn udp(number: usize, port: u16) -> io::Result<UdpSocket> {
    let socket = UdpSocket::bind((address(number), port))?;
    socket.set_read_timeout(Some(AGAIN))?;
    Ok(socket)
}

fn tcp(number: usize, port: u16) -> io::Result<TcpStream> {
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None)?;
    socket.bind(&SocketAddr::from((address(number), 0)).into())?;
    socket.connect(&SocketAddr::from((SERVER, port)).into())?;
    socket.set_tcp_nodelay(true)?;
    Ok(socket.into())
}

/// Loads the loader as firmware does: one block at a time.
fn tftp(number: usize) -> io::Result<()> {
    let (socket, begun, mut bytes) = (udp(number, 0)?, Instant::now(), [0; 2048]);
    let mut last = (
        format!("\0\x01undionly.kpxe\0octet\0blksize\0{BLOCK}\0").into_bytes(),
        SocketAddr::from((SERVER, 69)),
    );
    let mut next = 0_u16;
    socket.send_to(&last.0, last.1)?;
    while begun.elapsed() < LIMIT {
        if let Ok((length, from)) = socket.recv_from(&mut bytes) {
            let block = if bytes[1] == 3 { u16::from_be_bytes([bytes[2], bytes[3]]) } else { 0 };
            // A repeated request may have started a second transfer.
            if bytes[1] == 5 || next > 0 && from != last.1 {
                continue;
            }
            if block == next {
                (last, next) = (([[0, 4], block.to_be_bytes()].concat(), from), next + 1);
                if block > 0 && length < 4 + BLOCK {
                    return socket.send_to(&last.0, from).map(drop);
                }
            }
        }
        socket.send_to(&last.0, last.1)?;
    }
    Err(io::ErrorKind::TimedOut.into())
}

/// Gets an address. The machine is its own relay, so that the answers reach it alone.
fn dhcp(number: usize) -> io::Result<()> {
    let (socket, begun, none, mut bytes) =
        (udp(number, 67)?, Instant::now(), Ipv4Addr::UNSPECIFIED, [0; 2048]);
    let mut packet = Packet {
        kind: MessageType::Discover,
        from_server: false,
        xid: 1,
        broadcast: false,
        client: none,
        yours: none,
        next_server: none,
        relay: address(number),
        mac: card(number),
        file: String::new(),
        options: BTreeMap::from([(option::VENDOR_CLASS, b"PXEClient:Arch:00000".to_vec())]),
    };
    while begun.elapsed() < LIMIT {
        socket.send_to(&packet.to_bytes(), (SERVER, 67))?;
        let Ok(length) = socket.recv(&mut bytes) else { continue };
        let reply = Packet::parse(&bytes[..length]).map_err(io::Error::other)?;
        if reply.kind == MessageType::Ack {
            return Ok(());
        }
        packet.kind = MessageType::Request;
        packet.options.extend(
            [(option::SERVER_ID, SERVER), (option::REQUESTED_IP, reply.yours)]
                .map(|(it, ip)| (it, ip.octets().to_vec())),
        );
    }
    Err(io::ErrorKind::TimedOut.into())
}

/// Sends a request, and writes the body of a successful response.
fn ask(
    stream: &mut BufReader<impl Read + Write>,
    request: &str,
    body: &str,
    to: &mut impl Write,
) -> io::Result<()> {
    let length = body.len();
    stream.get_mut().write_all(
        format!("{request} HTTP/1.1\r\nHost: {SERVER}\r\nContent-Length: {length}\r\n\r\n{body}").as_bytes(),
    )?;
    let head: Vec<String> =
        stream.lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
    let length =
        head.iter().find_map(|line| line.strip_prefix("Content-Length: ")?.parse().ok()).unwrap_or(0);
    let is_whole = io::copy(&mut stream.take(length), to)? == length;
    let is_ok = is_whole && head.first().is_some_and(|status| status.starts_with("HTTP/1.1 20"));
    if is_ok { Ok(()) } else { Err(io::Error::other(head.join("\n"))) }
}

fn script(stream: &mut BufReader<TcpStream>, number: usize) -> io::Result<String> {
    let mut script = Vec::new();
    ask(stream, &format!("GET /boot/{}", card(number)), "", &mut script)?;
    String::from_utf8(script).map_err(io::Error::other)
}

/// Reports for these scripts on one connection, and returns the time that each took.
fn report(number: usize, scripts: &[String], body: &str) -> io::Result<Vec<Duration>> {
    let (mut begun, mut times) = (Instant::now(), Vec::new());
    let to: Option<Vec<_>> = scripts.iter().map(|script| parse_receiver(script)).collect();
    let to = to.ok_or_else(|| io::Error::other("a script boots nothing"))?;
    let mut stream = BufReader::new(tls::connect_pinned(tcp(number, 8443)?, to[0].pin)?);
    for to in to {
        ask(&mut stream, &format!("POST {}", to.path), body, &mut io::sink())?;
        times.push(std::mem::replace(&mut begun, Instant::now()).elapsed());
    }
    Ok(times)
}

fn boot(number: usize, body: &str) -> io::Result<()> {
    dhcp(number)?;
    tftp(number)?;
    let mut stream = BufReader::with_capacity(64 << 10, tcp(number, 8080)?);
    let script = script(&mut stream, number)?;
    for part in ["kernel", "initrd"] {
        ask(&mut stream, &format!("GET /image/installer/{part}"), "", &mut io::sink())?;
    }
    report(number, &[script], body).map(drop)
}

fn reports(count: usize, body: &str, each_connection: usize) -> io::Result<()> {
    let mut stream = BufReader::new(tcp(0, 8080)?);
    let scripts: Vec<String> =
        (0..count).map(|number| script(&mut stream, number)).collect::<io::Result<_>>()?;
    let shares: Vec<&[String]> = scripts.chunks(count.div_ceil(REPORTERS)).collect();
    let (times, time) = together(shares.len(), |number| {
        shares[number]
            .chunks(each_connection)
            .map(|scripts| report(number, scripts, body))
            .collect::<io::Result<Vec<_>>>()
    });
    let mut times = times.into_iter().collect::<io::Result<Vec<_>>>()?.concat().concat();
    times.sort();
    println!(
        "{:.0} {:.1}",
        count as f64 / time.as_secs_f64(),
        times[count * 99 / 100].as_secs_f64() * 1000.0
    );
    Ok(())
}
