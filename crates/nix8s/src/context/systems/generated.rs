//! Generates the flake of a YAML project. The flake's directory is named by its digest, so no command changes the flake of another.

use std::collections::BTreeMap;
use std::fs;
use std::fs::File;
use std::io;
use std::path::Path;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::PoisonError;

use nix8s_core::config::input::check::module;
use nix8s_core::config::project_flake;
use nix8s_core::config::project_flake::BINARIES_DIRECTORY;
use nix8s_core::config::project_flake::LOCK_FILE;
use nix8s_core::config::project_flake::PROJECT_DIRECTORY;
use nix8s_core::model::Cluster;
use nix8s_core::model::evaluation::sources::SOURCES_FILE;
use nix8s_core::model::evaluation::sources::VisibleFiles;
use nix8s_core::tool::nix;
use nix8s_engine::state::dir::Durability;
use nix8s_engine::state::dir::StateDir;
use nix8s_engine::state::file;
use nix8s_engine::state::layout;

use super::Purpose;
use super::explain_file_error;
use super::module_files::read_module_files;
use super::run_nix;
use crate::computer::user_file;
use crate::context::Cx;
use crate::context::file_tree::Entry;
use crate::context::file_tree::FileTree;
use crate::context::file_tree::digest_tree;
use crate::context::file_tree::write_tree;
use crate::context::flake_files::list_shipped_files;
use crate::context::read_once::Flake;
use crate::context::read_once::Lock;
use crate::context::sources;
use crate::context::state_dir;
use crate::error::CliError;
use crate::error::ErrorKind;

pub(super) fn generate_flake(
    cx: &Cx<'_>,
    cluster: &Cluster,
    purpose: Purpose<'_>,
) -> Result<Flake, CliError> {
    let mut document = extract_document(cx, cluster)?;
    let modules = read_modules(cx, cluster)?;
    match purpose {
        Purpose::Systems(state) | Purpose::Bundle(state) | Purpose::Image(state) => {
            pin_state_versions(&mut document, state)?;
        }
        Purpose::Check => project_flake::keep_state_versions(&mut document, &mut BTreeMap::new(), |_| false),
    }
    let mut files = list_own_files();
    files.extend(
        project_flake::render_files(&document)
            .into_iter()
            .map(|(name, text)| (name.into(), Entry::Plain(text.into()))),
    );
    // `nix/lib/machine.nix` imports this file to get the directory as a path.
    let readme = (
        "README".into(),
        Entry::Plain(b"# The files of the project that the configuration names.\n./.\n".to_vec()),
    );
    files.extend(
        FileTree::clone(&modules)
            .into_iter()
            .chain([readme])
            .map(|(path, entry)| (Path::new(PROJECT_DIRECTORY).join(path), entry)),
    );
    let fingerprints = Vec::from_iter(
        files.iter().map(|(path, entry)| (path.display().to_string(), entry.to_fingerprint())),
    );
    let fingerprints = fingerprints.iter().map(|(path, bytes)| (path.clone(), bytes.as_slice())).collect();
    let mut sources = project_flake::digest_sources(&document, cluster, &fingerprints);
    // The search for each machine's files does not follow links.
    if modules.values().any(|entry| matches!(entry, Entry::Link(_))) {
        let all = VisibleFiles { files: None, digest: digest_tree(&modules) };
        sources.machines.values_mut().for_each(|visible| visible.clone_from(&all));
    }
    files.insert(
        SOURCES_FILE.into(),
        Entry::Plain(serde_json::to_vec(&sources).expect("digests are plain data")),
    );
    let lock = match purpose {
        Purpose::Systems(_) | Purpose::Bundle(_) | Purpose::Image(_) => {
            Some(ensure_lock(cx, cluster, purpose)?)
        }
        Purpose::Check => read_lock(cx, cluster)?,
    };
    files.extend(lock.map(|text| ("flake.lock".into(), Entry::Plain(text.into()))));
    if let Purpose::Image(_) = purpose {
        files.extend(read_node_programs()?);
    }
    store_flake(&files, purpose)
}

/// nix8s's own Nix files, at their place in a generated flake.
pub fn list_own_files() -> FileTree {
    list_shipped_files()
        .map(|(path, bytes)| (Path::new("nix").join(path), Entry::Plain(bytes.to_vec())))
        .collect()
}

