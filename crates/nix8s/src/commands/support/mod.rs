//! `nix8s support`: collects diagnostics of a cluster in one encrypted file.

mod bundle;
mod collect;

use std::path::Path;
use std::path::PathBuf;
use std::sync::Arc;

use clap_complete::engine::ArgValueCandidates;
use jiff::Timestamp;
use nix8s_core::model::Cluster;
use nix8s_core::redacted::Redacted;
use nix8s_core::secret::scrub::Scrubber;
use nix8s_core::syntax::text::decode_all;
use serde_json::json;

use crate::computer::identity;
use crate::computer::user_file;
use crate::context::Cx;
use crate::context::complete;
use crate::context::project;
use crate::context::vault;
use crate::context::vault::age;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::output::Format;
use crate::report::names::count;

const EXAMPLES: &str = "\
Examples:
  nix8s support prod                      for everyone who can read the secrets
  nix8s support prod --recipient age1…    for one other person
  age -d -i KEYS FILE | tar -tz           list its content
  age -d -i KEYS FILE | tar -xz           unpack it

It queries the machines and changes nothing. Known secrets, and strings that look like secrets, are removed; the file is also encrypted.";

/// Collect diagnostics of a cluster in one encrypted file, without secrets
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct SupportArgs {
    /// The cluster; may be left out when there is only one
    #[arg(add = ArgValueCandidates::new(complete::list_clusters))]
    cluster: Option<String>,
    /// The file, which must not exist yet [default: nix8s-support-CLUSTER-TIME.tar.gz.age, here]
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// Who can read it, as `age1…`; may be repeated [default: those who can read the secrets]
    #[arg(long, value_name = "RECIPIENT")]
    recipient: Vec<String>,
}

/// A file in a bundle.
pub struct Piece {
    /// Its path in the bundle.
    pub path: String,
    /// Its content, without secrets.
    pub text: String,
}

/// Creates a bundle.
pub fn run(cx: &Cx<'_>, args: &SupportArgs) -> Result<Exit, CliError> {
    let SupportArgs { cluster, out, recipient } = args;
    let cluster = project::select_cluster(&project::load_fleet(cx)?, cluster.as_deref())?;
    let at = Timestamp::now();
    let directory = format!("nix8s-support-{}-{}", cluster.name, at.strftime("%Y-%m-%dT%H-%M-%SZ"));
    let path = out.clone().unwrap_or_else(|| PathBuf::from(format!("{directory}.tar.gz.age")));
    if path.exists() {
        let message = format!("{} already exists and was not changed", path.display());
        return Err(
            CliError::new(ErrorKind::Exists, message).hint("Choose another file, or move that one away.")
        );
    }
    let recipients = recipients(cx, &cluster, recipient)?;
    let scrubber = Scrubber::new(&known(cx, &cluster));
    let mut pieces = collect::all(cx, &cluster)?;
    for piece in &mut pieces {
        piece.text = scrubber.scrub(&piece.text);
    }
    list(cx, &pieces, &recipients, &path);
    let packed = bundle::pack(&directory, &pieces, at)
        .map_err(|error| CliError::new(ErrorKind::File, "could not create the bundle").because(error))?;
    user_file::create_file(&path, &age::encrypt_bytes(&packed, &recipients)?)?;
    match cx.out.format {
        Format::Text => cx.out.data(&format!("{}\n", path.display())),
        Format::Json => {
            let files: Vec<_> =
                pieces.iter().map(|piece| json!({ "path": piece.path, "bytes": piece.text.len() })).collect();
            cx.out.json(&json!({
                "version": 1,
                "cluster": cluster.name,
                "path": path,
                "recipients": recipients,
                "files": files,
            }));
        }
    }
    Ok(Exit::Done)
}

/// Lists the content of the bundle before it is created, and who can read it.
fn list(cx: &Cx<'_>, pieces: &[Piece], recipients: &[String], path: &Path) {
    cx.out.say(&format!("In the bundle, without secrets ({}):", count(pieces.len(), "file")));
    for piece in pieces {
        cx.out.say(&format!("  {:>9}  {}", piece.text.len(), piece.path));
    }
    cx.out.say(&format!("Encrypted for {}.", recipients.join(", ")));
    cx.out.say(&format!("To list its content: age -d -i KEYS {} | tar -tz", path.display()));
}

/// The named recipients, or else those of the secrets; in a simulation, the user.
fn recipients(cx: &Cx<'_>, cluster: &Arc<Cluster>, named: &[String]) -> Result<Vec<String>, CliError> {
    let recipients = if !named.is_empty() {
        named.to_vec()
    } else if cx.global.simulate {
        identity::find_identity_file().as_deref().map(age::read_recipients).transpose()?.unwrap_or_default()
    } else {
        vault::open_vault(cx, cluster)?.list_readers()?
    };
    if recipients.is_empty() {
        let message = "the bundle has no recipient";
        let hint = "Add one with --recipient; `nix8s init` creates an age identity for you.";
        return Err(CliError::new(ErrorKind::Configuration, message).hint(hint));
    }
    Ok(recipients)
}

/// Every secret that is known here, to remove it from the bundle.
fn known(cx: &Cx<'_>, cluster: &Arc<Cluster>) -> Vec<Redacted> {
    let settings = &cluster.secrets;
    let mut known: Vec<Redacted> =
        [&settings.token, &settings.agent_token].into_iter().flatten().cloned().collect();
    if let Some(bytes) = identity::find_identity_file().and_then(|path| std::fs::read(path).ok()) {
        let text = Redacted::new(decode_all(&bytes));
        let lines = text.expose().lines().filter(|line| !line.starts_with('#'));
        known.extend(lines.map(Redacted::from));
    }
    if cx.global.simulate {
        return known;
    }
    match vault::open_vault(cx, cluster).and_then(|vault| vault.read()) {
        Ok(held) => {
            let all = held.all();
            for value in all.values.into_values() {
                known.extend([Some(value.text), value.before].into_iter().flatten());
            }
            known.extend(all.former_tokens.into_iter().map(|token| token.text));
        }
        Err(error) => {
            let head = cx.out.paint_err.yellow("warning:");
            cx.out.say(&format!(
                "{head} could not read the secrets, so only strings that look like secrets are removed: \
                 {error}"
            ));
        }
    }
    known
}
