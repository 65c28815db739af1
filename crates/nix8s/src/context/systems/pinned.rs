//! Fixes the content of a user's flake for a run: a directory is copied to the Nix store, and a remote flake is locked to its revision.

use std::collections::BTreeMap;
use std::path::Path;

use nix8s_core::config::project_flake;
use nix8s_core::model::Cluster;
use nix8s_core::model::evaluation::sources::SOURCES_FILE;
use nix8s_core::model::evaluation::sources::Sources;
use nix8s_core::model::evaluation::sources::digest_files;
use nix8s_core::tool::Command;
use nix8s_core::tool::Output;
use nix8s_core::tool::nix;
use nix8s_core::value::digest;
use nix8s_engine::port::Exec;
use nix8s_engine::port::ExecError;

use super::Purpose;
use super::generated;
use crate::computer::real_time;
use crate::context::Cx;
use crate::context::file_tree::Entry;
use crate::context::flake_files::list_shipped_files;
use crate::context::read_once::Flake;
use crate::context::snapshot;
use crate::context::sources;
use crate::error::CliError;

/// Pins a flake. If Nix cannot read the flake, the result has Nix's answer: a run can repair a cluster without knowing its systems.
pub(super) fn pin_flake(cx: &Cx<'_>, source: &str) -> Flake {
    let pinned = if source.starts_with('/') { pin_directory(cx, source) } else { pin_remote(cx, source) };
    pinned.unwrap_or_else(|answer| Flake { failure: Some(answer), ..Flake::new(source.to_owned()) })
}

/// Generates a flake around the project's flake, whose files stay unchanged except for an incomplete lock file.
pub(super) fn wrap_own_flake(
    cx: &Cx<'_>,
    cluster: &Cluster,
    purpose: Purpose<'_>,
) -> Result<Flake, CliError> {
    super::require_project_directory(cx)?;
    let source = sources::find_deployed_directory(cx)?.display().to_string();
    let (source, metadata) = complete_lock(cx, &source).map_err(|answer| {
        super::explain_nix_failure("could not lock the inputs of the project's flake", &answer)
    })?;
    let own = sources::derived::pin_flake(Path::new(&source))?;
    keep_source(cx, &own);
    let wrapper = project_flake::wrap_own_flake(&own, cluster).into_bytes();
    let sources = Sources {
        nix8s: digest_files(list_shipped_files().map(|(path, bytes)| (path.to_string_lossy(), bytes))),
        all: digest_files([("flake.nix", wrapper.as_slice())]),
        machines: BTreeMap::new(),
    };
    let mut files = generated::list_own_files();
    files.insert(
        SOURCES_FILE.into(),
        Entry::Plain(serde_json::to_vec(&sources).expect("digests are plain data")),
    );
    files.insert("flake.nix".into(), Entry::Plain(wrapper));
    Ok(Flake { origin: identify_source(&metadata.stdout), ..generated::store_flake(&files, purpose)? })
}

fn pin_remote(cx: &Cx<'_>, source: &str) -> Result<Flake, Output> {
    let mut command = nix::print_flake_metadata(source);
    // Nix would otherwise use what it has downloaded within the last hour.
    command.argv.push("--refresh".to_owned());
    let metadata = ask_nix(&command)?.stdout;
    let Some((reference, revision)) = nix::parse_locked_reference(&metadata) else {
        return pin_directory(cx, source);
    };
    cx.out.print_message(&format!("The systems come from {source} at revision {revision:.12}."));
    Ok(Flake { origin: identify_source(&metadata), ..Flake::new(reference) })
}

fn pin_directory(cx: &Cx<'_>, source: &str) -> Result<Flake, Output> {
    let (source, metadata) = complete_lock(cx, source)?;
    let origin = identify_source(&metadata.stdout);
    // Nix would try to complete the lock file of the copy, inside its store.
    let copy = match nix::has_incomplete_lock(&metadata) {
        true => None,
        false => nix::parse_pinned_flake(
            &ask_nix(&nix::prefetch_flake(&source, &metadata.stdout))?.stdout,
            &metadata.stdout,
        ),
    };
    let Some(copy) = copy else {
        let warning = cx.out.paint_err.yellow("warning:");
        cx.out.print_message(&format!(
            "{warning} Nix cannot lock {source}, so an edit may reach this run. Add flake.lock to Git."
        ));
        return Ok(Flake { origin, ..Flake::new(source) });
    };
    keep_source(cx, &copy);
    Ok(Flake { origin, ..Flake::new(copy.reference) })
}

/// Lets Nix complete a flake's lock file, and returns the flake with its metadata. The lock of a commit is completed in the clone,
/// where it lasts.
fn complete_lock(cx: &Cx<'_>, source: &str) -> Result<(String, Output), Output> {
    let metadata = ask_nix(&nix::print_flake_metadata(source))?;
    if !nix::has_incomplete_lock(&metadata) {
        return Ok((source.to_owned(), metadata));
    }
    let [deployed, project] = [sources::find_deployed_directory, sources::find_project_directory]
        .map(|find| find(cx).unwrap_or_default());
    let source = source.replacen(&*deployed.to_string_lossy(), &project.to_string_lossy(), 1);
    ask_nix(&nix::lock_inputs(&source))?;
    ask_nix(&nix::print_flake_metadata(&source)).map(|metadata| (source, metadata))
}

/// Protects the copy for as long as the project is in use. Only a run that outlasts a garbage collection needs that, so errors are ignored.
fn keep_source(cx: &Cx<'_>, copy: &nix::PinnedFlake) {
    if let Ok(directory) = snapshot::open_private_directory(cx) {
        let link = directory.join(digest::short_sha256(copy.source.as_bytes()));
        let _ = ask_nix(&nix::keep_source(copy, &link.display().to_string()));
    }
}

/// Identifies the files and the revision of a flake by its metadata.
pub(super) fn identify_source(metadata: &str) -> Option<String> {
    let metadata: serde_json::Value = serde_json::from_str(metadata).ok()?;
    let locked = &metadata["locked"];
    Some(format!("{} {}", locked.get("narHash").unwrap_or(&metadata["fingerprint"]), locked["rev"]))
}

pub(super) fn ask_nix(command: &Command) -> Result<Output, Output> {
    let fail = |stderr: String| Output { status: 1, stdout: String::new(), stderr };
    let run = async {
        tokio::time::timeout(command.timeout, real_time::open_local_exec().run(command))
            .await
            .unwrap_or(Err(ExecError::TimedOut))
    };
    let output = real_time::block_on(run)
        .map_err(|error| fail(error.to_string()))?
        .map_err(|error| fail(error.to_string()))?;
    if output.status == 0 { Ok(output) } else { Err(output) }
}
