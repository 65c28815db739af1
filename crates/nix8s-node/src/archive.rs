//! The file format of a backup: a tar archive, compressed, encrypted with age. `age -d -i keys.txt FILE | tar xz` opens
//! it without nix8s.

use std::fs::File;
use std::io;
use std::io::BufReader;
use std::io::Read;
use std::io::Write;
use std::path::Path;
use std::path::PathBuf;

use age::Decryptor;
use age::Encryptor;
use age::Identity;
use age::Recipient;
use age::x25519;
use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use nix8s_core::secret::backup::Manifest;
use nix8s_core::value::redacted::Redacted;
use serde_json::Value;
use sha2::Digest;
use sha2::Sha256;

/// The backup's description, which is the first file.
pub const MANIFEST: &str = "backup.json";

/// The configuration of the cluster, without secrets.
const CONFIGURATION: &str = "configuration.json";

/// The snapshot of etcd.
pub const ETCD: &str = "etcd.db";

/// The directory with files of the control plane, under their own paths.
pub const FILES: &str = "files";

/// k3s's key file for Secrets, below [`FILES`]. With this ending, it does not count as an EncryptionConfiguration of the user.
pub const K3S_SECRETS_KEY: &str = "k3s-secrets.key";

/// The server token of k3s.
const TOKEN: &str = "files/var/lib/rancher/k3s/server/token";

/// The content of a backup.
pub struct Content<'a> {
    /// The backup's description.
    pub manifest: &'a Manifest,
    /// The resolved configuration.
    pub configuration: &'a Value,
    /// A snapshot of etcd, as etcdctl saves it.
    pub etcd: PathBuf,
    /// Files of the control plane by their original paths, without the leading `/`.
    pub files: Vec<(String, PathBuf)>,
}

/// Writes a backup for these recipients.
pub fn write_backup(out: impl Write, recipients: &[String], content: &Content<'_>) -> io::Result<()> {
    let keys = recipients.iter().map(|text| text.parse::<x25519::Recipient>().map_err(io::Error::other));
    let keys: Vec<x25519::Recipient> = keys.collect::<Result<_, _>>()?;
    let encryptor = Encryptor::with_recipients(keys.iter().map(|key| key as &dyn Recipient));
    let encrypted = encryptor.map_err(io::Error::other)?.wrap_output(out)?;
    let mut tar = tar::Builder::new(GzEncoder::new(encrypted, Compression::fast()));
    for (name, value) in [
        (MANIFEST, &serde_json::to_value(content.manifest).expect("plain data")),
        (CONFIGURATION, content.configuration),
    ] {
        let text = serde_json::to_vec_pretty(value).expect("JSON");
        tar.append_data(&mut build_tar_header(text.len() as u64), name, text.as_slice())?;
    }
    let files = content.files.iter().map(|(path, at)| (format!("{FILES}/{path}"), at));
    for (name, at) in [(ETCD.to_owned(), &content.etcd)].into_iter().chain(files) {
        let file = File::open(at)?;
        let size = file.metadata()?.len();
        tar.append_data(&mut build_tar_header(size), name, file.take(size))?;
    }
    tar.into_inner()?.finish()?.finish()?.flush()
}

/// Builds the tar header of a file that only its owner can read after unpacking.
fn build_tar_header(size: u64) -> tar::Header {
    let mut header = tar::Header::new_gnu();
    header.set_size(size);
    header.set_mode(0o600);
    header
}

/// Decrypts a backup while it is read.
///
/// # Errors
/// When the file is not a backup, or is encrypted for another recipient.
pub fn open_decrypted(file: File, keys: &[Box<dyn Identity>]) -> io::Result<impl Read + use<>> {
    let decryptor = Decryptor::new_buffered(BufReader::new(file)).map_err(io::Error::other)?;
    decryptor.decrypt(keys.iter().map(AsRef::as_ref)).map_err(io::Error::other)
}

