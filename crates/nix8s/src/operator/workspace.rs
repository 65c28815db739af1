//! A keeper's project directory, like that of a command-line user, but generated from resources and a Git repository.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::Component;
use std::path::Path;
use std::path::PathBuf;

use nix8s_core::config::input;
use nix8s_core::config::input::DocumentPart;
use nix8s_core::config::input::Source;
use nix8s_core::operator::convert::KEYS_DIRECTORY;
use nix8s_core::value::redacted::Redacted;
use nix8s_engine::operator::state::Root;
use nix8s_engine::state::dir::Durability;
use nix8s_engine::state::file;
use nix8s_engine::state::layout;
use serde_json::Value;

use crate::context::Cx;
use crate::context::project;
use crate::context::sources;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::git::Repository;
use crate::global::Global;
use crate::output::Colour;
use crate::output::Format;

/// The paths of a cluster's files.
#[derive(Debug, Clone)]
pub struct Workspace {
    /// The project directory, or the checkout of the repository that contains the project.
    pub project: PathBuf,
    /// The parent of the state directories.
    pub state: PathBuf,
    /// The file with the age identity for the cluster's secrets. Each cluster has its own identity, which is saved with its state.
    pub identity: PathBuf,
    /// The directory with the cluster's secrets. It is outside the repository, which may have a file of the same name that is
    /// encrypted for another key.
    pub secrets: PathBuf,
}

/// The name of the generated configuration file, chosen so that it does not collide with a file of the repository.
const FILE: &str = "nix8s.operator.yaml";

/// The copy of the overview that is saved in Secrets. The overview itself is not saved, because each observation changes it.
const SAVED_OVERVIEW: &str = "saved-overview.json";

/// The largest overview that is copied: a Secret has room for little more.
const OVERVIEW_MAX: usize = 512 << 10;

impl Workspace {
    /// Copies the overview into the state that is saved in Secrets, because commands under `operator exec` look up machines in the
    /// overview. Returns whether a copy was written.
    pub fn save_overview(&self, state: &str) -> bool {
        let [from, to] = [layout::OVERVIEW, SAVED_OVERVIEW].map(|name| self.state.join(state).join(name));
        let bytes = fs::read(from).ok().filter(|bytes| bytes.len() <= OVERVIEW_MAX);
        bytes.is_some_and(|bytes| {
            file::replace_private_files(&[(to, bytes.as_slice())], Durability::PageCache).is_ok()
        })
    }

    /// Restores the overview from its saved copy, if there is one.
    pub fn load_overview(&self, state: &str) {
        let [from, to] = [SAVED_OVERVIEW, layout::OVERVIEW].map(|name| self.state.join(state).join(name));
        let _ = fs::copy(from, to);
    }

    /// Computes the paths of a cluster's files below `base`.
    pub fn new(base: &Path, namespace: &str, cluster: &str) -> Self {
        let own = base.join(namespace).join(cluster);
        Self {
            project: own.join("project"),
            state: own.join("state"),
            identity: own.join("identity"),
            secrets: own.join("secrets"),
        }
    }

    /// The file with the secrets of a cluster.
    pub fn locate_secrets(&self, cluster: &str) -> PathBuf {
        self.secrets.join(format!("{cluster}.yaml"))
    }

    /// The file with the token for a flake that reads `join-token`.
    pub fn locate_join_token(&self) -> PathBuf {
        self.secrets.join("join-token")
    }

    /// Returns the path of the last configuration that came from a cluster's repository. The cluster is destroyed with that
    /// configuration, even if the repository is gone.
    pub fn locate_last_config(&self, cluster: &str) -> PathBuf {
        self.state.join(cluster).join("repository.json")
    }

    /// Lists the paths that are saved in Secrets: the state directory, the secrets with their age identity, and the project's lock
    /// file.
    pub fn list_saved_roots(&self, state: &str, place: &Path) -> Vec<Root> {
        vec![
            Root { name: "state", path: self.state.join(state) },
            Root { name: "secrets", path: self.secrets.clone() },
            Root { name: "lock", path: place.join("nix8s.lock") },
            Root { name: "identity", path: self.identity.clone() },
        ]
    }

