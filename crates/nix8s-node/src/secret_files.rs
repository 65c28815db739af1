//! Manages the user's secret files. Every change is recorded before it is made, so an interrupted delivery forgets neither a file
//! that has to be deleted nor a unit that has to be restarted.

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use nix8s_core::model::SecretFile;
use nix8s_core::secret::user_files::SecretFileBundle;
use nix8s_core::value::digest;

use crate::error::NodeError;
use crate::failed;
use crate::file;
use crate::machine::Machine;

/// The list of the files that nix8s has written.
const FILES: &str = "/var/lib/nix8s/secret-files/files.json";
/// The probe reports [`DIGEST`] only if the files still have these checksums.
const SUMS: &str = "/var/lib/nix8s/secret-files/sums";
const DIGEST: &str = "/var/lib/nix8s/secret-files/digest";
/// The list of units that need a restart. A reboot restarts all units, and deletes this list.
const STALE_UNITS: &str = "/run/nix8s-stale-units";

/// Writes the files of the parcel, and deletes the files of earlier parcels.
pub fn write_parcel(machine: &Machine, parcel: &SecretFileBundle) -> Result<(), NodeError> {
    let earlier: Vec<SecretFile> = fs::read(machine.resolve_path(FILES))
        .ok()
        .and_then(|bytes| serde_json::from_slice(&bytes).ok())
        .unwrap_or_default();
    let wanted: Vec<&SecretFile> = parcel.files.iter().map(|(file, _)| file).collect();
    let obsolete: Vec<&SecretFile> =
        earlier.iter().filter(|file| wanted.iter().all(|other| other.path != file.path)).collect();
    let has_content = |file: &SecretFile, content: &str| {
        fs::read(machine.resolve_path(&file.path)).is_ok_and(|bytes| bytes == content.as_bytes())
    };
    for (file, content) in
        parcel.files.iter().filter(|(file, _)| earlier.iter().all(|other| other.path != file.path))
    {
        // Files in nix8s's own directory may be replaced, because users used to write the keys of k3s's S3 bucket there by hand.
        let may_replace = has_content(file, content) || file.path.starts_with("/var/lib/nix8s/");
        if machine
            .resolve_path(&file.path)
            .symlink_metadata()
            .is_ok_and(|found| found.is_symlink() || !may_replace)
        {
            return Err(failed(format!(
                "{} exists, and nix8s has not written it: move the file away, or choose another path",
                file.path
            )));
        }
    }
    let changed =
        parcel.files.iter().filter(|(file, content)| !has_content(file, content)).map(|(file, _)| file);
    record_stale_units(machine, changed.flat_map(|file| &file.units), &wanted)?;
    let record = |files: &[&SecretFile]| {
        write_record(machine, FILES, &serde_json::to_string(files).expect("plain data"))
    };
    delete_file(machine, DIGEST)?;
    record(&[wanted.as_slice(), &obsolete].concat())?;
    // A file whose owner does not exist yet must not keep the other files from arriving.
    let results: Vec<_> =
        parcel.files.iter().map(|(file, content)| write_file(machine, file, content)).collect();
    obsolete.iter().try_for_each(|file| delete_file(machine, &file.path))?;
    results.into_iter().collect::<Result<(), _>>()?;
    let Some(digest) = &parcel.digest else {
        return delete_file(machine, SUMS).and_then(|()| delete_file(machine, FILES));
    };
    record(&wanted)?;
    let sums: Vec<String> = parcel
        .files
        .iter()
        .map(|(file, content)| format!("{}  .{}\n", digest::sha256(content.as_bytes()), file.path))
        .collect();
    write_record(machine, SUMS, &sums.concat())?;
    write_record(machine, DIGEST, &format!("{digest}\n"))
}

fn write_record(machine: &Machine, path: &str, text: &str) -> Result<(), NodeError> {
    machine
        .write(path, text.as_bytes())
        .map_err(|error| failed(format!("could not write {path}")).because(error))
}

fn delete_file(machine: &Machine, path: &str) -> Result<(), NodeError> {
    match fs::remove_file(machine.resolve_path(path)) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            Err(failed(format!("could not delete {path}")).because(error))
        }
        _ => Ok(()),
    }
}

