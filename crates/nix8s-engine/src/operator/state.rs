//! The state of a cluster in Secrets: its event log, and the files that have to outlive the operator's pod.
//!
//! The state directory on disk is a working copy. Before a step starts, its event and all files that have changed are saved in the
//! API server, and each write names the resourceVersion that it replaces. So a new leader continues where the former leader
//! stopped, and a former leader cannot write an event, and therefore cannot start a step.

mod files;

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::Mutex;
use std::sync::PoisonError;
use std::time::SystemTime;

use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::Api;
use nix8s_core::operator::Kind;
use nix8s_core::operator::Metadata;
use nix8s_core::state::event::Event;
use tokio::runtime::Handle;

use super::resources::ResourceRef;
use super::resources::Resources;
use super::resources::build_owner_reference;
use super::resources::with_timeout;
use super::retry::retry_request;
use crate::port::KubeError;
use crate::real::failure;
use crate::state::dir::Durability;
use crate::state::file;
use crate::state::layout;
use crate::state::log;

/// The most bytes of the log in one Secret. The limit is low, because every event rewrites the last Secret.
const LOG_BYTES_MAX: usize = 64 << 10;

/// The most bytes of files in one Secret. The API server accepts one megabyte.
const FILES_BYTES_MAX: usize = 700 << 10;

/// The key of the log in its Secrets.
const LOG_KEY: &str = "events.jsonl";

/// The annotation of a Secret whose log continues in the next Secret.
const FULL_ANNOTATION: &str = "nix8s.io/full";

/// The finalizer of these Secrets. It keeps the state until the machines are released, even if the owner is deleted
/// with all its dependents.
const STATE_FINALIZER: &str = "nix8s.io/state";

/// The annotation that names the operator instance that last wrote the Secret.
const WRITER_ANNOTATION: &str = "nix8s.io/writer";

/// A directory or file that is saved, and its name in the Secrets.
#[derive(Debug, Clone)]
pub struct Root {
    /// The prefix of its keys in the Secrets, in letters only.
    pub name: &'static str,
    /// The path on disk.
    pub path: PathBuf,
}

/// The state of one cluster in its Secrets, opened for writing by one operator instance.
pub struct SavedState {
    resources: Resources,
    runtime: Handle,
    owner: (Kind, Metadata),
    writer: String,
    roots: Vec<Root>,
    written: Mutex<Option<KnownSecrets>>,
}

/// The content of the Secrets, as this instance last wrote or read it.
#[derive(Debug, Default)]
struct KnownSecrets {
    /// The last Secret of the log.
    log: Option<Secret>,
    /// The number of the log's last Secret, counted from 1.
    number: usize,
    files: Vec<Option<Secret>>,
    seen: Vec<(PathBuf, u64, Option<SystemTime>)>,
}

/// The parameters for opening the saved state of a cluster.
pub struct StateOptions {
    /// The API client, whose connections belong to `runtime`.
    pub resources: Resources,
    /// The runtime on which requests run. It must not run on the thread that writes state.
    pub runtime: Handle,
    /// The object that the state belongs to, and that owns the Secrets.
    pub owner: (Kind, Metadata),
    /// The identity of this operator instance.
    pub writer: String,
    /// The state directory, followed by the other paths that are saved.
    pub roots: Vec<Root>,
}

/// Uploads the state of a cluster from the directory on disk. If the local log does not continue the log in the Secrets, the saved
/// log is deleted first. The cluster's secrets and their key are never deleted.
///
/// # Errors
/// When the files cannot be read, or the API server does not accept the state.
pub async fn push_state(opening: StateOptions) -> io::Result<()> {
    let StateOptions { resources, runtime, owner, writer, roots } = opening;
    let log = roots.first().map(|root| root.path.join(layout::LOG));
    let kept = SavedState { resources, runtime, owner, writer, roots, written: Mutex::default() };
    let lines = match log.map(fs::read) {
        None => Vec::new(),
        Some(Err(error)) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        Some(lines) => lines?,
    };
    let api = Api::<Secret>::namespaced(kept.resources.client.clone(), &kept.owner.1.namespace);
    let (mut files, mut logs) = (Vec::new(), Vec::new());
    while let Some(secret) = kept.read_secret(&kept.secret_name("files", files.len() + 1)).await? {
        files.push(Some(secret));
    }
    while let Some(secret) = kept.read_secret(&kept.secret_name("log", logs.len() + 1)).await? {
        logs.push(secret);
    }
    let rest = logs
        .iter()
        .try_fold(lines.as_slice(), |rest, log| rest.strip_prefix(read_secret_value(log, LOG_KEY)));
    if rest.is_none() {
        for name in logs.drain(..).rev().filter_map(|log| log.metadata.name) {
            kept.resources
                .remove_secret_finalizers(&kept.owner.1.namespace, &name)
                .await
                .map_err(io::Error::other)?;
            with_timeout(api.delete(&name, &Default::default()))
                .await
                .map_err(|error| to_io_error(&name, &error))?;
        }
    }
    let mut written = KnownSecrets { number: logs.len(), log: logs.pop(), files, ..KnownSecrets::default() };
    kept.take_over(&mut written).await?;
    kept.upload_changes(&mut written, rest.unwrap_or(&lines)).await
}

