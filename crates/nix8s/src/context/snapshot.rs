//! The copy of a project that a run hands to its subprocesses, so that they see what the run has seen.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::Path;
use std::path::PathBuf;

use nix8s_core::config::input::Source;
use nix8s_core::model::setting::file::FileKind;
use nix8s_engine::real::private;
use nix8s_engine::real::private::PrivateDir;
use nix8s_engine::real::snapshot;
use nix8s_engine::source::FoundConfiguration;

use super::Cx;
use super::file_tree::Entry;
use super::file_tree::FileTree;
use super::file_tree::write_tree;
use super::object_files;
use super::read_once::Project;
use super::read_once::SnapshotIndex;
use super::sources;
use crate::computer::user_file;
use crate::error::CliError;
use crate::error::ErrorKind;

const INDEX: &str = "index.json";
const OBJECTS: &str = "objects";

/// Where the manifests, charts and kustomizations of a command are.
#[derive(Clone)]
pub struct ObjectFiles {
    /// The directory to which paths are relative.
    pub project: PathBuf,
    /// The copy of the file system in a snapshot, and the error for each path that could not be copied.
    pub copy: Option<(PathBuf, BTreeMap<String, String>)>,
}

impl ObjectFiles {
    /// The files of the inherited snapshot, or else those in the project directory.
    pub fn locate(cx: &Cx<'_>) -> Result<Self, CliError> {
        let inherited = cx.project.inherited.as_ref();
        let copy = inherited.map(|(directory, index)| (directory.join(OBJECTS), index.problems.clone()));
        Ok(Self { project: sources::find_deployed_directory(cx)?, copy })
    }

    /// Resolves a path from the configuration.
    pub fn resolve_path(&self, name: &str) -> Result<PathBuf, String> {
        let path = user_file::resolve_in_project(&self.project, name);
        let Some((root, problems)) = &self.copy else { return Ok(path) };
        problems
            .get(name)
            .map_or_else(|| Ok(root.join(object_files::strip_root(&path))), |problem| Err(problem.clone()))
    }

    /// Replaces the paths of copies in a message with the paths that the user knows.
    pub fn name_originals(&self, message: &str) -> String {
        self.copy
            .as_ref()
            .map_or_else(|| message.to_owned(), |(root, _)| message.replace(&*root.to_string_lossy(), ""))
    }
}

/// The project in the snapshot that the parent process has handed over, or else a project that has not been read yet.
pub fn inherit_project() -> Result<Project, CliError> {
    let Some(directory) = std::env::var_os(snapshot::VARIABLE).map(PathBuf::from) else {
        return Ok(Project::default());
    };
    let read = || {
        let index: SnapshotIndex = serde_json::from_slice(&fs::read(directory.join(INDEX))?)?;
        let read_source = |(number, (name, at))| {
            Ok(Source { name, at, bytes: fs::read(directory.join(locate_source(number)))? })
        };
        let sources: io::Result<Vec<Source>> =
            index.sources.iter().cloned().enumerate().map(read_source).collect();
        Ok(Project {
            sources: sources?.into(),
            found: FoundConfiguration::default().into(),
            inherited: Some((directory.clone(), index)),
            ..Project::default()
        })
    };
    read().map_err(|error: io::Error| {
        CliError::new(
            ErrorKind::File,
            format!("could not read the snapshot of the project in {}", directory.display()),
        )
        .because(error)
    })
}

/// Writes the snapshot, and returns its directory. `None` if the command works without a configuration.
pub fn write_snapshot(cx: &Cx<'_>) -> Result<Option<PathBuf>, CliError> {
    if cx.project.inherited.is_some() || cx.project.sources.get().is_none() {
        return Ok(cx.project.inherited.as_ref().map(|(directory, _)| directory.clone()));
    }
    let (files, directory) = (read_snapshot(cx)?, open_private_directory(cx)?);
    cx.project.is_written.get_or_read(|| write_tree(directory, files)).map_err(explain_write_error)?;
    Ok(Some(directory.to_owned()))
}

/// Whether the snapshot has been deleted, as the runtime directory is when its user logs out.
pub fn is_snapshot_gone(project: &Project) -> bool {
    project
        .is_written
        .get()
        .and(project.private.get())
        .is_some_and(|directory| !directory.path().join(INDEX).exists())
}

/// A private directory that exists for as long as the project is in use. The configuration may have credentials.
pub(super) fn open_private_directory<'c>(cx: &'c Cx<'_>) -> Result<&'c Path, CliError> {
    let create = || {
        private::remove_abandoned_directories();
        PrivateDir::new()
    };
    cx.project.private.get_or_read(create).map(PrivateDir::path).map_err(explain_write_error)
}

/// Reads the files of the snapshot from the project.
pub(super) fn read_snapshot<'c>(cx: &'c Cx<'_>) -> Result<&'c FileTree, CliError> {
    cx.project.snapshot.get_or_read(|| {
        let (deployed, project) =
            (sources::find_deployed_directory(cx)?, sources::find_project_directory(cx)?);
        let (mut files, mut objects, mut problems) = (FileTree::new(), FileTree::new(), BTreeMap::new());
        for (kind, name) in &sources::load_configuration(cx)?.files {
            let path = user_file::resolve_in_project(&deployed, name);
            // Rendering has better messages for a missing file.
            if path.try_exists().unwrap_or(true)
                && let Err(error) = object_files::copy_object_files(*kind, &path, &mut objects)
            {
                problems.insert(name.clone(), error.to_string());
            }
            if *kind == FileKind::Script
                && let Ok(script) = Entry::read_file(&path)
            {
                files.insert(snapshot::locate_script(name), script);
            }
        }
        files.extend(objects.into_iter().map(|(path, entry)| (Path::new(OBJECTS).join(path), entry)));
        let mut index = SnapshotIndex { project, deployed, sources: Vec::new(), problems };
        for (number, Source { name, at, bytes }) in sources::read_sources(cx)?.into_iter().enumerate() {
            index.sources.push((name, at));
            files.insert(locate_source(number), Entry::Plain(bytes));
        }
        files.insert(
            INDEX.into(),
            Entry::Plain(serde_json::to_vec(&index).map_err(|error| explain_write_error(error.into()))?),
        );
        Ok(files)
    })
}

fn locate_source(number: usize) -> PathBuf {
    format!("sources/{number}").into()
}

fn explain_write_error(error: io::Error) -> CliError {
    CliError::new(ErrorKind::File, "could not write a snapshot of the project")
        .because(error)
        .hint("Check that $XDG_RUNTIME_DIR, or else $TMPDIR, is writable and has free space.")
}