/// The content of a backup that nix8s shows.
pub struct BackupContent {
    /// The backup's description.
    pub manifest: Manifest,
    /// The configuration of the cluster.
    pub configuration: Value,
    /// The size of etcd's data, in bytes.
    pub etcd: u64,
    /// k3s: the server token at the time of the backup, which the data is encrypted with.
    pub token: Option<Redacted>,
    /// kubeadm and k0s: the user's file with the keys of encrypted objects, as a JSON map by path.
    pub keys: Option<Redacted>,
}

/// Reads a decrypted backup from start to end, and checks that it is complete.
///
/// # Errors
/// When the file is damaged or incomplete, or is not a backup.
pub fn read_backup(plain: impl Read) -> io::Result<BackupContent> {
    let wrong = |why: &str| io::Error::new(io::ErrorKind::InvalidData, why.to_owned());
    let (mut manifest, mut configuration, mut etcd, mut token) = (None, Value::Null, None, None);
    let mut keys = None;
    let mut tar = tar::Archive::new(GzDecoder::new(plain));
    for entry in tar.entries()? {
        let mut entry = entry?;
        let size = entry.size();
        match entry.path()?.into_owned().to_str() {
            Some(MANIFEST) => manifest = Some(read_manifest(&mut entry)?),
            Some(CONFIGURATION) => configuration = serde_json::from_reader(&mut entry)?,
            Some(ETCD) => {
                if !has_valid_checksum(&mut entry, size)? {
                    return Err(wrong("the etcd snapshot in the backup is damaged"));
                }
                etcd = Some(size);
            }
            Some(TOKEN) => {
                let mut text = String::new();
                entry.read_to_string(&mut text)?;
                token = Some(Redacted::new(text));
            }
            Some(name) if name.starts_with(FILES) && is_encryption_config(name) => {
                let (path, mut text) = (name[FILES.len()..].to_owned(), String::new());
                entry.read_to_string(&mut text)?;
                keys = Some(Redacted::new(serde_json::json!({ path: text }).to_string()));
            }
            _ => {}
        }
    }
    let mut rest = tar.into_inner();
    // Only a complete file has the final encrypted block.
    io::copy(&mut rest, &mut io::sink())?;
    io::copy(rest.get_mut(), &mut io::sink())?;
    match (manifest, etcd) {
        (Some(manifest), Some(etcd)) => Ok(BackupContent { manifest, configuration, etcd, token, keys }),
        _ => Err(wrong("the file is not a nix8s backup: backup.json or etcd.db is missing")),
    }
}

/// Fails with [`io::ErrorKind::Unsupported`] if the manifest is in a later format that this nix8s cannot parse.
fn read_manifest(entry: impl Read) -> io::Result<Manifest> {
    let manifest: Value = serde_json::from_reader(entry)?;
    let is_newer = manifest["version"].as_u64() > Some(nix8s_core::secret::backup::FORMAT.into());
    serde_json::from_value(manifest).map_err(|error| match is_newer {
        true => io::Error::new(io::ErrorKind::Unsupported, "the backup was created by a newer nix8s"),
        false => error.into(),
    })
}

/// Whether a file in a kubeadm or k0s backup holds the keys for encryption at rest. All other files belong to certificate
/// authorities, or are the service account key.
pub fn is_encryption_config(path: &str) -> bool {
    !Path::new(path)
        .extension()
        .is_some_and(|ending| ["crt", "key", "pub"].iter().any(|known| ending == *known))
}

/// Whether a snapshot ends with the SHA-256 of the bytes before it, as etcd writes it.
fn has_valid_checksum(snapshot: &mut impl Read, size: u64) -> io::Result<bool> {
    const DIGEST: u64 = 32;
    let mut hash = Sha256::new();
    io::copy(&mut snapshot.take(size.saturating_sub(DIGEST)), &mut HashingWriter(&mut hash, io::sink()))?;
    let mut bytes = Vec::new();
    snapshot.read_to_end(&mut bytes)?;
    Ok(bytes == hash.finalize().as_slice())
}

/// A writer that hashes the bytes that pass through it.
struct HashingWriter<'h, W>(&'h mut Sha256, W);

impl<W: Write> Write for HashingWriter<'_, W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = self.1.write(bytes)?;
        self.0.update(&bytes[..written]);
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.1.flush()
    }
}

