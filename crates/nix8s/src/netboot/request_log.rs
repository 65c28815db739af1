//! Records each machine's last request to the boot server, and the response. The log is in the state directory, so that other
//! processes can show it.

use std::io;
use std::num::NonZeroUsize;
use std::path::PathBuf;

use jiff::Timestamp;
use lru::LruCache;
use nix8s_boot::news::News;
use nix8s_core::model::MacAddr;
use nix8s_engine::state::dir::Durability;
use nix8s_engine::state::file;
use serde::Deserialize;
use serde::Serialize;

use crate::context::Cx;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::netboot::server;

/// The name of the log file in the boot server's directory.
const FILE: &str = "asked.json";

/// How many machines the log holds. The machine with the oldest request is evicted first.
const MACHINES_MAX: NonZeroUsize = NonZeroUsize::new(2000).expect("it is not zero");

/// The last request of a machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BootRequest {
    /// The machine's MAC address.
    pub mac: MacAddr,
    /// The time of the request.
    pub at: Timestamp,
    /// What the server sent.
    pub got: String,
    /// Why the server sent this response.
    pub why: String,
}

/// The recorded requests, and their file.
pub struct Log {
    path: PathBuf,
    all: LruCache<MacAddr, BootRequest>,
    is_written: bool,
}

impl Log {
    /// Reads the recorded requests.
    pub fn open(cx: &Cx<'_>) -> Result<Self, CliError> {
        let mut all = LruCache::sparse(MACHINES_MAX);
        for asked in read_requests(cx)? {
            all.put(asked.mac, asked);
        }
        Ok(Self { path: locate_log(cx)?, all, is_written: true })
    }

    /// Records a request.
    pub fn record_request(&mut self, news: &News, now: Timestamp) {
        let Some(mac) = news.mac else { return };
        self.all.put(mac, BootRequest { mac, at: now, got: news.got.clone(), why: news.why.clone() });
        self.is_written = false;
    }

    /// Writes the file if there are new requests.
    pub fn write(&mut self) -> io::Result<()> {
        if self.is_written {
            return Ok(());
        }
        let text = serde_json::to_vec(&self.all.iter().rev().map(|(_, asked)| asked).collect::<Vec<_>>())
            .map_err(io::Error::other)?;
        self.path.parent().map_or(Ok(()), file::make_directory)?;
        file::replace_private_files(&[(self.path.clone(), &text)], Durability::PageCache)?;
        self.is_written = true;
        Ok(())
    }
}

fn locate_log(cx: &Cx<'_>) -> Result<PathBuf, CliError> {
    Ok(server::locate_boot_directory(cx)?.join(FILE))
}

/// Reads the last request of each machine. The requests are only displayed, so an invalid file counts as empty.
pub fn read_requests(cx: &Cx<'_>) -> Result<Vec<BootRequest>, CliError> {
    let path = locate_log(cx)?;
    match std::fs::read(&path) {
        Ok(bytes) => Ok(serde_json::from_slice(&bytes).unwrap_or_default()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        Err(error) => {
            Err(CliError::new(ErrorKind::File, format!("could not read {}", path.display())).because(error))
        }
    }
}
