//! Checks which names resolve and which ports answer from this computer.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::io;
use std::net::IpAddr;
use std::time::Duration;

use nix8s_core::tool::reachability::Endpoints;
use nix8s_core::tool::reachability::PortState;
use nix8s_core::tool::reachability::Reachability;
use tokio::net::TcpStream;
use tokio::net::lookup_host;
use tokio::task::JoinSet;
use tokio::time::timeout;

/// The time limit for a name or a port: the same as for SSH and the API server.
const PROBE_TIMEOUT: Duration = Duration::from_secs(10);

/// Resolves the names and connects to the ports, all at the same time.
pub async fn probe_names_and_ports(knocks: Endpoints) -> Reachability {
    let (mut names, mut ports) = (JoinSet::new(), JoinSet::new());
    for name in knocks.names {
        names.spawn(async move { (name.clone(), resolve_name(&name).await) });
    }
    for port in knocks.ports {
        ports.spawn(async move { (port.clone(), probe_port(&port).await) });
    }
    let names = names.join_all().await.into_iter().collect::<BTreeMap<_, _>>();
    Reachability { names, ports: ports.join_all().await.into_iter().collect() }
}

async fn resolve_name(name: &str) -> BTreeSet<IpAddr> {
    match timeout(PROBE_TIMEOUT, lookup_host((name, 0))).await {
        Ok(Ok(all)) => all.map(|address| address.ip()).collect(),
        Ok(Err(_)) | Err(_) => BTreeSet::new(),
    }
}

async fn probe_port(place: &str) -> PortState {
    match timeout(PROBE_TIMEOUT, TcpStream::connect(place)).await {
        Ok(Ok(_)) => PortState::Open,
        Ok(Err(error)) if error.kind() == io::ErrorKind::ConnectionRefused => PortState::Refused,
        Ok(Err(_)) | Err(_) => PortState::Silent,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_port_is_open_if_a_server_listens() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let place = listener.local_addr().unwrap().to_string();
        let knocks = || Endpoints {
            names: ["localhost".to_owned(), "name.invalid".to_owned()].into(),
            ports: [place.clone()].into(),
        };
        let knocked = probe_names_and_ports(knocks()).await;
        assert_eq!(knocked.ports[&place], PortState::Open);
        assert!(knocked.names["localhost"].iter().all(IpAddr::is_loopback), "{knocked:?}");
        assert!(!knocked.names["localhost"].is_empty());
        assert!(knocked.names["name.invalid"].is_empty());
        drop(listener);
        assert_eq!(probe_names_and_ports(knocks()).await.ports[&place], PortState::Refused);
    }
}
