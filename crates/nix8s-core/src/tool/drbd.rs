//! drbdsetup(8): the state of replicated volumes, as `drbdsetup status --json` prints it.

use std::collections::BTreeMap;

use serde::Deserialize;

use super::UnexpectedOutput;
use crate::state::observed::CopyState;
use crate::state::observed::Volume;

#[derive(Deserialize)]
struct Resource {
    name: String,
    devices: Vec<Device>,
    #[serde(default)]
    connections: Vec<Connection>,
}

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
struct Device {
    disk_state: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
struct Connection {
    /// The node at the other end.
    name: String,
    connection_state: String,
    #[serde(default, rename = "peer_devices")]
    peers: Vec<Peer>,
}

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
struct Peer {
    peer_disk_state: String,
    /// Whether the peer is an intentionally diskless client, which uses the volume without holding a replica.
    peer_client: bool,
}

/// Reads the volumes whose copy on this machine is up to date.
///
/// # Errors
/// If the output has another format.
pub fn parse_volumes(stdout: &str) -> Result<Vec<Volume>, UnexpectedOutput> {
    let resources: Vec<Resource> = serde_json::from_str(stdout)
        .map_err(|error| UnexpectedOutput { program: "drbdsetup", why: error.to_string() })?;
    let is_here = |resource: &Resource| {
        !resource.devices.is_empty() && resource.devices.iter().all(|d| d.disk_state == "UpToDate")
    };
    let others = |resource: &Resource| -> BTreeMap<String, CopyState> {
        let copies = resource.connections.iter().filter_map(|c| Some((c.name.clone(), c.replica_state()?)));
        copies.collect()
    };
    let all = resources.iter().filter(|resource| is_here(resource));
    Ok(all.map(|resource| Volume { name: resource.name.clone(), others: others(resource) }).collect())
}

impl Connection {
    /// The state of the peer's replica; `None` if the peer is intentionally diskless. A resource with several devices has the
    /// state of its least advanced device.
    fn replica_state(&self) -> Option<CopyState> {
        let copies = self.peers.iter().filter(|peer| !peer.peer_client);
        let state = |peer: &Peer| match peer.peer_disk_state.as_str() {
            "UpToDate" => CopyState::UpToDate,
            "DUnknown" | "Diskless" | "Failed" | "Detaching" => CopyState::Missing,
            _ if self.connection_state == "Connected" => CopyState::Syncing,
            _ => CopyState::Missing,
        };
        copies.map(state).min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// In the format of drbd-utils 9.
    fn resource(name: &str, disk: &str, connections: &str) -> String {
        format!(
            r#"{{"name": "{name}", "node-id": 0, "role": "Primary", "suspended": false,
                "devices": [{{"volume": 0, "minor": 1000, "disk-state": "{disk}", "client": false, "quorum": true}}],
                "connections": [{connections}]}}"#
        )
    }

    fn connection(name: &str, connected: &str, disk: &str, client: bool) -> String {
        format!(
            r#"{{"peer-node-id": 1, "name": "{name}", "connection-state": "{connected}", "peer-role": "Secondary",
                "peer_devices": [{{"volume": 0, "replication-state": "Established", "peer-disk-state": "{disk}",
                "peer-client": {client}, "resync-suspended": "no", "percent-in-sync": 100.00}}]}}"#
        )
    }

    fn read(resources: &[String]) -> Vec<Volume> {
        parse_volumes(&format!("[\n{}\n]\n", resources.join(",\n"))).unwrap()
    }

    #[test]
    fn copies_on_other_machines_are_read() {
        let connections = [
            connection("w2", "Connected", "UpToDate", false),
            connection("w3", "Connected", "Inconsistent", false),
            connection("w4", "Connecting", "DUnknown", false),
            connection("w5", "Connected", "Diskless", true),
            connection("w6", "Connecting", "Outdated", false),
        ];
        let volumes = read(&[resource("pvc-1", "UpToDate", &connections.join(","))]);
        let others = [
            ("w2", CopyState::UpToDate),
            ("w3", CopyState::Syncing),
            ("w4", CopyState::Missing),
            ("w6", CopyState::Missing),
        ];
        let others = others.map(|(name, state)| (name.to_owned(), state)).into();
        assert_eq!(volumes, [Volume { name: "pvc-1".to_owned(), others }]);
    }

    #[test]
    fn a_copy_that_is_not_up_to_date_protects_nothing() {
        let w2 = connection("w2", "Connected", "UpToDate", false);
        for disk in ["Inconsistent", "Diskless", "Outdated"] {
            assert_eq!(read(&[resource("pvc-1", disk, &w2)]), []);
        }
        assert_eq!(read(&[]), []);
        assert!(parse_volumes("# No currently configured DRBD found.").is_err());
    }
}
