//! Wraps a flake that knows nothing of nix8s. The flake's own `flake.nix` is renamed, and a wrapper provides the same outputs plus
//! the outputs that nix8s reads.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use nix8s_core::config::project_flake;
use nix8s_core::config::project_flake::SHIPPED_DIRECTORY;
use nix8s_core::config::project_flake::USER_FLAKE_FILE;
use nix8s_core::config::project_flake::WrappedSystem;
use nix8s_core::operator::NixosConfiguration;
use nix8s_core::operator::standalone;
use nix8s_core::tool::nix;

use crate::context::flake_files;
use crate::context::systems;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::git::Repository;

const FLAKE: &str = "flake.nix";

/// Adds the wrapper flake and the files that it needs to `files`.
pub fn wrap_flake(
    from: &Repository,
    place: &Path,
    configuration: &NixosConfiguration,
    output: &str,
    files: &mut BTreeMap<String, Vec<u8>>,
) -> Result<(), CliError> {
    // An additional file may replace the repository's flake.nix. The file on disk may be the wrapper that
    // was written last time, so the committed file is read instead.
    let own = match files.remove(FLAKE) {
        Some(bytes) => String::from_utf8_lossy(&bytes).into_owned(),
        None => from.read_committed_file(place, FLAKE)?,
    };
    let stdout = systems::run_nix(&nix::evaluate_inputs(&own), "could not read the inputs of the flake")?;
    let inputs = serde_json::from_str(&stdout).map_err(|error| {
        CliError::new(ErrorKind::Configuration, "the inputs of the flake are not plain values").because(error)
    })?;
    let wanted = WrappedSystem {
        output,
        cluster: &configuration.metadata.name,
        machine: &configuration.spec.machine_ref.name,
        version: standalone::PLACEHOLDER_VERSION,
        provisioner: standalone::choose_provisioner(configuration),
    };
    files.insert(FLAKE.to_owned(), project_flake::render_wrapper_flake(&inputs, wanted).into_bytes());
    files.insert(USER_FLAKE_FILE.to_owned(), own.into_bytes());
    for (path, bytes) in flake_files::list_shipped_files() {
        files.insert(format!("{SHIPPED_DIRECTORY}/{}", path.display()), bytes.to_vec());
    }
    Ok(())
}

/// Locks the flake inputs that the repository has not locked, and refuses inputs that are local paths on the operator's file
/// system.
pub fn lock_inputs(from: &Repository, place: &Path) -> Result<(), CliError> {
    if !place.join(FLAKE).exists() {
        return Ok(());
    }
    systems::run_nix(
        &nix::lock_inputs(&place.display().to_string()),
        "could not look up the inputs of the flake",
    )?;
    // A flake without inputs has no lock file.
    let lock = fs::read_to_string(place.join("flake.lock")).unwrap_or_default();
    let local = project_flake::list_local_inputs(&lock);
    if local.is_empty() {
        return Ok(());
    }
    let message = format!(
        "inputs of the flake in {} are local paths, which the operator does not have: {}",
        from.redact_url(),
        local.join(", ")
    );
    Err(CliError::new(ErrorKind::Configuration, message)
        .hint("Use URLs for these inputs, or add the inputs to the repository."))
}
