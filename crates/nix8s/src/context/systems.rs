//! The flake with a cluster's systems: the user's own, or one that nix8s generates from YAML and its own Nix files.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::Path;
use std::path::PathBuf;

use nix8s_core::evaluation::sources::SOURCES_FILE;
use nix8s_core::evaluation::sources::Sources;
use nix8s_core::evaluation::sources::digest_files;
use nix8s_core::history::History;
use nix8s_core::input::check::module;
use nix8s_core::model::Cluster;
use nix8s_core::model::ClusterName;
use nix8s_core::project_flake;
use nix8s_core::project_flake::BINARIES_DIRECTORY;
use nix8s_core::project_flake::LOCK_FILE;
use nix8s_core::project_flake::PROJECT_DIRECTORY;
use nix8s_core::project_flake::SYSTEM_FLAKE_MARKERS;
use nix8s_core::syntax::text::decode_lossy;
use nix8s_core::tool::Command;
use nix8s_core::tool::nix;
use nix8s_engine::observe::list_observed_machines;
use nix8s_engine::port::Exec;
use nix8s_engine::port::ExecError;
use nix8s_engine::real::programs::Programs;
use nix8s_engine::source;
use nix8s_engine::state::dir::Durability;
use nix8s_engine::state::dir::StateKind;
use nix8s_engine::state::file;
use nix8s_engine::state::layout;

use crate::computer::nix_failure;
use crate::computer::real_time;
use crate::computer::user_file;
use crate::context::Cx;
use crate::context::flake_files::list_shipped_files;
use crate::context::flake_files::read_tree;
use crate::context::flake_files::replace_directory;
use crate::context::sources;
use crate::context::state_dir::find_state_base;
use crate::error::CliError;
use crate::error::ErrorKind;

