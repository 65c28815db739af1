//! Finds the obstacles that would make the next backup fail, without making a backup.

use std::sync::Arc;

use nix8s_core::doctor::Check;
use nix8s_core::doctor::Finding;
use nix8s_core::model::Cluster;

use super::create::UNREADABLE_FOR_SOME;
use super::place;
use crate::context::Cx;
use crate::context::vault;
use crate::context::vault::age_keys;
use crate::context::vault::recipients;
use crate::error::CliError;

/// Checks the recipients and every destination, if `backup` is configured.
pub fn examine_backups(cx: &Cx<'_>, cluster: &Arc<Cluster>) -> Vec<Finding> {
    if cx.global.simulate || !cluster.backup.is_on {
        return Vec::new();
    }
    let mut results = vec![examine_recipients(cx, cluster)];
    match place::list_places(cx, cluster) {
        Ok(places) => results.extend(places.iter().map(|(name, place)| {
            place
                .ensure_usable()
                .map(|()| Finding::ok(Check::Backup, format!("the backup destination {name} is readable")))
        })),
        Err(error) => results.push(Err(error)),
    }
    let describe = |error: CliError| {
        let advice = if error.hints.is_empty() {
            "Repair the destination, or change `backup.to`.".to_owned()
        } else {
            error.hints.join(" ")
        };
        Finding::problem(Check::Backup, format!("backups would fail: {error}"), advice)
    };
    results.into_iter().map(|result| result.unwrap_or_else(describe)).collect()
}

fn examine_recipients(cx: &Cx<'_>, cluster: &Arc<Cluster>) -> Result<Finding, CliError> {
    let vault = vault::open_vault(cx, cluster)?;
    age_keys::create_encryptor(&vault.list_readers()?)?;
    Ok(if recipients::has_keys_without_age(&vault) {
        Finding::warning(
            Check::Backup,
            UNREADABLE_FOR_SOME,
            "Add an age key for everyone who must be able to restore a backup.",
        )
    } else {
        Finding::ok(Check::Backup, "backups can be encrypted for all recipients")
    })
}
