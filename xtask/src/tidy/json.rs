//! JSON output comes from types, because the published schema is generated from them.

use crate::repository::Repository;

/// The directories of the binary crate that print output. Other directories use `json!` for Kubernetes objects and files.
const PRINTING: [&str; 5] = ["cli/", "commands/", "explain/", "json/", "report/"];
/// Files that may use `json!`, because they contain test data.
const EXEMPT: &[&str] = &["report/sample.rs"];

/// Complains about `json!` in code that prints output.
pub fn check(repository: &Repository) -> Vec<String> {
    let mut complaints = Vec::new();
    for file in repository.files_with_suffix(".rs").filter(|file| !file.path.ends_with("/tests.rs")) {
        let Some(path) = file.path.strip_prefix("crates/nix8s/src/") else { continue };
        let is_in = |prefixes: &[&str]| prefixes.iter().any(|prefix| path.starts_with(prefix));
        if !is_in(&PRINTING) || is_in(EXEMPT) {
            continue;
        }
        let code = file.text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
        for (_, number) in code.lines().zip(1..).filter(|(line, _)| line.contains("json!")) {
            complaints.push(format!("{}:{number}: print a type from json/ instead of `json!`", file.path));
        }
    }
    complaints
}

#[cfg(test)]
mod tests {
    use super::super::tests::with;
    use super::*;

    #[test]
    fn a_literal_is_found_in_commands_but_not_in_tests_or_the_operator() {
        let text = "json!({})\n#[cfg(test)]\nmod tests {\njson!({})\n}\n";
        let files = [("crates/nix8s/src/commands/a.rs", text), ("crates/nix8s/src/operator/a.rs", text)];
        assert_eq!(
            check(&with(&files)),
            ["crates/nix8s/src/commands/a.rs:1: print a type from json/ instead of `json!`"]
        );
    }
}
