//! Documents about the code name files and directories that exist.

use std::collections::BTreeSet;

use super::links::prose_lines;
use crate::repository::Repository;

/// Documents about the code. Other documents name files of users and machines.
const DOCUMENTS: [&str; 3] = ["ARCHITECTURE.md", "CONTRIBUTING.md", "development/decisions.md"];
/// The directory of build results, which is not in the repository.
const BUILD_DIRECTORY: &str = "target/";

/// Complains about paths in backticks that do not exist. They may be relative to any directory:
/// `plan/check.rs`.
pub fn check(repository: &Repository) -> Vec<String> {
    let known = collect_known_paths(repository);
    let mut complaints = Vec::new();
    for file in DOCUMENTS.iter().filter_map(|name| repository.file(name)) {
        for (line, number) in prose_lines(&file.text) {
            let wrong = line.split('`').skip(1).step_by(2).filter(|word| is_path(word));
            let wrong = wrong.filter(|path| !known.contains(path.trim_end_matches('/')));
            complaints.extend(wrong.map(|path| format!("{}:{number}: there is no {path}", file.path)));
        }
    }
    complaints
}

fn is_path(word: &str) -> bool {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '/' | '.' | '-' | '_');
    let is_named = word.contains('/') || word.ends_with(".rs");
    is_named && !word.starts_with('/') && !word.starts_with(BUILD_DIRECTORY) && word.chars().all(is_plain)
}

/// The paths of all files and directories, relative to each of their ancestors.
fn collect_known_paths(repository: &Repository) -> BTreeSet<&str> {
    let mut known = BTreeSet::new();
    for file in &repository.files {
        let path = file.path.as_str();
        let starts = path.match_indices('/').map(|(at, _)| at + 1);
        for start in std::iter::once(0).chain(starts) {
            let ends = path[start..].match_indices('/').map(|(at, _)| start + at);
            known.extend(ends.chain([path.len()]).map(|end| &path[start..end]));
        }
    }
    known
}

#[cfg(test)]
mod tests {
    use super::super::tests::with;
    use super::*;

    #[test]
    fn a_path_that_does_not_exist_is_found() {
        let text = "`plan/check.rs`, `crates/core/src/plan/`, `src/plan`, `core`, `--a/b c`, `/etc/x`, `target/dist`\n\
                    `plan/turn`, `out.rs`, `lan/check.rs`\n";
        let files = [
            ("crates/core/src/plan/check.rs", ""),
            ("development/decisions.md", text),
            ("docs/guides/run.md", text),
        ];
        let complaints = check(&with(&files));
        assert_eq!(
            complaints,
            ["plan/turn", "out.rs", "lan/check.rs"]
                .map(|path| format!("development/decisions.md:2: there is no {path}"))
        );
    }
}