/// Removes the finalizers from an object's state Secrets once its machines are released, so they are deleted with the object.
///
/// # Errors
/// When the API server refuses.
pub async fn release_state(resources: &Resources, about: ResourceRef<'_>) -> Result<(), KubeError> {
    let Metadata { namespace, name: object, .. } = about.metadata;
    for what in ["log", "files"] {
        let (name, mut count) = (|number| format_secret_name(about.kind, object, what, number), 0);
        while resources.read_secret(namespace, &name(count + 1)).await?.is_some() {
            count += 1;
        }
        // Last Secret first: a released Secret may vanish at once, and a retry only counts up to the first missing Secret.
        for number in (1..=count).rev() {
            resources.remove_secret_finalizers(namespace, &name(number)).await?;
        }
    }
    Ok(())
}

/// The name of a Secret with state.
fn format_secret_name(kind: Kind, object: &str, what: &str, number: usize) -> String {
    // Objects of different kinds may have the same name.
    let kind = if kind == Kind::NixosConfiguration { ".system" } else { "" };
    format!("{object}{kind}-nix8s-{what}-{number}")
}

impl SavedState {
    /// Reads the saved state, replaces the files on disk with it, and locks out all other instances.
    ///
    /// # Errors
    /// When the API server does not answer, or files cannot be written.
    pub async fn open(opening: StateOptions) -> io::Result<Self> {
        let StateOptions { resources, runtime, owner, writer, roots } = opening;
        let kept = Self { resources, runtime, owner, writer, roots, written: Mutex::default() };
        let mut written = KnownSecrets::default();
        let mut text = Vec::new();
        for number in 1.. {
            let Some(mut secret) = kept.read_secret(&kept.secret_name("log", number)).await? else { break };
            // Only a manual edit can leave an incomplete last line, which would corrupt the next event.
            if let Some(ByteString(lines)) = secret.data.as_mut().and_then(|data| data.get_mut(LOG_KEY)) {
                lines.truncate(lines.iter().rposition(|byte| *byte == b'\n').map_or(0, |last| last + 1));
            }
            text.extend_from_slice(read_secret_value(&secret, LOG_KEY));
            (written.log, written.number) = (Some(secret), number);
        }
        kept.take_over(&mut written).await?;
        kept.clear_local_files()?;
        let log = kept.roots.first().map(|root| root.path.join(layout::LOG));
        let mut files =
            log.filter(|_| !text.is_empty()).map(|path| (path, text)).into_iter().collect::<Vec<_>>();
        for number in 1.. {
            let Some(secret) = kept.read_secret(&kept.secret_name("files", number)).await? else { break };
            for (key, bytes) in secret.data.iter().flatten() {
                files.extend(kept.key_to_path(key).map(|path| (path, bytes.0.clone())));
            }
            written.files.push(Some(secret));
        }
        for (path, bytes) in &files {
            path.parent().map_or(Ok(()), file::make_directory)?;
            file::replace_private_files(&[(path.clone(), bytes.as_slice())], Durability::PageCache)?;
        }
        written.seen = kept.list_file_stamps()?;
        *kept.lock() = Some(written);
        Ok(kept)
    }

    /// Locks out the previous writer: its next write names an outdated resourceVersion, or creates a Secret that exists.
    async fn take_over(&self, written: &mut KnownSecrets) -> io::Result<()> {
        let last = written.log.take().filter(|last| !is_full(last)).unwrap_or_else(|| {
            written.number += 1;
            self.new_secret("log", written.number)
        });
        written.log = Some(self.replace_secret(last, |_| {}).await?);
        Ok(())
    }

