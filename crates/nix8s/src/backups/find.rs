//! Finds the existing backups in all destinations, and opens a backup.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::io::Read;
use std::path::Path;
use std::path::PathBuf;
use std::sync::Arc;

use jiff::Timestamp;
use nix8s_core::model::Cluster;
use nix8s_core::secret::backup;
use nix8s_core::secret::backup::LastBackup;
use nix8s_engine::supplies::DecryptedBackup;
use nix8s_node::archive;
use nix8s_node::archive::BackupContent;

use super::place;
use crate::computer::identity;
use crate::context::Cx;
use crate::context::changed;
use crate::context::environment;
use crate::context::state_dir;
use crate::context::suggest;
use crate::context::vault::age_keys;
use crate::error::CliError;
use crate::error::ErrorKind;

/// A stored backup, with the destinations that contain it.
pub struct FoundBackup {
    /// The name of its file.
    pub name: String,
    /// When the backup was made.
    pub at: Timestamp,
    /// The size of the file, in bytes.
    pub size: u64,
    /// The destinations that contain the backup.
    pub places: Vec<String>,
}

/// The backups of a cluster, newest first, and the errors of the destinations that could not be listed.
pub fn list_backups(
    cx: &Cx<'_>,
    cluster: &Arc<Cluster>,
) -> Result<(Vec<FoundBackup>, Vec<CliError>), CliError> {
    if cx.global.simulate {
        let world = environment::read_simulated_world(cx, cluster)?;
        let records = world.common.backups.iter().rev().map(|backup| backup.to_record());
        return Ok((
            records
                .map(|LastBackup { name, at, size, places, .. }| FoundBackup { name, at, size, places })
                .collect(),
            Vec::new(),
        ));
    }
    let (mut found, mut silent) = (BTreeMap::<(Timestamp, String), FoundBackup>::new(), Vec::new());
    for (place, kept) in place::list_places(cx, cluster)? {
        let stored = match kept.list() {
            Ok(stored) => stored,
            Err(error) => {
                silent.push(error);
                continue;
            }
        };
        for place::StoredFile { name, size } in stored {
            let Some(at) = backup::parse_name(&cluster.name, &name).map(|named| named.at) else { continue };
            let one =
                found.entry((at, name.clone())).or_insert(FoundBackup { name, at, size, places: Vec::new() });
            one.places.push(place.clone());
        }
    }
    Ok((found.into_values().rev().collect(), silent))
}

/// A backup that has been read completely.
pub struct OpenedBackup {
    /// The name of its file.
    pub name: String,
    /// The content of the backup.
    pub held: BackupContent,
    source: Source,
}

/// Where the archive of an opened backup is.
enum Source {
    /// A file that the user has named.
    Named(PathBuf),
    /// A file in a destination on this computer.
    Stored(PathBuf),
    /// A download from another destination.
    Fetched(TemporaryDownload),
    /// The archive of a simulated backup.
    Simulated(Arc<Vec<u8>>),
}

/// A local copy of a file from a remote destination. Dropping this value removes the copy.
struct TemporaryDownload(PathBuf);

impl Drop for TemporaryDownload {
    fn drop(&mut self) {
        // The file is encrypted, and only takes up space.
        let _ = std::fs::remove_file(&self.0);
    }
}

/// The name for the newest backup on the command line.
const NEWEST: &str = "newest";

