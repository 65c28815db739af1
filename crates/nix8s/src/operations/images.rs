//! Lists the container images that a cluster needs: those of its Kubernetes distribution, charts and manifests.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use nix8s_core::model::Cluster;
use nix8s_core::tool::Command;
use nix8s_core::tool::nix;
use nix8s_core::value::images::ImageName;
use nix8s_core::value::images::collect_images;

use crate::context::Cx;
use crate::context::read_once::Flake;
use crate::context::snapshot::ObjectFiles;
use crate::context::systems;
use crate::context::systems::Purpose;
use crate::context::vault::references::Resolver;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::operations::objects::source;
use crate::operations::objects::source::RenderContext;
use crate::operations::objects::source::SetError;
use crate::operations::objects::source::SetErrorCause;

/// Prepares the flake from which `apply` would build the systems.
pub fn open_flake(cx: &Cx<'_>, cluster: &Cluster, purpose: Purpose<'_>) -> Result<Arc<Flake>, CliError> {
    if cluster.has_own_kubernetes() {
        let message = format!(
            "nix8s cannot list the images that {} needs, because your own flake configures Kubernetes",
            cluster.name
        );
        return Err(CliError::new(ErrorKind::Usage, message)
            .hint("`nix8s objects` prints the charts and manifests, with their images."));
    }
    systems::open_flake(cx, cluster, purpose)
}

/// Lists the images. Charts are downloaded into the directory `charts`.
pub fn list_images(
    cx: &Cx<'_>,
    cluster: &Cluster,
    flake: &str,
    charts: PathBuf,
) -> Result<BTreeSet<ImageName>, CliError> {
    let mut images: BTreeSet<ImageName> =
        cluster.images.extra_images.iter().filter_map(|name| name.parse().ok()).collect();
    let places =
        RenderContext { project: ObjectFiles::locate(cx)?, charts, secrets: Resolver::new(cx, cluster) };
    for set in &cluster.objects {
        let objects = source::render_set(set, cluster, &places)
            .map_err(|error| explain_set_error(&set.name, &error))?;
        objects.iter().for_each(|made| collect_images(&made.object, &mut images));
    }
    cluster
        .platform
        .iter()
        .flat_map(|platform| &platform.objects)
        .for_each(|object| collect_images(object, &mut images));
    images.extend(list_images_of_distribution(cluster, flake)?);
    Ok(images)
}

/// Lists the distribution's images from the system of one control plane, which runs every such image that a worker runs.
fn list_images_of_distribution(cluster: &Cluster, flake: &str) -> Result<Vec<ImageName>, CliError> {
    let Some(machine) = cluster.control_planes().next() else { return Ok(Vec::new()) };
    let doing = format!("could not list the images of {}", cluster.distribution);
    let build = nix::build_part(flake, &cluster.name, &machine.name, &cluster.version, "nix8sImages");
    let program = systems::run_nix(&build, &doing)?;
    let output = source::run_for_stdout(&Command::local([program.trim()], Duration::from_secs(120))).map_err(|error| {
        let hint = "This computer must be able to run binaries for the control planes' architecture. With k3s, access to \
            github.com is also required.";
        CliError::new(ErrorKind::ProgramFailed, &doing).with_output(vec![error.message]).hint(hint)
    })?;
    let parse = |name: &str| {
        name.parse::<ImageName>()
            .map_err(|error| CliError::new(ErrorKind::ProgramFailed, &doing).because(error))
    };
    output.split_whitespace().map(parse).collect()
}

fn explain_set_error(set: &str, error: &SetError) -> CliError {
    let kind = match error.cause {
        SetErrorCause::Invalid => ErrorKind::Configuration,
        SetErrorCause::Download => ErrorKind::ProgramFailed,
        SetErrorCause::NoProgram => ErrorKind::NoProgram,
        SetErrorCause::Encrypted => ErrorKind::Secrets,
    };
    CliError::new(kind, format!("could not render {set}: {}", error.message))
}
