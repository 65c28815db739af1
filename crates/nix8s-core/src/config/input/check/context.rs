//! The inputs that the checks of a cluster share.

use crate::model::ClusterNetwork;
use crate::model::Distribution;
use crate::value::syntax::report::Path;
use crate::value::syntax::report::Problem;
use crate::value::syntax::report::Report;
use crate::value::syntax::tree::Entry;
use crate::value::syntax::tree::Span;
use crate::value::syntax::tree::Tree;

/// The context for checking a cluster.
#[derive(Debug, Clone, Copy)]
pub struct CheckContext<'d> {
    /// The cluster's settings.
    pub tree: &'d Tree,
    /// The cluster's entry in `clusters`.
    pub entry: &'d Entry,
    /// The cluster's path in the document.
    pub path: &'d Path<'d>,
    /// The distribution of Kubernetes.
    pub distribution: Distribution,
    /// The cluster's networks.
    pub network: &'d ClusterNetwork,
}

impl CheckContext<'_> {
    /// The source position of a setting, or of the cluster if the setting is absent.
    pub fn span(&self, path: &[&str]) -> Span {
        self.tree.get_path(path).map_or(self.entry.key_span, |tree| tree.span)
    }
}

/// Reports a setting that is not supported.
pub fn refuse_setting(
    cx: &CheckContext<'_>,
    at: &[&str],
    code: &'static str,
    message: String,
    help: &str,
    report: &mut Report,
) {
    let path = format!("{}.{}", cx.path, at.join("."));
    let (span, help) = (cx.span(at), Some(help.to_owned()));
    report.add_error(Problem { code, span, path: &Path::Printed(&path), message, help });
}
