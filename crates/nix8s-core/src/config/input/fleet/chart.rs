//! Charts that nix8s installs for a feature, such as a pod network. Users change them in `helm.charts`, under the same name.

use serde_json::Value as Json;

/// The source of a feature's chart, and the release that the chart is installed as.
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
    /// Whether the chart has its own namespace, which has to be created.
    pub fn has_own_namespace(&self) -> bool {
        self.namespace != "kube-system"
    }
}

/// A feature's chart, with its values for one cluster.
pub struct FeatureChart {
    /// The chart.
    pub row: &'static ChartRow,
    /// The values that suit the cluster.
    pub values: Json,
}
