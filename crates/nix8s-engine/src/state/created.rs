//! Machines whose addresses are not in the configuration: those that Terraform or Lima created, and those that reported theirs
//! when they booted over the network.

use std::collections::BTreeMap;
use std::io;
use std::net::IpAddr;
use std::path::Path;

use nix8s_core::model::MachineName;
use nix8s_core::model::created::Created;

use super::dir::Durability;
use super::file;
use super::layout;
use crate::port::Store;

/// Reads the record of created machines. A missing or damaged record counts as empty: Terraform and Lima have their own state, and
/// nothing is destroyed that was not named.
///
/// # Errors
/// When the state directory cannot be read.
pub fn read(store: &dyn Store) -> io::Result<Created> {
    read_with(|path| store.read(path))
}

/// Like [`read`], but from the path of a state directory that is not open.
///
/// # Errors
/// When a file cannot be read.
pub fn read_from_directory(state: &Path) -> io::Result<Created> {
    read_with(|path| match std::fs::read(state.join(path)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        read => read.map(Some),
    })
}

fn read_with(read: impl Fn(&str) -> io::Result<Option<Vec<u8>>>) -> io::Result<Created> {
    let created = read(layout::CREATED_MACHINES)?.and_then(|bytes| serde_json::from_slice(&bytes).ok());
    let addresses = read(layout::REPORTED_ADDRESSES)?.and_then(|bytes| serde_json::from_slice(&bytes).ok());
    Ok(Created { reported_addresses: addresses.unwrap_or_default(), ..created.unwrap_or_default() })
}

/// Records the address that a machine reported, in the state directory of its cluster.
///
/// # Errors
/// When a file cannot be read or written.
pub fn record_reported_address(state: &Path, machine: &MachineName, ip: IpAddr) -> io::Result<()> {
    let mut addresses: BTreeMap<MachineName, IpAddr> = read_from_directory(state)?.reported_addresses;
    if addresses.insert(machine.clone(), ip) == Some(ip) {
        return Ok(());
    }
    let text = serde_json::to_vec_pretty(&addresses).map_err(io::Error::other)?;
    file::replace_private_files(&[(state.join(layout::REPORTED_ADDRESSES), &text)], Durability::Fsync)
}

/// Writes the record of created machines.
///
/// # Errors
/// When the record could not be written.
pub fn save(store: &dyn Store, created: &Created) -> io::Result<()> {
    store.write(layout::CREATED_MACHINES, &serde_json::to_vec_pretty(created).map_err(io::Error::other)?)
}
