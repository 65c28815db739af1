//! Accepts connections within limits, so that one client cannot use up all connections, and all clients together cannot use up the
//! file descriptors of the process.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::io;
use std::net::IpAddr;
use std::time::Duration;

use rustix::process::Resource;
use rustix::process::Rlimit;
use tokio::net::TcpListener;
use tokio::net::TcpStream;
use tokio::task::JoinSet;

use super::connection::Client;
use crate::news::News;
use crate::news::Problem;
use crate::server::Server;

/// The maximum number of connections for each port. Further connections wait in the kernel's backlog.
const CONNECTIONS_MAX: u64 = 2048;
/// The maximum number of connections from one address. A machine that boots needs one or two.
const CLIENT_CONNECTIONS_MAX: usize = 32;
/// File descriptors for each connection: a socket for each of the two ports, a file for a download, and a reserve for the rest of
/// the process.
const FILES_PER_CONNECTION: u64 = 4;
/// The pause after a connection could not be accepted.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Serves each connection in a task of its own, until the future is dropped.
pub async fn serve_connections<F>(
    server: &Server,
    listener: TcpListener,
    serve: impl Fn(TcpStream, Client) -> F,
) -> io::Result<()>
where
    F: Future<Output = ()> + Send + 'static,
{
    let most =
        usize::try_from(raise_open_file_limit(CONNECTIONS_MAX * FILES_PER_CONNECTION) / FILES_PER_CONNECTION)
            .unwrap_or(usize::MAX);
    let (mut tasks, mut open) = (JoinSet::new(), BTreeMap::<IpAddr, usize>::new());
    let limit = |got: &str, why: String| News::new("a connection", got, why).with_problem(Problem::Limit);
    loop {
        // Both arms are safe to cancel: a pending connection stays in the kernel, and a task's result stays in the set.
        let accepted = tokio::select! {
            biased;
            Some(ended) = tasks.join_next() => {
                if let Entry::Occupied(mut count) = open.entry(ended?) {
                    *count.get_mut() -= 1;
                    if *count.get() == 0 {
                        count.remove();
                    }
                }
                continue;
            }
            accepted = listener.accept(), if tasks.len() < most => accepted,
        };
        let (stream, ip) = match accepted {
            Ok((stream, from)) => (stream, from.ip()),
            Err(error) => {
                server
                    .report_news(limit("no answer", error.to_string()).with_ip(listener.local_addr()?.ip()));
                tokio::time::sleep(ACCEPT_PAUSE).await;
                continue;
            }
        };
        let count = open.entry(ip).or_default();
        if *count >= CLIENT_CONNECTIONS_MAX {
            server.report_news(
                limit("closed", format!("this address already has {CLIENT_CONNECTIONS_MAX} connections"))
                    .with_ip(ip),
            );
            continue;
        }
        *count += 1;
        let served = serve(stream, Client(ip));
        tasks.spawn(async move {
            served.await;
            ip
        });
        if tasks.len() == most {
            server.report_news(
                limit(
                    "the last free connection",
                    format!("{most} connections are open, and further connections wait"),
                )
                .with_ip(ip),
            );
        }
    }
}

/// Raises the limit on open files to `wanted` if allowed, and returns how many files may be open.
fn raise_open_file_limit(wanted: u64) -> u64 {
    let Rlimit { current, maximum } = rustix::process::getrlimit(Resource::Nofile);
    let (current, possible) = (current.unwrap_or(u64::MAX), maximum.map_or(wanted, |most| most.min(wanted)));
    let raise = || rustix::process::setrlimit(Resource::Nofile, Rlimit { current: Some(possible), maximum });
    if current >= possible || raise().is_ok() { possible } else { current }
}
