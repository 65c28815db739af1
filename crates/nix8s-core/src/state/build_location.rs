//! Where the system of a machine is built: on this computer, or on the machine itself.

use crate::model::BuildOn;
use crate::model::Machine;
use crate::state::observed::BuildPlatforms;
use crate::state::observed::Known;

/// Whether the machine builds its system itself. If Nix did not report its platforms, `auto` builds on this computer, because a
/// failed local build puts no load on a machine and erases none.
pub fn is_built_on_machine(setting: BuildOn, machine: &Machine, platforms: &Known<BuildPlatforms>) -> bool {
    match setting {
        BuildOn::Local => false,
        BuildOn::Remote => true,
        BuildOn::Auto => {
            platforms.as_option().is_some_and(|here| !here.contains(machine.architecture.nix_system()))
        }
    }
}
