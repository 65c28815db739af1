//! NixOS hosts that can run Cilium, with an image in place of the images that Cilium's chart names.

use std::path::PathBuf;
use std::process::Command;

use crate::base;
use crate::error::LabError;
use crate::lab::Lab;
use crate::nixos;
use crate::programs;
use crate::programs::Programs;

/// Cilium's chart, as the lab's operator sees it.
pub const CILIUM_CHART: &str = "/opt/kubernetes/programs/cilium/chart";

impl Lab {
    /// Like [`Lab::with_nixos_or_skip`], with the image `lab/cilium:1` on every host.
    ///
    /// # Panics
    /// If the lab could have been started and did not start.
    pub fn with_cilium_or_skip(names: &[&str]) -> Option<Self> {
        Self::or_skip(Self::start_nixos(build_root, names, build_programs))
    }
}

/// The agent compiles its BPF programs with clang when it starts.
fn build_root() -> Result<PathBuf, LabError> {
    let packages = format!("{} bpftool clang ipset", nixos::PACKAGES);
    base::build_extended_root(
        "cilium",
        &packages,
        &[nixos::PROGRAMS, include_str!("cilium/link.sh")].concat(),
    )
}

fn build_programs() -> Result<Programs, LabError> {
    const SCRIPT: &str = include_str!("cilium/image.sh");
    let Programs { mut directories, images } = programs::build_cluster_programs(&[programs::FIRST])?;
    directories.push(programs::build_go_part("cilium")?);
    let images = base::build_cached("cilium-images", &[SCRIPT, &images.to_string_lossy()], |target| {
        let mut command = Command::new("sh");
        command.args(["-c", SCRIPT, "image"]).args([target, &images]);
        base::run_build_command("write Cilium's image", command)
    })?;
    Ok(Programs { directories, images })
}