/// Calls a function with a writer, and returns the SHA-256 of what it wrote.
pub fn write_and_hash<T>(
    out: impl Write,
    write: impl FnOnce(&mut dyn Write) -> io::Result<T>,
) -> io::Result<(T, String)> {
    let mut hash = Sha256::new();
    let done = write(&mut HashingWriter(&mut hash, out))?;
    Ok((done, format_hex(&hash.finalize())))
}

/// The SHA-256 of a file.
pub fn hash_file(path: &Path) -> io::Result<String> {
    let mut file = File::open(path)?;
    Ok(write_and_hash(io::sink(), |out| io::copy(&mut file, &mut &mut *out))?.1)
}

/// Creates a snapshot from the database of an etcd that is not running: the database, followed by its SHA-256.
pub fn write_snapshot_from_database(database: &Path, snapshot: &Path) -> io::Result<()> {
    let (mut from, mut to) = (File::open(database)?, File::create(snapshot)?);
    let mut hash = Sha256::new();
    io::copy(&mut from, &mut HashingWriter(&mut hash, &mut to))?;
    to.write_all(&hash.finalize())?;
    to.sync_all()
}

fn format_hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn made(directory: &Path) -> (Vec<u8>, x25519::Identity) {
        let key = x25519::Identity::generate();
        let (database, etcd, token) = (directory.join("db"), directory.join("etcd"), directory.join("token"));
        std::fs::write(&database, vec![7; 8192]).unwrap();
        write_snapshot_from_database(&database, &etcd).unwrap();
        std::fs::write(&token, "hunter2").unwrap();
        let manifest = serde_json::json!({
            "version": 1, "cluster": "prod", "distribution": "k3s", "kubernetes": "v1.35.1+k3s1",
            "at": "2026-12-20T23:34:00Z", "machine": "prod-cp1",
        });
        let content = Content {
            manifest: &serde_json::from_value(manifest).unwrap(),
            configuration: &serde_json::json!({ "clusters": {} }),
            etcd,
            files: vec![("var/lib/rancher/k3s/server/token".to_owned(), token)],
        };
        let mut out = Vec::new();
        write_backup(&mut out, &[key.to_public().to_string()], &content).unwrap();
        (out, key)
    }

    fn opened(directory: &Path, bytes: &[u8], key: &x25519::Identity) -> io::Result<BackupContent> {
        let path = directory.join("backup");
        std::fs::write(&path, bytes).unwrap();
        read_backup(open_decrypted(File::open(&path).unwrap(), &[Box::new(key.clone())])?)
    }

    #[test]
    fn a_backup_is_read_whole_or_refused() {
        let directory = tempfile::tempdir().unwrap();
        let (bytes, key) = made(directory.path());
        let held = opened(directory.path(), &bytes, &key).unwrap();
        assert_eq!((held.manifest.machine.as_str(), held.etcd), ("prod-cp1", 8192 + 32));
        assert_eq!(held.token.unwrap().expose(), "hunter2");
        for cut in [1, 16, 200, bytes.len() / 2] {
            assert!(opened(directory.path(), &bytes[..bytes.len() - cut], &key).is_err(), "{cut}");
        }
        assert!(opened(directory.path(), &bytes, &x25519::Identity::generate()).is_err());
        assert!(opened(directory.path(), b"something else", &key).is_err());
    }

    #[test]
    fn a_backup_cannot_be_read_without_a_key() {
        let directory = tempfile::tempdir().unwrap();
        let (bytes, _) = made(directory.path());
        for secret in [&b"hunter2"[..], b"prod-cp1", b"clusters"] {
            assert!(!bytes.windows(secret.len()).any(|window| window == secret));
        }
    }

    #[test]
    fn a_later_format_is_not_called_damaged() {
        let kind = |text: &str| read_manifest(text.as_bytes()).unwrap_err().kind();
        assert_eq!(kind(r#"{ "version": 2, "distribution": "rke2" }"#), io::ErrorKind::Unsupported);
        assert_eq!(kind(r#"{ "version": 1 }"#), io::ErrorKind::InvalidData);
    }
}