    /// Writes files that have changed since the last time. Must not be called on the runtime that requests run on.
    ///
    /// # Errors
    /// When the API server does not accept the files. All further writes then fail until the state is opened again.
    pub fn save(self: &Arc<Self>) -> io::Result<()> {
        self.write(Vec::new())
    }

    /// Adds events to the log, with every file that has changed before. Must not be called on the runtime that requests run on.
    pub(super) fn append(self: &Arc<Self>, events: &[Event]) -> io::Result<()> {
        self.write(log::encode(events))
    }

    fn write(self: &Arc<Self>, lines: Vec<u8>) -> io::Result<()> {
        let stale =
            || io::Error::other("another instance may have taken over: the state has to be read again");
        let written = self.lock().take().ok_or_else(stale)?;
        let (tell, receiver) = std::sync::mpsc::sync_channel(1);
        let kept = Arc::clone(self);
        self.runtime.spawn(async move {
            let mut written = written;
            let result = kept.upload_changes(&mut written, &lines).await;
            // The receiver is gone only if its thread is.
            let _ = tell.send(result.map(|()| written));
        });
        let written = receiver.recv().map_err(|_| stale())??;
        *self.lock() = Some(written);
        Ok(())
    }

    async fn upload_changes(&self, written: &mut KnownSecrets, lines: &[u8]) -> io::Result<()> {
        let seen = self.list_file_stamps()?;
        if seen != written.seen {
            self.put_files(written).await?;
            written.seen = seen;
        }
        let mut part = Vec::new();
        for line in lines.split_inclusive(|byte| *byte == b'\n') {
            let before = written.log.as_ref().map_or(0, |log| read_secret_value(log, LOG_KEY).len());
            if before + part.len() + line.len() > LOG_BYTES_MAX && before + part.len() > 0 {
                self.put_log(written, std::mem::take(&mut part)).await?;
                self.start_next_secret(written).await?;
            }
            part.extend_from_slice(line);
        }
        if part.is_empty() { Ok(()) } else { self.put_log(written, part).await }
    }

    /// Appends to the last Secret of the log.
    async fn put_log(&self, written: &mut KnownSecrets, lines: Vec<u8>) -> io::Result<()> {
        if lines.is_empty() {
            return Ok(());
        }
        let last = written.log.take().unwrap_or_else(|| self.new_secret("log", written.number));
        let add = |data: &mut BTreeMap<String, ByteString>| {
            data.entry(LOG_KEY.to_owned())
                .or_insert_with(|| ByteString(Vec::new()))
                .0
                .extend_from_slice(&lines);
        };
        written.log = Some(self.replace_secret(last, add).await?);
        Ok(())
    }

    /// Continues the log in a new Secret. Only the writer of the last Secret can close it and start the next.
    async fn start_next_secret(&self, written: &mut KnownSecrets) -> io::Result<()> {
        if let Some(mut last) = written.log.take() {
            last.metadata
                .annotations
                .get_or_insert_default()
                .insert(FULL_ANNOTATION.to_owned(), "true".to_owned());
            self.replace_secret(last, |_| {}).await?;
        }
        written.number += 1;
        written.log = Some(self.replace_secret(self.new_secret("log", written.number), |_| {}).await?);
        Ok(())
    }