    /// Builds the global flags for commands that use the configuration in `place`.
    pub fn build_flags(&self, global: &Global, place: &Path) -> Global {
        Global {
            config: Some(place.join(FILE)),
            state_dir: Some(self.state.clone()),
            output: Format::Text,
            color: Colour::Never,
            quiet: true,
            verbose: false,
            identity: Some(self.identity.clone()),
            ..global.clone()
        }
    }

    /// Returns the directory with the configuration: the project directory, or a subdirectory of the repository.
    pub fn locate_config(&self, subdir: Option<&str>) -> Result<PathBuf, CliError> {
        let subdir = Path::new(subdir.unwrap_or_default());
        if subdir.components().all(is_safe_component) {
            return Ok(self.project.join(subdir));
        }
        let message = format!("the directory {:?} would be outside of the repository", subdir.display());
        Err(CliError::new(ErrorKind::Configuration, message))
    }

    /// Records which additional files are written into the checkout now. Returns the files that were written earlier and are no
    /// longer wanted.
    pub fn record_additional_files<'n>(
        &self,
        names: impl Iterator<Item = &'n String>,
    ) -> Result<Vec<String>, CliError> {
        let path = self.project.join(".git").join("nix8s-additional");
        let names: Vec<&String> = names.collect();
        let before =
            fs::read(&path).ok().and_then(|bytes| serde_json::from_slice::<Vec<String>>(&bytes).ok());
        let bytes = serde_json::to_vec(&names).expect("names are strings");
        file::replace_private_files(&[(path, bytes.as_slice())], Durability::PageCache).map_err(|error| {
            CliError::new(ErrorKind::File, format!("could not write into {}", self.project.display()))
                .because(error)
        })?;
        Ok(before.unwrap_or_default().into_iter().filter(|name| !names.contains(&name)).collect())
    }

    /// The directory with the configuration in a repository that is checked out.
    pub fn locate_in_checkout(&self, from: &Repository, subdir: Option<&str>) -> Result<PathBuf, CliError> {
        let place = resolve_inside(&self.project, Path::new(subdir.unwrap_or_default()));
        place.filter(|place| place.is_dir()).ok_or_else(|| {
            let message = format!("{} has no directory {}", from.redact_url(), subdir.unwrap_or_default());
            CliError::new(ErrorKind::Configuration, message)
        })
    }
}

/// Writes the configuration, further files, and the keys and passwords of machines. Nothing is written outside the directory, not
/// even through a symbolic link in the repository.
pub fn write_project(
    place: &Path,
    document: &Value,
    more: &BTreeMap<String, Vec<u8>>,
    keys: &BTreeMap<String, Redacted>,
) -> Result<(), CliError> {
    let failed = |error: io::Error| {
        CliError::new(ErrorKind::File, format!("could not write into {}", place.display())).because(error)
    };
    file::make_directory(place).map_err(failed)?;
    let text = serde_json::to_vec_pretty(document).expect("a document has string keys");
    let mut files = vec![(FILE.to_owned(), text)];
    files.extend(more.iter().map(|(name, bytes)| (name.clone(), bytes.clone())));
    for (name, key) in keys {
        // ssh requires a trailing newline in a key file.
        files.push((
            format!("{KEYS_DIRECTORY}/{name}"),
            format!("{}\n", key.expose().trim_end()).into_bytes(),
        ));
    }
    let mut all = Vec::new();
    for (name, bytes) in &files {
        let path = resolve_inside(place, Path::new(name)).ok_or_else(|| {
            CliError::new(
                ErrorKind::Configuration,
                format!("the file {name:?} would be outside of the repository"),
            )
        })?;
        all.push((path, bytes.as_slice()));
    }
    file::replace_private_files(&all, Durability::PageCache).map_err(failed)?;
    let unneeded =
        |entry: &fs::DirEntry| !entry.file_name().to_str().is_some_and(|name| keys.contains_key(name));
    let there = fs::read_dir(place.join(KEYS_DIRECTORY)).into_iter().flatten().flatten();
    there.filter(unneeded).try_for_each(|entry| fs::remove_file(entry.path())).map_err(failed)
}

