//! Serves HTTP with limits on the number and the duration of connections, so that clients cannot use up the file descriptors
//! of the reconcile loop.

use std::collections::VecDeque;
use std::time::Duration;

use axum::Extension;
use axum::Router;
use axum::extract::ConnectInfo;
use hyper::server::conn::http1;
use hyper_util::rt::TokioIo;
use hyper_util::rt::TokioTimer;
use hyper_util::service::TowerToHyperService;
use tokio::net::TcpListener;
use tokio::task::JoinHandle;

/// An eighth of systemd's default limit on open files, and half of the limit on macOS.
const CONNECTIONS_MAX: usize = 128;

/// How long a client may take to send the headers of its request.
const IDLE_MAX: Duration = Duration::from_secs(10);

/// How long one request may take. Approving a machine in a flake project waits for Nix.
const REQUEST_MAX: Duration = Duration::from_secs(300);

/// The pause after a failed `accept`, which would otherwise fail again at once.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Answers requests until the process ends. The socket must not block.
pub async fn serve_requests(listener: std::net::TcpListener, routes: Router) {
    let listener = TcpListener::from_std(listener).expect("the runtime has I/O enabled");
    let mut connections: VecDeque<JoinHandle<()>> = VecDeque::new();
    loop {
        let Ok((stream, client)) = listener.accept().await else {
            tokio::time::sleep(ACCEPT_PAUSE).await;
            continue;
        };
        connections.retain(|connection| !connection.is_finished());
        // If the newest connection were refused instead, idle clients would make the liveness probe fail.
        if connections.len() >= CONNECTIONS_MAX
            && let Some(oldest) = connections.pop_front()
        {
            oldest.abort();
            let _ = oldest.await;
        }
        let service = TowerToHyperService::new(routes.clone().layer(Extension(ConnectInfo(client))));
        let connection = http1::Builder::new()
            .timer(TokioTimer::new())
            .header_read_timeout(IDLE_MAX)
            .keep_alive(false)
            .serve_connection(TokioIo::new(stream), service);
        connections.push_back(tokio::spawn(async move {
            // The failures of a client are not the server's concern.
            let _ = tokio::time::timeout(REQUEST_MAX, connection).await;
        }));
    }
}
