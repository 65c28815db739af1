//! Reads the NixOS modules of a project, with the files that they refer to.

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::path::Component;
use std::path::Path;
use std::path::PathBuf;

use nix8s_core::value::syntax::text::decode_lossy;
use nix8s_engine::source::exposed::contains_private_key;
use nix8s_engine::state::layout;
use rnix::SyntaxKind;

use crate::context::file_tree::Entry;
use crate::context::file_tree::FileTree;
use crate::context::file_tree::list_directory;
use crate::context::file_tree::name_file;

/// Reads these files and directories of a project, and everything that a path in their Nix files names. Private keys and the files in
/// `secrets` are left out, because every user can read the Nix store.
pub fn read_module_files(project: &Path, named: Vec<PathBuf>, secrets: &[PathBuf]) -> io::Result<FileTree> {
    let project = &project.canonicalize()?;
    named.iter().try_for_each(|path| {
        fs::metadata(project.join(path)).map(drop).map_err(name_file(&project.join(path)))
    })?;
    let (mut files, mut visited, mut pending) = (FileTree::new(), BTreeSet::new(), named);
    while let Some(path) = pending.pop() {
        // Nix reports a missing file or a dangling link itself, if the evaluation needs that file.
        let Ok(real) = project.join(&path).canonicalize() else { continue };
        if !visited.insert(path.clone()) || secrets.contains(&real) {
            continue;
        }
        if let Some((link, target)) = find_kept_link(project, &path) {
            let to_project: PathBuf = link.iter().skip(1).map(|_| Component::ParentDir).collect();
            files.insert(link.to_owned(), Entry::Link(Path::new(".").join(to_project).join(&target)));
            pending.extend(
                path.strip_prefix(link)
                    .ok()
                    .and_then(|rest| join_in_project(&target, rest))
                    .filter(|it| it != Path::new("")),
            );
        } else if real.is_dir() {
            let is_cycle = path
                .ancestors()
                .skip(1)
                .any(|above| project.join(above).canonicalize().is_ok_and(|it| it.starts_with(&real)));
            pending
                .extend(list_directory(&real)?.into_iter().filter(|_| !is_cycle).map(|name| path.join(name)));
        } else if real.is_file() {
            let entry = Entry::read_file(&project.join(&path))?;
            let text = decode_lossy(entry.content());
            if contains_private_key(&text) {
                continue;
            }
            if is_nix_file(&path) {
                pending.extend(list_references(project, &path, &text)?);
            }
            files.insert(path, entry);
        }
    }
    Ok(files)
}

/// Finds the first link in a path that leads to a module or a directory of the project, whose paths Nix resolves at the target. Other links
/// are replaced by their content, because they would dangle in a system.
fn find_kept_link<'p>(project: &Path, path: &'p Path) -> Option<(&'p Path, PathBuf)> {
    let link = path.ancestors().filter(|above| project.join(above).is_symlink()).last()?;
    let real = project.join(link).canonicalize().ok()?;
    let target = real.strip_prefix(project).ok()?;
    // Releases have resolved the paths of a linked module next to the link, so the link stays only if more of them exist at the target.
    let text = if is_nix_file(&real) { fs::read_to_string(&real).unwrap_or_default() } else { String::new() };
    let count = |file| {
        list_references(project, file, &text)
            .unwrap_or_default()
            .iter()
            .filter(|it| project.join(it).exists())
            .count()
    };
    (real.is_dir() || count(target) > count(link)).then(|| (link, target.to_owned()))
}

