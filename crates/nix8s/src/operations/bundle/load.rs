//! Puts the content of a bundle where `apply` and the machines look for it: into this computer's Nix store and chart
//! cache, and into the cluster's mirrors.

use std::fs;
use std::path::Component;
use std::path::Path;
use std::path::PathBuf;

use nix8s_core::model::Cluster;
use nix8s_core::tool::nix;
use nix8s_core::tool::skopeo;
use nix8s_core::tool::skopeo::Destination;
use nix8s_core::value::digest;
use nix8s_core::value::redacted::reference::resolve_text;
use serde_json::json;

use super::MANIFEST;
use super::Manifest;
use super::VERSION;
use super::assign_mirrors;
use super::locate_image;
use super::run_program;
use crate::computer::user_file;
use crate::context::Cx;
use crate::context::state_dir;
use crate::context::systems::explain_file_error;
use crate::context::systems::generated;
use crate::context::vault::references::Resolver;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::operations::objects::locate_chart_cache;

/// Loads a bundle. Loading the same bundle again changes nothing.
pub fn load_bundle(cx: &Cx<'_>, cluster: &Cluster, bundle: &Path) -> Result<Manifest, CliError> {
    let manifest = read_manifest(cluster, bundle)?;
    let locked = generated::read_lock(cx, cluster)?.as_deref().map(generated::describe_lock);
    if let Some(warning) = compare_inputs(manifest.inputs.as_deref(), locked.as_deref()) {
        cx.out.print_warning(&warning);
    }
    let mirrors = assign_mirrors(cluster, &manifest.images)?;
    // This comes before the long uploads, because a multi-user Nix refuses the systems of a user that it does not trust.
    cx.out.print_message(&format!("Importing {} store paths.", manifest.store_paths.len()));
    let import = nix::import_paths(&manifest.store_paths, &bundle.join("nix").display().to_string());
    let hint = "If a file is damaged, copy the bundle again. If signatures are missing, add your user to `trusted-users` in nix.conf.";
    run_program(&import, "could not import the systems into the Nix store", hint)?;
    let roots = state_dir::find_state_base(cx.global)?.join("bundles.d").join(cluster.name.as_str());
    let own_roots = protect_store_paths(&manifest, &roots)?;

    let secrets = Resolver::new(cx, cluster);
    for (image, (url, registry)) in mirrors {
        let login = match &registry.login {
            Some((user, password)) => Some((user.as_str(), secrets.resolve_with(password, resolve_text)?)),
            None => None,
        };
        cx.out.print_message(&format!("Uploading {image}."));
        let upload = skopeo::upload_image(
            &image,
            &locate_image(bundle, &image),
            &Destination { url, login, ca: registry.ca.as_deref() },
        );
        let hint = "Check the mirror's URL, login and `ca` under `registries`. The user must be allowed to push images.";
        run_program(&upload, &format!("could not upload {image} to {url}"), hint)?;
    }

    let cache = locate_chart_cache(cx)?;
    for (chart, sha256) in &manifest.charts {
        copy_chart(&bundle.join("charts").join(chart), sha256, &cache.join(chart))?;
    }
    // Until here, the previous bundle was the only one that works.
    let explain = |error| explain_file_error(format!("could not write to {}", roots.display()), error);
    let mut previous =
        fs::read_dir(&roots).map_err(explain)?.flatten().filter(|entry| entry.path() != own_roots);
    previous.try_for_each(|entry| fs::remove_dir_all(entry.path())).map_err(explain)?;
    Ok(manifest)
}

/// Returns a warning if the project's systems need other inputs than the bundle has.
fn compare_inputs(bundled: Option<&str>, locked: Option<&str>) -> Option<String> {
    let (bundled, locked) = (bundled?, locked.unwrap_or("nothing"));
    (bundled != locked).then(|| {
        format!(
            "the bundle has {bundled}, but the project pins {locked}, so `apply` would need internet access. \
             Use the nix8s.lock from which the bundle was created, or create a new bundle."
        )
    })
}

/// Adds garbage collector roots for the bundle's store paths, which could not be downloaded again, and returns their directory.
fn protect_store_paths(manifest: &Manifest, roots: &Path) -> Result<PathBuf, CliError> {
    let explain = |error| explain_file_error(format!("could not write to {}", roots.display()), error);
    let own = roots.join(digest::short_sha256(json!(manifest.store_paths).to_string().as_bytes()));
    fs::create_dir_all(&own).map_err(explain)?;
    let add = nix::add_roots(&manifest.store_paths, &own.join("root").display().to_string());
    run_program(
        &add,
        "could not protect the systems from Nix's garbage collector",
        "Load the bundle again.",
    )?;
    Ok(own)
}

fn read_manifest(cluster: &Cluster, bundle: &Path) -> Result<Manifest, CliError> {
    let refuse = |why: String, hint: &str| {
        CliError::new(ErrorKind::File, format!("{} {why}", bundle.display())).hint(hint)
    };
    let again = "Create the bundle again with `nix8s bundle create`, and copy the whole directory.";
    let bytes = fs::read(bundle.join(MANIFEST)).map_err(|error| {
        refuse(format!("is not a complete bundle: {MANIFEST} cannot be read"), again).because(error)
    })?;
    let manifest: Manifest = serde_json::from_slice(&bytes)
        .map_err(|error| refuse(format!("has a damaged {MANIFEST}"), again).because(error))?;
    if manifest.version != VERSION {
        return Err(refuse(
            format!("has format {}, but this nix8s reads only format {VERSION}", manifest.version),
            "Use the same nix8s version on both computers.",
        ));
    }
    if manifest
        .charts
        .keys()
        .flat_map(|path| path.components())
        .any(|part| !matches!(part, Component::Normal(_)))
        || manifest.store_paths.iter().any(|path| !path.as_str().starts_with("/nix/store/"))
    {
        return Err(refuse(format!("has a damaged {MANIFEST}"), again));
    }
    if manifest.cluster != cluster.name || manifest.kubernetes != cluster.version.to_string() {
        let why = format!(
            "is for {} with Kubernetes {}, but the configuration has {} with {}",
            manifest.cluster, manifest.kubernetes, cluster.name, cluster.version
        );
        return Err(refuse(
            why,
            "Use the project from which the bundle was created, including its nix8s.lock.",
        ));
    }
    Ok(manifest)
}

fn copy_chart(from: &Path, sha256: &str, to: &Path) -> Result<(), CliError> {
    let archive = fs::read(from)
        .map_err(|error| explain_file_error(format!("could not read {}", from.display()), error))?;
    if digest::sha256(&archive) != sha256 {
        return Err(CliError::new(ErrorKind::File, format!("{} is damaged", from.display()))
            .hint("Copy the bundle again."));
    }
    let directory = to.parent().expect("a chart is in the cache");
    fs::create_dir_all(directory)
        .map_err(|error| explain_file_error(format!("could not create {}", directory.display()), error))?;
    user_file::replace_file(to, &archive)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bundle_of_another_lock_file_is_reported() {
        assert!(compare_inputs(Some("nixpkgs a"), Some("nixpkgs b")).is_some());
        assert_eq!(compare_inputs(Some("nixpkgs a"), Some("nixpkgs a")), None);
        assert_eq!(compare_inputs(None, Some("nixpkgs a")), None, "earlier bundles record no inputs");
    }
}
