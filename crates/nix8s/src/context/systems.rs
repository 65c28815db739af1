//! The flake with a cluster's systems: the user's own, or one that nix8s generates from YAML and its own Nix files.

pub mod generated;
mod module_files;
mod pinned;

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::path::Path;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::PoisonError;

use nix8s_core::config::project_flake::LOCK_FILE;
use nix8s_core::config::project_flake::SYSTEM_FLAKE_MARKERS;
use nix8s_core::model::Cluster;
use nix8s_core::model::Machine;
use nix8s_core::model::setting::file::FileKind;
use nix8s_core::state::history::History;
use nix8s_core::tool::Command;
use nix8s_core::tool::nix;
use nix8s_core::value::digest;
use nix8s_engine::observe::list_observed_machines;
use nix8s_engine::port::Exec;
use nix8s_engine::port::ExecError;
use nix8s_engine::real::programs::Programs;
use nix8s_engine::source;
use nix8s_engine::state::dir::StateDir;

use super::file_tree::digest_tree;
use super::read_once::Flake;
use super::state_dir;
use crate::computer::nix_failure;
use crate::computer::real_time;
use crate::computer::user_file;
use crate::context::Cx;
use crate::context::sources;
use crate::error::CliError;
use crate::error::ErrorKind;

/// The user's flake with the systems, if there is one.
pub fn find_user_flake(cx: &Cx<'_>) -> Result<Option<PathBuf>, CliError> {
    let find = || {
        let directory = sources::find_deployed_directory(cx)?;
        let Ok(text) = fs::read_to_string(directory.join("flake.nix")) else { return Ok(None) };
        let is_read =
            sources::list_files(cx).is_ok_and(|files| files.iter().any(|file| file.ends_with("flake.nix")));
        let gives = is_read || SYSTEM_FLAKE_MARKERS.iter().any(|word| text.contains(word));
        Ok(gives.then_some(directory))
    };
    cx.project.user_flake.get_or_read(find).cloned()
}

/// The directory with the sources of the systems, if they are generated from YAML. The modules of a user's flake may
/// come from anywhere.
pub fn find_source_directory(cx: &Cx<'_>) -> Option<PathBuf> {
    if find_user_flake(cx).ok()?.is_some() { None } else { require_project_directory(cx).ok() }
}

/// Whether nix8s generates the flake with a cluster's systems.
pub fn is_flake_generated(cx: &Cx<'_>, cluster: &Cluster) -> bool {
    cluster.flake.is_none()
        && cluster.systems_from.is_none()
        && find_user_flake(cx).is_ok_and(|flake| flake.is_none())
}

