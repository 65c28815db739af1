//! Checks the contents of a cluster: health checks, charts, manifests, MetalLB, snapshots, certificates.

use super::super::fleet::cni;
use super::super::fleet::objects;
use super::super::get;
use super::super::get::is_feature_enabled;
use super::super::resolve::suggest_name;
use super::context::CheckContext;
use crate::value::syntax::code;
use crate::value::syntax::report::Path;
use crate::value::syntax::report::Problem;
use crate::value::syntax::report::Report;
use crate::value::syntax::tree::Tree;

/// Checks that each feature has the settings that it needs.
pub fn check_feature_settings(cx: &CheckContext<'_>, report: &mut Report) {
    check_gates(cx, report);
    check_charts(cx, report);
    check_manifests(cx, report);
    check_metallb(cx, report);
    check_backup_recipients(cx, report);
    if cx.tree.get_path(&["etcd", "snapshot", "s3"]).is_some() {
        let above = cx.path.key("etcd");
        let above = above.key("snapshot");
        check_required_key(cx.tree.get_path(&["etcd", "snapshot", "s3"]), "bucket", &above.key("s3"), report);
    }
}

/// Reports a missing key that a map requires.
pub fn check_required_key(tree: Option<&Tree>, key: &str, path: &Path<'_>, report: &mut Report) {
    let Some(tree) = tree.filter(|tree| matches!(tree.value, crate::value::syntax::tree::Value::Map(_)))
    else {
        return;
    };
    if tree.get(key).is_none() {
        let message = format!("has no {key}");
        report.add_error(Problem { code: code::MISSING, span: tree.span, path, message, help: None });
    }
}

/// Reports a command that names no program. Such a command would do nothing, and report success.
pub fn check_command_not_empty(tree: &Tree, key: &str, path: &Path<'_>, report: &mut Report) {
    let Some(command) = tree.get(key) else { return };
    let first = match &command.value {
        crate::value::syntax::tree::Value::List(items) => items.first().and_then(Tree::text),
        _ => command.text(),
    };
    if first.is_none_or(|first| first.trim().is_empty()) {
        let (path, message) = (&path.key(key), "the command is empty".to_owned());
        report.add_error(Problem { code: code::MISSING, span: command.span, path, message, help: None });
    }
}

/// Reports an error unless exactly one of these keys is given.
pub fn check_exactly_one_key(tree: &Tree, keys: &[&str], path: &Path<'_>, report: &mut Report) {
    let given: Vec<&str> = keys.iter().copied().filter(|key| tree.get(key).is_some()).collect();
    if given.len() == 1 || !matches!(tree.value, crate::value::syntax::tree::Value::Map(_)) {
        return;
    }
    let message = match given.as_slice() {
        [] => format!("has none of {}", keys.join(", ")),
        several => format!("has {}, which are mutually exclusive", several.join(" and ")),
    };
    let help = Some(format!("set exactly one of {}", keys.join(", ")));
    report.add_error(Problem { code: code::ONE_OF, span: tree.span, path, message, help });
}

fn list_items_at<'t>(tree: &'t Tree, path: &[&str]) -> &'t [Tree] {
    tree.get_path(path).map(Tree::items).unwrap_or_default()
}

fn check_gates(cx: &CheckContext<'_>, report: &mut Report) {
    let above = cx.path.key("gates");
    for (index, gate) in list_items_at(cx.tree, &["gates", "http"]).iter().enumerate() {
        check_required_key(Some(gate), "url", &above.key("http").item(index), report);
    }
    let Some(gates) = cx.tree.get("gates") else { return };
    check_user_checks(gates, &above, report);
    let Some(workloads) = gates.get("workloads") else { return };
    let above = above.key("workloads");
    check_user_checks(workloads, &above, report);
    let mut refuse = |key: &str, index: usize, tree: &Tree, message: &str, help: &str| {
        let (list, message, help) = (above.key(key), message.to_owned(), Some(help.to_owned()));
        report.add_error(Problem {
            code: code::UNFIT,
            span: tree.span,
            path: &list.item(index),
            message,
            help,
        });
    };
    for (index, gate) in list_items_at(workloads, &["promql"]).iter().enumerate() {
        if gate.get("query").and_then(Tree::text).is_some_and(|query| query.contains("$NODE")) {
            refuse(
                "promql",
                index,
                gate,
                "is about the whole cluster, so it has no $NODE",
                "move a query about one machine to gates.promql",
            );
        }
    }
    for (index, name) in list_items_at(workloads, &["acceptOutage"]).iter().enumerate() {
        let is_complete = |text: &str| {
            (text.contains('*') || text.split('/').count() == 3)
                && !matches!(
                    text.split('/').nth(1),
                    Some("sts" | "deploy" | "ds" | "rs" | "statefulsets" | "deployments")
                )
        };
        if name.text().is_some_and(|text| !is_complete(&text) || text.chars().any(char::is_uppercase)) {
            let help = "write NAMESPACE/KIND/NAME in lower case, such as default/statefulset/db";
            refuse("acceptOutage", index, name, "is not the name of a workload", help);
        }
    }
}