/// The user's flake with the systems, if there is one.
pub fn find_user_flake(cx: &Cx<'_>) -> Result<Option<PathBuf>, CliError> {
    let directory = sources::find_deployed_directory(cx)?;
    let Ok(text) = fs::read_to_string(directory.join("flake.nix")) else { return Ok(None) };
    let is_read =
        sources::list_files(cx).is_ok_and(|files| files.iter().any(|file| file.ends_with("flake.nix")));
    let gives = is_read || SYSTEM_FLAKE_MARKERS.iter().any(|word| text.contains(word));
    Ok(gives.then_some(directory))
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

/// The directory of a cluster's generated flake.
pub fn locate_generated_flake(cx: &Cx<'_>, cluster: &ClusterName) -> Result<PathBuf, CliError> {
    let dir = find_state_base(cx.global)?.join(StateKind::Real.directory_name(cluster)).join(layout::FLAKE);
    std::path::absolute(dir).map_err(|error| explain_file_error("could not find the state directory", error))
}

/// The directory of the flake with a cluster's systems.
pub fn find_flake_directory(cx: &Cx<'_>, cluster: &Cluster) -> Result<PathBuf, CliError> {
    if cluster.systems_from.is_some() {
        return Err(CliError::new(
            ErrorKind::Usage,
            "nix8s cannot create a colmena hive for systems that your own flake defines",
        )
        .hint("Use `nix8s apply`."));
    }
    if let Some(flake) = &cluster.flake {
        let flake = resolve_configured_flake(cx, flake)?;
        return if flake.starts_with('/') { Ok(flake.into()) } else { Err(explain_remote_flake(&flake)) };
    }
    let users = find_user_flake(cx)?;
    users.map_or_else(|| locate_generated_flake(cx, &cluster.name), Ok)
}

/// Resolves a flake reference from the configuration. A path is relative to the project directory.
fn resolve_configured_flake(cx: &Cx<'_>, flake: &str) -> Result<String, CliError> {
    if cx.global.simulate || !flake.starts_with(['.', '/']) {
        return Ok(flake.to_owned());
    }
    let unfound = |error| explain_file_error(format!("could not find the flake {flake}"), error);
    let directory = sources::find_project_directory(cx)?.join(flake);
    Ok(directory.canonicalize().map_err(unfound)?.display().to_string())
}

fn explain_remote_flake(flake: &str) -> CliError {
    CliError::new(
        ErrorKind::Configuration,
        format!("the systems are in {flake}, which is not a local directory"),
    )
    .hint("Clone the flake, and set `provisioning.nixos-rebuild.flakeRef` to the directory.")
}

/// The flake reference for a cluster's systems.
pub fn find_flake_reference(cx: &Cx<'_>, cluster: &Cluster) -> Result<String, CliError> {
    if cluster.systems_from.is_some() {
        return Ok(nix::format_directory_url(
            &locate_generated_flake(cx, &cluster.name)?.display().to_string(),
        ));
    }
    if let Some(flake) = &cluster.flake {
        return resolve_configured_flake(cx, flake);
    }
    let users = find_user_flake(cx)?;
    match users {
        Some(directory) => Ok(directory.display().to_string()),
        None => {
            Ok(nix::format_directory_url(&locate_generated_flake(cx, &cluster.name)?.display().to_string()))
        }
    }
}

/// Generates the flake of a cluster from the current configuration, if the user has none. A cluster without a machine
/// to manage needs none.
pub fn prepare_systems(cx: &Cx<'_>, cluster: &Cluster, history: &History) -> Result<(), CliError> {
    if cx.global.simulate || list_observed_machines(cluster, history).is_empty() {
        return Ok(());
    }
    prepare_flake(cx, cluster, history)
}

/// Prepares the flake even if the cluster has no machines yet, because the flake also builds the image that discovers machines.
pub fn prepare_flake(cx: &Cx<'_>, cluster: &Cluster, history: &History) -> Result<(), CliError> {
    nix_failure::ensure_nix_can_evaluate()?;
    if cluster.systems_from.is_some() {
        return wrap_own_flake(cx, cluster, &locate_generated_flake(cx, &cluster.name)?);
    }
    if let Some(flake) = &cluster.flake {
        let flake = resolve_configured_flake(cx, flake)?;
        return if flake.starts_with('/') {
            ensure_keys_stay_private(cx, Path::new(&flake), cluster)
        } else {
            Ok(())
        };
    }
    if let Some(flake) = find_user_flake(cx)? {
        return ensure_keys_stay_private(cx, &flake, cluster);
    }
    let project = require_project_directory(cx)?;
    let dir = locate_generated_flake(cx, &cluster.name)?;
    let lock = project.join(LOCK_FILE);
    write_flake(cx, cluster, history, &project, &dir)?;
    if fs::read_to_string(&lock).is_ok_and(|text| !project_flake::locks_other_branch(&text, &cluster.nixpkgs))
    {
        return Ok(());
    }
    let lock_inputs = nix::lock_inputs(&nix::format_directory_url(&dir.display().to_string()));
    run_nix(&lock_inputs, "could not look up the inputs of the systems").map_err(|error| {
        match error.kind {
            ErrorKind::NoProgram => {
                error.hint("`nix8s apply --simulate` works without Nix, on simulated machines.")
            }
            _ => error,
        }
    })?;
    let made = dir.join("flake.lock");
    let text = fs::read_to_string(&made)
        .map_err(|error| explain_file_error(format!("could not read {}", made.display()), error))?;
    user_file::replace_file(&lock, text.as_bytes())?;
    cx.out.print_message(&format!(
        "Wrote {LOCK_FILE}: {}. Commit it with the configuration.",
        describe_lock(&text)
    ));
    Ok(())
}

/// Generates a flake around the project's flake, whose files stay unchanged except for an incomplete lock file.
pub fn wrap_own_flake(cx: &Cx<'_>, cluster: &Cluster, dir: &Path) -> Result<(), CliError> {
    let project = require_project_directory(cx)?;
    ensure_keys_stay_private(cx, &project, cluster)?;
    run_nix(
        &nix::lock_inputs(&project.display().to_string()),
        "could not lock the inputs of the project's flake",
    )?;
    let own = sources::derived::pin_flake(&project)?;
    let mut files: BTreeMap<_, _> =
        list_shipped_files().map(|(path, bytes)| (Path::new("nix").join(path), bytes.to_vec())).collect();
    let wrapper = project_flake::wrap_own_flake(&own, cluster).into_bytes();
    let sources = Sources {
        nix8s: digest_files(list_shipped_files().map(|(path, bytes)| (path.to_string_lossy(), bytes))),
        all: digest_files([("flake.nix", wrapper.as_slice())]),
        machines: BTreeMap::new(),
    };
    files.insert(SOURCES_FILE.into(), serde_json::to_vec(&sources).expect("digests are plain data"));
    files.insert("flake.nix".into(), wrapper);
    replace_directory(dir, &files)
        .map_err(|error| explain_file_error(format!("could not write {}", dir.display()), error))?;
    let Some(link) = sources::derived::locate_cache(&project).map(|cache| cache.with_extension("source"))
    else {
        return Ok(());
    };
    // Only a run that outlasts a garbage collection needs the link.
    let _ = link.parent().map(fs::create_dir_all);
    let _ = run_nix(
        &nix::keep_source(&own, &link.display().to_string()),
        "could not protect the flake's source from garbage collection",
    );
    Ok(())
}

/// Refuses a flake with which Nix would copy private keys to its store.
fn ensure_keys_stay_private(cx: &Cx<'_>, flake: &Path, cluster: &Cluster) -> Result<(), CliError> {
    let project = require_project_directory(cx)?;
    let named: Vec<String> =
        list_key_files(cluster).map(|name| project.join(name).display().to_string()).collect();
    let mut exposed = source::exposed::find_exposed_keys(flake);
    exposed.extend(source::exposed::find_exposed_named_keys(flake, named.iter().map(String::as_str)));
    source::ensure_no_exposed_keys(&exposed).map_err(sources::explain_source_error)
}

/// Finds the nix8s-node programs that are installed with this nix8s.
pub fn find_node_programs() -> Result<Programs, CliError> {
    Programs::find().map_err(|error| explain_file_error("could not read the nix8s-node binary", error))
}

/// Copies nix8s-node next to the generated flake, so that images contain it: an installer without it reports nothing.
/// A user's flake gets the program from the flake of nix8s.
pub fn add_node_programs(cx: &Cx<'_>, cluster: &Cluster) -> Result<(), CliError> {
    if cluster.flake.is_some() || cluster.systems_from.is_some() || find_user_flake(cx)?.is_some() {
        return Ok(());
    }
    let programs = find_node_programs()?;
    let directory = locate_generated_flake(cx, &cluster.name)?.join(BINARIES_DIRECTORY);
    fs::create_dir_all(&directory)
        .map_err(|error| explain_file_error(format!("could not create {}", directory.display()), error))?;
    let mut number = 0;
    for (architecture, program) in programs.for_machines() {
        let to = directory.join(format!("nix8s-{architecture}-linux"));
        fs::copy(&program.path, &to)
            .map_err(|error| explain_file_error(format!("could not write {}", to.display()), error))?;
        number += 1;
    }
    if number == 0 {
        let message = "this build of nix8s lacks the static nix8s-node binary, which installers need to report their hardware";
        return Err(
            CliError::new(ErrorKind::NoProgram, message).hint("In a clone of nix8s, run `make install`.")
        );
    }
    Ok(())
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

/// Writes the generated flake to `dir`. The directory is not touched if nothing has changed.
pub fn write_flake(
    cx: &Cx<'_>,
    cluster: &Cluster,
    history: &History,
    project: &Path,
    dir: &Path,
) -> Result<(), CliError> {
    let sources = sources::read_sources(cx)?;
    let document = nix8s_core::input::load_systems_document(&sources, cluster.name.as_str());
    let mut document = document.ok_or_else(|| {
        CliError::new(ErrorKind::Configuration, "the configuration has changed and now has errors")
            .hint("Run `nix8s validate` for details.")
    })?;
    pin_state_versions(&mut document, history, dir)?;
    let mut named = project_flake::list_project_entries(&document).map_err(|module| {
        let message = format!("the module {module} is not in the project directory, {}", project.display());
        CliError::new(ErrorKind::Configuration, message)
            .hint("Copy the file into the project directory, and use its relative path.")
    })?;
    // Hardware files are modules too, if there are any.
    let hardware = cluster.machines.values().filter_map(|machine| machine.hardware.as_deref());
    let hardware = hardware.filter(|place| project.join(place).exists());
    named.extend(hardware.filter_map(module::find_top_level_entry).map(str::to_owned));
    let mut files: BTreeMap<PathBuf, Vec<u8>> = BTreeMap::new();
    for (name, text) in project_flake::render_files(&document) {
        files.insert(name.into(), text.into_bytes());
    }
    for (path, bytes) in list_shipped_files() {
        files.insert(Path::new("nix").join(path), bytes.to_vec());
    }
    // `nix/lib/machine.nix` imports this file to get the directory as a path.
    files.insert(
        Path::new(PROJECT_DIRECTORY).join("README"),
        b"# The files of the project that the configuration names.\n./.\n".to_vec(),
    );
    for name in named {
        let from = project.join(&name);
        read_tree(&from, &Path::new(PROJECT_DIRECTORY).join(&name), &mut files)
            .map_err(|error| explain_file_error(format!("could not read {}", from.display()), error))?;
    }
    // There may be a key next to a module, and every user can read the Nix store.
    let keys: Vec<PathBuf> =
        list_key_files(cluster).map(|key| Path::new(PROJECT_DIRECTORY).join(key)).collect();
    files.retain(|path, bytes| {
        let is_users = path.starts_with(PROJECT_DIRECTORY);
        !(is_users && (keys.contains(path) || source::exposed::contains_private_key(&decode_lossy(bytes))))
    });
    let named_files =
        files.iter().map(|(path, bytes)| (path.to_string_lossy().into_owned(), bytes.as_slice()));
    let sources = project_flake::digest_sources(&document, cluster, &named_files.collect());
    files.insert(SOURCES_FILE.into(), serde_json::to_vec(&sources).expect("digests are plain data"));
    if let Ok(lock) = fs::read(project.join(LOCK_FILE)) {
        if let Err(error) = serde_json::from_slice::<serde_json::Value>(&lock) {
            return Err(CliError::new(ErrorKind::Configuration, format!("{LOCK_FILE} is damaged: {error}")).hint(
                "Restore the file from Git. If you delete the file instead, the next plan updates nixpkgs on all machines.",
            ));
        }
        files.insert("flake.lock".into(), lock);
    }
    replace_directory(dir, &files)
        .map_err(|error| explain_file_error(format!("could not write {}", dir.display()), error))
}

/// The files with private keys and passwords that the configuration names.
fn list_key_files(cluster: &Cluster) -> impl Iterator<Item = &str> {
    let machines = cluster.machines.values();
    let files =
        machines.flat_map(|machine| [&machine.disk_key, &machine.ssh.key_file, &machine.ssh.password_file]);
    files.flatten().chain(cluster.secrets.authority.iter().map(|[_, key]| key)).map(String::as_str)
}

/// Adds the NixOS release that each machine was installed with, which is stored next to the flake.
fn pin_state_versions(
    document: &mut serde_json::Value,
    history: &History,
    dir: &Path,
) -> Result<(), CliError> {
    let place = dir.with_file_name(layout::RELEASES);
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
    if kept == before {
        return Ok(());
    }
    let bytes = serde_json::to_vec_pretty(&kept).expect("a map of strings");
    let made = dir.parent().map_or(Ok(()), fs::create_dir_all);
    let written =
        made.and_then(|()| file::replace_private_files(&[(place.clone(), &bytes)], Durability::Fsync));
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

/// Runs a Nix command, and returns its standard output. `doing` is the error message for a failure.
pub fn run_nix(command: &Command, doing: &str) -> Result<String, CliError> {
    match real_time::block_on(real_time::open_local_exec().run(command))? {
        Ok(output) if output.status == 0 => Ok(output.stdout),
        Ok(output) => {
            if let Some(error) = nix_failure::diagnose_failure(&output.stderr) {
                return Err(error);
            }
            let output: Vec<String> = output.stderr.lines().rev().take(6).map(str::to_owned).collect();
            let error = CliError::new(ErrorKind::ProgramFailed, doing)
                .with_output(output.into_iter().rev().collect());
            Err(error.hint(
                "Nix needs github.com once to resolve nixpkgs and disko; after that, nix8s.lock pins both inputs.",
            ))
        }
        Err(error @ ExecError::Missing { .. }) => {
            Err(CliError::new(ErrorKind::NoProgram, doing).because(error).hint(nix::INSTALL_ADVICE))
        }
        Err(error) => Err(CliError::new(ErrorKind::ProgramFailed, doing).because(error)),
    }
}

/// The error for a file that could not be read or written.
pub fn explain_file_error(message: impl Into<String>, error: io::Error) -> CliError {
    CliError::new(ErrorKind::File, message).because(error)
}
