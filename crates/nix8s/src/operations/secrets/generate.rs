//! Generates the missing secrets of a cluster.

use std::collections::BTreeSet;

use nix8s_core::model::Cluster;
use nix8s_core::model::ClusterName;
use nix8s_core::secret::Secret;
use nix8s_core::secret::list_wanted;
use nix8s_engine::state::snapshot;

use crate::context::Cx;
use crate::context::state_dir;
use crate::context::vault;
use crate::context::vault::Vault;
use crate::error::CliError;
use crate::error::ErrorKind;

/// The secrets to generate.
#[derive(PartialEq)]
pub enum Scope {
    /// All missing secrets.
    Missing,
    /// All missing secrets, even if running machines still use the lost values.
    Lost,
    /// The secrets that a plan names.
    Planned(BTreeSet<Secret>),
}

/// The changes to a secrets file.
pub struct GeneratedSecrets {
    /// The new secrets.
    pub made: BTreeSet<Secret>,
    /// The recipients of the file.
    pub recipients: Vec<String>,
    /// Whether the recipients or the provider have changed.
    pub is_encrypted_again: bool,
}

/// Generates secrets. Returns `None` if all secrets come from the environment.
pub fn generate_secrets(
    cx: &Cx<'_>,
    cluster: &Cluster,
    vault: &mut Vault,
    scope: &Scope,
) -> Result<Option<GeneratedSecrets>, CliError> {
    let mut asked = list_wanted(cluster);
    if let Scope::Planned(named) = scope {
        if let Some(other) = named.difference(&asked).next() {
            let message = format!("{} does not use the secret {other}", cluster.name);
            return Err(CliError::new(ErrorKind::Usage, message));
        }
        asked.clone_from(named);
    }
    if vault.is_read_only() {
        let all = vault.read()?.merge_secrets();
        let missing: Vec<String> = asked
            .iter()
            .filter(|secret| !all.values.contains_key(*secret))
            .map(|s| format!("${}", vault.format_variable_name(s)))
            .collect();
        return if missing.is_empty() {
            Ok(None)
        } else {
            Err(vault.explain_read_only().with_output(missing))
        };
    }
    // `apply` generates secrets too, but only for recipients that the user has chosen.
    if !matches!(scope, Scope::Planned(_))
        && let Some(identity) = vault.make_identity()?
    {
        let path = identity.path.display();
        cx.out
            .print_message(&format!("Your new age identity is in {path}: keep a copy of it somewhere safe."));
    }
    let lock = vault.lock()?;
    let held = vault.read()?;
    // With `Scope::Planned`, `apply` has already made this check.
    if held.form.is_none() && *scope == Scope::Missing && has_members(cx, &cluster.name)? {
        let message = format!("{} is missing, but machines of {} use its secrets", vault.shown, cluster.name);
        let hint = "Restore the file from Git or from a copy. Only if the file is permanently lost, generate new secrets with `--lost`.";
        return Err(CliError::new(ErrorKind::Secrets, message).hint(hint));
    }
    let missing: BTreeSet<Secret> =
        asked.into_iter().filter(|secret| !held.merge_secrets().values.contains_key(secret)).collect();
    let mut kept = held.kept.clone();
    for secret in &missing {
        kept.add_if_missing(secret.clone(), vault::generate_secret(secret)?, vault::read_clock());
    }
    let recipients = vault.choose_recipients(&held.kept.recipients)?;
    let again = held.form.is_some_and(|form| form != vault.provider() || recipients != held.kept.recipients);
    if !missing.is_empty() || again {
        vault.write(&kept, &lock)?;
    }
    drop(lock);
    Ok(Some(GeneratedSecrets { made: missing, recipients, is_encrypted_again: again }))
}

/// Whether machines have joined the cluster, according to its state directory.
fn has_members(cx: &Cx<'_>, cluster: &ClusterName) -> Result<bool, CliError> {
    let state = state_dir::open_to_read(cx, cluster)?;
    let history =
        snapshot::read_history(&*state).map_err(|error| state_dir::explain_io_error(&state, error))?.history;
    Ok(history.has_members_with_secrets())
}
