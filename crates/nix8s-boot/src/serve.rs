//! The sockets, and the loops that receive and send packets.

use std::io;
use std::net::Ipv4Addr;
use std::net::SocketAddr;
use std::sync::Arc;

use jiff::Timestamp;
use nix8s_core::model::DhcpMode;
use socket2::Domain;
use socket2::Socket;
use socket2::Type;
use tokio::net::TcpListener;
use tokio::net::UdpSocket;
use tokio::task::JoinSet;

use crate::dhcp;
use crate::dhcp::Port;
use crate::dhcp::packet::Packet;
use crate::http;
use crate::interface::Interface;
use crate::news::News;
use crate::news::Problem;
use crate::server::Server;
use crate::state::Settings;
use crate::tftp;
use crate::tls::Identity;

/// The longest packet that DHCP clients send.
const PACKET_MAX: usize = 2048;
/// The socket buffer size: room for one packet from each of several thousand machines. The kernel caps the size at
/// `net.core.rmem_max`.
const SOCKET_BUFFER_BYTES: usize = 4 << 20;
/// How many connections may wait to be accepted.
const BACKLOG: i32 = 4096;

/// A socket that could not be opened.
#[derive(Debug, thiserror::Error)]
#[error("could not listen on port {port} ({what}) of {interface}")]
pub struct BindError {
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
    dhcp: Option<Socket>,
    boot: Option<Socket>,
    tftp: Option<Socket>,
    http: Socket,
    https: Socket,
}

impl Sockets {
    /// Opens the sockets on an interface.
    ///
    /// # Errors
    /// When a port is in use, or not allowed.
    pub fn open(interface: &Interface, settings: &Settings) -> Result<Self, BindError> {
        let failed = |port, what| {
            let interface = format!("{} ({})", interface.name, interface.ip());
            move |source| BindError { port, what, interface, source }
        };
        let udp = |ip, port, what| bind_udp(interface, ip, port).map_err(failed(port, what));
        let tcp = |port, what| listen_tcp((interface.ip(), port).into()).map_err(failed(port, what));
        let answers = settings.dhcp.mode != DhcpMode::Off;
        // Broadcasts do not arrive at a socket with a specific address.
        let all = Ipv4Addr::UNSPECIFIED;
        Ok(Self {
            dhcp: answers.then(|| udp(all, dhcp::SERVER_PORT, "DHCP")).transpose()?,
            boot: answers.then(|| udp(all, dhcp::BOOT_PORT, "PXE")).transpose()?,
            tftp: settings.tftp.then(|| udp(interface.ip(), tftp::PORT, "TFTP")).transpose()?,
            http: tcp(settings.http.port(), "HTTP")?,
            https: tcp(settings.https.port(), "HTTPS")?,
        })
    }
}

/// Gives up the capabilities that opening the sockets needs, for this thread and the threads and programs that it starts.
///
/// # Errors
/// When the kernel refuses.
pub fn drop_privileges() -> io::Result<()> {
    #[cfg(target_os = "linux")]
    {
        use rustix::thread::CapabilitySet;
        let mut sets = rustix::thread::capabilities(None)?;
        for set in [&mut sets.effective, &mut sets.permitted, &mut sets.inheritable] {
            set.remove(CapabilitySet::NET_BIND_SERVICE | CapabilitySet::NET_RAW);
        }
        rustix::thread::set_capabilities(None, sets)?;
    }
    Ok(())
}

fn bind_udp(interface: &Interface, ip: Ipv4Addr, port: u16) -> io::Result<Socket> {
    let socket = Socket::new(Domain::IPV4, Type::DGRAM, None)?;
    // Binding to the device ignores machines on other networks, and sends broadcasts to this network.
    #[cfg(target_os = "linux")]
    socket.bind_device(Some(interface.name.as_bytes()))?;
    #[cfg(not(target_os = "linux"))]
    socket.bind_device_by_index_v4(std::num::NonZeroU32::new(interface.index))?;
    socket.set_broadcast(true)?;
    socket.set_nonblocking(true)?;
    socket.set_recv_buffer_size(SOCKET_BUFFER_BYTES)?;
    socket.set_send_buffer_size(SOCKET_BUFFER_BYTES)?;
    socket.bind(&SocketAddr::from((ip, port)).into())?;
    Ok(socket)
}

fn listen_tcp(at: SocketAddr) -> io::Result<Socket> {
    let socket = Socket::new(Domain::for_address(at), Type::STREAM, None)?;
    socket.set_reuse_address(true)?;
    socket.set_nonblocking(true)?;
    socket.bind(&at.into())?;
    socket.listen(BACKLOG)?;
    Ok(socket)
}

impl Server {
    /// Answers requests until the future is dropped. An interrupted answer needs no cleanup, because machines repeat their requests.
    ///
    /// # Errors
    /// When a socket fails.
    pub async fn serve(self: Arc<Self>, sockets: Sockets, identity: Identity) -> io::Result<()> {
        let Sockets { dhcp, boot, tftp, http, https } = sockets;
        let mut tasks = JoinSet::new();
        for (socket, port) in [(dhcp, Port::Dhcp), (boot, Port::Boot)] {
            if let Some(socket) = socket {
                tasks.spawn(Arc::clone(&self).serve_dhcp(UdpSocket::from_std(socket.into())?, port));
            }
        }
        if let Some(socket) = tftp {
            tasks.spawn(tftp::socket::serve_requests(Arc::clone(&self), socket.into()));
        }
        tasks.spawn(http::serve_boot_files(Arc::clone(&self), TcpListener::from_std(http.into())?));
        tasks.spawn(http::serve_reports(self, TcpListener::from_std(https.into())?, identity));
        tasks.join_next().await.expect("there are tasks")?
    }

    async fn serve_dhcp(self: Arc<Self>, socket: UdpSocket, port: Port) -> io::Result<()> {
        let mut buffer = [0; PACKET_MAX];
        loop {
            let (length, SocketAddr::V4(from)) = socket.recv_from(&mut buffer).await? else { continue };
            let packet = match Packet::parse(&buffer[..length]) {
                Ok(packet) => packet,
                Err(why) => {
                    let news = News::new("a packet for DHCP", "no answer", why.to_string());
                    self.report_news(news.with_ip((*from.ip()).into()).with_problem(Problem::Malformed));
                    continue;
                }
            };
            let (answer, news) =
                self.with_state(|state| state.answer_dhcp(&packet, from, port, Timestamp::now()));
            // Without a record, the address could be assigned twice after a restart.
            if let Some(Err(error)) = answer.lease.map(|lease| self.record_lease(lease)) {
                let news = News::new(
                    "a DHCP client",
                    "no address",
                    format!("its lease could not be stored: {error}"),
                );
                self.report_news(news.with_machine(packet.mac, None).with_problem(Problem::NotStored));
                continue;
            }
            if let Some((reply, to)) = answer.reply {
                // If the reply is lost, the client asks again.
                let _ = socket.try_send_to(&reply.to_bytes(), to.into());
            }
            news.into_iter().for_each(|news| self.report_news(news));
        }
    }
}
