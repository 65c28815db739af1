//! Decides which of the user's secret files a machine needs. Plans and events identify the content only by salted digests.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde::Serialize;

use crate::model::Cluster;
use crate::model::MachineName;
use crate::model::SecretFile;
use crate::value::digest;
use crate::value::redacted::Redacted;
use crate::value::redacted::reference::MissingSecret;
use crate::value::redacted::reference::UserSecrets;
use crate::value::redacted::reference::resolve_text;

/// The digest of each file that can be rendered, by its position in `secrets.files`.
pub type FileDigests = BTreeMap<usize, String>;

/// All secret files of one machine, as `nix8s-node` receives them. The type has no `Debug`, because it contains the values.
#[derive(Serialize, Deserialize)]
pub struct SecretFileBundle {
    /// The digest that the probe reports afterwards; `None` if there are no files.
    pub digest: Option<String>,
    /// Each file with its content.
    pub files: Vec<(SecretFile, String)>,
}

/// Computes the digests of the files whose secrets exist.
pub fn digest_files(cluster: &Cluster, secrets: &UserSecrets, salt: &Redacted) -> FileDigests {
    let digest_file = |file: &SecretFile| {
        let content = resolve_text(&file.content, secrets).ok()?;
        Some(digest::short_sha256(
            serde_json::json!([salt.expose(), file, content.expose()]).to_string().as_bytes(),
        ))
    };
    cluster
        .secrets
        .files
        .iter()
        .enumerate()
        .filter_map(|(index, file)| Some((index, digest_file(file)?)))
        .collect()
}

/// The digest of all files of a machine; `None` if the machine needs no file.
///
/// # Errors
/// The first file that cannot be rendered.
pub fn digest_machine<'c>(
    cluster: &'c Cluster,
    machine: &MachineName,
    digests: &FileDigests,
) -> Result<Option<String>, &'c SecretFile> {
    let files = cluster.secrets.files.iter().enumerate().filter(|(_, file)| file.machines.contains(machine));
    let joined = files
        .map(|(index, file)| digests.get(&index).map(String::as_str).ok_or(file))
        .collect::<Result<String, _>>()?;
    Ok((!joined.is_empty()).then(|| digest::short_sha256(joined.as_bytes())))
}

/// Renders the files of a machine.
///
/// # Errors
/// If a secret does not exist.
pub fn render_file_bundle(
    cluster: &Cluster,
    machine: &MachineName,
    secrets: &UserSecrets,
    salt: &Redacted,
) -> Result<SecretFileBundle, MissingSecret> {
    let files = cluster.secrets.files.iter().filter(|file| file.machines.contains(machine));
    let files = files
        .map(|file| Ok((file.clone(), resolve_text(&file.content, secrets)?.expose().to_owned())))
        .collect::<Result<_, _>>()?;
    Ok(SecretFileBundle {
        digest: digest_machine(cluster, machine, &digest_files(cluster, secrets, salt)).unwrap_or_default(),
        files,
    })
}
