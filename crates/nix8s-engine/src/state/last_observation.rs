//! Stores the complete last observation of the machines and the API server, for `plan --offline`. All other inputs of a plan are
//! on this computer, and are read again.

use std::collections::BTreeMap;
use std::io;

use jiff::Timestamp;
use nix8s_core::model::MachineName;
use nix8s_core::state::event::What;
use nix8s_core::state::observed::Known;
use nix8s_core::state::observed::KubeconfigSeen;
use nix8s_core::state::observed::Observed;
use nix8s_core::state::observed::ObservedApi;
use nix8s_core::state::observed::ObservedMachine;
use serde::Deserialize;
use serde::Serialize;

use super::layout;
use super::overview::read_events_since;
use crate::port::Store;
use crate::port::StoreLocation;

/// The version of this file's format; other versions are ignored.
const SCHEMA: u32 = 1;

/// The content of `last-look.json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastObservation<M = BTreeMap<MachineName, ObservedMachine>, A = Known<ObservedApi>> {
    schema: u32,
    /// The end of the event log when the observation was saved.
    place: StoreLocation,
    /// When the observation started.
    pub at: Timestamp,
    /// The machines.
    pub machines: M,
    /// The state of the API server.
    pub api: A,
    /// Whether the saved kubeconfig worked.
    pub kubeconfig: Known<KubeconfigSeen>,
}

/// Saves an observation.
///
/// # Errors
/// When the file could not be written.
pub fn save(store: &dyn Store, seen: &Observed) -> io::Result<()> {
    // Without a position in the log, later events could not be identified.
    let Some(place) = store.log_end() else { return Ok(()) };
    let Observed { at, machines, api, kubeconfig, .. } = seen;
    let observation =
        LastObservation { schema: SCHEMA, place, at: *at, machines, api, kubeconfig: kubeconfig.clone() };
    store.write(layout::LAST_OBSERVATION, &serde_json::to_vec(&observation).map_err(io::Error::other)?)
}

/// Reads the saved observation, and counts the steps that started later, whose results the observation lacks. Returns `None` if
/// there is no observation yet, or if the file has another format.
///
/// # Errors
/// When the state directory cannot be read.
pub fn read(store: &dyn Store) -> io::Result<Option<(LastObservation, usize)>> {
    let Some(bytes) = store.read(layout::LAST_OBSERVATION)? else { return Ok(None) };
    let observation = serde_json::from_slice::<LastObservation>(&bytes)
        .ok()
        .filter(|observation| observation.schema == SCHEMA);
    let Some(observation) = observation else { return Ok(None) };
    let events = read_events_since(store, observation.place)?;
    let begun = events.iter().filter(|event| matches!(event.what, What::Started { .. })).count();
    Ok(Some((observation, begun)))
}
