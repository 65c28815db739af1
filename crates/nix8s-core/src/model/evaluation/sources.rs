//! The digests of a generated flake's files, which nix8s writes into that flake. The digests let nix8s recognise an unchanged
//! flake without starting Nix.

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use serde::Deserialize;
use serde::Serialize;

use super::module_files::ProjectFiles;
use super::module_files::find_reachable_files;
use super::module_files::list_files_below;
use crate::model::MachineName;
use crate::value::digest;

/// The file in the generated flake.
pub const SOURCES_FILE: &str = "sources.json";

/// The content of [`SOURCES_FILE`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sources {
    /// The digest of nix8s's own Nix files.
    pub nix8s: String,
    /// The digest of the flake's other files, except for the lock file.
    pub all: String,
    /// The project's files that each machine can see. Empty if the flake only wraps the user's flake.
    pub machines: BTreeMap<MachineName, VisibleFiles>,
}

/// The part of a project that Nix sees when it evaluates one machine (`nix/lib/machine.nix`).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct VisibleFiles {
    /// Files and directories; `None` for the whole project.
    pub files: Option<BTreeSet<String>>,
    /// The digest of their names and contents.
    pub digest: String,
}

impl VisibleFiles {
    /// Finds the files that a machine with these modules needs.
    pub fn for_modules<'m>(project: &ProjectFiles<'_>, modules: impl IntoIterator<Item = &'m str>) -> Self {
        let files = find_reachable_files(project, modules);
        let digest = match &files {
            Some(paths) => digest_files(paths.iter().flat_map(|path| list_files_below(project, path))),
            None => digest_files(project.iter().map(|(path, bytes)| (path, *bytes))),
        };
        Self { files, digest }
    }
}

/// One digest for the names and contents of files.
pub fn digest_files<'a>(files: impl IntoIterator<Item = (impl AsRef<str>, &'a [u8])>) -> String {
    let lines =
        files.into_iter().map(|(path, bytes)| format!("{} {:?}\n", digest::sha256(bytes), path.as_ref()));
    digest::sha256(lines.collect::<String>().as_bytes())
}
