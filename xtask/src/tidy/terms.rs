//! Docs, messages and comments use the established technical terms, and not everyday substitutes.

use crate::repository::File;
use crate::repository::Repository;

/// Words that are not used anywhere, and what to write instead.
const TERMS: &[(&str, &str)] = &[
    ("anew", "again"),
    ("mend", "fix"),
    ("mended", "fixed"),
    ("mending", "fixing"),
    ("lacking", "missing"),
    ("the system before", "the previous system"),
    ("its gates", "its health checks"),
    ("your leave", "your approval"),
    ("without leave", "without approval"),
    ("needs leave", "needs approval"),
    ("forgive", "retry"),
    ("the roll halts", "the rollout stops"),
    ("other metal", "other hardware"),
    ("whoever", "the user, the process, or the passive"),
    ("somebody", "a person, another process, or the passive"),
    ("nobody", "nothing, or the passive"),
    ("anybody", "everyone, or the passive"),
    ("everybody", "everyone, every user, every machine"),
    ("whomever", "any user, any program"),
    ("shall", "will, should"),
    ("told", "reported, printed, configured"),
    ("stand", "are"),
    ("stands", "is"),
    ("lie on", "are on"),
    ("lies on", "is on"),
    ("goes astray", "is lost"),
    ("go back", "return, roll back"),
    ("comes to", "reaches, or name the result"),
    ("come to", "reach, or name the result"),
    ("goes back", "rolls back"),
    ("let in", "accept, join"),
    ("lets in", "accepts, joins"),
    ("one look", "one check, probe or observation"),
    ("beside", "next to, in addition to"),
    ("with leave", "with approval"),
    ("folders", "directories"),
    ("bad system", "failed system"),
    ("bad systems", "failed systems"),
    ("armed", "unconfirmed"),
    ("consent", "approval"),
    ("a text", "a string"),
    ("last look", "last observation"),
    ("next look", "next observation"),
    ("v0.6", "nix8s 0.6"),
];

/// Words that are not used in docs and messages. `folder` alone is a key of the configuration.
const PROSE_TERMS: &[(&str, &str)] = &[
    ("ours", "managed by nix8s"),
    ("a folder", "a directory"),
    ("the folder", "the directory"),
    ("this folder", "this directory"),
    ("its folder", "its directory"),
];

/// Words that are not used in comments either. Messages may still contain them, because tests and users know
/// their wording.
const COMMENT_TERMS: &[(&str, &str)] = &[
    ("folder", "directory"),
    ("gate", "health check"),
    ("gates", "health checks"),
    ("foreign", "unmanaged, other"),
];

/// Where comments are checked.
const COMMENTED: &[&str] = &["crates/", "examples/", "nix/", "scripts/", "templates/", "xtask/"];

/// Where comments are not checked. The lab identifies its cached builds by a digest of these scripts and sources, so changing a
/// comment would build Kubernetes again.
const NOT_COMMENTED: &[&str] = &[
    "crates/nix8s-lab/go/",
    "crates/nix8s-lab/src/nixos/programs.sh",
    "crates/nix8s-lab/src/script/base.sh",
];

/// Complains about such words.
pub fn check(repository: &Repository) -> Vec<String> {
    repository.files.iter().flat_map(|file| [check_prose(file), check_comments(file)].concat()).collect()
}

fn check_prose(file: &File) -> Vec<String> {
    let is_program =
        file.path.starts_with("crates/nix8s") && file.path.contains("/src/") && file.path.ends_with(".rs");
    let is_nix = file.path.starts_with("nix/") && file.path.ends_with(".nix");
    let is_prose = file.path.ends_with(".md") || file.path.contains("/explain/");
    // The lab and the simulation print messages for people who change nix8s.
    let is_for_users = !["development/lab.md", "-lab/", "-sim/", "/tests", "/testing"]
        .iter()
        .any(|part| file.path.contains(part));
    if !is_for_users || !(is_program || is_nix || is_prose) {
        return Vec::new();
    }
    let shipped = file.text.split("#[cfg(test)]").next().unwrap_or_default();
    // A line ends with a backslash if its string literal continues on the next line.
    let mut continues = false;
    let read = |line: &str| {
        let begins = if std::mem::replace(&mut continues, line.ends_with('\\')) { "\"" } else { "" };
        if is_prose { line.to_lowercase() } else { extract_messages(&format!("{begins}{line}")) }
    };
    find_banned_terms(&file.path, shipped, read, &[TERMS, PROSE_TERMS].concat())
}

