//! Finds the configuration and reads its files. Parsing them is the job of nix8s-core.

pub mod evaluate;
pub mod exposed;
pub mod find;
#[cfg(test)]
mod find_tests;

use std::io;
use std::io::Read;
use std::path::Path;
use std::path::PathBuf;

use nix8s_core::config::input::DocumentPart;
use nix8s_core::config::input::Source;
use nix8s_core::tool::nix;
use nix8s_core::value::syntax::parse::SOURCE_MAX;

use crate::port::Exec;
use evaluate::EvaluateError;

pub use find::ConfigLocation;
pub use find::Form;
pub use find::find_configuration;
pub use find::locate_configuration;

/// File names that are searched for in the current directory and its parents, in this order.
const DOCUMENT_NAMES: &[&str] = &["nix8s.yaml", "nix8s.yml", "nix8s.json"];
/// The flake's file name. A flake is used only if none of [`DOCUMENT_NAMES`] exists, because a project configured in YAML may have a flake
/// for other purposes.
const FLAKE: &str = "flake.nix";
/// The directory of fragments, which belong to the document or flake next to it.
const FRAGMENTS: &str = "nix8s.d";
/// The directory with the machine files of a Staged Hive.
const HIVE: &str = "nixConfigs";

/// Top-level keys that may have their own file in a directory.
const TOP_LEVEL_KEYS: &[&str] = &["provisioning", "reconciler", "policy", "bootstrap", "users"];

/// Why there is no configuration to read.
#[derive(Debug, thiserror::Error)]
pub enum SourceError {
    /// No configuration was named, and none was found.
    #[error("no configuration: looked for {} and {FLAKE} in {from} and the directories above it", DOCUMENT_NAMES.join(", "))]
    NotFound {
        /// Where the search began.
        from: PathBuf,
    },
    /// The directory holds none of the files of a configuration.
    #[error("no configuration in {dir}: looked for {}, and for nodes/, clusters/, nix8s.d/, {} and {FLAKE}", DOCUMENT_NAMES.join(", "), format_key_file_names())]
    EmptyDirectory {
        /// The directory.
        dir: PathBuf,
    },
    /// Standard input is empty: the program that should have written a document wrote nothing.
    #[error("standard input is empty")]
    NoInput,
    /// A file is empty. This is an error because everything that the file configured would count as removed.
    #[error("{name} is empty")]
    Blank {
        /// The file.
        name: String,
    },
    /// The user named only a fragment. This is an error because everything else would count as removed.
    #[error("{name} is a part of the configuration in {dir}")]
    Part {
        /// The file that was named.
        name: String,
        /// The directory of the whole configuration.
        dir: String,
    },
    /// A flake could not be evaluated.
    #[error("could not evaluate {name}")]
    Flake {
        /// The flake's file, as the user named it.
        name: String,
        /// The reason.
        #[source]
        source: EvaluateError,
    },
    /// Private keys would be copied to the Nix store.
    #[error("every user of this computer could read {}: Nix copies all tracked files of a flake to its store, or the whole directory if there is no Git repository", names.join(", "))]
    Exposed {
        /// The files, as the user would name them.
        names: Vec<String>,
    },
    /// Several files are each a whole configuration.
    #[error("{dir} contains several configurations: {}; keep only one, or choose one with --config", names.join(", "))]
    Several {
        /// The directory.
        dir: PathBuf,
        /// The files found.
        names: Vec<String>,
    },
    /// A file name is not valid UTF-8.
    #[error("the file name {path} is not UTF-8, but becomes the name of a template or cluster; rename it")]
    Name {
        /// The file.
        path: PathBuf,
    },
    /// A file, or all of them together, are larger than the limit.
    #[error("{name} is larger than the limit of {limit_mib} MiB")]
    TooLarge {
        /// The file or directory.
        name: String,
        /// The limit.
        limit_mib: usize,
    },
    /// The operating system reported an error.
    #[error("could not read {name}")]
    Read {
        /// The file or directory.
        name: String,
        /// The error.
        #[source]
        source: io::Error,
    },
}

