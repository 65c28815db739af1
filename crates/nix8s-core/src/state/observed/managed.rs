//! The annotations in which nix8s records that it has cordoned a Node, and which labels, annotations and taints it manages.

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use serde::Deserialize;
use serde::Serialize;

/// The annotation that says that nix8s cordoned a node; its value names the run.
pub const CORDON_ANNOTATION: &str = "nix8s.io/cordoned-by";

/// The annotation of a node that the user paused with `node drain`. The cordon belongs to the user, and nix8s
/// does not remove it.
pub const PAUSED_ANNOTATION: &str = "nix8s.io/paused";

/// The annotation that lists the labels, taints and annotations that nix8s set, so that they can be removed
/// later.
pub const MANAGED_ANNOTATION: &str = "nix8s.io/managed-metadata";

/// The content of [`MANAGED_ANNOTATION`]: the metadata that nix8s has set on a Node. The Node itself stores this record, so
/// that nix8s can remove entries that are no longer configured, and never touches the entries of other programs.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ManagedMetadata {
    /// Keys of labels.
    pub labels: BTreeSet<String>,
    /// Keys of annotations.
    pub annotations: BTreeSet<String>,
    /// Taints, as in [`ObservedNode::taints`].
    pub taints: BTreeSet<String>,
}

impl ManagedMetadata {
    /// Reads the record from a Node's annotations. The result is empty if the record is missing or unreadable.
    pub fn from_annotations(annotations: &BTreeMap<String, String>) -> Self {
        annotations
            .get(MANAGED_ANNOTATION)
            .and_then(|text| serde_json::from_str(text).ok())
            .unwrap_or_default()
    }
}
