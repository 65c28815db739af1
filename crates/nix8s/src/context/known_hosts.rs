//! The file of host keys in a state directory, which every connection uses first.

use std::io;
use std::path::Path;

use nix8s_core::model::Cluster;
use nix8s_core::secret::known_hosts;
use nix8s_core::value::syntax::text::decode;
use nix8s_core::value::syntax::text::decode_lossy;
use nix8s_engine::state::dir::Durability;
use nix8s_engine::state::file;
use nix8s_engine::state::layout;
use nix8s_engine::state::layout::KNOWN_HOSTS;
use nix8s_engine::state::lock::describe_current_holder;

use crate::error::CliError;
use crate::error::ErrorKind;

/// Edits the `known_hosts` file while holding a lock on its directory.
pub fn edit_known_hosts(state: &Path, change: impl Fn(&str) -> String) -> Result<(), CliError> {
    let _held = file::lock_directory(state).map_err(|error| {
        CliError::new(ErrorKind::File, format!("could not lock {}", state.display())).because(error)
    })?;
    let (existing, is_read_by_ssh) = read_known_hosts(state)?;
    let text = change(&existing);
    if text == existing && is_read_by_ssh {
        return Ok(());
    }
    let path = state.join(KNOWN_HOSTS);
    file::replace_private_files(&[(path.clone(), text.as_bytes())], Durability::Fsync).map_err(|error| {
        CliError::new(ErrorKind::File, format!("could not write {}", path.display())).because(error)
    })
}

/// Updates the addresses of the host keys that nix8s generated to those in the configuration.
pub fn update_addresses(state: &Path, cluster: &Cluster) -> Result<(), CliError> {
    let rename = |existing: &str| known_hosts::update_host_names(existing, cluster);
    let (existing, is_read_by_ssh) = read_known_hosts(state)?;
    if rename(&existing) == existing && is_read_by_ssh { Ok(()) } else { edit_known_hosts(state, rename) }
}

/// Like [`update_addresses`], for a command whose configuration may be a draft. A run that is using the file keeps its addresses, and a
/// later run writes its own.
pub fn update_addresses_unless_in_use(state: &Path, cluster: &Cluster) -> Result<(), CliError> {
    let (existing, is_read_by_ssh) = read_known_hosts(state)?;
    let is_current = is_read_by_ssh && known_hosts::update_host_names(&existing, cluster) == existing;
    let is_in_use = || matches!(describe_current_holder(&state.join(layout::LOCK)), Ok(Some(_)));
    if is_current || is_in_use() { Ok(()) } else { update_addresses(state, cluster) }
}

/// The content of the file, and whether OpenSSH can read it: OpenSSH does not support byte-order marks, but allows any
/// bytes in comments.
fn read_known_hosts(state: &Path) -> Result<(String, bool), CliError> {
    let path = state.join(KNOWN_HOSTS);
    match std::fs::read(&path) {
        Ok(bytes) => {
            let text = decode_lossy(&bytes);
            let is_marked = decode(&bytes).is_ok_and(|text| text.as_bytes() != bytes);
            Ok((text.into_owned(), !is_marked))
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok((String::new(), true)),
        Err(error) => {
            Err(CliError::new(ErrorKind::File, format!("could not read {}", path.display())).because(error))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_that_another_program_saved_is_read() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join(KNOWN_HOSTS);
        let line = "10.0.0.1 ssh-ed25519 AAAA caf";
        // OpenSSH accepts comments in any encoding, so the file is not changed.
        let latin = [line.as_bytes(), b"\xe9\r\n"].concat();
        std::fs::write(&path, &latin).unwrap();
        edit_known_hosts(directory.path(), str::to_owned).unwrap();
        assert_eq!(std::fs::read(&path).unwrap(), latin);
        // OpenSSH finds no host after a byte-order mark, and none in UTF-16.
        let wide = format!("\u{feff}{line}\n").encode_utf16().flat_map(u16::to_le_bytes).collect();
        for marked in [format!("\u{feff}{line}\n").into_bytes(), wide] {
            std::fs::write(&path, marked).unwrap();
            edit_known_hosts(directory.path(), str::to_owned).unwrap();
            assert_eq!(std::fs::read_to_string(&path).unwrap(), format!("{line}\n"));
        }
    }
}
