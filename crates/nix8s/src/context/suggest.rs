//! Errors for unknown names, with a suggestion of the name that was probably meant.

use std::path::Path;

use crate::error::CliError;
use crate::error::ErrorKind;
use crate::report::words;

/// The command to type if a machine's name was given in place of a cluster's.
pub fn suggest_node_flag(name: &str, cluster: &str) -> String {
    format!(
        "{name} is a machine of {cluster}: select it with `--node {name}` in `apply` and `plan`, or see \
         `nix8s node --help`. Most other commands act on a whole cluster."
    )
}

/// The error for an unknown name, with the most similar known one.
pub fn explain_unknown_name(noun: &str, name: &str, known: Vec<String>) -> CliError {
    explain_unknown_name_among(noun, name, known, &[])
}

/// Like [`explain_unknown_name`], but with `others`: aliases that may be suggested, but are never listed.
pub fn explain_unknown_name_among(noun: &str, name: &str, known: Vec<String>, others: &[String]) -> CliError {
    let error = CliError::new(ErrorKind::Usage, format!("there is no {noun} {name:?}"));
    // `prod-w1` is a machine of `prod`, and not a misspelt cluster.
    let above =
        known.iter().find(|known| name.strip_prefix(*known).is_some_and(|rest| rest.starts_with('-')));
    if let Some(cluster) = above.filter(|_| noun == "cluster") {
        return error.hint(suggest_node_flag(name, cluster));
    }
    let all: Vec<String> = known.iter().chain(others).cloned().collect();
    match find_nearest_name(name, &all) {
        Some(near) => error.hint(format!("Did you mean {near}?")),
        None => add_known_names(error, known),
    }
}

/// Adds the existing names to an error, if there are any.
pub fn add_known_names(error: CliError, names: Vec<String>) -> CliError {
    match names.as_slice() {
        [] => error,
        [one] => error.hint(format!("The only choice is {one}.")),
        _ => error.hint(format!("The choices are {}.", abbreviate_names(names.into_iter()))),
    }
}

/// The name that the user probably meant.
pub fn find_nearest_name<'a>(name: &str, known: &'a [String]) -> Option<&'a str> {
    /// Less similar names do not look like a typing error.
    const ALIKE_MIN: f64 = 0.75;
    let far = |known: &str| strsim::damerau_levenshtein(name, known);
    let alike = known.iter().filter(|known| strsim::jaro_winkler(name, known) >= ALIKE_MIN);
    alike.min_by_key(|known| far(known)).map(String::as_str)
}

/// Formats the first names as a list, and counts the rest.
pub fn abbreviate_names(names: impl ExactSizeIterator<Item = String>) -> String {
    /// How many names a sentence lists before the rest is only counted.
    const NAMES_MAX: usize = 10;
    let rest = names.len().saturating_sub(NAMES_MAX);
    let mut names: Vec<String> = names.take(NAMES_MAX).collect();
    if rest > 0 {
        names.push(format!("{rest} more"));
    }
    words::format_sentence_list(&names)
}

/// The hint for a file name where no command accepts one.
pub fn suggest_config_flag(word: &str) -> Option<String> {
    let ending = Path::new(word).extension().and_then(|ending| ending.to_str());
    let is_one = matches!(ending, Some("yaml" | "yml" | "json" | "nix")) || word.ends_with('/');
    is_one.then(|| format!("Choose a configuration with --config: `--config {word}`."))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_nearest_name_is_suggested() {
        let known = vec!["prod".to_owned(), "staging".to_owned()];
        assert_eq!(explain_unknown_name("cluster", "pord", known.clone()).hints, ["Did you mean prod?"]);
        assert_eq!(explain_unknown_name("cluster", "x", known).hints, ["The choices are prod and staging."]);
        assert_eq!(
            explain_unknown_name("cluster", "x", vec!["prod".to_owned()]).hints,
            ["The only choice is prod."]
        );
        assert!(explain_unknown_name("cluster", "x", Vec::new()).hints.is_empty());
    }

    #[test]
    fn many_names_are_counted() {
        let names: Vec<String> = (0..13).map(|n| format!("c{n}")).collect();
        assert!(abbreviate_names(names.into_iter()).ends_with("c9 and 3 more"));
    }
}
