//! Checks `provisioning` as a whole.

use super::super::get;
use super::super::resolve::suggest_name;
use crate::tool::terraform;
use crate::value::syntax::code;
use crate::value::syntax::report::Path;
use crate::value::syntax::report::Problem;
use crate::value::syntax::report::Report;
use crate::value::syntax::report::quote_for_message;
use crate::value::syntax::tree::Tree;
use crate::value::syntax::tree::Value;

/// Checks `provisioning`, and that there is a cluster at all.
pub fn check_provisioning(document: &Tree, report: &mut Report) {
    let path = Path::Root;
    if document.get("clusters").is_none_or(|clusters| clusters.entries().is_empty()) && report.is_clean() {
        let message = "there are no clusters, so there is nothing to do".to_owned();
        let help = Some("add a cluster under `clusters`; `nix8s init` writes an example".to_owned());
        report.add_warning(Problem {
            code: code::NO_CLUSTERS,
            span: document.span,
            path: &path,
            message,
            help,
        });
    }
    super::anywhere::check_anywhere_settings(document, report);
    check_discovery_rules(document, report);
    super::dhcp::check_range_in_subnet(document, report);
    check_terraform_source(document, report);
}

/// Checks that discovery rules assign existing templates.
fn check_discovery_rules(document: &Tree, report: &mut Report) {
    let rules = document
        .get_path(&["provisioning", "pxe", "discovery", "rules"])
        .map(Tree::items)
        .unwrap_or_default();
    let names =
        || document.get("nodes").map(Tree::entries).unwrap_or_default().iter().map(|entry| &*entry.key);
    let root = Path::Root;
    let pxe = root.key("provisioning");
    let pxe = pxe.key("pxe");
    let discovery = pxe.key("discovery");
    let above = discovery.key("rules");
    for (index, rule) in rules.iter().enumerate() {
        let path = above.item(index);
        super::content::check_required_key(Some(rule), "assign", &path, report);
        let Some(assign) = rule.get("assign") else { continue };
        let Some(name) = assign.text().filter(|name| !names().any(|known| *known == **name)) else {
            continue;
        };
        let message = format!("there is no template {} in nodes", quote_for_message(&name));
        let help = suggest_name(&name, names());
        let path = &path.key("assign");
        report.add_error(Problem { code: code::UNKNOWN_TEMPLATE, span: assign.span, path, message, help });
    }
}

/// Checks that Terraform has exactly one source of files: the user's directory, or a provider for which nix8s writes the files.
fn check_terraform_source(document: &Tree, report: &mut Report) {
    let Some(configured) = document.get_path(&["provisioning", "terraform"]) else { return };
    if matches!(configured.value, Value::Map(_))
        && get::text(configured, &["dir"]).is_some() == configured.get("provider").is_some()
    {
        let root = Path::Root;
        super::content::check_exactly_one_key(
            configured,
            &["dir", "provider"],
            &root.key("provisioning").key("terraform"),
            report,
        );
    }
    let above = Path::Root.key("provisioning");
    let path = &above.key("terraform");
    if let Some(provider) = configured.get("provider")
        && let Some(name) = provider.text().filter(|name| terraform::find_cloud(name).is_none())
    {
        let known: Vec<&str> = terraform::CLOUDS.iter().map(|cloud| cloud.name).collect();
        let message =
            format!("nix8s cannot generate Terraform files for {name}, only for {}", known.join(", "));
        let help = "write your own Terraform files (one resource is enough), and set dir to their directory";
        let (span, path) = (provider.span, &path.key("provider"));
        report.add_error(Problem { code: code::WORD, span, path, message, help: Some(help.to_owned()) });
    }
    if let Some(backend) = configured.get("backend").filter(|_| configured.get("provider").is_some()) {
        super::content::check_required_key(Some(backend), "type", &path.key("backend"), report);
    }
}
