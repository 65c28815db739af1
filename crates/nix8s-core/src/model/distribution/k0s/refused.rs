//! The k0s settings that a configuration may not set, with reasons. The NixOS side reads the same list.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use serde::Deserialize;

#[derive(Deserialize)]
struct Refused {
    components: Vec<String>,
    flags: BTreeMap<String, String>,
    settings: BTreeMap<String, String>,
}

static REFUSED: LazyLock<Refused> = LazyLock::new(|| {
    let text = include_str!("../../../../../../nix/distributions/k0s/refused.json");
    serde_json::from_str(text).expect("a test reads it")
});

/// The reason why a flag is refused; `None` if the flag is allowed. `argument` is a flag such as `--token-file`, with or without a
/// value.
pub fn find_flag_refusal(argument: &str) -> Option<&'static str> {
    let name = argument.split('=').next().unwrap_or_default();
    REFUSED.flags.get(name).map(String::as_str)
}

/// Refused settings, as dotted keys, with reasons.
pub fn list_settings() -> impl Iterator<Item = (&'static str, &'static str)> {
    REFUSED.settings.iter().map(|(key, why)| (key.as_str(), why.as_str()))
}

/// Components of k0s that can be disabled.
pub fn list_optional_components() -> impl Iterator<Item = &'static str> + Clone {
    REFUSED.components.iter().map(String::as_str)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flag_is_known_with_its_value_and_without() {
        assert_eq!(find_flag_refusal("--token-file"), find_flag_refusal("--token-file=/x"));
        assert!(find_flag_refusal("--single").is_some() && find_flag_refusal("--debug").is_none());
        assert!(list_settings().any(|(key, _)| key == "network.podCIDR"));
        assert!(list_optional_components().any(|name| name == "metrics-server"));
    }
}