fn write_file(machine: &Machine, file: &SecretFile, content: &str) -> Result<(), NodeError> {
    let find_id = |database: &str, name: &str| {
        let id = name
            .parse()
            .ok()
            .or_else(|| machine.capture_stdout(&["getent", database, name])?.split(':').nth(2)?.parse().ok());
        id.ok_or_else(|| {
            failed(format!("could not write {}: /etc/{database} has no entry {name}", file.path))
        })
    };
    let (owner, path) =
        ((find_id("passwd", &file.owner)?, find_id("group", &file.group)?), machine.resolve_path(&file.path));
    make_parents(&path)
        .and_then(|()| file::replace_with_owner(&path, file.mode, Some(owner), content.as_bytes()))
        .map_err(|error| failed(format!("could not write {}", file.path)).because(error))
}

/// Creates the missing parent directories with mode 0755, so that the file's owner can reach the file whatever the umask is.
fn make_parents(path: &Path) -> io::Result<()> {
    let Some(parent) = path.parent().filter(|parent| !parent.exists()) else { return Ok(()) };
    make_parents(parent)?;
    fs::create_dir(parent)?;
    fs::set_permissions(parent, fs::Permissions::from_mode(0o755))
}

/// Whether a unit must be restarted for a changed file. An inactive unit reads its files when it starts, and nix8s must not start
/// it. A failed unit may have failed because of the file.
fn needs_restart(machine: &Machine, unit: &str) -> bool {
    machine
        .capture_stdout(&["systemctl", "show", "--property=ActiveState", "--value", "--", unit])
        .is_none_or(|state| state.trim() != "inactive")
}

fn record_stale_units<'a>(
    machine: &Machine,
    changed: impl Iterator<Item = &'a String>,
    wanted: &[&SecretFile],
) -> Result<(), NodeError> {
    let noted = fs::read_to_string(machine.resolve_path(STALE_UNITS)).unwrap_or_default();
    let kept = wanted
        .iter()
        .flat_map(|file| &file.units)
        .filter(|unit| noted.lines().any(|line| line == *unit))
        .cloned();
    let lines: BTreeSet<String> = changed
        .filter(|unit| needs_restart(machine, unit))
        .cloned()
        .chain(kept)
        .map(|unit| unit + "\n")
        .collect();
    write_record(machine, STALE_UNITS, &lines.into_iter().collect::<String>())
}

/// Restarts the units whose secret files have changed. With `forget`, checks that these units are active, and deletes their list
/// instead.
pub fn settle_units(machine: &Machine, forget: bool) -> Result<(), NodeError> {
    for unit in fs::read_to_string(machine.resolve_path(STALE_UNITS))
        .unwrap_or_default()
        .lines()
        .filter(|unit| needs_restart(machine, unit))
    {
        let verbs: &[&str] = if forget { &["is-active"] } else { &["reset-failed", "restart"] };
        verbs
            .iter()
            .try_for_each(|verb| machine.run(&["systemctl", verb, "--", unit]))
            .map_err(|_| failed(format!("{unit} does not start with the changed secret file")))?;
    }
    if forget { delete_file(machine, STALE_UNITS) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::MetadataExt;

    use super::*;

    #[test]
    fn only_files_that_nix8s_has_written_are_replaced_or_deleted() {
        let root = tempfile::tempdir().unwrap();
        let (machine, ids) = (Machine::new(root.path().to_owned()), root.path().metadata().unwrap());
        let deliver = |paths: &[&str]| {
            let describe = |path: &str| SecretFile {
                path: path.to_owned(),
                content: String::new(),
                owner: ids.uid().to_string(),
                group: ids.gid().to_string(),
                mode: 0o440,
                units: Vec::new(),
                machines: BTreeSet::new(),
            };
            let files = paths.iter().map(|path| (describe(path), "value".to_owned())).collect();
            write_parcel(
                &machine,
                &SecretFileBundle { digest: paths.first().map(|_| "digest".to_owned()), files },
            )
        };
        deliver(&["/etc/a", "/srv/app/b"]).unwrap();
        assert_eq!(machine.resolve_path("/srv/app/b").metadata().unwrap().mode() & 0o777, 0o440);
        fs::write(machine.resolve_path("/etc/foreign"), "data").unwrap();
        assert!(deliver(&["/etc/foreign"]).is_err() && machine.resolve_path("/etc/a").exists());
        deliver(&["/srv/app/b"]).unwrap();
        assert!(!machine.resolve_path("/etc/a").exists());
        deliver(&[]).unwrap();
        assert!(!machine.resolve_path("/srv/app/b").exists() && !machine.resolve_path(FILES).exists());
        assert_eq!(fs::read_to_string(machine.resolve_path("/etc/foreign")).unwrap(), "data");
    }
}
