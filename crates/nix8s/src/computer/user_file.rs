//! Finds and checks the user's files, and writes them atomically.

use std::fs;
use std::io;
use std::io::Write;
use std::os::unix::fs::PermissionsExt;
use std::path::Component;
use std::path::Path;
use std::path::PathBuf;

use nix8s_core::model::setting::file::CREDENTIAL_BYTES_MAX;
use nix8s_core::model::setting::file::FILE_BYTES_MAX;
use nix8s_core::model::setting::file::FileKind;
use tempfile::NamedTempFile;

use crate::error::CliError;
use crate::error::ErrorKind;

/// The absolute form of a path in a configuration: relative to its directory, or to the home directory after `~/`.
pub fn resolve_in_project(project: &Path, path: &str) -> PathBuf {
    match (path.strip_prefix("~/"), std::env::var_os("HOME")) {
        (Some(rest), Some(home)) => Path::new(&home).join(rest.trim_start_matches('/')),
        _ => project.join(
            Path::new(path).components().filter(|part| *part != Component::CurDir).collect::<PathBuf>(),
        ),
    }
}

/// Says why a file that the configuration names cannot be used.
pub fn find_file_problem(project: &Path, kind: FileKind, name: &str) -> Option<String> {
    let path = resolve_in_project(project, name);
    let explain = |error: io::Error| match error.kind() {
        io::ErrorKind::NotFound => "does not exist".to_owned(),
        _ => format!("could not be read: {error}"),
    };
    match fs::metadata(&path) {
        Err(error) => Some(explain(error)),
        Ok(about) if kind == FileKind::Manifest && !about.is_file() => {
            Some("is not a regular file".to_owned())
        }
        Ok(about) if about.len() > FILE_BYTES_MAX && kind.is_deployed() => {
            Some(format!("is larger than {} MiB", FILE_BYTES_MAX >> 20))
        }
        // Objects and modules are checked when they are rendered and evaluated, which is a part of planning.
        Ok(_) if !kind.is_secret() && kind != FileKind::Certificate => None,
        Ok(about) if about.is_dir() => Some("is a directory".to_owned()),
        Ok(about) if about.len() > CREDENTIAL_BYTES_MAX => {
            Some(format!("is larger than {} MiB", CREDENTIAL_BYTES_MAX >> 20))
        }
        // A pipe can be read only once.
        Ok(about) if !about.is_file() => None,
        Ok(_) => fs::read(&path).map_or_else(
            |error| Some(explain(error)),
            |bytes| kind.find_content_problem(&bytes).map(str::to_owned),
        ),
    }
}

/// Writes a file that must not exist yet.
pub fn create_file(path: &Path, bytes: &[u8]) -> Result<(), CliError> {
    let written = write_temporary_file(path, bytes).map_err(|error| explain_write_error(path, error))?;
    written.persist_noclobber(path).map(drop).map_err(|error| match error.error.kind() {
        io::ErrorKind::AlreadyExists => explain_existing_file(path),
        _ => explain_write_error(path, error.error),
    })
}

/// Replaces a file. If the path is a symbolic link, replaces the link's target.
pub fn replace_file(path: &Path, bytes: &[u8]) -> Result<(), CliError> {
    let path = &fs::canonicalize(path).unwrap_or_else(|_| path.to_owned());
    let written = write_temporary_file(path, bytes).map_err(|error| explain_write_error(path, error))?;
    written.persist(path).map(drop).map_err(|error| explain_write_error(path, error.error))
}

/// Writes a command's output file. An existing file is replaced only if it is empty or begins with the same word as `text`, so
/// that no unrelated file is lost. Devices and pipes such as /dev/stdout are written to directly.
pub fn write_output(path: &Path, text: &str) -> Result<(), CliError> {
    match fs::metadata(path) {
        Ok(there) if !there.is_file() => {
            fs::write(path, text).map_err(|error| explain_write_error(path, error))
        }
        Ok(_) => {
            let there = fs::read(path).map_err(|error| explain_write_error(path, error))?;
            let word = text.split_whitespace().next().unwrap_or_default();
            if there.is_empty() || there.starts_with(word.as_bytes()) {
                replace_file(path, text.as_bytes())
            } else {
                Err(explain_existing_file(path))
            }
        }
        Err(_) => create_file(path, text.as_bytes()),
    }
}

/// Writes a temporary file in the directory of `path`. A killed process leaves the file behind.
fn write_temporary_file(path: &Path, bytes: &[u8]) -> io::Result<NamedTempFile> {
    /// The usual mode of a new file, which the user's umask restricts.
    const MODE: u32 = 0o666;
    let directory = path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let mut temporary = tempfile::Builder::new();
    let temporary = temporary.prefix(".nix8s.").suffix(".tmp").permissions(fs::Permissions::from_mode(MODE));
    let mut file = temporary.tempfile_in(directory)?;
    if let Ok(there) = fs::metadata(path) {
        file.as_file().set_permissions(there.permissions())?;
    }
    file.write_all(bytes)?;
    file.as_file().sync_all()?;
    Ok(file)
}

/// The error for a file that nix8s does not overwrite.
pub fn explain_existing_file(path: &Path) -> CliError {
    CliError::new(ErrorKind::Exists, format!("{} already exists and was not changed", path.display()))
        .hint("Choose another file name, or move the existing file away.")
}

fn explain_write_error(path: &Path, error: io::Error) -> CliError {
    CliError::new(ErrorKind::File, format!("could not write {}", path.display())).because(error)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_of_others_are_never_replaced() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("nix8s.yaml");
        create_file(&path, b"nodes: {}\n").unwrap();
        assert_eq!(create_file(&path, b"").unwrap_err().kind, ErrorKind::Exists);
        assert_eq!(write_output(&path, "<!doctype html>\n").unwrap_err().kind, ErrorKind::Exists);
        assert_eq!(fs::read(&path).unwrap(), b"nodes: {}\n");
        let page = directory.path().join("report.html");
        write_output(&page, "<!doctype html>\n1").unwrap();
        write_output(&page, "<!doctype html>\n2").unwrap();
        assert_eq!(fs::read(&page).unwrap(), b"<!doctype html>\n2");
        write_output(Path::new("/dev/null"), "text").unwrap();
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 2, "no temporary file is left");
    }

    #[test]
    fn a_replaced_file_keeps_its_permissions_and_links_to_it() {
        let directory = tempfile::tempdir().unwrap();
        let (path, link) = (directory.path().join("nix8s.lock"), directory.path().join("link"));
        fs::write(&path, "1").unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o666)).unwrap();
        std::os::unix::fs::symlink(&path, &link).unwrap();
        replace_file(&link, b"2").unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"2");
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o666, "whatever the umask is");
        assert!(fs::symlink_metadata(&link).unwrap().is_symlink());
    }

    #[test]
    fn a_relative_path_stays_in_the_project_however_it_is_spelled() {
        for path in ["etc/a", "./etc/a", ".//etc/a", "././//etc/./a"] {
            assert_eq!(resolve_in_project(Path::new("/project"), path).to_str(), Some("/project/etc/a"));
        }
    }
}
