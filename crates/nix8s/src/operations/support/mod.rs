//! Collects diagnostics of a cluster in one encrypted file, without secrets.

mod bundle;
mod collect;

use std::path::Path;
use std::path::PathBuf;
use std::sync::Arc;

use jiff::Timestamp;
use nix8s_core::model::Cluster;
use nix8s_core::value::redacted::Redacted;
use nix8s_core::value::syntax::text::decode_lossy;
use nix8s_engine::redaction;

use crate::computer::identity;
use crate::computer::user_file;
use crate::context::Cx;
use crate::context::vault;
use crate::context::vault::age;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::report::names::pluralise;

/// A file in a bundle.
pub struct BundleFile {
    /// The file's path in the bundle.
    pub path: String,
    /// The file's content. [`write_bundle`] removes the secrets from it.
    pub text: String,
}

/// A support bundle that was written.
pub struct Bundle {
    /// The encrypted file.
    pub path: PathBuf,
    /// The age recipients who can read the bundle.
    pub recipients: Vec<String>,
    /// The files in the bundle.
    pub pieces: Vec<BundleFile>,
}

/// Collects diagnostics, removes secrets from them, and writes them to an encrypted file.
pub fn write_bundle(
    cx: &Cx<'_>,
    cluster: &Arc<Cluster>,
    out: Option<PathBuf>,
    recipient: &[String],
) -> Result<Bundle, CliError> {
    let at = Timestamp::now();
    let directory = format!("nix8s-support-{}-{}", cluster.name, at.strftime("%Y-%m-%dT%H-%M-%SZ"));
    let path = out.unwrap_or_else(|| PathBuf::from(format!("{directory}.tar.gz.age")));
    if path.exists() {
        let message = format!("{} already exists and was not changed", path.display());
        return Err(CliError::new(ErrorKind::Exists, message)
            .hint("Choose another file name, or move the existing file away."));
    }
    let recipients = choose_recipients(cx, cluster, recipient)?;
    redaction::register_secrets(&[cluster], &list_known_secrets(cx, cluster));
    let mut pieces = collect::collect_pieces(cx, cluster)?;
    for piece in &mut pieces {
        piece.text = redaction::scrub(&piece.text);
    }
    print_contents(cx, &pieces, &recipients, &path);
    let packed = bundle::pack_archive(&directory, &pieces, at)
        .map_err(|error| CliError::new(ErrorKind::File, "could not create the bundle").because(error))?;
    user_file::create_file(&path, &age::encrypt_bytes(&packed, &recipients)?)?;
    Ok(Bundle { path, recipients, pieces })
}

/// Prints the bundle's files and recipients, before the bundle is written.
fn print_contents(cx: &Cx<'_>, pieces: &[BundleFile], recipients: &[String], path: &Path) {
    cx.out.print_message(&format!("In the bundle, without secrets ({}):", pluralise(pieces.len(), "file")));
    for piece in pieces {
        cx.out.print_message(&format!("  {:>9}  {}", piece.text.len(), piece.path));
    }
    cx.out.print_message(&format!("Encrypted for {}.", recipients.join(", ")));
    cx.out.print_message(&format!(
        "To list the bundle's contents: age -d -i KEYS {} | tar -tz",
        path.display()
    ));
}

/// Returns the named recipients. The default is the recipients of the cluster's secrets or, in a simulation, the user's own
/// identity.
fn choose_recipients(cx: &Cx<'_>, cluster: &Arc<Cluster>, named: &[String]) -> Result<Vec<String>, CliError> {
    let recipients = if !named.is_empty() {
        named.to_vec()
    } else if cx.global.simulate {
        identity::find_identity_file()
            .as_deref()
            .map(crate::context::vault::age_keys::read_recipients)
            .transpose()?
            .unwrap_or_default()
    } else {
        vault::open_vault(cx, cluster)?.list_readers()?
    };
    if recipients.is_empty() {
        let message = "the bundle has no recipient";
        let hint = "Add a recipient with --recipient; `nix8s init` creates an age identity for you.";
        return Err(CliError::new(ErrorKind::Configuration, message).hint(hint));
    }
    Ok(recipients)
}

/// Lists every secret that this computer knows, so that they can be removed from the bundle.
fn list_known_secrets(cx: &Cx<'_>, cluster: &Arc<Cluster>) -> Vec<Redacted> {
    let settings = &cluster.secrets;
    let mut known: Vec<Redacted> =
        [&settings.token, &settings.agent_token].into_iter().flatten().cloned().collect();
    if let Some(bytes) = identity::find_identity_file().and_then(|path| std::fs::read(path).ok()) {
        let text = Redacted::new(decode_lossy(&bytes));
        let lines = text.expose().lines().filter(|line| !line.starts_with('#'));
        known.extend(lines.map(Redacted::from));
    }
    if cx.global.simulate {
        return known;
    }
    match vault::open_vault(cx, cluster).and_then(|vault| vault.read()) {
        Ok(held) => {
            let all = held.merge_secrets();
            for value in all.values.into_values() {
                known.extend([Some(value.text), value.before].into_iter().flatten());
            }
            known.extend(all.user.into_values());
            known.extend(all.former_tokens.into_iter().map(|token| token.text));
        }
        Err(error) => {
            let head = cx.out.paint_err.yellow("warning:");
            cx.out.print_message(&format!(
                "{head} could not read the secrets, so only strings that look like secrets are removed: \
                 {error}"
            ));
        }
    }
    known
}