    async fn put_files(&self, written: &mut KnownSecrets) -> io::Result<()> {
        // A file stays in its Secret or moves to a later Secret, so that a failed write does not lose the file.
        let held = |secret: &Option<Secret>| {
            secret.as_ref().and_then(|secret| secret.data.clone()).unwrap_or_default()
        };
        let before: Vec<BTreeMap<String, ByteString>> = written.files.iter().map(held).collect();
        let mut parts = vec![BTreeMap::new(); before.len().max(1)];
        let mut sizes = vec![0; parts.len()];
        for (key, path) in self.list_saved_files()? {
            let bytes = match fs::read(&path) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                bytes => bytes?,
            };
            if bytes.len() > FILES_BYTES_MAX {
                let message =
                    format!("{} is too large for the API server: {} bytes", path.display(), bytes.len());
                return Err(io::Error::other(message));
            }
            let size = bytes.len() + key.len();
            let own = before.iter().position(|part| part.contains_key(&key)).unwrap_or(0);
            let at =
                (own..sizes.len()).find(|at| sizes[*at] + size <= FILES_BYTES_MAX).unwrap_or(sizes.len());
            if at == sizes.len() {
                sizes.push(0);
                parts.push(BTreeMap::new());
            }
            sizes[at] += size;
            parts[at].insert(key, ByteString(bytes));
        }
        written.files.resize(parts.len(), None);
        for (at, (part, place)) in parts.into_iter().zip(&mut written.files).enumerate().rev() {
            if place.as_ref().is_some_and(|secret| secret.data.clone().unwrap_or_default() == part) {
                continue;
            }
            let secret = place.take().unwrap_or_else(|| self.new_secret("files", at + 1));
            *place = Some(self.replace_secret(secret, |data| *data = part).await?);
        }
        Ok(())
    }

    async fn read_secret(&self, name: &str) -> io::Result<Option<Secret>> {
        let api = Api::<Secret>::namespaced(self.resources.client.clone(), &self.owner.1.namespace);
        let found = retry_request(|| with_timeout(api.get_opt(name)))
            .await
            .map_err(|error| to_io_error(name, &error))?;
        let uid = &self.owner.1.uid;
        // A Secret that still has the finalizer holds the state of a running cluster, even if its owner was deleted by force or
        // restored from a backup.
        let is_managed = |secret: &Secret| {
            let owners = secret.metadata.owner_references.as_deref().unwrap_or_default();
            let is_held =
                secret.metadata.finalizers.iter().flatten().any(|finalizer| finalizer == STATE_FINALIZER);
            is_held || owners.is_empty() || owners.iter().any(|owner| owner.uid == *uid)
        };
        match found {
            Some(secret) if !is_managed(&secret) => {
                let message =
                    format!("the Secret {name} belongs to an earlier object, and will be deleted soon");
                Err(io::Error::other(message))
            }
            found => Ok(found),
        }
    }

    /// Replaces a Secret that is still the version that was read.
    async fn replace_secret(
        &self,
        mut secret: Secret,
        change: impl FnOnce(&mut BTreeMap<String, ByteString>),
    ) -> io::Result<Secret> {
        change(secret.data.get_or_insert_default());
        let annotations = secret.metadata.annotations.get_or_insert_default();
        annotations.insert(WRITER_ANNOTATION.to_owned(), self.writer.clone());
        let owner = build_owner_reference(ResourceRef { kind: self.owner.0, metadata: &self.owner.1 });
        secret.metadata.owner_references = Some(vec![owner]);
        secret.metadata.finalizers = Some(vec![STATE_FINALIZER.to_owned()]);
        let name = secret.metadata.name.clone().unwrap_or_default();
        match retry_request(|| self.resources.replace_secret(&self.owner.1.namespace, &secret)).await {
            // An earlier attempt may have been carried out although its answer was lost.
            Err(error) if is_conflict(&error) => {
                let content =
                    |it: &Secret| (it.metadata.annotations.clone(), it.data.clone().unwrap_or_default());
                self.read_secret(&name)
                    .await?
                    .filter(|there| content(there) == content(&secret))
                    .ok_or_else(|| to_io_error(&name, &error))
            }
            replaced => replaced.map_err(|error| to_io_error(&name, &error)),
        }
    }

    fn new_secret(&self, what: &str, number: usize) -> Secret {
        let metadata = ObjectMeta { name: Some(self.secret_name(what, number)), ..ObjectMeta::default() };
        Secret { metadata, type_: Some("nix8s.io/state".to_owned()), ..Secret::default() }
    }

    fn secret_name(&self, what: &str, number: usize) -> String {
        format_secret_name(self.owner.0, &self.owner.1.name, what, number)
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, Option<KnownSecrets>> {
        self.written.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn is_conflict(error: &kube::Error) -> bool {
    matches!(error, kube::Error::Api(status) if status.code == 409)
}

fn is_full(secret: &Secret) -> bool {
    secret.metadata.annotations.as_ref().is_some_and(|annotations| annotations.contains_key(FULL_ANNOTATION))
}

fn read_secret_value<'a>(secret: &'a Secret, key: &str) -> &'a [u8] {
    secret.data.as_ref().and_then(|data| data.get(key)).map(|bytes| bytes.0.as_slice()).unwrap_or_default()
}

fn to_io_error(name: &str, error: &kube::Error) -> io::Error {
    let conflict = "another instance has changed the Secret";
    let why = if is_conflict(error) { conflict.to_owned() } else { failure::format_error_chain(error) };
    io::Error::other(format!("could not read or write the state Secret {name}: {why}"))
}