fn format_key_file_names() -> String {
    TOP_LEVEL_KEYS.iter().map(|key| format!("{key}.yaml")).collect::<Vec<_>>().join(", ")
}

/// Where to look for the configuration.
#[derive(Debug)]
pub struct Search<'a> {
    /// `--config`: a file, a directory, or `-` for standard input.
    pub config: Option<&'a Path>,
    /// The current directory.
    pub from: &'a Path,
}

/// The configuration as it was found: files that have been read, and a flake that has not been evaluated yet.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct FoundConfiguration {
    /// YAML and JSON files; with a flake, the fragments next to it.
    pub texts: Vec<Source>,
    /// The flake.
    pub flake: Option<Flake>,
    /// The directory with the machine files of a Staged Hive, if the project has nothing else except fragments. The caller
    /// converts these files.
    pub hive: Option<PathBuf>,
    /// A `flake.nix` that is ignored, because there are YAML or JSON files next to it.
    pub passed_over: Option<PathBuf>,
    /// The ignored Kubernetes manifests that were found among the configuration's files, for example in `clusters/`.
    pub manifests: Vec<String>,
}

/// A flake that is the configuration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Flake {
    /// The flake's directory.
    pub dir: PathBuf,
    /// The path of `flake.nix`, as the user would name it.
    pub name: String,
}

/// Returns all sources of a configuration, and evaluates its flake if it has one.
///
/// # Errors
/// When the evaluation fails.
pub async fn read_sources(found: FoundConfiguration, exec: &dyn Exec) -> Result<Vec<Source>, SourceError> {
    let FoundConfiguration { mut texts, flake, .. } = found;
    if let Some(flake) = flake {
        texts.insert(0, evaluate_flake(&flake, exec).await?);
    }
    Ok(texts)
}

/// Refuses private keys that Nix would copy to its store.
///
/// # Errors
/// When `keys` is not empty.
pub fn ensure_no_exposed_keys(keys: &[PathBuf]) -> Result<(), SourceError> {
    let names: Vec<String> = keys.iter().map(|key| key.display().to_string()).collect();
    if names.is_empty() { Ok(()) } else { Err(SourceError::Exposed { names }) }
}

async fn evaluate_flake(flake: &Flake, exec: &dyn Exec) -> Result<Source, SourceError> {
    ensure_no_exposed_keys(&exposed::find_exposed_keys(&flake.dir))?;
    let fail = |source| SourceError::Flake { name: flake.name.clone(), source };
    let dir = flake.dir.to_str().filter(|dir| !dir.contains(['#', '?']));
    let dir = dir.ok_or_else(|| fail(EvaluateError::Name))?;
    let text = evaluate::run_evaluation(&nix::evaluate_document(dir), exec).await.map_err(fail)?;
    // Some key files are named only in the evaluated configuration.
    let document = serde_json::from_str(&text).unwrap_or_default();
    ensure_no_exposed_keys(&exposed::find_exposed_named_keys(
        &flake.dir,
        exposed::list_key_files(&document),
    ))?;
    Ok(Source { name: flake.name.clone(), at: DocumentPart::Flake, bytes: text.into_bytes() })
}

/// Reads to the end or to the limit: a device or an endless pipe must not use up the memory.
///
/// # Errors
/// When the input is larger, or cannot be read.
pub fn read_limited(from: &mut dyn Read, name: &str) -> Result<Vec<u8>, SourceError> {
    let mut bytes = Vec::new();
    let limit = u64::try_from(SOURCE_MAX).expect("the limit fits 64 bits");
    let failed = |source| SourceError::Read { name: name.to_owned(), source };
    (&mut *from).take(limit).read_to_end(&mut bytes).map_err(failed)?;
    if bytes.len() == SOURCE_MAX && (&mut *from).take(1).read_to_end(&mut Vec::new()).map_err(failed)? > 0 {
        return Err(SourceError::TooLarge { name: name.to_owned(), limit_mib: SOURCE_MAX >> 20 });
    }
    Ok(bytes)
}
