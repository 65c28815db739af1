//! Text that does not belong in the repository: paths on the author's computer, notes about future work, and
//! doc comments that say nothing on their own.

use crate::repository::File;
use crate::repository::Repository;

/// A forbidden beginning of a doc comment: editors show a doc comment without the preceding comment that it refers to.
const BACK_REFERENCE: &str = "/// The same";

/// Complains about local paths, notes about future work, and doc comments that refer to the preceding comment.
pub fn check(repository: &Repository) -> Vec<String> {
    let here = repository.root.to_string_lossy().into_owned();
    // Split, so that this file does not match itself.
    let homes = [concat!("/ho", "me/"), concat!("/Use", "rs/")];
    let promises = [concat!("TO", "DO"), concat!("FIX", "ME"), concat!("XX", "X:")];
    let mut complaints = Vec::new();
    for file in &repository.files {
        // Configurations of users contain paths of users.
        let homes: &[&str] =
            if file.path.starts_with("examples/") || file.path.contains("/tests/") { &[] } else { &homes };
        for (line, number) in file.text.lines().zip(1..) {
            // A cluster may be called `home`, and then has a directory with that name inside another path.
            let starts_path = |(at, _): (usize, _)| !line[..at].ends_with(char::is_alphanumeric);
            if line.contains(&here) || homes.iter().any(|home| line.match_indices(home).any(starts_path)) {
                complaints.push(format!("{}:{number}: a path on the author's computer", file.path));
            }
            if promises.iter().any(|promise| line.contains(promise)) {
                complaints.push(format!("{}:{number}: do it, or say in an issue why not yet", file.path));
            }
        }
        if file.path.ends_with(".rs") {
            check_doc_comments(file, &mut complaints);
        }
    }
    complaints
}

fn check_doc_comments(file: &File, complaints: &mut Vec<String>) {
    let mut is_begun = false;
    for (line, number) in file.text.lines().zip(1..) {
        let line = line.trim_start();
        if !is_begun && line.starts_with(BACK_REFERENCE) {
            complaints.push(format!("{}:{number}: the same as what? Write a whole sentence", file.path));
        }
        is_begun = line.starts_with("///");
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::with;
    use super::*;

    #[test]
    fn paths_of_a_computer_and_promises_are_found() {
        let promise = concat!("// TO", "DO later\n");
        let path = "see /somewhere/checkout/src\n";
        assert_eq!(check(&with(&[("a.rs", promise), ("b.md", path), ("c.md", "see src\n")])).len(), 2);
    }

    #[test]
    fn a_doc_comment_that_refers_to_another_one_is_found() {
        let code = "/// Formats it.\nfn a() {}\n\n    /// The same as text.\n    fn b() {}\n";
        let whole = "/// Two fleets have\n/// The same name.\nfn c() {}\n// The same again.\n";
        let found = check(&with(&[("a.rs", code), ("b.rs", whole), ("c.md", code)]));
        assert_eq!(found, ["a.rs:4: the same as what? Write a whole sentence"]);
    }
}
