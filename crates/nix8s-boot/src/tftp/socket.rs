//! Receives and sends TFTP packets in batches, on a dedicated thread. Each block waits for the client's acknowledgement, so waking
//! threads would otherwise take more time than sending.

use std::io;
use std::net::SocketAddr;
use std::net::UdpSocket;
use std::sync::Arc;
use std::time::Duration;
use std::time::Instant;

use rustix::io::Errno;
use rustix::net::RecvFlags;
use rustix::net::SendFlags;
use rustix::net::recvfrom;

use super::Transfers;
use super::content::Files;
use crate::server::Server;

/// The longest packet that clients send. Clients may ask for larger blocks, but they only receive blocks.
const PACKET_MAX: usize = 2048;
/// The interval at which transfers without an answer are checked.
const TICK: Duration = Duration::from_millis(50);
/// How many packets are received before the answers are sent.
const BATCH: usize = 64;

/// Answers requests until the future is dropped.
pub async fn serve_requests(server: Arc<Server>, socket: UdpSocket) -> io::Result<()> {
    socket.set_nonblocking(false)?;
    socket.set_read_timeout(Some(TICK))?;
    let alive = Arc::new(());
    let watched = Arc::downgrade(&alive);
    tokio::task::spawn_blocking(move || answer_requests(&server, &socket, || watched.strong_count() > 0))
        .await?
}

fn answer_requests(server: &Server, socket: &UdpSocket, goes_on: impl Fn() -> bool) -> io::Result<()> {
    let (began, mut buffer, mut checked) = (Instant::now(), [0; PACKET_MAX], Duration::ZERO);
    let (mut files, mut transfers, mut answers) = (Files::default(), Transfers::default(), Vec::new());
    while goes_on() {
        for received in 0..BATCH {
            let flags = if received == 0 { RecvFlags::empty() } else { RecvFlags::DONTWAIT };
            let (length, _, from) = match recvfrom(socket, &mut buffer, flags) {
                Err(Errno::AGAIN | Errno::INTR) => break,
                heard => heard?,
            };
            let Some(from) = from.and_then(|from| SocketAddr::try_from(from).ok()) else { continue };
            let find = |name: &str| files.find(server, from.ip(), name);
            let mut reply = |bytes: &[u8]| answers.push((from, bytes.to_vec()));
            let news = transfers.handle_packet(&buffer[..length], from, find, began.elapsed(), &mut reply);
            news.into_iter().for_each(|news| server.report_news(news));
        }
        send(socket, &std::mem::take(&mut answers));
        if began.elapsed() > checked + TICK {
            checked = began.elapsed();
            transfers.retransmit_overdue(checked, &mut |to, bytes| send(socket, &[(to, bytes.to_vec())]));
        }
    }
    Ok(())
}

/// Sends packets. A packet that does not fit into the socket's buffer is lost, as it could be in the network.
#[cfg(target_os = "linux")]
fn send(socket: &UdpSocket, packets: &[(SocketAddr, Vec<u8>)]) {
    use rustix::net::MMsgHdr;
    use rustix::net::SendAncillaryBuffer;
    use rustix::net::SocketAddrAny;

    let parts = packets.iter().map(|(to, bytes)| {
        (SocketAddrAny::from(*to), [io::IoSlice::new(bytes)], SendAncillaryBuffer::default())
    });
    let mut parts: Vec<_> = parts.collect();
    let mut messages: Vec<_> =
        parts.iter_mut().map(|(to, bytes, control)| MMsgHdr::new_with_addr(to, bytes, control)).collect();
    let mut done = 0;
    while done < messages.len() {
        done += rustix::net::sendmmsg(socket, &mut messages[done..], SendFlags::DONTWAIT).unwrap_or(1).max(1);
    }
}

#[cfg(not(target_os = "linux"))]
fn send(socket: &UdpSocket, packets: &[(SocketAddr, Vec<u8>)]) {
    for (to, bytes) in packets {
        let _ = rustix::net::sendto(socket, bytes, SendFlags::DONTWAIT, to);
    }
}
