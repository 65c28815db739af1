//! Collects the systems, charts and images of a cluster into a bundle.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::path::Path;
use std::path::PathBuf;

use nix8s_core::model::Cluster;
use nix8s_core::model::ObjectSource;
use nix8s_core::model::StorePath;
use nix8s_core::tool::nix;
use nix8s_core::tool::nixos_anywhere;
use nix8s_core::tool::skopeo;
use nix8s_core::value::digest;

use super::MANIFEST;
use super::Manifest;
use super::VERSION;
use super::assign_mirrors;
use super::locate_image;
use super::run_program;
use crate::computer::user_file;
use crate::context::Cx;
use crate::context::state_dir;
use crate::context::systems;
use crate::context::systems::Purpose;
use crate::context::systems::explain_file_error;
use crate::context::systems::generated;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::operations::images;

/// Writes a bundle. An interrupted bundle is continued, and an earlier bundle in the directory is extended.
pub fn create_bundle(cx: &Cx<'_>, cluster: &Cluster, bundle: &Path) -> Result<Manifest, CliError> {
    if let Some(set) = cluster.objects.iter().find(|set| matches!(set.source, ObjectSource::Url { .. })) {
        let message = format!("{} is downloaded for every plan, which requires internet access", set.name);
        return Err(CliError::new(ErrorKind::Configuration, message)
            .hint("Save the manifest in the project, and refer to it with `file`."));
    }
    let flake =
        images::open_flake(cx, cluster, Purpose::Bundle(&*state_dir::open_to_read(cx, &cluster.name)?))?;
    prepare_directory(bundle)?;
    let charts = bundle.join("charts");
    let mirrors =
        assign_mirrors(cluster, &images::list_images(cx, cluster, &flake.reference, charts.clone())?)?;

    mark_as_incomplete(bundle)?;
    let architectures: BTreeSet<_> = cluster.machines.values().map(|machine| machine.architecture).collect();
    let architecture = architectures.first().copied().filter(|_| architectures.len() == 1);
    for image in mirrors.keys() {
        cx.out.print_message(&format!("Downloading {image}."));
        let hint = "Check the name of the image. For a private image, run `skopeo login REGISTRY` first.";
        run_program(
            &skopeo::download_image(image, architecture, &locate_image(bundle, image)),
            &format!("could not download {image}"),
            hint,
        )?;
    }

    let store_paths = build_systems(cx, cluster, &flake.reference)?;
    cx.out.print_message(&format!("Copying {} store paths.", store_paths.len()));
    let export = nix::export_paths(&store_paths, &bundle.join("nix").display().to_string());
    run_program(
        &export,
        "could not copy the systems into the bundle",
        "Check that the disk has enough free space.",
    )?;

    let manifest = Manifest {
        version: VERSION,
        cluster: cluster.name.clone(),
        kubernetes: cluster.version.to_string(),
        inputs: generated::read_lock(cx, cluster)?.as_deref().map(generated::describe_lock),
        systems: cluster.machines.values().filter(|machine| !machine.skip).count(),
        store_paths,
        charts: digest_charts(&charts)
            .map_err(|error| explain_file_error("could not read the charts of the bundle", error))?,
        images: mirrors.into_keys().collect(),
    };
    user_file::replace_file(
        &bundle.join(MANIFEST),
        &serde_json::to_vec_pretty(&manifest).expect("plain data"),
    )?;
    Ok(manifest)
}

/// Creates the bundle's directory, and refuses a directory that has other content. Hidden files are ignored, because they come
/// from file managers or from an interrupted run.
fn prepare_directory(bundle: &Path) -> Result<(), CliError> {
    let explain = |error| explain_file_error(format!("could not write to {}", bundle.display()), error);
    fs::create_dir_all(bundle).map_err(explain)?;
    let is_foreign = |entry: &fs::DirEntry| {
        !entry.file_name().as_encoded_bytes().starts_with(b".")
            && ![MANIFEST, "charts", "images", "nix", "lost+found"]
                .iter()
                .any(|name| entry.file_name() == *name)
    };
    if let Some(entry) = fs::read_dir(bundle).map_err(explain)?.flatten().find(is_foreign) {
        let message =
            format!("{} is not a bundle: it contains {}", bundle.display(), entry.file_name().display());
        return Err(CliError::new(ErrorKind::Exists, message).hint("Specify a new or empty directory."));
    }
    fs::create_dir_all(bundle.join("images")).map_err(explain)?;
    Ok(())
}

/// Removes the manifest of an earlier bundle. skopeo replaces images in place, so that bundle is incomplete from now on.
fn mark_as_incomplete(bundle: &Path) -> Result<(), CliError> {
    match fs::remove_file(bundle.join(MANIFEST)) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            Err(explain_file_error(format!("could not write to {}", bundle.display()), error))
        }
        _ => Ok(()),
    }
}

/// The SHA-256 of each chart's archive, by its path in the directory.
fn digest_charts(directory: &Path) -> io::Result<BTreeMap<PathBuf, String>> {
    let mut digests = BTreeMap::new();
    for chart in fs::read_dir(directory).into_iter().flatten() {
        let name = chart?.file_name();
        for archive in fs::read_dir(directory.join(&name)).into_iter().flatten() {
            let path = Path::new(&name).join(archive?.file_name());
            if path.extension().is_some_and(|it| it == "tgz") && !name.as_encoded_bytes().starts_with(b".") {
                digests.insert(path.clone(), digest::sha256(&fs::read(directory.join(&path))?));
            }
        }
    }
    Ok(digests)
}

/// Builds everything that an installation or an update builds. The result includes the tools of these builds, so that
/// small changes to the configuration can be built without the internet.
fn build_systems(cx: &Cx<'_>, cluster: &Cluster, flake: &str) -> Result<Vec<StorePath>, CliError> {
    let inputs = systems::run_nix(&nix::fetch_inputs(flake), "could not download the inputs of the systems")?;
    let mut paths: BTreeSet<StorePath> =
        nix::list_input_paths(&serde_json::from_str(&inputs).unwrap_or_default()).into_iter().collect();
    for machine in cluster.machines.values().filter(|machine| !machine.skip) {
        cx.out.print_message(&format!("Building the system of {}.", machine.name));
        let doing = format!("could not build the system of {}", machine.name);
        let is_partitioned = machine.install && machine.provisioner.uses_nixos_anywhere();
        let parts = nixos_anywhere::list_build_attributes(&cluster.anywhere)
            .into_iter()
            .filter(|part| is_partitioned || *part == "toplevel");
        let command = nix::build_parts(flake, &cluster.name, &machine.name, &cluster.version, parts);
        let derivations = nix::parse_built_derivations(&systems::run_nix(&command, &doing)?)
            .map_err(|error| CliError::new(ErrorKind::ProgramFailed, &doing).because(error))?;
        let needed = systems::run_nix(&nix::list_build_inputs(&derivations), &doing)?;
        // Nix writes the derivations again when it evaluates the flake.
        paths.extend(
            needed
                .lines()
                .filter(|path| Path::new(path).extension().is_none_or(|it| it != "drv"))
                .map(StorePath::new),
        );
    }
    Ok(paths.into_iter().collect())
}
