//! What the checks of a cluster read.

use crate::model::ClusterNetwork;
use crate::model::Distribution;
use crate::syntax::report::Path;
use crate::syntax::tree::Entry;
use crate::syntax::tree::Span;
use crate::syntax::tree::Tree;

/// The context for checking a cluster.
#[derive(Debug, Clone, Copy)]
pub struct CheckContext<'d> {
    /// Its settings.
    pub tree: &'d Tree,
    /// Its entry in `clusters`.
    pub entry: &'d Entry,
    /// Its path in the document.
    pub path: &'d Path<'d>,
    /// The distribution of Kubernetes.
    pub distribution: Distribution,
    /// Its networks.
    pub network: &'d ClusterNetwork,
}

impl CheckContext<'_> {
    /// The place of a setting, or of the cluster if it is not set.
    pub fn span(&self, path: &[&str]) -> Span {
        self.tree.at(path).map_or(self.entry.key_span, |tree| tree.span)
    }
}