fn check_comments(file: &File) -> Vec<String> {
    let is_in = |places: &[&str]| places.iter().any(|place| file.path.starts_with(place));
    let is_source = [".rs", ".nix", ".sh", ".toml", ".yaml", ".gitignore"]
        .iter()
        .any(|ending| file.path.ends_with(ending));
    if !is_source || !is_in(COMMENTED) || is_in(NOT_COMMENTED) {
        return Vec::new();
    }
    let marker = if file.path.ends_with(".rs") { "//" } else { "# " };
    let comment = |line: &str| {
        let is_comment = line.trim_start().starts_with(marker);
        if is_comment { line.to_lowercase() } else { String::new() }
    };
    find_banned_terms(&file.path, &file.text, comment, &[TERMS, COMMENT_TERMS].concat())
}

fn find_banned_terms(
    path: &str,
    text: &str,
    mut read: impl FnMut(&str) -> String,
    terms: &[(&str, &str)],
) -> Vec<String> {
    let mut complaints = Vec::new();
    for (line, number) in text.lines().zip(1..) {
        let words = read(line);
        for (term, instead) in terms.iter().filter(|(term, _)| contains_term(&words, term)) {
            complaints.push(format!("{path}:{number}: {term:?}: write {instead}"));
        }
    }
    complaints
}

/// The strings in a line of code that are for people: those with a space.
fn extract_messages(line: &str) -> String {
    if line.trim_start().starts_with("//") || line.trim_start().starts_with("# ") {
        return String::new();
    }
    let texts = line.split('"').skip(1).step_by(2).filter(|text| text.contains(' '));
    texts.collect::<Vec<_>>().join("\n").to_lowercase()
}

/// Whether a string contains a term as separate words, and not as code.
fn contains_term(text: &str, term: &str) -> bool {
    let is_word = |c: Option<char>| c.is_some_and(|c| c.is_alphanumeric() || "_-{}`".contains(c));
    text.match_indices(term).any(|(at, _)| {
        // `NODE:foreign`, `$ours` and `switch/armed.json` are code.
        let before = text[..at].chars().next_back();
        let is_code = matches!(before, Some(':' | '$' | '/'));
        !is_word(before) && !is_code && !is_word(text[at + term.len()..].chars().next())
    })
}

#[cfg(test)]
mod tests {
    use super::super::tests::with;
    use super::*;

    #[test]
    fn old_words_are_found_in_docs_and_messages() {
        let page = ("docs/a.md", "Install it anew.\nWhoever asks.\nrenewed\n");
        let code = (
            "crates/nix8s/src/a.rs",
            "// nobody\nlet user = \"nobody\";\nsay(\"mend it\");\nsay(\"a long \\\n  anew\");\n",
        );
        let found = check(&with(&[page, code]));
        let message = ("nix/a.nix", "# nobody\n{\n  description = \"is made anew\";\n}\n");
        assert_eq!(found.len(), 5, "{found:?}");
        assert_eq!(check(&with(&[message])).len(), 2);
    }

    #[test]
    fn keys_paths_and_shell_variables_are_not_prose() {
        let prose = "It is armed, and ours.\nA text stands in the folder.\n";
        let code = "Set s3.folder, read switch/armed.json, or echo $ours.\n";
        assert_eq!(check(&with(&[("docs/a.md", prose)])).len(), 5);
        assert!(check(&with(&[("docs/a.md", code)])).is_empty());
    }

    #[test]
    fn old_words_are_found_in_comments() {
        let rust =
            "/// What `gates` are told.\nlet path = \"a foreign folder\";\n// Nobody leaves a gateway.\n";
        let nix = "{\n  # It stands beside a stand-in.\n}\n";
        for (path, text, count) in [
            ("crates/nix8s-core/src/a.rs", rust, 2),
            ("crates/nix8s-core/tests/a.rs", rust, 2),
            ("crates/nix8s-lab/go/a.rs", rust, 0),
            ("nix/a.nix", nix, 2),
            ("nix/a.md", "# Gates\n", 0),
        ] {
            let found = check(&with(&[(path, text)]));
            assert_eq!(found.len(), count, "{path}: {found:?}");
        }
    }
}
