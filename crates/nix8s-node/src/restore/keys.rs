//! Restores the user's EncryptionConfiguration, which has the keys with which the API server of kubeadm or k0s encrypts objects.
//! Without these keys, restored Secrets cannot be read.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::os::unix::fs::DirBuilderExt;

use nix8s_core::model::Distribution;
use nix8s_core::value::digest;

use crate::archive;
use crate::backup::ScratchDirectory;
use crate::backup::find_encryption_config;
use crate::error::NodeError;
use crate::failed;
use crate::machine::Machine;

/// The content of the EncryptionConfiguration files in a backup, by path.
pub type Files = BTreeMap<String, String>;

/// Fails if this machine's EncryptionConfiguration lacks a key from the backup, because the keys were replaced since. Otherwise
/// prints the digest of the keys that the machine will have after the restore, which must be the same on all control planes.
pub fn ensure_keys_match(machine: &Machine, files: &Files) -> Result<(), NodeError> {
    // The path changes with the content if the file is in the Nix store.
    let configured = [Distribution::Kubeadm, Distribution::K0s]
        .into_iter()
        .find_map(|it| find_encryption_config(machine, it));
    for (path, then) in files {
        let path = configured.as_ref().unwrap_or(path);
        let now = fs::read_to_string(machine.resolve_path(path)).unwrap_or_else(|_| then.clone());
        if !extract_secrets(then).all(|secret| now.contains(secret)) {
            return Err(failed(format!(
                "{path} does not have all keys that the backup is encrypted with. Add them from the same file in the backup \
                 (`age -d -i KEY FILE | tar xz`)"
            )));
        }
        println!(
            "{}",
            digest::short_sha256(
                extract_secrets(&now).collect::<BTreeSet<_>>().into_iter().collect::<String>().as_bytes()
            )
        );
    }
    Ok(())
}

/// The values of `secret` in an EncryptionConfiguration, which may be YAML or JSON.
fn extract_secrets(text: &str) -> impl Iterator<Item = &str> {
    let words = || {
        text.split(|c: char| !c.is_ascii_alphanumeric() && !"+/=".contains(c)).filter(|word| !word.is_empty())
    };
    words().zip(words().skip(1)).filter(|(key, _)| *key == "secret").map(|(_, value)| value)
}

/// Writes each of these files, unless it already exists on this machine.
pub fn write_missing_files(machine: &Machine, files: &Files) -> Result<(), NodeError> {
    // Files in the Nix store come with the system.
    for (path, text) in files.iter().filter(|(path, _)| !path.starts_with("/nix/store/")) {
        let at = machine.resolve_path(path);
        let Some(directory) = at.parent().filter(|_| !at.exists()) else { continue };
        let made = fs::DirBuilder::new().recursive(true).mode(0o755).create(directory);
        made.and_then(|()| machine.write(path, text.as_bytes()))
            .map_err(|error| failed(format!("could not write {path}")).because(error))?;
        // The API server of k0s runs as its own user. With kubeadm, that user does not exist, and the API server runs as root.
        let _ = machine.capture_stdout(&["chown", "kube-apiserver", &at.display().to_string()]);
    }
    Ok(())
}

/// Writes the files of an unpacked backup that this machine does not have. The backup's certificate authorities must already be in
/// place.
pub fn restore_unpacked_files(machine: &Machine, directory: &ScratchDirectory) -> Result<(), NodeError> {
    let cannot = |error: io::Error| failed("could not restore the keys of encrypted objects").because(error);
    let root = directory.join(archive::FILES);
    let (mut next, mut files) = (vec![root.clone()], Files::new());
    while let Some(path) = next.pop() {
        if path.is_dir() {
            next.extend(
                fs::read_dir(&path).map_err(cannot)?.filter_map(Result::ok).map(|entry| entry.path()),
            );
        } else {
            let name = format!("/{}", path.strip_prefix(&root).unwrap_or(&path).display());
            files.insert(name, fs::read_to_string(&path).map_err(cannot)?);
        }
    }
    // A key file in the directory of the CAs was restored with them, but is only readable by root. It is removed here and written
    // again.
    for path in files
        .keys()
        .filter(|path| archive::is_encryption_config(path) && path.starts_with("/var/lib/k0s/pki/"))
    {
        let _ = fs::remove_file(machine.resolve_path(path));
    }
    write_missing_files(machine, &files).map(drop)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::super::PRIVATE;
    use super::super::PUBLIC;
    use super::super::UNPACKED;
    use super::super::restore_authorities;
    use super::*;

    #[test]
    fn keys_of_encrypted_objects_return_among_the_authorities_and_are_private() {
        let root = tempfile::tempdir().unwrap();
        let machine = Machine::new(root.path().to_owned());
        let directory = ScratchDirectory::new(&machine, UNPACKED).unwrap();
        let files = [("etcd/ca.crt", PUBLIC), ("keys.yaml", PRIVATE), ("encryption/keys.yaml", PRIVATE)];
        for (name, _) in files {
            let path = directory.join(archive::FILES).join("pki").join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, name).unwrap();
        }
        restore_authorities(&machine, &directory, "/pki").unwrap();
        restore_unpacked_files(&machine, &directory).unwrap();
        for (name, mode) in files {
            let restored = fs::metadata(machine.resolve_path("/pki").join(name)).unwrap();
            assert_eq!(restored.permissions().mode() & 0o777, mode, "{name}");
        }
    }

    #[test]
    fn a_file_with_newer_keys_stays_and_has_to_keep_those_of_the_backup() {
        let root = tempfile::tempdir().unwrap();
        let machine = Machine::new(root.path().to_owned());
        let then = Files::from([("/keys".to_owned(), "keys:\n- name: a\n  secret: b2xk+/==\n".to_owned())]);
        assert!(ensure_keys_match(&machine, &then).is_ok());
        let both = r#"{"keys": [{"secret": "bmV3"}, {"secret": "b2xk+/=="}]}"#;
        fs::write(machine.resolve_path("/keys"), both).unwrap();
        assert!(ensure_keys_match(&machine, &then).is_ok() && write_missing_files(&machine, &then).is_ok());
        assert_eq!(fs::read_to_string(machine.resolve_path("/keys")).unwrap(), both);
        fs::write(machine.resolve_path("/keys"), "keys: [{ secret: bmV3 }]").unwrap();
        let why = ensure_keys_match(&machine, &then).unwrap_err().to_string();
        assert!(why.contains("/keys does not have all keys") && !why.contains("b2xk"), "{why}");
    }
}
