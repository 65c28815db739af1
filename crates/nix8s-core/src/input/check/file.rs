//! Warns about files and directories that the configuration names and that do not exist.

use crate::syntax::code;
use crate::syntax::report::Path;
use crate::syntax::report::Problem;
use crate::syntax::report::Report;
use crate::syntax::report::quote_for_message;
use crate::syntax::tree::Tree;

/// Where a cluster's object sets name files: the table, the map of entries in that table, and the keys that hold paths.
const OBJECT_SET_PATHS: [(&str, &str, &[&str]); 2] =
    [("manifests", "resources", &["file", "dir", "kustomize"]), ("helm", "charts", &["valuesFile"])];

/// Reports missing files. `is_there` says whether a path exists.
pub fn check_files_exist(document: &Tree, is_there: impl Fn(&str) -> bool, report: &mut Report) {
    let mut observation = |tree: &Tree, keys: &[&str], above: &Path<'_>| {
        for entry in tree.entries().iter().filter(|entry| keys.contains(&&*entry.key)) {
            let Some(name) = entry.tree.text().filter(|name| !is_there(name)) else { continue };
            report.add_warning(Problem {
                code: code::NO_FILE,
                span: entry.tree.span,
                path: &above.key(&entry.key),
                message: format!("{} does not exist", quote_for_message(&name)),
                help: Some("paths are relative to the project directory".to_owned()),
            });
        }
    };
    if let Some(terraform) = document.get_path(&["provisioning", "terraform"]) {
        observation(terraform, &["dir"], &Path::Root.key("provisioning").key("terraform"));
    }
    let clusters = Path::Root.key("clusters");
    for cluster in document.get("clusters").map(Tree::entries).unwrap_or_default() {
        let cluster_path = clusters.key(&cluster.key);
        if let Some(pki) = cluster.tree.get("pki") {
            observation(pki, &["caCert"], &cluster_path.key("pki"));
        }
        for (table, below, keys) in OBJECT_SET_PATHS {
            let (table_path, entries) = (cluster_path.key(table), cluster.tree.get_path(&[table, below]));
            let above = table_path.key(below);
            for entry in entries.map(Tree::entries).unwrap_or_default() {
                observation(&entry.tree, keys, &above.key(&entry.key));
                if is_local_chart(&cluster.tree, &entry.tree) {
                    observation(&entry.tree, &["chart"], &above.key(&entry.key));
                }
            }
        }
    }
}

/// Whether an entry names a chart by its path: the chart is neither a URL nor in one of the cluster's repositories.
fn is_local_chart(cluster: &Tree, entry: &Tree) -> bool {
    let Some(chart) = entry.get("chart").and_then(Tree::text) else { return false };
    let repository = chart.split_once('/').and_then(|(name, _)| cluster.get_path(&["helm", "repos", name]));
    repository.is_none() && !chart.contains("://")
}
