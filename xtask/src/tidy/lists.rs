//! Directories match their lists: a file that no list names is dead code or a forgotten row.

use crate::repository::File;
use crate::repository::Repository;

/// Directories in which each file is one row of a list in `mod.rs`, and their files that are not rows.
const ROWS: &[(&str, &[&str])] = &[
    ("crates/nix8s-core/src/model/distribution", &["bundled", "known_flags"]),
    ("crates/nix8s-core/src/model/provision", &[]),
    // These modules are used by reconcilers, or forecast their next plans.
    (
        "crates/nix8s-core/src/planner/reconcile",
        &[
            "builder",
            "bundled",
            "data_disks",
            "encryption",
            "forecast",
            "former_etcd",
            "heal",
            "out_of_service",
            "power_control",
            "rollout",
            "unlock",
            "workloads",
        ],
    ),
];

/// Complains about source files that are not compiled, and about rows that are missing in their list.
pub fn check(repository: &Repository) -> Vec<String> {
    let mut complaints = find_orphans(repository);
    for (directory, others) in ROWS {
        check_rows(repository, directory, others, &mut complaints);
    }
    complaints
}

fn find_orphans(repository: &Repository) -> Vec<String> {
    let mut complaints = Vec::new();
    for file in repository.files_with_suffix(".rs").filter(|file| file.path.contains("/src/")) {
        check_module_is_declared(repository, file, &mut complaints);
    }
    complaints
}

/// The directory of a path, and its name without the extension.
fn split_path(path: &str) -> (&str, &str) {
    let (directory, name) = path.rsplit_once('/').unwrap_or(("", path));
    (directory, name.trim_end_matches(".rs"))
}

fn check_module_is_declared(repository: &Repository, file: &File, complaints: &mut Vec<String>) {
    let (directory, name) = split_path(&file.path);
    let (directory, module) = match name {
        "lib" | "main" => return,
        "mod" => split_path(directory),
        other => (directory, other),
    };
    if directory.ends_with("/src/bin") {
        return;
    }
    let parents = ["mod.rs", "lib.rs", "main.rs"].map(|parent| format!("{directory}/{parent}"));
    let sibling = format!("{directory}.rs");
    let mut parents = parents.iter().chain([&sibling]).filter_map(|parent| repository.file(parent));
    let declaration = format!("mod {module};");
    let inline = format!("mod {module} {{");
    if !parents.any(|parent| parent.text.contains(&declaration) || parent.text.contains(&inline)) {
        complaints.push(format!("{}: no parent says `{declaration}`, so it is not compiled", file.path));
    }
}

fn check_rows(repository: &Repository, directory: &str, others: &[&str], complaints: &mut Vec<String>) {
    let list = format!("{directory}/mod.rs");
    let Some(list) = repository.file(&list) else {
        complaints.push(format!("{list}: there is no such list"));
        return;
    };
    for file in repository.files_with_suffix(".rs") {
        let (within, name) = split_path(&file.path);
        if within != directory || name == "mod" || others.contains(&name) {
            continue;
        }
        // `mod` and `use` lines contain the name, too, and are not rows.
        let named = format!("{name}::");
        let is_row = |line: &str| line.contains(&named) && !line.contains("use ");
        if !list.text.lines().any(is_row) {
            complaints.push(format!("{}: {} has no row for it", file.path, list.path));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::with;
    use super::*;

    #[test]
    fn a_file_that_is_not_compiled_is_found() {
        let lib = ("a/src/lib.rs", "//! A.\nmod b;\nmod c;\n");
        let repository =
            with(&[lib, ("a/src/b.rs", ""), ("a/src/c/mod.rs", "mod d;\n"), ("a/src/c/d.rs", "")]);
        assert_eq!(find_orphans(&repository), Vec::<String>::new());
        let repository = with(&[lib, ("a/src/b.rs", ""), ("a/src/c/mod.rs", ""), ("a/src/c/d.rs", "")]);
        assert_eq!(find_orphans(&repository).len(), 1);
    }

    #[test]
    fn a_missing_row_in_a_list_is_found() {
        let list = ("x/src/verb/mod.rs", "mod plan;\nmod shared;\nconst VERBS: &[Verb] = &[plan::VERB];\n");
        let files = [list, ("x/src/verb/plan.rs", ""), ("x/src/verb/shared.rs", "")];
        let mut complaints = Vec::new();
        check_rows(&with(&files), "x/src/verb", &["shared"], &mut complaints);
        assert_eq!(complaints, Vec::<String>::new());
        check_rows(&with(&files), "x/src/verb", &[], &mut complaints);
        assert_eq!(complaints.len(), 1);
    }
}
