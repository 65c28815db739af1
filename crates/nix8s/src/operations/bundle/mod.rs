//! A bundle: a directory with everything that a cluster downloads, for a network without access to the internet.
//!
//! `nix/` is a binary cache, `charts/` has the layout of nix8s's chart cache, and `images/` has a directory for each image.
//! `bundle.json` is written last, so a bundle with that file is complete.

mod create;
mod load;

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::path::Path;
use std::path::PathBuf;

pub use create::create_bundle;
pub use load::load_bundle;
use nix8s_core::model::Cluster;
use nix8s_core::model::ClusterName;
use nix8s_core::model::Registry;
use nix8s_core::model::StorePath;
use nix8s_core::tool::Command;
use nix8s_core::tool::last_lines;
use nix8s_core::value::digest;
use nix8s_core::value::images::ImageName;
use nix8s_engine::port::Exec;
use nix8s_engine::port::ExecError;
use serde::Deserialize;
use serde::Serialize;

use crate::computer::real_time;
use crate::error::CliError;
use crate::error::ErrorKind;

const MANIFEST: &str = "bundle.json";
const VERSION: u32 = 1;

/// The content of `bundle.json`.
#[derive(Debug, Serialize, Deserialize)]
pub struct Manifest {
    version: u32,
    pub cluster: ClusterName,
    /// The configured Kubernetes version.
    pub kubernetes: String,
    /// The revisions in `nix8s.lock`, if the project has that file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    inputs: Option<String>,
    /// The number of machines whose systems the bundle has.
    pub systems: usize,
    /// The systems, the inputs of their flake, and the tools that build the systems.
    store_paths: Vec<StorePath>,
    /// The SHA-256 of each archive, by its path in `charts/`.
    pub charts: BTreeMap<PathBuf, String>,
    pub images: BTreeSet<ImageName>,
}

fn locate_image(bundle: &Path, image: &ImageName) -> String {
    bundle.join("images").join(digest::short_sha256(image.to_string().as_bytes())).display().to_string()
}

/// Finds the mirror of each image, with its settings. An image whose registry is configured without a mirror is left out,
/// because the machines reach that registry.
fn assign_mirrors<'c>(
    cluster: &'c Cluster,
    images: &BTreeSet<ImageName>,
) -> Result<BTreeMap<ImageName, (&'c str, &'c Registry)>, CliError> {
    let (mut mirrors, mut names) = (BTreeMap::new(), BTreeMap::new());
    for image in images {
        let Some(registry) = cluster.images.find_registry(image.registry()) else {
            let message = format!(
                "{} has no mirror for {}, so the machines could not pull {image}",
                cluster.name,
                image.registry()
            );
            let hint = "Configure a registry in the cluster's network: `registries: { \"*\": { mirror: https://REGISTRY } }`.";
            return Err(CliError::new(ErrorKind::Configuration, message).hint(hint));
        };
        let Some(mirror) = registry.mirror.as_deref() else { continue };
        if let Some(other) = names
            .insert(image.to_name_in_mirror(mirror), image)
            .filter(|other| other.registry() != image.registry())
        {
            let hint = format!(
                "Use a separate project in the mirror for {}, such as {mirror}/PROJECT.",
                image.registry()
            );
            return Err(CliError::new(
                ErrorKind::Configuration,
                format!("{image} and {other} would have the same name in the mirror"),
            )
            .hint(hint));
        }
        mirrors.insert(image.clone(), (mirror, registry));
    }
    Ok(mirrors)
}

/// Runs Nix or skopeo, and returns the program's output. `hint` follows the program's own message.
fn run_program(command: &Command, doing: &str, hint: &str) -> Result<String, CliError> {
    match real_time::block_on(real_time::open_local_exec().run(command))? {
        Ok(output) if output.status == 0 => Ok(output.stdout),
        Ok(output) => Err(CliError::new(ErrorKind::ProgramFailed, doing)
            .with_output(vec![last_lines(&output.stderr)])
            .hint(hint)),
        Err(error @ ExecError::Missing { .. }) => Err(CliError::new(ErrorKind::NoProgram, doing)
            .because(error)
            .hint(format!("Install {} on this computer.", command.argv[0]))),
        Err(error) => Err(CliError::new(ErrorKind::ProgramFailed, doing).because(error)),
    }
}
