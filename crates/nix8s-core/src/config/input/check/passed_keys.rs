//! Checks the keys of the maps that are passed through to Kubernetes, which ignores unknown keys.

use super::content::check_required_key;
use crate::config::input::fleet::passed_flags::find_key;
use crate::config::input::get;
use crate::config::input::resolve::suggest_name;
use crate::model::distribution::known_flags;
use crate::value::syntax::code;
use crate::value::syntax::report::Path;
use crate::value::syntax::report::Problem;
use crate::value::syntax::report::Report;
use crate::value::syntax::report::quote_for_message;
use crate::value::syntax::tree::Entry;
use crate::value::syntax::tree::Tree;

const AUDIT_LEVELS: [&str; 4] = ["None", "Metadata", "Request", "RequestResponse"];

fn list_unknown_keys<'t>(tree: &'t Tree, known: &'t str) -> impl Iterator<Item = &'t Entry> {
    tree.entries().iter().filter(|entry| known.split_whitespace().all(|key| *key != *entry.key))
}

/// Checks `kubeadm.config` of a cluster or a machine. An unknown key is only a warning, because a later release may have that key.
pub fn check_kubeadm_keys(settings: &Tree, above: &Path<'_>, report: &mut Report) {
    for (name, known) in known_flags::KEYS {
        for key in [format!("kubeadm.config.{name}"), format!("kubeadm.config.ClusterConfiguration.{name}")] {
            let Some(tree) = find_key(settings, &key) else { continue };
            let path = format!("{above}.{key}");
            let path = &Path::Printed(&path);
            for entry in list_unknown_keys(tree, known) {
                let message =
                    format!("{name} has no key {}, so Kubernetes ignores it", quote_for_message(&entry.key));
                let help = suggest_name(&entry.key, known.split_whitespace());
                report.add_warning(Problem {
                    code: code::UNKNOWN_FLAG,
                    span: entry.key_span,
                    path,
                    message,
                    help,
                });
            }
            if let Some(first) = tree.get("extraEnvs").and_then(|variables| variables.entries().first()) {
                let message = "extraEnvs must be a list, not a map".to_owned();
                let help = Some(format!("write [{{ name: {}, value: VALUE }}]", first.key));
                report.add_error(Problem { code: code::KIND, span: first.key_span, path, message, help });
            }
        }
    }
}

/// Checks `audit.rules`. A rule with a misspelt condition would match every request.
pub fn check_audit_rules(cluster: &Tree, above: &Path<'_>, report: &mut Report) {
    let audit = above.key("audit");
    let rules = audit.key("rules");
    for (index, rule) in
        cluster.get_path(&["audit", "rules"]).map(Tree::items).unwrap_or_default().iter().enumerate()
    {
        let path = &rules.item(index);
        check_required_key(Some(rule), "level", path, report);
        if let Some(level) =
            get::text(rule, &["level"]).filter(|level| !AUDIT_LEVELS.contains(&level.as_str()))
        {
            let message = format!("{} is not a level of an audit policy", quote_for_message(&level));
            let help = suggest_name(&level, AUDIT_LEVELS.into_iter());
            report.add_error(Problem { code: code::UNFIT, span: rule.span, path, message, help });
        }
        for entry in list_unknown_keys(rule, known_flags::AUDIT_RULE_KEYS) {
            let message = format!("an audit rule has no key {}", quote_for_message(&entry.key));
            let help = suggest_name(&entry.key, known_flags::AUDIT_RULE_KEYS.split_whitespace());
            report.add_error(Problem { code: code::UNKNOWN_KEY, span: entry.key_span, path, message, help });
        }
    }
}
