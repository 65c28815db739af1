//! Checks the user's certificate authority before any machine is erased for a cluster that could not be created with it.

use std::fs;

use jiff::Timestamp;
use nix8s_core::model::Cluster;
use nix8s_core::state::history::History;
use nix8s_core::value::redacted::Redacted;
use nix8s_core::value::redacted::reference::has_reference;
use nix8s_node::certificate;

use super::Cx;
use super::systems;
use crate::error::CliError;
use crate::error::ErrorKind;

/// Refuses an unusable `pki`. An existing cluster no longer needs the files, and simulated machines use no keys.
pub fn ensure_authority_is_usable(cx: &Cx<'_>, cluster: &Cluster, history: &History) -> Result<(), CliError> {
    let is_needed = !cx.global.simulate && history.initialized.is_none() && !history.has_had_data;
    let Some([certificate, key]) = cluster.secrets.authority.as_ref().filter(|_| is_needed) else {
        return Ok(());
    };
    let project = systems::require_project_directory(cx)?;
    let refuse = |message| CliError::new(ErrorKind::Configuration, message);
    let read = |path: &String| {
        fs::read_to_string(project.join(path)).map_err(|error| {
            refuse(format!("could not read {path}, a file in `pki` of {}", cluster.name)).because(error)
        })
    };
    // The first control plane checks a key from the secrets file.
    let key = (!has_reference(key)).then(|| read(key).map(Redacted::from)).transpose()?;
    certificate::check_own_authority(&read(certificate)?, key.as_ref(), Timestamp::now())
        .map_err(|why| refuse(format!("{} cannot use your certificate authority", cluster.name)).because(why))
}
