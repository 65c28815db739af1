//! Updates nixpkgs and disko in the lock file of a YAML project.

use nix8s_core::tool::nix;

use crate::computer::nix_failure;
use crate::context::Cx;
use crate::context::project;
use crate::context::systems;
use crate::context::systems::generated;
use crate::error::CliError;
use crate::error::ErrorKind;

/// Updates nix8s.lock. Returns its previous content, if it existed, and its new content.
pub fn update_lock(cx: &Cx<'_>) -> Result<(Option<String>, String), CliError> {
    if let Some(directory) = systems::find_user_flake(cx)? {
        let message = format!("the systems are in your own flake, {}", directory.display());
        return Err(CliError::new(ErrorKind::Usage, message)
            .hint("To update the flake's inputs, run `nix flake update`."));
    }
    let fleet = project::load_fleet(cx)?;
    let Some(cluster) = fleet.clusters.values().find(|cluster| cluster.systems_from.is_none()) else {
        return Err(CliError::new(
            ErrorKind::Configuration,
            "nix8s does not generate the systems of any configured cluster",
        ));
    };
    nix_failure::ensure_version(nix::OLDEST_SUPPORTED)?;
    let before = generated::read_lock(cx, cluster)?;
    let after = generated::resolve_lock(cx, cluster, nix::update_inputs, "could not look up newer inputs")?;
    generated::save_lock(cx, &after)?;
    Ok((before, after))
}