/// Opens the backup that `from` names: a file, a name from `backup list`, or `newest`. `last` is a backup that is known to belong
/// to this cluster, in case other clusters with the same name use the same destinations.
pub fn open_backup(
    cx: &Cx<'_>,
    cluster: &Arc<Cluster>,
    from: &str,
    last: Option<&LastBackup>,
) -> Result<OpenedBackup, CliError> {
    let path = Path::new(from);
    if path.is_file() {
        if cx.global.simulate {
            let message = format!("{from} is a real backup, which simulated machines cannot use");
            return Err(CliError::new(ErrorKind::Usage, message)
                .hint("`nix8s backup list` shows the simulated backups."));
        }
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        return Ok(OpenedBackup {
            held: read_archive(cx, path)?,
            name,
            source: Source::Named(path.to_owned()),
        });
    }
    let (found, silent) = list_backups(cx, cluster)?;
    let now = super::record::read_clock(cx, cluster)?;
    let (future, past): (Vec<&FoundBackup>, Vec<&FoundBackup>) =
        found.iter().partition(|one| backup::is_in_future(one.at, now));
    if from == NEWEST {
        warn_about_future_dates(cx, future.iter().map(|one| one.name.as_str()));
    }
    let names = if past.is_empty() { future } else { past }.into_iter().map(|one| one.name.as_str());
    let wanted = if from == NEWEST {
        let (last, all) = (last.map(|last| last.name.as_str()), found.iter().map(|one| one.name.as_str()));
        // The backups with a future date may be those of the cluster that the user means.
        backup::find_newest(&cluster.name, last, all)
            .and_then(|_| backup::find_newest(&cluster.name, last, names))
            .map_err(|newest| explain_several_clusters(cluster, &newest))?
    } else {
        Some(from)
    };
    let Some(one) = wanted.and_then(|wanted| found.iter().find(|one| one.name == wanted)) else {
        if let Some(error) = silent.into_iter().next() {
            return Err(error);
        }
        let names: Vec<String> = found.into_iter().map(|one| one.name).collect();
        if names.is_empty() && from == NEWEST {
            let message = format!("there is no backup of {}", cluster.name);
            return Err(CliError::new(ErrorKind::NotKnownYet, message)
                .hint(format!("Run `nix8s backup now {}` to make a backup.", cluster.name)));
        }
        if names.is_empty() {
            return Err(CliError::new(
                ErrorKind::File,
                format!("the file {from} does not exist, and there are no stored backups"),
            ));
        }
        return Err(suggest::explain_unknown_name("backup", from, names));
    };
    if cx.global.simulate {
        return open_simulated(cx, cluster, one);
    }
    for error in silent.iter().filter(|_| from == NEWEST) {
        cx.out.print_message(&format!("warning: there may be a newer backup than {}: {error}", one.name));
    }
    let mut places: Vec<_> = place::list_places(cx, cluster)?
        .into_iter()
        .filter(|(place, _)| one.places.contains(place))
        .collect();
    // Prefer a local directory, which needs no download.
    places.sort_by_key(|(_, kept)| !matches!(kept, place::BackupPlace::Directory(_)));
    let mut copies = places.iter().map(|(place, kept)| open_copy(cx, cluster, &one.name, place, kept));
    let gone = || Err(CliError::new(ErrorKind::File, format!("{} no longer exists", one.name)));
    let first = copies.next().unwrap_or_else(gone);
    // A copy in another destination may be intact.
    first.or_else(|error| copies.find(Result::is_ok).unwrap_or(Err(error)))
}

/// Warns about backups that are dated in the future.
pub fn warn_about_future_dates<'n>(cx: &Cx<'_>, names: impl IntoIterator<Item = &'n str>) {
    let names: Vec<&str> = names.into_iter().collect();
    if !names.is_empty() {
        cx.out.print_message(&format!(
            "warning: these backups are dated in the future, so pruning skips them and `{NEWEST}` prefers other backups. \
             Check this computer's clock.\n  {}",
            names.join("\n  ")
        ));
    }
}

fn open_simulated(
    cx: &Cx<'_>,
    cluster: &Arc<Cluster>,
    found: &FoundBackup,
) -> Result<OpenedBackup, CliError> {
    let backup = environment::read_simulated_world(cx, cluster)?
        .find_backup(&found.name)
        .map(nix8s_sim::supplies::open_backup);
    let Some(DecryptedBackup { name, manifest, archive, token, keys }) = backup else {
        return Err(CliError::new(ErrorKind::File, format!("{} no longer exists", found.name)));
    };
    let configuration = changed::resolve_cluster_config(cx, &cluster.name)?;
    let held = BackupContent { manifest, configuration, etcd: found.size, token, keys };
    Ok(OpenedBackup { name, held, source: Source::Simulated(archive) })
}

