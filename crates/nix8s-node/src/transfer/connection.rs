//! Connects two machines whose firewalls have no open port for the connection.
//!
//! Both machines connect to each other at the same time, each from the port that the other machine connects to (a simultaneous
//! open, RFC 9293, section 3.5). Each firewall takes the other machine's packets for answers, so no firewall rule changes.
//! Without a firewall, the kernel would refuse a connection that arrives between two attempts, so both machines also listen.

use std::io;
use std::net::SocketAddr;
use std::net::TcpStream;
use std::time::Duration;
use std::time::Instant;

use socket2::Domain;
use socket2::Socket;
use socket2::Type;

/// How long connecting may take. Both machines get their commands at the same time, over SSH connections that are already open.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// The pause after a refused attempt.
const PAUSE: Duration = Duration::from_millis(50);

/// Returns the connection between exactly these two addresses. Nothing listens afterwards.
pub fn connect_to_peer(own: SocketAddr, peer: SocketAddr) -> io::Result<TcpStream> {
    let deadline = Instant::now() + CONNECT_TIMEOUT;
    let listener = bind_socket(own)?;
    listener.listen(8)?;
    listener.set_nonblocking(true)?;
    loop {
        if let Ok((socket, from)) = listener.accept()
            && from.as_socket() == Some(peer)
        {
            socket.set_nonblocking(false)?;
            return Ok(socket.into());
        }
        let socket = bind_socket(own)?;
        match socket.connect_timeout(&peer.into(), deadline.saturating_duration_since(Instant::now())) {
            Ok(()) => return Ok(socket.into()),
            Err(error) if Instant::now() + PAUSE >= deadline => return Err(error),
            Err(_) => std::thread::sleep(PAUSE),
        }
    }
}

fn bind_socket(address: SocketAddr) -> io::Result<Socket> {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, None)?;
    socket.set_reuse_address(true)?;
    socket.set_reuse_port(true)?;
    socket.bind(&address.into())?;
    Ok(socket)
}
