//! Tables in documents have every name in the code's lists.

use crate::repository::Repository;

/// A list in the code, and the document that explains it.
struct Table {
    source: &'static str,
    document: &'static str,
    /// The first and the last line of the list in the source.
    begins: &'static str,
    ends: &'static str,
    /// Reads the name on a line of the list, in the notation of the document.
    name: fn(&str) -> Option<String>,
}

const TABLES: &[Table] = &[
    Table {
        source: "crates/nix8s-core/src/state/effect/kind.rs",
        document: "docs/reference/steps.md",
        begins: "\nkinds! {",
        ends: "\n}\n",
        name: |line| find_quoted(line).map(|name| format!("| `{name}` |")),
    },
    Table {
        source: "crates/nix8s-core/src/planner/plan/rule.rs",
        document: "docs/concepts/plan.md",
        begins: "pub const RULES",
        ends: "};",
        name: |line| find_quoted(line).map(|name| format!("| **{name}** |")),
    },
    Table {
        source: "crates/nix8s/src/error.rs",
        document: "docs/reference/commands.md",
        begins: "pub fn code(",
        ends: "\n    }\n",
        name: |line| line.split_once("=> ").map(|(_, code)| format!("| {} |", code.trim_end_matches(','))),
    },
];

/// Complains about names that are missing in a document.
pub fn check(repository: &Repository) -> Vec<String> {
    TABLES.iter().flat_map(|table| check_table(repository, table)).collect()
}

fn check_table(repository: &Repository, table: &Table) -> Vec<String> {
    let Some(source) = repository.file(table.source) else {
        return vec![format!("{}: there is no such file", table.source)];
    };
    let Some((_, list)) = source.text.split_once(table.begins) else {
        return vec![format!("{}: there is no `{}`", table.source, table.begins)];
    };
    let list = list.split(table.ends).next().unwrap_or_default();
    let document = repository.file(table.document).map_or("", |file| file.text.as_str());
    let names: Vec<String> = list.lines().filter_map(table.name).collect();
    if names.is_empty() {
        return vec![format!("{}: nothing is listed after `{}`", table.source, table.begins)];
    }
    let absent = names.into_iter().filter(|name| !document.contains(name.as_str()));
    absent.map(|name| format!("{}: lacks `{name}` of {}", table.document, table.source)).collect()
}

/// The text between quotes.
fn find_quoted(line: &str) -> Option<String> {
    line.split('"').nth(1).map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::super::tests::with;
    use super::*;

    #[test]
    fn a_name_that_is_missing_in_the_document_is_found() {
        let source = (
            "crates/nix8s-core/src/state/effect/kind.rs",
            "\nkinds! {\n    LeaveEtcd \"leave-etcd\" \"remove\";\n    Join \"join\" \"join\";\n}\n",
        );
        let whole = with(&[source, ("docs/reference/steps.md", "| `leave-etcd` | a |\n| `join` | b |\n")]);
        assert_eq!(check_table(&whole, &TABLES[0]), Vec::<String>::new());
        let part = with(&[source, ("docs/reference/steps.md", "| `join` | b |\n")]);
        assert_eq!(check_table(&part, &TABLES[0]).len(), 1);
    }
}
