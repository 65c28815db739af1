//! Derives the configuration from Nix files that were not written for nix8s, whenever a command reads them.

use std::fs;
use std::path::Path;
use std::path::PathBuf;

use nix8s_core::config::import;
use nix8s_core::config::import::Imported;
use nix8s_core::config::import::SourceFormat;
use nix8s_core::config::import::Why;
use nix8s_core::config::input::DocumentPart;
use nix8s_core::config::input::Source;
use nix8s_core::tool::Command;
use nix8s_core::tool::nix;
use nix8s_core::tool::nix::ImportSource;
use nix8s_core::value::digest;
use nix8s_engine::source::Flake;
use nix8s_engine::source::SourceError;
use nix8s_engine::source::evaluate;
use nix8s_engine::state::file;
use nix8s_engine::state::file::Durability;
use serde_json::Value;

use super::explain_source_error;
use crate::computer::real_time;
use crate::error::CliError;
use crate::error::ErrorKind;

/// Converts the machine files of a Staged Hive.
pub fn read_hive(directory: &Path) -> Result<Source, CliError> {
    let name = directory.display().to_string();
    let json = evaluate_json(&name, &nix::evaluate_import_source(ImportSource::Directory(&name)))?;
    let json =
        nix::make_paths_relative(&json, &directory.parent().unwrap_or(directory).display().to_string());
    Ok(build_source(&name, convert(SourceFormat::Hive, &name, &json)?))
}

/// Copies a flake to the Nix store as it is now.
pub fn pin_flake(directory: &Path) -> Result<nix::PinnedFlake, CliError> {
    let name = directory.display().to_string();
    let metadata = evaluate_json(&name, &nix::print_flake_metadata(&name))?;
    let prefetched = evaluate_json(&name, &nix::prefetch_flake(&name, &metadata))?;
    nix::parse_pinned_flake(&prefetched, &metadata).ok_or_else(|| {
        CliError::new(
            ErrorKind::ProgramFailed,
            format!("`nix flake prefetch` printed no store path for {name}"),
        )
    })
}

/// Converts a flake's `clusterConfig`, or describes its `nixosConfigurations`. `None` if the flake has no cluster.
pub fn read_flake(flake: &Flake) -> Result<Option<Source>, CliError> {
    let pinned = pin_flake(&flake.dir)?;
    let command = nix::describe_flake(&pinned);
    // Evaluating systems takes seconds for each machine. The command contains the hash of all sources, including the lock file.
    let (cache, key) = (locate_cache(&flake.dir), digest::short_sha256(command.argv.concat().as_bytes()));
    let cached =
        cache.as_ref().and_then(|path| Some(fs::read_to_string(path).ok()?.strip_prefix(&key)?.to_owned()));
    let cached = cached.filter(|json| serde_json::from_str::<Value>(json).is_ok());
    let json = cached.clone().map_or_else(|| evaluate_json(&flake.name, &command), Ok)?;
    let document: Value = serde_json::from_str(&json).unwrap_or_default();
    if let Some(refusal) = document["refusal"].as_str() {
        return Err(CliError::new(ErrorKind::Configuration, format!("could not read {}: {refusal}", flake.name)).hint(
            "Correct the flake, or list the members of each cluster in a nix8s.yaml, as docs/guides/own-flake.md shows.",
        ));
    }
    if document.get("clusterConfig").is_some() {
        return convert_cluster_config(flake, &nix::make_paths_relative(&json, &pinned.directory)).map(Some);
    }
    if let Some(path) =
        cache.filter(|_| cached.is_none() && Path::new(&pinned.directory).join("flake.lock").exists())
    {
        // Without the cache, the next command evaluates again.
        let _ = file::replace_private_files(&[(path, format!("{key}{json}").as_bytes())], Durability::Fsync);
    }
    Ok(document.is_object().then(|| Source {
        name: flake.name.clone(),
        at: DocumentPart::Derived(Vec::new()),
        bytes: json.into_bytes(),
    }))
}

/// The file with the last description of a project's flake.
pub fn locate_cache(project: &Path) -> Option<PathBuf> {
    let named = std::env::var_os("XDG_CACHE_HOME").map(PathBuf::from).filter(|path| path.is_absolute());
    let base = named.or_else(|| Some(std::env::home_dir()?.join(".cache")))?;
    Some(base.join("nix8s/members").join(digest::short_sha256(project.as_os_str().as_encoded_bytes())))
}

fn convert_cluster_config(flake: &Flake, json: &str) -> Result<Source, CliError> {
    let mut imported = convert(SourceFormat::ClusterConfig, &flake.name, json)?;
    for (name, cluster) in imported.document["clusters"].as_object_mut().into_iter().flatten() {
        cluster["systemsFrom"] = "clusterConfig".into();
        // At commit 1a9b4f0, the flake app `bootstrap` kept its project in this directory.
        let secrets = format!(".nix8s/secrets/{name}.yaml");
        if flake.dir.join(&secrets).exists() && cluster["secrets"].is_null() {
            cluster["secrets"]["file"] = secrets.into();
        }
    }
    Ok(build_source(&flake.name, imported))
}

fn evaluate_json(name: &str, command: &Command) -> Result<String, CliError> {
    real_time::block_on(evaluate::run_evaluation(command, &real_time::open_local_exec()))?
        .map_err(|source| explain_source_error(SourceError::Flake { name: name.to_owned(), source }))
}

fn convert(design: SourceFormat, name: &str, json: &str) -> Result<Imported, CliError> {
    import::import_document(design, name, json.as_bytes()).map_err(|problems| {
        CliError::new(ErrorKind::Configuration, format!("could not read {name}"))
            .with_output(problems.into_iter().map(|problem| problem.message).collect())
    })
}

/// Turns an imported document into a source. Notes about added and missing values are dropped: validation reports a missing value
/// itself, unless a fragment supplies the value.
fn build_source(name: &str, Imported { document, notes, .. }: Imported) -> Source {
    let notes = notes.into_iter().filter(|note| !matches!(note.why, Why::Added | Why::Missing));
    let at = DocumentPart::Derived(notes.map(|note| [note.path, note.message, note.help]).collect());
    Source { name: name.to_owned(), at, bytes: document.to_string().into_bytes() }
}
