//! Reads `manifests` and `helm`: the objects of a cluster, and their order.

use super::super::get;
use super::super::get::Table;
use super::super::get::is_feature_enabled;
use super::super::schema::platform::CHART;
use super::super::schema::platform::MANIFEST;
use super::chart::ChartRow;
use super::chart::FeatureChart;
use super::linstor;
use super::metallb;
use super::monitoring;
use crate::model::Chart;
use crate::model::CrdPolicy;
use crate::model::IgnoredFields;
use crate::model::ObjectSet;
use crate::model::ObjectSource;
use crate::value::syntax::json;
use crate::value::syntax::tree::Tree;
use crate::value::syntax::tree::Value;

/// The charts and manifests of a cluster, in dependency order. `network` is the chart of the pod network.
pub fn read_object_sets(cluster: &Tree, network: Option<FeatureChart>) -> Vec<ObjectSet> {
    let mut features = list_feature_charts(cluster);
    features.splice(..0, network);
    read_sets(cluster, &features)
}

/// The charts of a cluster's features, except for the pod network and for features that the user's own charts and manifests
/// install.
pub fn list_feature_charts(cluster: &Tree) -> Vec<FeatureChart> {
    let own = read_sets(cluster, &[]);
    [
        metallb::build_chart(cluster, &own),
        linstor::build_chart(cluster, &own),
        monitoring::build_chart(cluster),
    ]
    .into_iter()
    .flatten()
    .collect()
}

fn read_sets(cluster: &Tree, features: &[FeatureChart]) -> Vec<ObjectSet> {
    let read = |name: &str, tree: &Tree| {
        read_chart(cluster, name, tree, features.iter().find(|own| own.row.name == name))
    };
    let mut all = read_in_order(cluster, "helm", "charts", read);
    for own in features {
        if !all.iter().any(|set| set.name.strip_prefix("helm.") == Some(own.row.name)) {
            all.extend(read_chart(cluster, own.row.name, &Tree::empty(cluster.span), Some(own)));
        }
    }
    all.extend(read_manifests(cluster));
    all
}

/// Reads a chart. For the chart of a feature, `tree` only has overrides.
fn read_chart(cluster: &Tree, name: &str, tree: &Tree, own: Option<&FeatureChart>) -> Option<ObjectSet> {
    let row = own.map(|own| own.row);
    let table = Table::new(Some(tree), &CHART);
    let text = |key: &str| get::text(tree, &[key]);
    let written = text("chart");
    let is_moved = written.is_some();
    let chart = written.or_else(|| Some(row?.chart.to_owned()))?;
    let of_repos = |repository: &str| get::text(cluster, &["helm", "repos", repository]);
    let repository = chart.split_once('/').and_then(|(repository, _)| of_repos(repository));
    let usual = row.filter(|_| !is_moved);
    let chart = Chart {
        release: name.to_owned(),
        chart,
        version: text("version").or_else(|| Some(usual?.version.to_owned())),
        sha256: text("sha256"),
        repository: repository.or_else(|| Some(usual?.repository?.to_owned())),
        create_namespace: get::flag(tree, &["createNamespace"])
            .unwrap_or(row.is_some_and(ChartRow::has_own_namespace)),
        usual: own.map(|own| own.values.clone()).or_else(|| linstor::choose_values(cluster, name)),
        values: tree.get("values").map(json::convert_with_nulls),
        values_file: text("valuesFile"),
        api_versions: get::texts(tree, &["apiVersions"]),
    };
    Some(ObjectSet {
        name: format!("helm.{name}"),
        source: ObjectSource::Chart(chart),
        namespace: text("namespace").or_else(|| Some(row?.namespace.to_owned())),
        force_conflicts: table.flag("forceConflicts"),
        prune: true,
        replace: table.flag("replace"),
        wait: table.flag("wait").then(|| table.duration("timeout")),
        rollback: table.flag("rollback"),
        after: None,
        hand_over: table.flag("handOver"),
        ignore_fields: read_ignored_fields(tree),
        crds: table.word(
            "crds",
            &[("upgrade", CrdPolicy::Upgrade), ("create", CrdPolicy::Create), ("skip", CrdPolicy::Skip)],
        ),
    })
}

