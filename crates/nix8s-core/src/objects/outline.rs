//! The record from which a plan knows the objects of an unchanged chart, without rendering the chart or reading its manifest.

use std::collections::BTreeSet;

use serde::Deserialize;
use serde::Serialize;
use serde_json::json;

use super::id::ObjectId;
use crate::model::ObjectSet;
use crate::value::digest;

/// A chart as it was last applied as a whole.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChartOutline {
    /// The digest of the chart's files and values.
    pub input: String,
    /// The deployed revision.
    pub revision: u32,
    /// The namespace and the CRDs that the chart needs outside of its release. Some of them may belong to other sets or tools.
    pub prerequisites: BTreeSet<ObjectId>,
    /// A digest of the identities of the chart's objects, and of the settings that select these objects.
    pub selection: String,
}

/// Computes [`ChartOutline::selection`].
pub fn digest_selection<'i>(settings: &ObjectSet, ids: impl Iterator<Item = &'i ObjectId>) -> String {
    // The pattern names every field, so that the author of a new setting must decide whether it changes a chart's objects.
    let ObjectSet {
        namespace,
        force_conflicts,
        ignore_fields,
        crds,
        name: _,
        source: _,
        prune: _,
        replace: _,
        wait: _,
        rollback: _,
        after: _,
        hand_over: _,
    } = settings;
    let creates_namespace = settings.as_chart().map(|chart| chart.create_namespace);
    let ids: BTreeSet<_> = ids.collect();
    digest::short_sha256(
        json!([namespace, force_conflicts, ignore_fields, crds, creates_namespace, ids])
            .to_string()
            .as_bytes(),
    )
}
