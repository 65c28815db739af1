//! Resolves the arguments of a procedure, and decrypts its backup and its secrets.

use std::collections::BTreeSet;
use std::sync::Arc;

use nix8s_core::model::Cluster;
use nix8s_core::model::Machine;
use nix8s_core::model::MachineName;
use nix8s_core::secret::Secret;
use nix8s_core::state::history::History;
use nix8s_engine::procedure::Restart;
use nix8s_engine::supplies::Supplies;

use crate::backups;
use crate::context::Cx;
use crate::context::environment;
use crate::context::suggest;
use crate::context::vault;
use crate::context::vault::supply::decrypt_secrets;
use crate::error::CliError;
use crate::error::ErrorKind;

/// Resolves the control planes that `--lost` and `--on` name. The command that finishes a procedure may name a lost machine that has
/// left the configuration since; the roster decides about such a machine.
pub fn resolve_restart(
    cluster: &Cluster,
    history: &History,
    lost: &[String],
    on: Option<&str>,
) -> Result<Restart, CliError> {
    let has_left = |named: &str| {
        history.machines.keys().any(|name| name.as_str() == named && !cluster.machines.contains_key(name))
    };
    let lost: BTreeSet<_> = lost
        .iter()
        .filter(|name| !has_left(name))
        .map(|name| find_control_plane(cluster, name))
        .collect::<Result<_, _>>()?;
    match on.map(|name| find_control_plane(cluster, name)).transpose()? {
        Some(on) if lost.contains(&on) => {
            Err(CliError::new(ErrorKind::Usage, format!("{on} is listed in both --on and --lost")))
        }
        on => Ok(Restart { lost, on }),
    }
}

/// The control plane that the user has named, by its machine name or its member name.
pub fn find_control_plane(cluster: &Cluster, named: &str) -> Result<MachineName, CliError> {
    let is_named = |machine: &&Machine| machine.name.as_str() == named || machine.member.as_str() == named;
    cluster.managed_control_planes().find(is_named).map(|machine| machine.name.clone()).ok_or_else(|| {
        let names = cluster.managed_control_planes().map(|machine| machine.name.to_string()).collect();
        suggest::explain_unknown_name("control plane", named, names)
    })
}

/// Decrypts the backup that `from` names, and the secrets if the backup has a token. Must be called outside of a runtime.
pub fn open_restore_supplies(cx: &Cx<'_>, cluster: &Arc<Cluster>, from: &str) -> Result<Supplies, CliError> {
    let backup = backups::open_backup(cx, cluster, from, None)?.decrypt_archive(cx)?;
    let needs_secrets = backup.token.is_some() && !cx.global.simulate;
    let secrets = needs_secrets.then(|| decrypt_secrets(vault::open_vault(cx, cluster)?)).transpose()?;
    Ok(Supplies { backup: Some(Arc::new(backup)), secrets })
}

/// Decrypts the secrets, and lists the secrets that have a new value.
pub fn open_delivery_supplies(
    cx: &Cx<'_>,
    cluster: &Arc<Cluster>,
) -> Result<(BTreeSet<Secret>, Supplies), CliError> {
    if cx.global.simulate {
        let secrets = nix8s_sim::supplies::read_secrets(&environment::read_simulated_world(cx, cluster)?);
        return Ok((secrets.list_undelivered(), Supplies::default()));
    }
    let secrets = decrypt_secrets(vault::open_vault(cx, cluster)?)?;
    Ok((secrets.values.list_undelivered(), Supplies { backup: None, secrets: Some(secrets) }))
}

/// Fails if the secrets come from the environment, because a delivery has to change them.
pub fn ensure_secrets_are_writable(cx: &Cx<'_>, cluster: &Arc<Cluster>) -> Result<(), CliError> {
    let vault = (!cx.global.simulate).then(|| vault::open_vault(cx, cluster)).transpose()?;
    vault.filter(|vault| vault.is_read_only()).map_or(Ok(()), |vault| Err(vault.explain_read_only()))
}