/// Writes a flake unless it exists, and deletes the cluster's flakes that no process uses.
pub fn store_flake(files: &FileTree, purpose: Purpose<'_>) -> Result<Flake, CliError> {
    let store = || {
        let (parent, temporary) = match purpose {
            Purpose::Systems(state) | Purpose::Bundle(state) | Purpose::Image(state) => {
                (state.root().join(layout::FLAKES), None)
            }
            Purpose::Check => tempfile::Builder::new()
                .prefix("nix8s-")
                .tempdir()
                .map(|it| (it.path().to_owned(), Some(it)))?,
        };
        let _writing = file::lock_directory(&parent)?;
        // Nix refuses a path with a symbolic link in it.
        let directory = parent.canonicalize()?.join(digest_tree(files));
        write_tree(&directory, files)?;
        let user = File::open(&directory)?;
        user.lock_shared()?;
        delete_unused_flakes(&parent)?;
        let reference = nix::format_directory_url(&directory.display().to_string());
        Ok(Flake { directory: Some(directory), _in_use: Some((user, temporary)), ..Flake::new(reference) })
    };
    store().map_err(|error| explain_file_error("could not write the flake with the systems", error))
}

/// Deletes the flakes that no process has locked. The caller holds the lock on their parent directory.
pub fn delete_unused_flakes(parent: &Path) -> io::Result<()> {
    for path in fs::read_dir(parent)?.flatten().map(|entry| entry.path()).filter(|path| path.is_dir()) {
        if File::open(&path)?.try_lock().is_ok() {
            fs::remove_dir_all(path)?;
        }
    }
    Ok(())
}

fn extract_document(cx: &Cx<'_>, cluster: &Cluster) -> Result<serde_json::Value, CliError> {
    super::require_project_directory(cx)?;
    let document =
        nix8s_core::config::input::load_systems_document(&sources::read_sources(cx)?, cluster.name.as_str());
    Ok(document.expect("the cluster was loaded from these sources"))
}

/// The cluster's NixOS modules and hardware files, with the files that they refer to.
pub(super) fn read_modules(cx: &Cx<'_>, cluster: &Cluster) -> Result<Arc<FileTree>, CliError> {
    let mut known = cx.project.modules.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(files) = known.get(&cluster.name) {
        return Ok(Arc::clone(files));
    }
    let project = sources::find_deployed_directory(cx)?;
    let named = project_flake::list_project_entries(&extract_document(cx, cluster)?).map_err(|module| {
        let message = format!("the module {module} is not in the project directory, {}", project.display());
        CliError::new(ErrorKind::Configuration, message)
            .hint("Copy the file into the project directory, and use its relative path.")
    })?;
    let hardware = cluster
        .machines
        .values()
        .filter_map(|machine| machine.hardware.as_deref())
        .filter(|place| project.join(place).exists());
    let named = named
        .iter()
        .map(String::as_str)
        .chain(hardware.filter_map(module::find_top_level_entry))
        .map(PathBuf::from);
    let files = read_module_files(&project, named.collect(), &super::list_key_files(cx)?)
        .map_err(|error| CliError::new(ErrorKind::File, error.to_string()))?;
    Ok(Arc::clone(known.entry(cluster.name.clone()).or_insert(files.into())))
}

/// Reads the project's lock file. A commit without a usable lock uses the lock that nix8s has written into the clone.
pub fn read_lock(cx: &Cx<'_>, cluster: &Cluster) -> Result<Option<String>, CliError> {
    let read = |directory: PathBuf| {
        match fs::read(directory.join(LOCK_FILE)) {
Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
Err(error) => Err(explain_file_error(format!("could not read {LOCK_FILE}"), error)),
Ok(bytes) => match serde_json::from_slice::<serde_json::Value>(&bytes) {
Ok(_) => Ok(Some(String::from_utf8_lossy(&bytes).into_owned())),
Err(error) => Err(CliError::new(ErrorKind::Configuration, format!("{LOCK_FILE} is damaged: {error}")).hint(
"Restore the file from Git. If you delete the file instead, the next plan updates nixpkgs on all machines.", )), }, }
    };
    match read(sources::find_deployed_directory(cx)?)? {
        Some(text) if !project_flake::locks_other_branch(&text, &cluster.nixpkgs) => Ok(Some(text)),
        _ => read(sources::find_project_directory(cx)?),
    }
}

/// Returns the lock of the configured release, and saves it unless that would replace the lock of another release for a mere plan. If
/// the draft were then dropped, the next run would pin the earlier release again, at its newest revision.
fn ensure_lock(cx: &Cx<'_>, cluster: &Cluster, purpose: Purpose<'_>) -> Result<String, CliError> {
    let is_usable = |text: &String| !project_flake::locks_other_branch(text, &cluster.nixpkgs);
    let pinned = read_lock(cx, cluster)?;
    let find_lock = || match pinned.clone().filter(is_usable) {
        Some(text) => Ok(Lock { text, is_new: false }),
        None => resolve_lock(cx, cluster, nix::lock_inputs, "could not look up the inputs of the systems")
            .map(|text| Lock { text, is_new: true })
            .map_err(advise_on_lookup),
    };
    let Lock { text, is_new } = cx.project.lock.get_or_read(find_lock)?.clone();
    match (pinned, purpose) {
        (pinned, _) if !is_new || pinned.as_ref().is_some_and(is_usable) => {}
        (Some(_), Purpose::Systems(state)) if !state.is_locked() => cx.out.print_message(&format!(
            "{LOCK_FILE} pins another release, so this command uses {} without pinning it. Run `nix8s update` first if `apply` must deploy the revision that you review.",
            describe_lock(&text)
        )),
        _ => {
            save_lock(cx, &text)?;
            cx.out.print_message(&format!("Wrote {LOCK_FILE}: {}. Commit it with the configuration.", describe_lock(&text)));
        }
    }
    Ok(text)
}

