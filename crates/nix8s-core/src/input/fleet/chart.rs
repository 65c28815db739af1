//! Charts that nix8s installs for a feature, such as a pod network. Users change them in `helm.charts`, under the same name.

use serde_json::Value as Json;

/// Where such a chart comes from, and where it goes.
#[derive(Debug)]
pub struct ChartRow {
    /// The name of its release.
    pub name: &'static str,
    /// The chart.
    pub chart: &'static str,
    /// The repository of the chart. `None` if `chart` is a full address.
    pub repository: Option<&'static str>,
    /// The version that this release of nix8s was tested with.
    pub version: &'static str,
    /// The namespace of its release.
    pub namespace: &'static str,
}

impl ChartRow {
    /// Whether it has a namespace of its own, which has to be created.
    pub fn is_apart(&self) -> bool {
        self.namespace != "kube-system"
    }
}

/// Such a chart in a cluster.
pub struct FeatureChart {
    /// The chart.
    pub row: &'static ChartRow,
    /// The values that suit the cluster.
    pub values: Json,
}
