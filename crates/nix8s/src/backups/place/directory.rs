//! Backups in a directory on this computer.

use std::fs;
use std::fs::File;
use std::io;
use std::path::Path;

use nix8s_engine::state::file::make_directory;

use super::Stored;
use crate::error::CliError;
use crate::error::ErrorKind;

fn failed(doing: &str, directory: &Path, error: io::Error) -> CliError {
    CliError::new(ErrorKind::File, format!("could not {doing} {}", directory.display())).because(error)
}

/// Copies a file to the directory.
pub fn put(directory: &Path, file: &Path, name: &str) -> Result<(), CliError> {
    let part = directory.join(format!(".{name}.part"));
    let copied = make_directory(directory)
        .and_then(|()| fs::copy(file, &part))
        .and_then(|_| File::open(&part)?.sync_all())
        .and_then(|()| fs::rename(&part, directory.join(name)))
        .and_then(|()| File::open(directory)?.sync_all());
    copied.map_err(|error| {
        // An incomplete backup is useless.
        let _ = fs::remove_file(&part);
        failed("write the backup into", directory, error)
    })
}

/// Lists the files. A directory that does not exist yet is empty.
pub fn list(directory: &Path) -> Result<Vec<Stored>, CliError> {
    let entries = match fs::read_dir(directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries.map_err(|error| failed("read", directory, error))?,
    };
    let stored = entries.map(|entry| {
        let entry = entry?;
        let (name, found) = (entry.file_name().to_string_lossy().into_owned(), entry.metadata()?);
        // An empty file is no backup.
        Ok((found.is_file() && found.len() > 0).then_some(Stored { name, size: found.len() }))
    });
    stored
        .filter_map(io::Result::transpose)
        .collect::<io::Result<_>>()
        .map_err(|error| failed("read", directory, error))
}

/// Copies a file from the directory.
pub fn get(directory: &Path, name: &str, into: &Path) -> Result<(), CliError> {
    let copied = fs::copy(directory.join(name), into);
    copied.map(drop).map_err(|error| failed("fetch the backup from", directory, error))
}

/// Removes a file.
pub fn remove(directory: &Path, name: &str) -> Result<(), CliError> {
    fs::remove_file(directory.join(name))
        .map_err(|error| failed("remove an old backup from", directory, error))
}