/// Whether a path component stays inside its directory and is not `.git`, whose files can make Git run commands.
fn is_safe_component(part: Component<'_>) -> bool {
    match part {
        Component::Normal(name) => !name.eq_ignore_ascii_case(".git"),
        Component::CurDir => true,
        Component::Prefix(_) | Component::RootDir | Component::ParentDir => false,
    }
}

/// Joins a path to a directory; `None` if the result is outside the directory, directly or through a symbolic link.
fn resolve_inside(directory: &Path, path: &Path) -> Option<PathBuf> {
    if !path.components().all(is_safe_component) {
        return None;
    }
    if !path.components().any(|part| matches!(part, Component::Normal(_))) {
        return Some(directory.to_owned());
    }
    let full = directory.join(path);
    // The nearest ancestor that already exists.
    let there = full.ancestors().skip(1).find(|above| above.exists())?;
    let root = directory.canonicalize().ok()?;
    let real = there.canonicalize().ok()?;
    let is_link_out = full.is_dir() && !full.canonicalize().ok()?.starts_with(&root);
    (real.starts_with(&root) && !is_link_out).then_some(full)
}

/// Reads the configuration that the wrapper flake of a standalone system outputs. It is incomplete, because the connection
/// settings are in the Machine resource.
pub fn read_flake_output(cx: &Cx<'_>, place: &Path) -> Result<Value, CliError> {
    let global = Global { config: Some(place.to_owned()), ..cx.global.clone() };
    let sources = sources::read_sources(&Cx::new(&global, cx.out))?;
    let text = sources.first().map(|source| source.bytes.as_slice()).unwrap_or_default();
    serde_json::from_slice(text).map_err(|error| {
        CliError::new(ErrorKind::Configuration, "the flake printed no configuration").because(error)
    })
}

/// Reads the repository's own configuration, from YAML or from a flake.
pub fn read_repository_config(cx: &Cx<'_>, place: &Path) -> Result<Value, CliError> {
    let global = Global { config: Some(place.to_owned()), ..cx.global.clone() };
    let cx = Cx::new(&global, cx.out);
    let sources = sources::read_sources(&cx)?;
    if let [Source { at: DocumentPart::Derived(_), bytes, .. }] = sources.as_slice() {
        // The resources complete this document.
        return Ok(serde_json::from_slice(bytes).unwrap_or_default());
    }
    let (written, problems) = input::load_written_document(&sources);
    project::ensure_valid(&cx, written, problems, &sources).map(|written| written.document)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn no_file_leaves_the_repository() {
        let directory = tempfile::tempdir().unwrap();
        let place = directory.path().join("project");
        fs::create_dir_all(place.join("config")).unwrap();
        std::os::unix::fs::symlink("/tmp", place.join("out")).unwrap();
        let write = |name: &str| {
            write_project(&place, &json!({}), &[(name.to_owned(), b"x".to_vec())].into(), &BTreeMap::new())
        };
        for name in
            ["../a", "/etc/a", "config/../../a", "out/a", ".git/config", "config/.GIT/hooks/post-checkout"]
        {
            let error = write(name).unwrap_err().to_string();
            assert!(error.contains("outside of the repository"), "{name}: {error}");
        }
        for name in ["", ".", "./config"] {
            assert!(resolve_inside(&place, Path::new(name)).unwrap().is_dir(), "{name}");
        }
        write("config/new/a.nix").unwrap();
        assert!(place.join("config/new/a.nix").exists());
    }

    #[test]
    fn keys_that_are_needed_no_more_are_removed() {
        let directory = tempfile::tempdir().unwrap();
        let keys = |name: &str| BTreeMap::from([(name.to_owned(), Redacted::from("key"))]);
        for name in ["a", "b"] {
            write_project(directory.path(), &json!({}), &BTreeMap::new(), &keys(name)).unwrap();
        }
        let there: Vec<_> = fs::read_dir(directory.path().join(KEYS_DIRECTORY))
            .unwrap()
            .flatten()
            .map(|e| e.file_name())
            .collect();
        assert_eq!(there, ["b"]);
    }
}