fn open_copy(
    cx: &Cx<'_>,
    cluster: &Cluster,
    name: &str,
    place: &str,
    kept: &place::BackupPlace<'_>,
) -> Result<OpenedBackup, CliError> {
    let name = name.to_owned();
    if let place::BackupPlace::Directory(directory) = kept {
        let file = directory.path.join(&name);
        return Ok(OpenedBackup { held: read_archive(cx, &file)?, name, source: Source::Stored(file) });
    }
    cx.out.print_message(&format!("fetching {name} from {place}"));
    let work = state_dir::find_state_base(cx.global)?.join(format!("{}.backups", cluster.name));
    nix8s_engine::state::file::make_directory(&work).map_err(|error| explain_unreadable(&work, error))?;
    let file = work.join(format!(".{name}.fetched"));
    let fetched = TemporaryDownload(file.clone());
    kept.get(&name, &file)?;
    Ok(OpenedBackup { held: read_archive(cx, &file)?, name, source: Source::Fetched(fetched) })
}

/// The error for destinations that hold backups of several clusters with the same name, so that `newest` is ambiguous.
fn explain_several_clusters(cluster: &Cluster, newest: &[&str]) -> CliError {
    let message = format!("there are backups of several clusters named {}", cluster.name);
    CliError::new(ErrorKind::Usage, message).hint(format!(
        "Name a backup instead of `{NEWEST}`. The newest backup of each cluster: {}",
        newest.join(", ")
    ))
}

fn explain_unreadable(path: &Path, error: io::Error) -> CliError {
    CliError::new(ErrorKind::File, format!("the backup {} cannot be used", path.display())).because(error)
}

/// Decrypts a file with the local identity.
fn decrypt_file(cx: &Cx<'_>, path: &Path) -> Result<impl io::Read + use<>, CliError> {
    let Some(identity) = cx.global.identity.clone().or_else(identity::find_identity_file) else {
        let message = format!("{} is encrypted, and this computer has no age identity", path.display());
        return Err(CliError::new(ErrorKind::Secrets, message).hint(identity::suggest_copying_identity()));
    };
    let mut keys = age_keys::read_identities(&identity)?;
    // In `operator exec`, the identity above is the operator's. Earlier backups are encrypted only for the user's default
    // identity.
    keys.extend(
        identity::find_default_identity_file()
            .and_then(|usual| age_keys::read_identities(&usual).ok())
            .unwrap_or_default(),
    );
    let file = File::open(path).map_err(|error| explain_unreadable(path, error))?;
    archive::open_decrypted(file, &keys).map_err(|error| {
        explain_unreadable(path, error)
            .hint("The file is not a backup, is damaged, or was encrypted for other age recipients.")
            .hint(identity::suggest_copying_identity())
    })
}

/// Decrypts a backup file and reads it to the end, which shows that the backup is complete.
pub fn read_archive(cx: &Cx<'_>, path: &Path) -> Result<BackupContent, CliError> {
    archive::read_backup(decrypt_file(cx, path)?).map_err(|error| {
        let hint = match error.kind() {
            io::ErrorKind::Unsupported => "Update nix8s to open this backup.",
            _ => "The backup is damaged or incomplete. `nix8s backup list` shows the other backups.",
        };
        explain_unreadable(path, error).hint(hint)
    })
}

impl OpenedBackup {
    /// Decrypts the archive into memory. The archive is never written to this computer's disk unencrypted.
    pub fn decrypt_archive(self, cx: &Cx<'_>) -> Result<DecryptedBackup, CliError> {
        let archive = match &self.source {
            Source::Simulated(archive) => Arc::clone(archive),
            Source::Named(file) | Source::Stored(file) | Source::Fetched(TemporaryDownload(file)) => {
                let mut plain = Vec::new();
                decrypt_file(cx, file)?
                    .read_to_end(&mut plain)
                    .map_err(|error| explain_unreadable(file, error))?;
                Arc::new(plain)
            }
        };
        // The user must be able to finish a restore from another directory.
        let name = match &self.source {
            Source::Named(file) => {
                std::path::absolute(file).unwrap_or_else(|_| file.clone()).display().to_string()
            }
            Source::Stored(_) | Source::Fetched(_) | Source::Simulated(_) => self.name,
        };
        let BackupContent { manifest, token, keys, .. } = self.held;
        Ok(DecryptedBackup { name, manifest, archive, token, keys })
    }
}

/// Formats a size in kB or MB.
pub fn format_size(bytes: u64) -> String {
    let megabytes = bytes / 1_000_000;
    if megabytes == 0 { format!("{} kB", bytes.div_ceil(1000)) } else { format!("{megabytes} MB") }
}