/// Lists what the paths in a Nix file can name.
fn list_references(project: &Path, file: &Path, text: &str) -> io::Result<Vec<PathBuf>> {
    let tokens = Vec::from_iter(rnix::tokenize(text));
    let (directory, mut found) = (file.parent().unwrap_or(file), Vec::new());
    for (at, (_, literal)) in
        tokens.iter().enumerate().filter(|(_, (kind, _))| *kind == SyntaxKind::TOKEN_PATH_REL)
    {
        let mut rest = tokens[at + 1..]
            .iter()
            .filter(|(kind, _)| *kind != SyntaxKind::TOKEN_WHITESPACE)
            .map(|(_, text)| *text);
        let (known, is_complete) = match [(); 4].map(|()| rest.next().unwrap_or_default()) {
            ["+", "\"", more, next] if more != "${" => (format!("{literal}{more}"), next == "\""),
            [next, ..] => ((*literal).to_owned(), !["+", "${"].contains(&next)),
        };
        let Some(path) = join_in_project(directory, Path::new(&known)) else { continue };
        if path == Path::new("") {
            // The whole project may have backups and unencrypted secrets.
            collect_nix_files(project, &path, &mut found)?;
        } else if is_complete || known.ends_with(['/', '.']) {
            found.push(path);
        } else if let Some(parent) = path.parent().filter(|parent| project.join(parent).is_dir()) {
            let siblings = list_directory(&project.join(parent))?.into_iter().map(|name| parent.join(name));
            found.extend(siblings.filter(|it| it.to_string_lossy().starts_with(&*path.to_string_lossy())));
        }
    }
    Ok(found)
}

fn collect_nix_files(project: &Path, directory: &Path, found: &mut Vec<PathBuf>) -> io::Result<()> {
    for name in list_directory(&project.join(directory))?
        .into_iter()
        .filter(|name| !name.to_string_lossy().starts_with('.'))
    {
        let (path, full) = (directory.join(&name), project.join(directory).join(name));
        // A state directory in the project has generated flakes.
        if full.is_dir() && !full.is_symlink() && !full.ends_with(layout::FLAKES) {
            collect_nix_files(project, &path, found)?;
        } else if is_nix_file(&path) {
            found.push(path);
        }
    }
    Ok(())
}

fn is_nix_file(path: &Path) -> bool {
    path.extension().is_some_and(|end| end == "nix")
}

/// Resolves a relative path as Nix does. `None` if the path leaves the project.
fn join_in_project(directory: &Path, relative: &Path) -> Option<PathBuf> {
    let mut path = directory.to_owned();
    for part in relative.components() {
        match part {
            Component::Normal(name) => path.push(name),
            Component::ParentDir if path.pop() => {}
            Component::CurDir => {}
            Component::ParentDir | Component::RootDir | Component::Prefix(_) => return None,
        }
    }
    Some(path)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::context::file_tree::write_tree;

    fn read(module: &str) -> FileTree {
        let plain = |text: &str| Entry::Plain(text.into());
        let entries = [
            ("modules/base.nix", plain(module)),
            ("modules/.#base.nix", Entry::Link("user@laptop.1".into())),
            ("hosts/a.nix", plain("../run.sh")),
            ("run.sh", Entry::Executable(Vec::new())),
            ("rack-1.json", plain("")),
            ("linked", Entry::Link("hosts".into())),
            ("keys/disk", plain("")),
            ("keys/id", plain("AGE-SECRET-KEY-1Q")),
        ];
        let project = tempfile::tempdir().unwrap();
        write_tree(project.path(), &entries.map(|(path, entry)| (path.into(), entry)).into()).unwrap();
        let secrets = [project.path().join("keys/disk").canonicalize().unwrap()];
        let mut files = read_module_files(project.path(), vec!["modules".into()], &secrets).unwrap();
        files.remove(Path::new("modules/base.nix")).unwrap();
        files
    }

    #[test]
    fn nix_gets_what_paths_name_and_no_secret() {
        for (module, expected) in [
            ("\"../run.sh\" # ../hosts", ""),
            ("[ ../keys ../missing ../../outside ]", ""),
            ("../hosts/${name}.nix", "hosts/a.nix run.sh"),
            ("../. + \"/rack-${number}.json\"", "rack-1.json"),
            ("builtins.readDir ../.", "hosts/a.nix run.sh"),
            ("../linked/a.nix", "hosts/a.nix linked run.sh"),
        ] {
            assert_eq!(
                Vec::from_iter(read(module).keys().map(|path| path.display().to_string())).join(" "),
                expected,
                "{module}"
            );
        }
        assert_eq!(read("\"${../run.sh}\"")[Path::new("run.sh")], Entry::Executable(Vec::new()));
    }
}
