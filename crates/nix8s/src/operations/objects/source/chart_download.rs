//! Downloads each version of a chart once.

use std::fs;
use std::path::Path;
use std::path::PathBuf;

use nix8s_core::model::Chart;
use nix8s_core::tool::Command;
use nix8s_core::tool::helm;
use nix8s_core::tool::helm::Remote;
use nix8s_core::value::digest;
use nix8s_core::value::redacted::reference;

use super::RenderContext;
use super::SetError;
use super::build_download;
use super::run_download;

/// Returns the path of a chart's archive, and downloads the archive unless it is cached. The content of a version never changes.
pub fn fetch_chart(chart: &Chart, remote: &Remote<'_>, places: &RenderContext) -> Result<PathBuf, SetError> {
    let Some(version) = &chart.version else {
        return Err("the chart has no pinned version, so it could change at any time: set `version`"
            .to_owned()
            .into());
    };
    let key = digest::short_sha256(helm::pull_chart(remote, version, "").argv.join("\n").as_bytes());
    let directory = places.charts.join(format!("{}-{version}-{key}", chart.release));
    if let Some(archive) = find_archive(&directory) {
        return Ok(archive);
    }
    let failed = |why| SetError::from(format!("could not write {}: {why}", directory.display()));
    // The archive only appears under its final name when it is complete.
    let create_directory = || {
        fs::create_dir_all(&places.charts).and_then(|()| tempfile::tempdir_in(&places.charts)).map_err(failed)
    };
    let (new, index) = (create_directory()?, create_directory()?);
    for command in build_commands(
        remote,
        version,
        places,
        &new.path().to_string_lossy(),
        &index.path().to_string_lossy(),
    )? {
        run_download(&command)?;
    }
    // Another process may have downloaded the chart meanwhile.
    let moved = fs::rename(new.path(), &directory);
    find_archive(&directory).ok_or_else(|| {
        moved.map_or_else(failed, |()| "helm pull did not download an archive".to_owned().into())
    })
}

/// Builds the commands that download a chart. Credentials are never passed as arguments, which every user of this computer can
/// read.
fn build_commands(
    remote: &Remote<'_>,
    version: &str,
    places: &RenderContext,
    into: &str,
    index: &str,
) -> Result<Vec<Command>, SetError> {
    let written = match remote {
        Remote::Repository { url, .. } => *url,
        Remote::Address(address) => address,
    };
    if !reference::has_reference(written) && helm::split_login(written).1.is_none() {
        return Ok(vec![helm::pull_chart(remote, version, into)]);
    }
    let url = places.secrets.resolve_with(written, reference::resolve_url)?;
    Ok(match remote {
        Remote::Repository { name, .. } => {
            helm::pull_from_private_repository(&url, name, version, into, index).into()
        }
        Remote::Address(_) if written.starts_with("oci://") => {
            vec![helm::pull_from_private_registry(&url, version, into)]
        }
        Remote::Address(_) => vec![build_download(url.expose(), &["--output", &format!("{into}/chart.tgz")])],
    })
}

fn find_archive(directory: &Path) -> Option<PathBuf> {
    let mut files = fs::read_dir(directory).ok()?.filter_map(|entry| Some(entry.ok()?.path()));
    files.find(|file| file.extension().is_some_and(|extension| extension == "tgz"))
}
