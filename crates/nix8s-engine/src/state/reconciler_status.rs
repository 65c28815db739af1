//! The stored status of users' own reconcilers.

use std::io;

use jiff::Timestamp;
use schemars::JsonSchema;
use serde::Deserialize;
use serde::Serialize;

use crate::port::Store;
use crate::state::layout;

/// The status of a user's reconciler.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ReconcilerStatus {
    /// The version of this format.
    pub schema: u32,
    /// Its name.
    pub name: String,
    /// Its state.
    pub state: State,
    /// How often it was started since the loop started.
    pub starts: u64,
    /// How many times in a row it failed.
    pub failures: u32,
    /// When it was last started.
    pub began: Option<Timestamp>,
    /// When it last ended.
    pub ended: Option<Timestamp>,
    /// Its last exit status.
    pub status: Option<i32>,
    /// Its last error message.
    pub message: Option<String>,
    /// When it is started again, if that is known.
    pub next: Option<Timestamp>,
}

/// The state of a user's reconciler.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum State {
    /// It waits for the reconcilers that it depends on.
    Waiting,
    /// It runs.
    Running,
    /// It succeeded, and is started again after its interval.
    Done,
    /// It failed, and is retried later.
    Failed,
    /// It was stopped with the loop.
    Stopped,
}

/// The status of every user's reconciler that was ever started.
///
/// # Errors
/// When the state directory cannot be read. Files that cannot be parsed are ignored: the next start writes them again.
pub fn read_statuses(store: &dyn Store) -> io::Result<Vec<ReconcilerStatus>> {
    let mut all = Vec::new();
    for file in store.list(layout::RECONCILERS)? {
        let Some(bytes) = store.read(&format!("{}/{file}", layout::RECONCILERS))? else { continue };
        all.extend(
            serde_json::from_slice::<ReconcilerStatus>(&bytes).ok().filter(|outcome| outcome.schema == 1),
        );
    }
    Ok(all)
}
