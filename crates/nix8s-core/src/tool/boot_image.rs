//! Builds the image that machines boot over the network, with nix.

use std::time::Duration;

use super::Command;
use super::nix::ENABLE_FLAKES;

/// Builds the boot image of a configuration (`nix/provisioners/netboot.nix`), with a link to the result.
pub fn build(flake: &str, configuration: &str, link: &str) -> Command {
    let attribute = format!("{flake}#nixosConfigurations.{configuration}.config.system.build.nix8sBoot");
    let build = ["--out-link", link, "--print-out-paths", &attribute];
    Command::local(
        ["nix", "build"].into_iter().chain(ENABLE_FLAKES).chain(build),
        Duration::from_secs(4 * 3600),
    )
}
