//! The differences between two resolved configurations of a cluster, in terms of configuration keys.

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use serde_json::Value;

use crate::report::names::pluralise;

/// The length, in characters, above which a value is not printed.
const VALUE_MAX: usize = 60;

/// How many lines are printed before the rest is only counted.
const LINES_MAX: usize = 12;

/// The key for settings that all clusters share, in a configuration that is compared.
pub const SHARED: &str = "shared by all clusters";

/// How many members are named before they are only counted.
const MEMBERS_MAX: usize = 4;

/// A line for each changed setting, and for each added or removed member. The same change of several members is printed
/// once.
pub fn render_lines(before: &Value, after: &Value) -> Vec<String> {
    let members = |cluster: &Value| -> BTreeSet<String> {
        cluster["members"].as_object().map(|members| members.keys().cloned().collect()).unwrap_or_default()
    };
    let (were, are) = (members(before), members(after));
    let mut lines: Vec<String> = Vec::new();
    for (what, names) in [("new", &are - &were), ("no longer configured", &were - &are)] {
        if !names.is_empty() {
            lines.push(format!("{what}: {}", format_members(&names.into_iter().collect::<Vec<_>>())));
        }
    }
    // The settings of a new or removed chart need no lines of their own.
    let charts = |cluster: &Value| -> BTreeSet<String> {
        cluster["helm"]["charts"]
            .as_object()
            .map(|charts| charts.keys().cloned().collect())
            .unwrap_or_default()
    };
    let (had, has) = (charts(before), charts(after));
    lines.extend(has.difference(&had).map(|name| format!("new chart: {name}")));
    lines.extend(had.difference(&has).map(|name| format!("removed chart: {name}")));
    let is_of_listed_chart = |path: &str| {
        let rest = path.strip_prefix("helm.charts").map(|rest| rest.trim_start_matches('.'));
        rest.is_some_and(|rest| {
            had.symmetric_difference(&has)
                .any(|name| rest.is_empty() || rest.starts_with(&format!("{name}.")))
        })
    };
    let (old, new) = (flatten_values(before), flatten_values(after));
    let mut common: BTreeMap<(String, String), Vec<String>> = BTreeMap::new();
    for path in old.keys().chain(new.keys()).collect::<BTreeSet<_>>() {
        let (was, is) = (old.get(path), new.get(path));
        let shared = path.strip_prefix(SHARED).and_then(|path| path.strip_prefix('.'));
        // A configuration that an earlier version of nix8s saved does not contain the shared settings.
        if shared.is_some() && before.get(SHARED).is_none() {
            continue;
        }
        let path = shared.unwrap_or(path);
        if was == is || is_of_listed_chart(path) {
            continue;
        }
        let change = describe_change(was, is);
        match path.strip_prefix("members.").and_then(|rest| rest.split_once('.')) {
            Some((member, _)) if !were.contains(member) || !are.contains(member) => {}
            Some((member, key)) => {
                common.entry((key.to_owned(), change)).or_default().push(member.to_owned());
            }
            None => lines.push(format!("{path}: {change}")),
        }
    }
    let of_members = common
        .into_iter()
        .map(|((key, change), members)| format!("{key} of {}: {change}", format_members(&members)));
    lines.extend(of_members);
    if lines.len() > LINES_MAX {
        let more = pluralise(lines.len() - LINES_MAX, "more setting");
        lines.truncate(LINES_MAX);
        lines.push(format!("… and {more}"));
    }
    lines
}

fn format_members(members: &[String]) -> String {
    match members {
        few if few.len() <= MEMBERS_MAX => few.join(", "),
        many => pluralise(many.len(), "machine"),
    }
}

fn describe_change(was: Option<&String>, is: Option<&String>) -> String {
    match (was, is) {
        (Some(was), Some(is)) if was.chars().count().max(is.chars().count()) > VALUE_MAX => {
            "changed".to_owned()
        }
        (Some(was), Some(is)) => format!("{was} → {is}"),
        (None, Some(is)) if is.chars().count() <= VALUE_MAX => format!("{is} (was not set)"),
        (None, _) => "set (was not set)".to_owned(),
        (Some(was), None) if was.chars().count() <= VALUE_MAX => format!("not set any more (was {was})"),
        (Some(_), None) => "not set any more".to_owned(),
    }
}

/// Maps the dotted path of every value to its text; a list counts as one value.
fn flatten_values(value: &Value) -> BTreeMap<String, String> {
    fn walk(value: &Value, path: &str, out: &mut BTreeMap<String, String>) {
        match value {
            Value::Object(entries) if !entries.is_empty() => {
                for (key, value) in entries {
                    let path = if path.is_empty() { key.clone() } else { format!("{path}.{key}") };
                    walk(value, &path, out);
                }
            }
            Value::String(text) => {
                out.insert(path.to_owned(), text.clone());
            }
            other => {
                out.insert(path.to_owned(), other.to_string());
            }
        }
    }
    let mut out = BTreeMap::new();
    walk(value, "", &mut out);
    out
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_new_chart_is_one_line() {
        let chart = serde_json::json!({ "chart": "a/b", "version": "1" });
        let with = serde_json::json!({ "helm": { "charts": { "grafana": chart } } });
        let without = serde_json::json!({ "helm": { "charts": {} } });
        assert_eq!(render_lines(&without, &with), ["new chart: grafana"]);
        assert_eq!(render_lines(&with, &without), ["removed chart: grafana"]);
    }

    #[test]
    fn shared_settings_are_compared_only_if_they_were_saved() {
        let with = |release: &str| json!({ "version": "1.34", SHARED: { "nixpkgs": release } });
        assert_eq!(
            render_lines(&with("nixos-26.05"), &with("nixos-26.11")),
            ["nixpkgs: nixos-26.05 → nixos-26.11"]
        );
        assert_eq!(render_lines(&json!({ "version": "1.34" }), &with("nixos-26.11")), [""; 0]);
    }

    #[test]
    fn differences_are_listed_by_configuration_key() {
        let before = json!({ "version": "1.34", "ha": { "vip": "10.0.0.10" }, "members": {
            "w1": { "role": "worker", "boot": { "kernelParams": [] } }, "w2": { "role": "worker", "boot": { "kernelParams": [] } },
            "w3": { "role": "worker" } } });
        let after = json!({ "version": "1.34", "ha": { "vip": "10.0.0.5" }, "members": {
            "w1": { "role": "worker", "boot": { "kernelParams": ["panic=30"] } },
            "w2": { "role": "worker", "boot": { "kernelParams": ["panic=30"] } }, "w4": { "role": "worker" } } });
        assert_eq!(
            render_lines(&before, &after),
            [
                "new: w4",
                "no longer configured: w3",
                "ha.vip: 10.0.0.10 → 10.0.0.5",
                r#"boot.kernelParams of w1, w2: [] → ["panic=30"]"#
            ]
        );
        assert_eq!(render_lines(&after, &after), [""; 0]);
    }
}