fn read_ignored_fields(set: &Tree) -> Vec<IgnoredFields> {
    let read_entry = |entry: &Tree| {
        Some(IgnoredFields {
            kind: get::text(entry, &["kind"])?,
            name: get::text(entry, &["name"]),
            paths: get::texts(entry, &["paths"]),
        })
    };
    set.get("ignoreFields").map(Tree::items).unwrap_or_default().iter().filter_map(read_entry).collect()
}

fn read_manifests(cluster: &Tree) -> Vec<ObjectSet> {
    let read = |name: &str, tree: &Tree| {
        let path = |key: &str| get::text(tree, &[key]);
        let table = Table::new(Some(tree), &MANIFEST);
        let source = path("file")
            .map(ObjectSource::File)
            .or_else(|| path("dir").map(ObjectSource::Directory))
            .or_else(|| path("url").map(|url| ObjectSource::Url { url, sha256: path("sha256") }))
            .or_else(|| path("kustomize").map(ObjectSource::Kustomization))
            .or_else(|| tree.get("content").map(read_inline_content))?;
        Some(ObjectSet {
            name: format!("manifests.{name}"),
            source,
            namespace: path("namespace"),
            force_conflicts: table.flag("forceConflicts"),
            prune: table.flag("prune"),
            replace: table.flag("replace"),
            wait: table.flag("wait").then(|| table.duration("timeout")),
            rollback: table.flag("rollback"),
            after: None,
            hand_over: table.flag("handOver"),
            ignore_fields: read_ignored_fields(tree),
            crds: CrdPolicy::Upgrade,
        })
    };
    read_in_order(cluster, "manifests", "resources", read)
}

fn read_inline_content(tree: &Tree) -> ObjectSource {
    match &tree.value {
        Value::Text(text) => ObjectSource::Text(text.to_string()),
        Value::List(items) => ObjectSource::Objects(items.iter().map(json::convert_with_nulls).collect()),
        _ => ObjectSource::Objects(vec![json::convert_with_nulls(tree)]),
    }
}

/// Reads object sets in the configured order. Each set in `order` depends on the previous set. The other sets follow by name,
/// without dependencies.
fn read_in_order(
    cluster: &Tree,
    key: &str,
    below: &str,
    read: impl Fn(&str, &Tree) -> Option<ObjectSet>,
) -> Vec<ObjectSet> {
    let Some(tree) = cluster.get(key).filter(|tree| is_feature_enabled(tree)) else { return Vec::new() };
    let entries = tree.get(below).map(Tree::entries).unwrap_or_default();
    let order = get::texts(tree, &["order"]);
    let place = |name: &str| order.iter().position(|first| first == name).unwrap_or(order.len());
    let mut sorted: Vec<_> = entries.iter().filter(|entry| entry.tree.value != Value::Null).collect();
    sorted.sort_by_key(|entry| (place(&entry.key), &entry.key));
    let mut sets: Vec<ObjectSet> = Vec::new();
    for entry in sorted {
        let Some(set) = read(&entry.key, &entry.tree) else { continue };
        let is_named = place(&entry.key) < order.len();
        let after = sets.last().filter(|_| is_named).map(|before| before.name.clone());
        sets.push(ObjectSet { after, ..set });
    }
    sets
}

#[cfg(test)]
mod tests {
    use super::super::cni;
    use super::*;

    #[test]
    fn the_documentation_names_the_version_of_each_chart() {
        let pages = concat!(
            include_str!("../../../../../../docs/concepts/kubernetes.md"),
            include_str!("../../../../../../docs/guides/add-ons.md")
        );
        let networks = cni::POD_NETWORKS.iter().map(|row| &row.chart);
        for row in networks.chain([&metallb::CHART, &linstor::CHART, &monitoring::CHART]) {
            assert!(pages.contains(row.version), "{} {}", row.name, row.version);
        }
    }
}
