//! Asks Nix on this computer for which platforms it can build.

use nix8s_core::state::observed::BuildPlatforms;
use nix8s_core::state::observed::Known;
use nix8s_core::tool::Command;
use nix8s_core::tool::nix;
use nix8s_core::tool::nix::BuildSettings;

use crate::world::World;

/// Returns the platforms that Nix can build for. A broken Nix causes no warning here, because the evaluation reports the error.
pub async fn inspect_build_platforms(world: &World) -> Known<BuildPlatforms> {
    for command in nix::show_settings() {
        let Some(stdout) = read_stdout(world, &command).await else { continue };
        let Ok(settings) = BuildSettings::parse(&stdout) else { break };
        let mut builder_files = Vec::new();
        for command in settings.read_builder_files() {
            // Nix ignores a file that does not exist, too.
            builder_files.extend(read_stdout(world, &command).await);
        }
        return Known::Known(settings.into_platforms(&builder_files));
    }
    Known::Unknown
}

async fn read_stdout(world: &World, command: &Command) -> Option<String> {
    world.exec(command).await.ok().filter(|output| output.status == 0).map(|output| output.stdout)
}
