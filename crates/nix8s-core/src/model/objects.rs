//! The configured Kubernetes objects: manifests, charts, address pools.

use std::time::Duration;

use serde::Serialize;
use serde::Serializer;
use serde_json::Value;

use crate::value::digest;

/// Objects that are applied together: an entry of `manifests.resources` or of `helm.charts`, or the pools of `metallb`.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct ObjectSet {
    /// The name of the set, for example `manifests.web`, `helm.redis` or `metallb`.
    pub name: String,
    /// Where the objects come from.
    pub source: ObjectSource,
    /// The namespace of objects that specify none (default: `default`).
    pub namespace: Option<String>,
    /// Whether to take over fields that belong to other field managers (default: false).
    pub force_conflicts: bool,
    /// Whether objects that are no longer in the set are deleted (default: true).
    pub prune: bool,
    /// Whether objects whose immutable fields change are deleted and created again (default: false).
    pub replace: bool,
    /// How long to wait until the objects are ready. `None` means that nix8s does not wait.
    pub wait: Option<Duration>,
    /// Whether an upgrade that does not become ready is rolled back (default: true).
    pub rollback: bool,
    /// The set that must be applied first.
    pub after: Option<String>,
    /// Whether the set is installed once, and then left to another tool.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub hand_over: bool,
    /// The fields that other controllers manage.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub ignore_fields: Vec<IgnoredFields>,
    /// What happens to the files in a chart's `crds/` directory.
    #[serde(skip_serializing_if = "CrdPolicy::is_default")]
    pub crds: CrdPolicy,
}

/// One entry of `ignoreFields`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct IgnoredFields {
    /// The kind of the objects.
    pub kind: String,
    /// The name of the object. Without a name, the entry applies to all objects of the kind.
    pub name: Option<String>,
    /// The fields, written as plans print them.
    pub paths: Vec<String>,
}

/// What happens to the files in a chart's `crds/` directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum CrdPolicy {
    /// Missing CRDs are created, and the CRDs that nix8s has created follow the chart.
    Upgrade,
    /// Missing CRDs are created and never changed, as with Helm.
    Create,
    /// The directory is ignored.
    Skip,
}

impl CrdPolicy {
    fn is_default(&self) -> bool {
        *self == Self::Upgrade
    }
}

impl ObjectSet {
    /// Creates a set of the objects that nix8s generates for a feature. nix8s does not wait until these objects are ready.
    pub fn for_feature(name: &str, objects: Vec<Value>) -> Self {
        Self {
            name: name.to_owned(),
            source: ObjectSource::Objects(objects),
            namespace: None,
            force_conflicts: false,
            prune: true,
            replace: false,
            wait: None,
            rollback: false,
            after: None,
            hand_over: false,
            ignore_fields: Vec::new(),
            crds: CrdPolicy::Upgrade,
        }
    }

    /// The chart of this set, if the set is a chart.
    pub fn as_chart(&self) -> Option<&Chart> {
        if let ObjectSource::Chart(chart) = &self.source { Some(chart) } else { None }
    }

    /// The paths of the fields that are left to other controllers in one object.
    pub fn list_ignored_paths(&self, kind: &str, name: &str) -> Vec<String> {
        let entries = self
            .ignore_fields
            .iter()
            .filter(|entry| entry.kind == kind && entry.name.as_ref().is_none_or(|only| only == name));
        entries.flat_map(|entry| entry.paths.clone()).collect()
    }
}

/// Where objects come from.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum ObjectSource {
    /// A file on this computer.
    File(String),
    /// All files of a directory.
    Directory(String),
    /// A file at a URL.
    Url {
        /// The URL.
        url: String,
        /// The SHA-256 that the file must have.
        #[serde(skip_serializing_if = "Option::is_none")]
        sha256: Option<String>,
    },
    /// A directory with a kustomization.
    Kustomization(String),
    /// Inline objects. They may contain secrets, so output shows only their digest.
    #[serde(serialize_with = "digested")]
    Objects(Vec<Value>),
    /// Inline objects as a YAML string.
    #[serde(serialize_with = "digested")]
    Text(String),
    /// A Helm chart.
    Chart(Chart),
}

/// An entry of `helm.charts`.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Chart {
    /// The name of the release.
    pub release: String,
    /// A directory, an archive, `repository/name`, or an OCI address.
    pub chart: String,
    /// The version of the chart.
    pub version: Option<String>,
    /// The SHA-256 that the chart's archive must have.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sha256: Option<String>,
    /// The URL of the chart's repository, if `chart` begins with a repository name.
    pub repository: Option<String>,
    /// Whether nix8s creates the release's namespace.
    pub create_namespace: bool,
    /// Values that nix8s sets; the user's values override them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub usual: Option<Value>,
    /// The user's values. They may contain secrets, so output shows only their digest.
    #[serde(serialize_with = "digested")]
    pub values: Option<Value>,
    /// A file with more values; `values` override them.
    pub values_file: Option<String>,
    /// APIs that the chart may use besides those of Kubernetes.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub api_versions: Vec<String>,
}

fn digested<S: Serializer>(value: &impl Serialize, serializer: S) -> Result<S::Ok, S::Error> {
    let text = serde_json::to_vec(value).map_err(serde::ser::Error::custom)?;
    serializer.serialize_str(&digest::short_sha256(&text))
}