fn check_user_checks(table: &Tree, above: &Path<'_>, report: &mut Report) {
    for (index, gate) in list_items_at(table, &["script"]).iter().enumerate() {
        let above = above.key("script");
        let path = &above.item(index);
        check_required_key(Some(gate), "run", path, report);
        check_command_not_empty(gate, "run", path, report);
    }
    for (index, gate) in list_items_at(table, &["promql"]).iter().enumerate() {
        let above = above.key("promql");
        let path = &above.item(index);
        check_required_key(Some(gate), "url", path, report);
        check_required_key(Some(gate), "query", path, report);
        check_exactly_one_key(gate, &["below", "above"], path, report);
    }
}

fn check_charts(cx: &CheckContext<'_>, report: &mut Report) {
    let above = cx.path.key("helm");
    let charts = cx.tree.get_path(&["helm", "charts"]).map(Tree::entries).unwrap_or_default();
    // nix8s knows the charts of the pod network and of other features.
    let mut known: Vec<&str> = objects::list_feature_charts(cx.tree).iter().map(|own| own.row.name).collect();
    known.extend(cni::find_pod_network(cx.tree, cx.distribution).map(|row| row.chart.name));
    for entry in charts.iter().filter(|entry| !known.contains(&&*entry.key)) {
        check_required_key(Some(&entry.tree), "chart", &above.key("charts").key(&entry.key), report);
    }
    for entry in charts {
        check_ignored_fields(&entry.tree, &above.key("charts").key(&entry.key), report);
        check_local_chart(&entry.tree, &above.key("charts").key(&entry.key), report);
    }
    let names: Vec<&str> = charts.iter().map(|entry| &*entry.key).collect();
    check_order(list_items_at(cx.tree, &["helm", "order"]), &names, &above.key("order"), report);
}

fn check_local_chart(chart: &Tree, path: &Path<'_>, report: &mut Report) {
    let is_local = get::text(chart, &["chart"]).is_some_and(|name| name.starts_with(['.', '/']));
    let Some(version) = chart.get("version").filter(|_| is_local) else { return };
    let message = "has no effect: the version of a local chart is in its Chart.yaml".to_owned();
    let (path, help) = (&path.key("version"), Some("remove version".to_owned()));
    report.add_warning(Problem { code: code::NO_EFFECT, span: version.span, path, message, help });
}

fn check_manifests(cx: &CheckContext<'_>, report: &mut Report) {
    let above = cx.path.key("manifests");
    let resources = cx.tree.get_path(&["manifests", "resources"]).map(Tree::entries).unwrap_or_default();
    for entry in resources {
        let kinds = ["file", "dir", "url", "content", "kustomize"];
        let resources = above.key("resources");
        let path = &resources.key(&entry.key);
        check_exactly_one_key(&entry.tree, &kinds, path, report);
        check_ignored_fields(&entry.tree, path, report);
        if entry.tree.get("sha256").is_some() {
            check_required_key(Some(&entry.tree), "url", path, report);
        }
    }
    let names: Vec<&str> = resources.iter().map(|entry| &*entry.key).collect();
    check_order(list_items_at(cx.tree, &["manifests", "order"]), &names, &above.key("order"), report);
}

fn check_ignored_fields(set: &Tree, path: &Path<'_>, report: &mut Report) {
    for (index, entry) in list_items_at(set, &["ignoreFields"]).iter().enumerate() {
        for key in ["kind", "paths"] {
            check_required_key(Some(entry), key, &path.key("ignoreFields").item(index), report);
        }
    }
}

fn check_order(order: &[Tree], names: &[&str], path: &Path<'_>, report: &mut Report) {
    for (index, item) in order.iter().enumerate() {
        let Some(name) = item.text().filter(|name| !names.contains(&&**name)) else { continue };
        let message =
            format!("there is no entry named {}", crate::value::syntax::report::quote_for_message(&name));
        let help = suggest_name(&name, names.iter().copied());
        let path = &path.item(index);
        report.add_error(Problem { code: code::UNKNOWN_NAME, span: item.span, path, message, help });
    }
}

fn check_metallb(cx: &CheckContext<'_>, report: &mut Report) {
    let Some(metallb) = cx.tree.get("metallb").filter(|tree| is_feature_enabled(tree)) else {
        return;
    };
    let path = &cx.path.key("metallb");
    check_required_key(Some(metallb), "addresses", path, report);
    if get::text(metallb, &["mode"]).as_deref() == Some("bgp") {
        check_required_key(Some(metallb), "peers", path, report);
    }
}

/// Checks that backups have an age recipient. Backups are always encrypted with age, even if sops encrypts the secrets with other
/// kinds of keys.
fn check_backup_recipients(cx: &CheckContext<'_>, report: &mut Report) {
    let recipients = list_items_at(cx.tree, &["secrets", "recipients"]);
    let is_for_age = |recipient: &Tree| recipient.text().is_none_or(|text| text.starts_with("age1"));
    if cx.tree.get("backup").is_some() && !recipients.is_empty() && !recipients.iter().any(is_for_age) {
        report.add_error(Problem {
            code: code::MISSING,
            span: recipients[0].span,
            path: &cx.path.key("secrets").key("recipients"),
            message: "has no age recipient, so no backup could be encrypted".to_owned(),
            help: Some("add a public key that begins with age1, as printed by `age-keygen`".to_owned()),
        });
    }
}