/// Why a command needs a flake.
#[derive(Clone, Copy)]
pub enum Purpose<'s> {
    /// To plan or to deploy the systems. Only with a locked state are the releases of new machines recorded, and is another release of
    /// nixpkgs pinned: a plan may be of a draft.
    Systems(&'s StateDir),
    /// To pack the systems into a bundle, which only works together with the lock file that it was made from.
    Bundle(&'s StateDir),
    /// To build an image, which needs nix8s-node: an installer without that program reports nothing.
    Image(&'s StateDir),
    /// To check the systems, as if all machines were new. Neither the project nor the state is changed.
    Check,
}

/// Gives the cluster's runs their flake, and warns about unusable files. A cluster without a machine to manage needs no flake.
pub fn prepare_systems(cx: &Cx<'_>, cluster: &Cluster, state: &StateDir) -> Result<(), CliError> {
    if cx.global.simulate {
        return Ok(());
    }
    let history = state_dir::read_history(state)?;
    if list_observed_machines(cluster, &history).is_empty() {
        return Ok(());
    }
    warn_about_files(cx, cluster, &history)?;
    for problem in list_unusable_files(cx)? {
        cx.out.print_warning(&format!("{problem}; run `nix8s validate` for details."));
    }
    let flake = open_flake(cx, cluster, Purpose::Systems(state))?;
    cx.project.flakes.lock().unwrap_or_else(PoisonError::into_inner).insert(cluster.name.clone(), flake);
    Ok(())
}

/// The flake that [`prepare_systems`] has given to the cluster.
pub fn find_prepared_flake(cx: &Cx<'_>, cluster: &Cluster) -> Option<Arc<Flake>> {
    cx.project.flakes.lock().unwrap_or_else(PoisonError::into_inner).get(&cluster.name).cloned()
}

/// Returns a flake whose content stays the same for as long as the result exists.
pub fn open_flake(cx: &Cx<'_>, cluster: &Cluster, purpose: Purpose<'_>) -> Result<Arc<Flake>, CliError> {
    if !matches!(purpose, Purpose::Check) {
        nix_failure::ensure_nix_can_evaluate()?;
    }
    let Some(source) = find_source_flake(cx, cluster)? else {
        return generated::generate_flake(cx, cluster, purpose).map(Arc::new);
    };
    if let Some(flake) = find_prepared_flake(cx, cluster) {
        return Ok(flake);
    }
    if source.starts_with('/') {
        ensure_keys_stay_private(cx, Path::new(&source))?;
    }
    Ok(Arc::new(match (cluster.systems_from, purpose) {
        (Some(_), _) => pinned::wrap_own_flake(cx, cluster, purpose)?,
        (None, Purpose::Check) => Flake::new(source),
        (None, Purpose::Systems(_) | Purpose::Bundle(_) | Purpose::Image(_)) => {
            pinned::pin_flake(cx, &source)
        }
    }))
}

/// The user's flake from which a cluster's systems come: an absolute directory, or a remote reference.
pub fn find_source_flake(cx: &Cx<'_>, cluster: &Cluster) -> Result<Option<String>, CliError> {
    let directory = match &cluster.flake {
        _ if cluster.systems_from.is_some() => Some(sources::find_deployed_directory(cx)?),
        Some(flake) if flake.starts_with(['.', '/']) => {
            Some(sources::find_deployed_directory(cx)?.join(flake))
        }
        Some(remote) => return Ok(Some(remote.clone())),
        None => find_user_flake(cx)?,
    };
    let resolve = |directory: PathBuf| match directory.canonicalize() {
        Ok(real) => Ok(real.display().to_string()),
        Err(error) => {
            Err(explain_file_error(format!("could not find the flake {}", directory.display()), error))
        }
    };
    directory.map(resolve).transpose()
}

/// A digest of everything that a cluster's run reads from the project. Parts that have not been read yet are read now.
pub fn digest_project(cx: &Cx<'_>, cluster: &Cluster) -> Result<String, CliError> {
    let found = sources::find_sources(cx)?;
    let mut parts = Vec::from_iter(found.texts.iter().map(|text| digest::sha256(&text.bytes)));
    parts.push(digest_tree(super::snapshot::read_snapshot(cx)?));
    if let Some(source) = find_source_flake(cx, cluster)? {
        let ask =
            || pinned::identify_source(&pinned::ask_nix(&nix::print_flake_metadata(&source)).ok()?.stdout);
        let origin = find_prepared_flake(cx, cluster).map_or_else(ask, |flake| flake.origin.clone());
        // A commit never changes, but Nix may have failed to read it.
        parts.extend(origin.map(|origin| {
            if cx.project.export.is_some() && source.starts_with('/') { source } else { origin }
        }));
    } else {
        parts.push(digest_tree(&*generated::read_modules(cx, cluster)?));
        parts.extend(match cx.project.lock.get() {
            Some(lock) => Some(lock.text.clone()),
            None => generated::read_lock(cx, cluster)?,
        });
    }
    Ok(digest::sha256(parts.concat().as_bytes()))
}

/// Describes the modules, manifests and charts that could not be used when this function was first called for the project.
pub fn list_unusable_files<'c>(cx: &'c Cx<'_>) -> Result<&'c BTreeSet<String>, CliError> {
    cx.project.unusable.get_or_read(|| {
        let directory = sources::find_deployed_directory(cx)?;
        // The modules of a user's flake may come from anywhere.
        let has_own_modules = find_source_directory(cx).is_some();
        let files = sources::load_configuration(cx)?.files.iter();
        let needed =
            files.filter(|(kind, _)| kind.is_deployed() && (has_own_modules || *kind != FileKind::Module));
        let describe = |(kind, name): &(FileKind, String)| {
            user_file::find_file_problem(&directory, *kind, name).map(|problem| format!("{name} {problem}"))
        };
        Ok(needed.filter_map(describe).collect())
    })
}

/// Names the unusable keys, certificates and passphrases that the cluster's machines need. Another computer may have them, so they stop
/// no plan.
fn warn_about_files(cx: &Cx<'_>, cluster: &Cluster, history: &History) -> Result<(), CliError> {
    let is_new = |machine: &&Arc<Machine>| {
        history.machines.get(&machine.name).is_none_or(|known| {
            known.provisioned.is_none()
                || known.find_requested_erasure().is_some()
                || known.is_being_replaced()
        })
    };
    let passphrases =
        BTreeSet::from_iter(cluster.machines.values().filter(is_new).flat_map(|machine| &machine.disk_key));
    let project = sources::find_project_directory(cx)?;
    for (kind, name) in &sources::load_configuration(cx)?.files {
        let is_needed = match kind {
            FileKind::Passphrase => passphrases.contains(name),
            // Your own CA has a check of its own, and is needed only once.
            _ if cluster.secrets.authority.iter().flatten().any(|file| file == name) => false,
            _ => matches!(kind, FileKind::Credential | FileKind::Certificate),
        };
        if let Some(problem) = user_file::find_file_problem(&project, *kind, name).filter(|_| is_needed) {
            cx.out.print_message(&format!(
                "{} {name} {problem}; run `nix8s validate` for details.",
                cx.out.paint_err.yellow("warning:")
            ));
        }
    }
    Ok(())
}

/// The files with private keys and passwords that the configuration names.
fn list_key_files(cx: &Cx<'_>) -> Result<Vec<PathBuf>, CliError> {
    let (project, files) = (sources::find_deployed_directory(cx)?, &sources::load_configuration(cx)?.files);
    Ok(files
        .iter()
        .filter(|(kind, _)| kind.is_secret())
        .filter_map(|(_, name)| user_file::resolve_in_project(&project, name).canonicalize().ok())
        .collect())
}

/// Refuses a flake with which Nix would copy private keys to its store.
fn ensure_keys_stay_private(cx: &Cx<'_>, flake: &Path) -> Result<(), CliError> {
    let mut exposed = source::exposed::find_exposed_keys(flake);
    exposed.extend(source::exposed::find_exposed_named_keys(
        flake,
        list_key_files(cx)?.iter().filter_map(|path| path.to_str()),
    ));
    source::ensure_no_exposed_keys(&exposed).map_err(sources::explain_source_error)
}

/// Finds the nix8s-node programs that are installed with this nix8s.
pub fn find_node_programs() -> Result<Programs, CliError> {
    Programs::find().map_err(|error| explain_file_error("could not read the nix8s-node binary", error))
}

/// The path of a YAML project's `nix8s.lock`, if the file exists.
pub fn find_lock_file(cx: &Cx<'_>) -> Option<PathBuf> {
    sources::find_project_directory(cx)
        .ok()
        .map(|directory| directory.join(LOCK_FILE))
        .filter(|lock| lock.is_file())
}

/// The absolute directory of the configuration. Fails for a configuration on stdin.
pub fn require_project_directory(cx: &Cx<'_>) -> Result<PathBuf, CliError> {
    if cx.global.config.as_deref() == Some(Path::new("-")) {
        let message = "cannot build systems from a configuration on stdin";
        return Err(CliError::new(ErrorKind::Usage, message)
            .hint("Write the configuration to a file, and pass the file with --config."));
    }
    sources::find_project_directory(cx)
}

/// Runs a Nix command, and returns its standard output. `doing` is the error message for a failure.
pub fn run_nix(command: &Command, doing: &str) -> Result<String, CliError> {
    match real_time::block_on(real_time::open_local_exec().run(command))? {
        Ok(output) if output.status == 0 => Ok(output.stdout),
        Ok(output) => Err(explain_nix_failure(doing, &output)),
        Err(error @ ExecError::Missing { .. }) => {
            Err(CliError::new(ErrorKind::NoProgram, doing).because(error).hint(nix::INSTALL_ADVICE))
        }
        Err(error) => Err(CliError::new(ErrorKind::ProgramFailed, doing).because(error)),
    }
}

/// The error for a Nix command that has failed.
pub fn explain_nix_failure(doing: &str, output: &nix8s_core::tool::Output) -> CliError {
    nix_failure::diagnose_failure(&output.stderr).unwrap_or_else(|| {
        let lines = Vec::from_iter(output.stderr.lines().map(str::to_owned));
        CliError::new(ErrorKind::ProgramFailed, doing)
            .with_output(lines[lines.len().saturating_sub(6)..].to_vec())
    })
}

/// The error for a file that could not be read or written.
pub fn explain_file_error(message: impl Into<String>, error: io::Error) -> CliError {
    CliError::new(ErrorKind::File, message).because(error)
}
