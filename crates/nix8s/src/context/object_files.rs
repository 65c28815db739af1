//! Copies the manifests, charts and kustomizations of a project. The copy has the layout of the whole file system, so relative paths and
//! links lead to the same files as in the project.

use std::collections::BTreeSet;
use std::io;
use std::path::Component;
use std::path::Path;
use std::path::PathBuf;

use nix8s_core::model::setting::file::FileKind;
use nix8s_core::objects::read;
use nix8s_core::value::syntax::text::decode_lossy;
use serde_json::Value;

use super::file_tree::Entry;
use super::file_tree::FileTree;
use super::file_tree::list_directory;
use super::file_tree::name_file;

/// Copies what an absolute path names, if that is a source of objects. After an error the copy is incomplete, and must not be rendered.
pub fn copy_object_files(kind: FileKind, path: &Path, files: &mut FileTree) -> io::Result<()> {
    match kind {
        FileKind::Manifest => copy_path(path, files).map(drop),
        FileKind::Manifests => {
            copy_path(path, files)?;
            list_manifests(path)?.iter().try_for_each(|file| copy_path(file, files).map(drop))
        }
        FileKind::Chart => copy_recursively(path, files, &mut BTreeSet::new()),
        FileKind::Kustomization => copy_kustomization(path, files, &mut BTreeSet::new()),
        FileKind::Module
        | FileKind::ImageFile
        | FileKind::Script
        | FileKind::Terraform
        | FileKind::Certificate
        | FileKind::Credential
        | FileKind::Passphrase => Ok(()),
    }
}

/// Lists the manifests in a directory as kubectl does: sorted by name, and without subdirectories.
pub fn list_manifests(directory: &Path) -> io::Result<BTreeSet<PathBuf>> {
    let is_manifest = |name: &PathBuf| {
        let name = name.to_string_lossy().to_lowercase();
        name != ".sops.yaml"
            && [".yaml", ".yml", ".json", ".age"].iter().any(|extension| name.ends_with(extension))
    };
    let paths = list_directory(directory)?.into_iter().filter(is_manifest).map(|name| directory.join(name));
    Ok(paths.filter(|path| !path.is_dir()).collect())
}

/// Whether a file belongs to an editor, a file manager or Git. Such files differ between the clones of a project. Other hidden files
/// count, because a template can read them.
pub fn is_left_by_tool(name: &str) -> bool {
    let is_swap_file =
        name.starts_with('.') && name.rsplit_once('.').is_some_and(|(_, end)| ["swp", "swo"].contains(&end));
    [".git", ".jj", ".direnv", ".idea", ".vscode", ".DS_Store"].contains(&name)
        || name.starts_with(".#")
        || name.ends_with('~')
        || is_swap_file
}

/// The place of an absolute path in the copy.
pub fn strip_root(path: &Path) -> PathBuf {
    path.components().skip(1).collect()
}

/// Copies a file, or a directory without its content, with the links on the way there. Returns the path without links.
fn copy_path(path: &Path, files: &mut FileTree) -> io::Result<PathBuf> {
    let mut real = PathBuf::new();
    for part in path.components() {
        let next = real.join(part);
        let target = next.canonicalize().map_err(name_file(path))?;
        if next.is_symlink() {
            let to_root: PathBuf = strip_root(&real).iter().map(|_| Component::ParentDir).collect();
            files.insert(strip_root(&next), Entry::Link(to_root.join(strip_root(&target))));
        }
        files.insert(
            strip_root(&target),
            if target.is_dir() { Entry::Directory } else { Entry::read_file(&next)? },
        );
        real = target;
    }
    Ok(real)
}

fn copy_recursively(path: &Path, files: &mut FileTree, visited: &mut BTreeSet<PathBuf>) -> io::Result<()> {
    let real = copy_path(path, files)?;
    if !real.is_dir() || !visited.insert(real.clone()) {
        return Ok(());
    }
    list_directory(&real)?
        .iter()
        .filter(|name| !is_left_by_tool(&name.to_string_lossy()))
        .try_for_each(|name| copy_recursively(&real.join(name), files, visited))
}

/// Copies every file that a string of the kustomization names. A file that this search misses makes kustomize fail, so no object is lost.
fn copy_kustomization(path: &Path, files: &mut FileTree, visited: &mut BTreeSet<PathBuf>) -> io::Result<()> {
    const NAMES: [&str; 3] = ["kustomization.yaml", "kustomization.yml", "Kustomization"];
    let root = copy_path(path, files)?;
    let mut pending = Vec::from(NAMES.map(Value::from));
    while let Some(value) = pending.pop() {
        let names = match value {
            Value::Array(items) => {
                pending.extend(items);
                continue;
            }
            Value::Object(entries) => {
                pending.extend(entries.into_values());
                continue;
            }
            // A generator names a file as `key=path`, and an inline transformer as `path: file`.
            Value::String(text) => Vec::from_iter(
                text.lines()
                    .flat_map(|line| line.split(['=', ':']).chain([line]))
                    .map(|name| name.trim().trim_start_matches("- ").to_owned()),
            ),
            Value::Null | Value::Bool(_) | Value::Number(_) => continue,
        };
        for name in names.iter().filter(|name| !name.is_empty() && !name.starts_with('/')) {
            let path = root.join(name);
            if !path.exists() || !visited.insert(path.clone()) {
                continue;
            }
            if path.is_dir() {
                copy_kustomization(&path, files, visited)?;
                continue;
            }
            let real = copy_path(&path, files)?;
            let text = decode_lossy(files[&strip_root(&real)].content());
            // The settings of built-in transformers and of replacements name further files.
            if NAMES.contains(&name.as_str()) || text.contains("builtin") {
                pending.extend(read::parse_objects(&text).unwrap_or_default());
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::context::file_tree::write_tree;

    #[test]
    fn a_copy_has_what_a_kustomization_reaches_through_links_and_nothing_else() {
        let (project, copy) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let plain = |text: &str| Entry::Plain(text.into());
        let entries = [
            (
                "app/kustomization.yaml",
                plain("resources: [../shared, .]\nconfigMapGenerator: [{ name: a, files: [key=my file] }]"),
            ),
            ("app/my file", plain("1")),
            ("app/unused", plain("2")),
            ("shared", Entry::Link("deep/base".into())),
            ("deep/base/kustomization.yaml", plain("resources: [web.yaml]")),
            ("deep/base/web.yaml", plain("3")),
        ];
        write_tree(project.path(), &entries.map(|(path, entry)| (path.into(), entry)).into()).unwrap();
        let (app, mut files) = (project.path().join("app"), FileTree::new());
        copy_object_files(FileKind::Kustomization, &app, &mut files).unwrap();
        write_tree(copy.path(), &files).unwrap();
        drop(project);
        let read =
            |name| fs::read_to_string(copy.path().join(strip_root(&app)).join(name)).unwrap_or_default();
        assert_eq!(["my file", "unused", "../shared/web.yaml"].map(read), ["1", "", "3"]);
    }
}
