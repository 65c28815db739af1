//! Serves one connection, with time limits.
//!
//! hyper reads requests and writes responses, except for the content of files. For a file, the connection is taken from hyper once
//! the response head is sent, so that the kernel sends the file from its page cache: a download then needs no buffer and no copy.

use std::convert::Infallible;
use std::io;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Mutex;
use std::task::Context;
use std::task::Poll;
use std::task::ready;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::body::Bytes;
use axum::http::Request;
use axum::http::Version;
use axum::http::header::CONNECTION;
use hyper::body::Incoming;
use hyper::server::conn::http1::Builder;
use hyper::service::Service;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use hyper_util::rt::TokioTimer;
use hyper_util::service::TowerToHyperService;
use tokio::io::AsyncRead;
use tokio::io::AsyncWrite;
use tokio::io::AsyncWriteExt as _;
use tokio::io::ReadBuf;
use tokio::net::TcpStream;
use tokio::sync::Notify;
use tokio_rustls::Accept;

use super::file::Download;
use crate::server::lock;

/// How long a client may take to send a request, and how long it may stall while reading a response.
pub const CLIENT_TIMEOUT: Duration = Duration::from_secs(30);

/// The size of the buffer for a request's head: the minimum that hyper allows.
const HEAD_MAX: usize = 8192;

/// How long the rest of a refused request is read.
const LINGER: Duration = Duration::from_secs(2);

/// The address of the client, in the extensions of a request.
#[derive(Debug, Clone, Copy)]
pub struct Client(pub IpAddr);

/// Serves HTTP. Errors only end the connection: the client tries again.
pub async fn serve_http(mut stream: TcpStream, client: Client, routes: Router) {
    set_socket_timeout(&stream);
    let (handover, routes) = (&Handover::default(), TowerToHyperService::new(routes));
    let service = service_fn(|mut request: Request<Incoming>| {
        request.extensions_mut().insert(client);
        let closes = request
            .headers()
            .get(CONNECTION)
            .is_some_and(|value| value.as_bytes().eq_ignore_ascii_case(b"close"));
        let is_last = closes || request.version() != Version::HTTP_11;
        let answered = routes.call(request);
        Box::pin(async move {
            let mut response = answered.await?;
            if let Some(download) = response.extensions_mut().remove::<Download>() {
                *lock(&handover.next) = Some((download, is_last));
                *response.body_mut() =
                    Body::from_stream(futures_util::stream::pending::<io::Result<Bytes>>());
            }
            Ok::<_, Infallible>(response)
        })
    });
    loop {
        let mut connection = configure_http()
            .serve_connection(TokioIo::new(HandoverStream { stream: &mut stream, handover }), &service);
        // Both arms are safe to cancel: the connection is only borrowed here, and nothing else waits for the notification.
        tokio::select! {
            _ = &mut connection => break,
            () = handover.flushed.notified() => {}
        }
        // A client that has pipelined further requests repeats them on another connection (RFC 9112, section 9.3.2).
        let is_ahead = !connection.into_parts().read_buf.is_empty();
        let Some((download, is_last)) = lock(&handover.next).take() else { break };
        if download.send(&stream).await.is_err() || is_last || is_ahead {
            break;
        }
    }
    close_gracefully(&mut stream).await;
}

/// Serves HTTPS.
pub async fn serve_https(handshake: Accept<TcpStream>, client: Client, routes: Router) {
    handshake.get_ref().inspect(|stream| set_socket_timeout(stream));
    let Ok(Ok(mut stream)) = tokio::time::timeout(CLIENT_TIMEOUT, handshake).await else { return };
    let routes = TowerToHyperService::new(routes);
    let service = service_fn(|mut request: Request<Incoming>| {
        request.extensions_mut().insert(client);
        routes.call(request)
    });
    let _ = configure_http().serve_connection(TokioIo::new(&mut stream), service).await;
    close_gracefully(stream.get_mut().0).await;
}

/// Shuts the connection down, and waits for the client to close its side. A socket that is closed with unread bytes resets the
/// connection, and the client would lose the response (RFC 9112, section 9.6).
async fn close_gracefully(stream: &mut TcpStream) {
    let _ = stream.shutdown().await;
    let _ = tokio::time::timeout(LINGER, tokio::io::copy(stream, &mut tokio::io::sink())).await;
}

fn configure_http() -> Builder {
    let mut builder = Builder::new();
    builder.timer(TokioTimer::new()).header_read_timeout(CLIENT_TIMEOUT).max_buf_size(HEAD_MAX);
    // Some firmware only recognises header names in title case.
    builder.title_case_headers(true);
    builder
}

/// Makes the kernel end a connection whose client reads nothing, or was switched off. Errors are ignored, because the connection
/// also works without these options.
fn set_socket_timeout(stream: &TcpStream) {
    let _ = stream.set_nodelay(true);
    #[cfg(target_os = "linux")]
    let _ = socket2::SockRef::from(stream).set_tcp_user_timeout(Some(CLIENT_TIMEOUT));
}

/// Passes a connection from hyper to a download.
#[derive(Default)]
struct Handover {
    /// The body of the current response, and whether the connection ends after it.
    next: Mutex<Option<(Download, bool)>>,
    /// Notified when hyper has written everything before that body.
    flushed: Notify,
}

/// The connection as hyper sees it.
struct HandoverStream<'a> {
    stream: &'a mut TcpStream,
    handover: &'a Handover,
}

impl AsyncRead for HandoverStream<'_> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        to: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(cx, to)
    }
}

impl AsyncWrite for HandoverStream<'_> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        parts: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(cx, parts)
    }

    /// Enables vectored writes. Without them, hyper copies each boot loader into a buffer of the connection.
    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(Pin::new(&mut self.stream).poll_flush(cx))?;
        if lock(&self.handover.next).is_some() {
            self.handover.flushed.notify_waiters();
        }
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