fn advise_on_lookup(error: CliError) -> CliError {
    match error.kind {
        ErrorKind::NoProgram => error.hint("`nix8s apply --simulate` works without Nix, on simulated machines."),
        _ if error.hints.is_empty() => {
            error.hint("Nix needs github.com once to resolve nixpkgs and disko; after that, nix8s.lock pins both inputs.")
        }
        _ => error,
    }
}

/// Replaces the project's lock file.
pub fn save_lock(cx: &Cx<'_>, text: &str) -> Result<(), CliError> {
    user_file::replace_file(&sources::find_project_directory(cx)?.join(LOCK_FILE), text.as_bytes())
}

/// Lets a Nix command lock the inputs of a temporary flake, and returns the lock.
pub fn resolve_lock(
    cx: &Cx<'_>,
    cluster: &Cluster,
    lock: fn(&str) -> nix8s_core::tool::Command,
    doing: &str,
) -> Result<String, CliError> {
    let flake = generate_flake(cx, cluster, Purpose::Check)?;
    run_nix(&lock(&flake.reference), doing)?;
    let made = flake.directory.as_ref().expect("the flake is generated").join("flake.lock");
    fs::read_to_string(&made)
        .map_err(|error| explain_file_error(format!("could not read {}", made.display()), error))
}

fn read_node_programs() -> Result<FileTree, CliError> {
    let mut files = FileTree::new();
    for (architecture, program) in super::find_node_programs()?.for_machines() {
        let entry = Entry::read_file(&program.path)
            .map_err(|error| CliError::new(ErrorKind::File, error.to_string()))?;
        files.insert(format!("{BINARIES_DIRECTORY}/nix8s-{architecture}-linux").into(), entry);
    }
    if files.is_empty() {
        let message = "this build of nix8s lacks the static nix8s-node binary, which installers need to report their hardware";
        return Err(
            CliError::new(ErrorKind::NoProgram, message).hint("In a clone of nix8s, run `make install`.")
        );
    }
    Ok(files)
}

/// Adds the NixOS release that each machine was installed with. Only a run records the releases of new machines, because a plan may be of a draft.
fn pin_state_versions(document: &mut serde_json::Value, state: &StateDir) -> Result<(), CliError> {
    let (place, history) = (state.root().join(layout::RELEASES), state_dir::read_history(state)?);
    let unread = |error| {
        explain_file_error(format!("could not read {}", place.display()), error).hint(
            "The file records the NixOS release that each machine was installed with. Restore the file from a copy. Or \
             set each machine's `stateVersion` to that release (see /etc/nixos or `nixos-option system.stateVersion` on \
             the machine), and delete the file.",
        )
    };
    let before = match fs::read(&place) {
        Ok(bytes) => serde_json::from_slice(&bytes).map_err(|error| unread(error.into()))?,
        Err(error) if error.kind() == io::ErrorKind::NotFound => BTreeMap::new(),
        Err(error) => return Err(unread(error)),
    };
    let mut kept = before.clone();
    project_flake::keep_state_versions(document, &mut kept, |name| {
        let known = history.machines.iter().find(|(known, _)| known.as_str() == name);
        known.is_some_and(|(_, machine)| machine.provisioned.is_some() || machine.installing.is_some())
    });
    if kept == before || !state.is_locked() {
        return Ok(());
    }
    let bytes = serde_json::to_vec_pretty(&kept).expect("a map of strings");
    let written = file::replace_private_files(&[(place.clone(), &bytes)], Durability::Fsync);
    written.map_err(|error| explain_file_error(format!("could not write {}", place.display()), error))
}

/// The inputs in a lock file, as text.
pub fn describe_lock(lock: &str) -> String {
    let input = |name| {
        let (revision, at) = nix::find_locked_revision(lock, name)?;
        let day = at.strftime("%Y-%m-%d");
        Some(format!("{name} {} of {day}", revision.get(..12).unwrap_or(&revision)))
    };
    let all: Vec<String> = ["nixpkgs", "disko"].into_iter().filter_map(input).collect();
    if all.is_empty() { "no known inputs".to_owned() } else { all.join(", ") }
}
