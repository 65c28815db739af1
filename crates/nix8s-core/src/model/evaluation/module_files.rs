//! Finds the files of a project that a machine's NixOS modules can reach.
//!
//! The search treats every word that could be a relative path as a reference, even in strings and comments. Finding too many files
//! only costs an evaluation. A missed file cannot make the cache wrong either, because Nix sees only the files that were found.

use std::collections::BTreeMap;
use std::collections::BTreeSet;

/// The contents of a project's files, by their paths relative to the project directory.
pub type ProjectFiles<'a> = BTreeMap<String, &'a [u8]>;

/// Words with which a module can compute a path outside of its own files.
const PATH_ESCAPE_WORDS: [&str; 3] = ["dirOf", "__curPos", "unsafeGetAttrPos"];

/// The files and directories that these modules refer to, directly or through other files. `None` if the modules may reach any file.
pub fn find_reachable_files<'m>(
    project: &ProjectFiles<'_>,
    modules: impl IntoIterator<Item = &'m str>,
) -> Option<BTreeSet<String>> {
    let mut pending: Vec<String> =
        modules.into_iter().map(|module| join_path("", module)).collect::<Option<_>>()?;
    let mut found = BTreeSet::new();
    while let Some(path) = pending.pop() {
        if path.is_empty() {
            return None;
        }
        if found.insert(path.clone()) {
            for (file, bytes) in list_files_below(project, &path) {
                // `import` accepts any file name, so other files are searched too.
                pending.extend(find_references(project, file, &String::from_utf8_lossy(bytes))?);
            }
        }
    }
    Some(found)
}

/// Whether the project has a file, whose path may begin with `./`.
pub fn has_file(project: &ProjectFiles<'_>, path: &str) -> bool {
    join_path("", path).is_some_and(|path| project.contains_key(&path))
}

/// The file with this path, or all files in the directory with this path.
pub fn list_files_below<'p>(
    project: &'p ProjectFiles<'p>,
    path: &'p str,
) -> impl Iterator<Item = (&'p str, &'p [u8])> {
    let candidates = project
        .range(path.to_owned()..)
        .map_while(move |(file, bytes)| Some((file.strip_prefix(path)?, file.as_str(), *bytes)));
    candidates
        .filter(|(rest, ..)| rest.is_empty() || rest.starts_with('/'))
        .map(|(_, file, bytes)| (file, bytes))
}

/// The paths that one file names. `None` if the file computes a path.
fn find_references(project: &ProjectFiles<'_>, file: &str, text: &str) -> Option<Vec<String>> {
    if PATH_ESCAPE_WORDS.iter().any(|word| text.contains(word)) {
        return None;
    }
    let directory = file.rsplit_once('/').map_or("", |(directory, _)| directory);
    let exists = |path: &str| list_files_below(project, path).next().is_some();
    let is_in_path = |c: char| c.is_ascii_alphanumeric() || "._+-/".contains(c);
    let mut references = Vec::new();
    let mut rest = text;
    while let Some(start) = rest.find(is_in_path) {
        let length = rest[start..].find(|c| !is_in_path(c)).unwrap_or(rest.len() - start);
        let (word, after) = rest[start..].split_at(length);
        rest = after;
        let Some((first, _)) = word.split_once('/') else { continue };
        if first.is_empty() {
            // An absolute path, or the suffix in `directory + "/../file"`.
            if word.split('/').any(|part| part == "..") {
                return None;
            }
        } else if first == "." || first == ".." || exists(&join_path(directory, first)?) {
            let path = join_path(directory, word)?;
            let is_extended = after.starts_with("${") || after.trim_start().starts_with('+');
            if is_extended || !exists(&path) {
                return None;
            }
            // A module may append to the name later, as in `base + ".local"`.
            let longer = project
                .range(path.clone()..)
                .map(|(file, _)| file)
                .take_while(|file| file.starts_with(&path));
            references.extend(longer.filter(|file| !file[path.len()..].starts_with('/')).cloned());
            references.push(path);
        }
    }
    Some(references)
}

/// Resolves a relative path as Nix does. `None` if the path leaves the project.
fn join_path(directory: &str, relative: &str) -> Option<String> {
    let mut parts = Vec::new();
    for part in directory.split('/').chain(relative.split('/')) {
        match part {
            "" | "." => {}
            ".." => drop(parts.pop()?),
            name => parts.push(name),
        }
    }
    Some(parts.join("/"))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn reach(text: &str) -> Option<Vec<String>> {
        let project = [
            ("modules/a.nix", text),
            ("modules/b.nix", "{ imports = [ ../shared/c.nix ./a.nix ]; }"),
            ("modules/gpu/default.nix", "{ }"),
            ("modules/gpu.txt", ""),
            ("shared/c.nix", "{ }"),
            ("other.nix", "{ }"),
        ];
        let project = project.into_iter().map(|(path, text)| (path.to_owned(), text.as_bytes())).collect();
        find_reachable_files(&project, ["./modules/a.nix"]).map(Vec::from_iter)
    }

    #[test]
    fn imports_are_followed_through_files_and_directories() {
        assert_eq!(
            reach("{ imports = [ ./b.nix ]; }").unwrap(),
            ["modules/a.nix", "modules/b.nix", "shared/c.nix"]
        );
        assert_eq!(
            reach("{ imports = [./gpu]; }").unwrap(),
            ["modules/a.nix", "modules/gpu", "modules/gpu.txt"]
        );
        assert_eq!(reach("import gpu/default.nix").unwrap(), ["modules/a.nix", "modules/gpu/default.nix"]);
    }

    #[test]
    fn a_generated_hardware_file_reaches_no_other_file() {
        let text = r#"# Make changes to /etc/nixos/configuration.nix, see https://nixos.org/manual.
            { modulesPath, ... }: { imports = [ (modulesPath + "/installer/scan/not-detected.nix") ];
              fileSystems."/" = { device = "/dev/disk/by-uuid/1"; }; environment.etc."a/b".text = ""; } // { }"#;
        assert_eq!(reach(text).unwrap(), ["modules/a.nix"]);
    }

    #[test]
    fn a_computed_path_may_reach_any_file() {
        for text in [
            r#"./. + "/b.nix""#,
            "./${name}.nix",
            "gpu/${name}.nix",
            "../.",
            "../../outside.nix",
            "builtins.pathExists ./local.nix",
            "dirOf ./b.nix",
            r#"let here = ./gpu; in here + "/../../other.nix""#,
        ] {
            assert_eq!(reach(text), None, "{text}");
        }
    }

    proptest! {
        #[test]
        fn a_path_between_any_text_is_found(before in "\\PC*", after in "\\PC*") {
            let found = reach(&format!("{before} ../other.nix {after}"));
            prop_assert!(found.is_none_or(|found| found.contains(&"other.nix".to_owned())));
        }
    }
}
