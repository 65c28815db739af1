//! The sockets: only this module receives and sends packets.

use std::io;
use std::net::Ipv4Addr;
use std::net::SocketAddr;
use std::net::SocketAddrV4;
use std::sync::Arc;
use std::sync::PoisonError;
use std::time::Duration;
use std::time::Instant;

use jiff::Timestamp;
use nix8s_core::model::DhcpMode;
use socket2::Domain;
use socket2::Protocol;
use socket2::Socket;
use socket2::Type;
use tokio::net::TcpListener;
use tokio::net::UdpSocket;

use crate::dhcp;
use crate::dhcp::Port;
use crate::dhcp::packet::Packet;
use crate::http;
use crate::interface::Interface;
use crate::news::News;
use crate::server::Server;
use crate::state::Settings;
use crate::tftp;
use crate::tftp::Transfers;

/// The longest packet that clients send. TFTP clients may ask for larger blocks, but only receive them.
const PACKET_MAX: usize = 2048;
/// The interval at which transfers without an answer are checked.
const TICK: Duration = Duration::from_millis(50);

/// A socket that could not be opened.
#[derive(Debug, thiserror::Error)]
#[error("could not listen at port {port} ({what}) of {interface}")]
pub struct NotBound {
    /// The port.
    pub port: u16,
    /// The protocol.
    pub what: &'static str,
    /// The interface.
    pub interface: String,
    /// The cause.
    #[source]
    pub source: io::Error,
}

/// The server's sockets; `None` for protocols that are off.
#[derive(Debug)]
pub struct Sockets {
    dhcp: Option<UdpSocket>,
    boot: Option<UdpSocket>,
    tftp: Option<UdpSocket>,
    http: TcpListener,
}

impl Sockets {
    /// Opens the sockets on an interface. Must be called inside a Tokio runtime.
    pub async fn open(interface: &Interface, settings: &Settings) -> Result<Self, NotBound> {
        let failed = |port, what| {
            let interface = format!("{} ({})", interface.name, interface.ip());
            move |source| NotBound { port, what, interface, source }
        };
        let udp = |ip, port, what| udp(interface, ip, port).map_err(failed(port, what));
        let answers = settings.dhcp.mode != DhcpMode::Off;
        // Broadcasts do not arrive at a socket with a specific address.
        let all = Ipv4Addr::UNSPECIFIED;
        let port = settings.http.port();
        Ok(Self {
            dhcp: answers.then(|| udp(all, dhcp::SERVER_PORT, "DHCP")).transpose()?,
            boot: answers.then(|| udp(all, dhcp::BOOT_PORT, "PXE")).transpose()?,
            tftp: settings.tftp.then(|| udp(interface.ip(), tftp::PORT, "TFTP")).transpose()?,
            http: TcpListener::bind(settings.http).await.map_err(failed(port, "HTTP"))?,
        })
    }
}

fn udp(interface: &Interface, ip: Ipv4Addr, port: u16) -> io::Result<UdpSocket> {
    let socket = Socket::new(Domain::IPV4, Type::DGRAM, Some(Protocol::UDP))?;
    // Ignores machines on other networks, and sends broadcasts to this one.
    #[cfg(target_os = "linux")]
    socket.bind_device(Some(interface.name.as_bytes()))?;
    #[cfg(not(target_os = "linux"))]
    let _ = interface;
    socket.set_broadcast(true)?;
    socket.set_nonblocking(true)?;
    socket.bind(&SocketAddr::from((ip, port)).into())?;
    UdpSocket::from_std(socket.into())
}

impl Server {
    /// Answers requests until the future is dropped.
    ///
    /// # Errors
    /// When a socket fails.
    pub async fn serve(self: Arc<Self>, sockets: Sockets) -> io::Result<()> {
        let Sockets { dhcp, boot, tftp, http } = sockets;
        let router = http::router(Arc::clone(&self)).into_make_service_with_connect_info::<SocketAddr>();
        let web = axum::serve(http, router);
        // Each future can be dropped between two packets.
        tokio::select! {
            ended = self.dhcp(dhcp, Port::Dhcp) => ended,
            ended = self.dhcp(boot, Port::Boot) => ended,
            ended = self.tftp(tftp) => ended,
            ended = web.into_future() => ended,
        }
    }

    async fn dhcp(&self, socket: Option<UdpSocket>, port: Port) -> io::Result<()> {
        let Some(socket) = socket else { return std::future::pending().await };
        let mut buffer = [0; PACKET_MAX];
        loop {
            let (length, SocketAddr::V4(from)) = socket.recv_from(&mut buffer).await? else { continue };
            // Other packets than DHCP are ignored.
            let Ok(packet) = Packet::parse(&buffer[..length]) else { continue };
            let (answer, news) = self.with(|state| state.dhcp(&packet, from, port, Timestamp::now()));
            if let Some(lease) = answer.lease {
                let mut file = self.leases.lock().unwrap_or_else(PoisonError::into_inner);
                if let Some(Err(error)) = file.as_mut().map(|file| file.add(&lease)) {
                    // Without a record, the address could be assigned twice after a restart.
                    self.tell(unwritten(&packet, &error));
                    continue;
                }
            }
            if let Some((reply, to)) = answer.reply {
                // If the reply is lost, the client asks again.
                let _ = socket.send_to(&reply.write(), to).await;
            }
            news.into_iter().for_each(|news| self.tell(news));
        }
    }

    async fn tftp(&self, socket: Option<UdpSocket>) -> io::Result<()> {
        let Some(socket) = socket else { return std::future::pending().await };
        let (began, mut buffer) = (Instant::now(), [0; PACKET_MAX]);
        let (loaders, mut transfers) = (self.with(|state| state.loaders.clone()), Transfers::default());
        let mut next = began;
        loop {
            // Receiving can be dropped: a packet is either received completely or stays in the socket.
            let heard = tokio::time::timeout(TICK, socket.recv_from(&mut buffer)).await;
            if let Ok(heard) = heard {
                let (length, from) = heard?;
                // A packet that does not fit into the socket's buffer is lost, as it could be in the network.
                let mut send = |bytes: &[u8]| drop(socket.try_send_to(bytes, from));
                let outcome = transfers.hear(&buffer[..length], from, &loaders, began.elapsed(), &mut send);
                transferred(outcome, from).into_iter().for_each(|news| self.tell(news));
            }
            if Instant::now() >= next {
                next = Instant::now() + TICK;
                transfers.tick(began.elapsed(), &mut |to, bytes| drop(socket.try_send_to(bytes, to)));
            }
        }
    }
}

fn transferred(outcome: tftp::News, from: SocketAddr) -> Option<News> {
    let (got, why) = match outcome {
        tftp::News::None => return None,
        tftp::News::Sent(name) => (name, "it is a loader"),
        tftp::News::Refused(name, why) => (format!("no {name}"), why),
    };
    Some(News {
        mac: None,
        ip: Some(from.ip()),
        machine: None,
        asked: "TFTP".to_owned(),
        got,
        why: why.to_owned(),
    })
}

fn unwritten(packet: &Packet, error: &io::Error) -> News {
    News {
        mac: Some(packet.mac),
        ip: None,
        machine: None,
        asked: "a DHCP client".to_owned(),
        got: "no address".to_owned(),
        why: format!("its lease could not be written down: {error}"),
    }
}

/// The address of the HTTP server on an interface.
pub fn http_at(interface: &Interface, port: u16) -> SocketAddrV4 {
    SocketAddrV4::new(interface.ip(), port)
}
