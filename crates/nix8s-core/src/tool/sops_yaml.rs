//! `.sops.yaml`: the recipients of a file if the configuration does not set them.

use regex_lite::Regex;

use crate::value::syntax::parse::parse_source;
use crate::value::syntax::report::Report;
use crate::value::syntax::tree::Tree;

/// Why the recipients in `.sops.yaml` cannot be used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SopsRuleError {
    /// The file is not YAML.
    #[error("{0}")]
    NotYaml(String),
    /// No rule matches this file.
    #[error("no rule matches this file")]
    NoRule,
    /// A pattern is invalid.
    #[error("its pattern {0:?} cannot be read")]
    Pattern(String),
    /// The rule needs sops.
    #[error("the rule for this file has {feature}, which only sops supports")]
    OnlySops {
        /// The part of the rule that needs sops.
        feature: String,
        /// The age recipients who can each decrypt the file alone.
        age: Vec<String>,
    },
}

/// The age recipients of the first rule for a file, whose path is relative to the directory of `.sops.yaml`.
///
/// # Errors
/// If there is no such rule, or it has other recipients than age keys.
pub fn parse_recipients(text: &[u8], file: &str) -> Result<Vec<String>, SopsRuleError> {
    let mut report = Report::for_files(vec![Some("it".to_owned())]);
    let Some(tree) = parse_source(0, text, &mut report) else {
        let first = report.into_diagnostics().into_iter().next();
        let line = first.as_ref().and_then(|first| first.place.as_ref()).map_or(1, |place| place.line);
        let why =
            first.map_or_else(|| "it is empty".to_owned(), |first| format!("line {line}: {}", first.message));
        return Err(SopsRuleError::NotYaml(why));
    };
    for rule in tree.get("creation_rules").map(Tree::items).unwrap_or_default() {
        if let Some(pattern) = rule.get("path_regex").and_then(Tree::text) {
            let matches = Regex::new(&pattern).map_err(|_| SopsRuleError::Pattern(pattern.to_string()))?;
            if !matches.is_match(file) {
                continue;
            }
        }
        return parse_rule_recipients(rule);
    }
    Err(SopsRuleError::NoRule)
}

fn parse_rule_recipients(rule: &Tree) -> Result<Vec<String>, SopsRuleError> {
    let mut all = list_age_recipients(rule);
    let groups = rule.get("key_groups").map(Tree::items).unwrap_or_default();
    if groups.len() > 1 {
        return Err(SopsRuleError::OnlySops { feature: "several key groups".to_owned(), age: Vec::new() });
    }
    all.extend(groups.iter().flat_map(list_age_recipients));
    let known = ["path_regex", "age", "key_groups"];
    let mut keys = rule.entries().iter().chain(groups.iter().flat_map(Tree::entries));
    match keys.find(|entry| !known.contains(&&*entry.key)) {
        Some(entry) => Err(SopsRuleError::OnlySops { feature: format!("`{}`", entry.key), age: all }),
        None if all.is_empty() => Err(SopsRuleError::NoRule),
        None => Ok(all),
    }
}

/// Reads the key `age`, which is a list or a comma-separated string.
fn list_age_recipients(keys: &Tree) -> Vec<String> {
    let Some(age) = keys.get("age") else { return Vec::new() };
    let items = age.items().iter().filter_map(Tree::text);
    let texts: Vec<_> = age.text().into_iter().chain(items).collect();
    texts
        .iter()
        .flat_map(|text| text.split(','))
        .map(|key| key.trim().to_owned())
        .filter(|k| !k.is_empty())
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "creation_rules:\n  - path_regex: ^secrets/prod\\.yaml$\n    age: age1a, age1b\n  \
                        - path_regex: ^secrets/\n    key_groups:\n      - age: [age1c]\n  - path_regex: pgp\n    pgp: X\n    age: age1d\n";

    #[test]
    fn the_first_rule_that_matches_counts() {
        assert_eq!(
            parse_recipients(TEXT.as_bytes(), "secrets/prod.yaml"),
            Ok(vec!["age1a".to_owned(), "age1b".to_owned()])
        );
        assert_eq!(parse_recipients(TEXT.as_bytes(), "secrets/other.yaml"), Ok(vec!["age1c".to_owned()]));
        assert_eq!(parse_recipients(TEXT.as_bytes(), "elsewhere.yaml"), Err(SopsRuleError::NoRule));
        assert_eq!(
            parse_recipients(b"creation_rules: [{ path_regex: '(', age: x }]", "a"),
            Err(SopsRuleError::Pattern("(".to_owned()))
        );
    }

    #[test]
    fn what_cannot_be_read_is_named_with_its_line() {
        let tab = parse_recipients(b"creation_rules:\n\t- age: a\n", "x");
        assert_eq!(tab, Err(SopsRuleError::NotYaml("line 2: there is a tab in the indentation".to_owned())));
        assert_eq!(parse_recipients(b"", "x"), Err(SopsRuleError::NotYaml("it is empty".to_owned())));
    }

    #[test]
    fn what_only_sops_can_honour_is_refused() {
        let team = b"creation_rules: [{ key_groups: [{ age: [age1a], pgp: [ABCD] }] }]";
        assert_eq!(
            parse_recipients(team, "a"),
            Err(SopsRuleError::OnlySops { feature: "`pgp`".to_owned(), age: vec!["age1a".to_owned()] })
        );
        assert!(matches!(parse_recipients(TEXT.as_bytes(), "pgp.yaml"), Err(SopsRuleError::OnlySops { .. })));
        let shamir = "creation_rules: [{ key_groups: [{ age: [a] }, { age: [b] }] }]";
        assert_eq!(
            parse_recipients(shamir.as_bytes(), "x"),
            Err(SopsRuleError::OnlySops { feature: "several key groups".to_owned(), age: Vec::new() })
        );
    }
}
