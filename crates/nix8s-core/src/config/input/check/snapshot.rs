//! Checks the S3 locations of etcd snapshots. If clusters share a location, k3s also prunes the other clusters' snapshots.

use super::super::fleet::distribution_setting::DistributionSetting;
use crate::model::Cluster;
use crate::model::Distribution;
use crate::value::syntax::code;
use crate::value::syntax::report::Path;
use crate::value::syntax::report::Problem;
use crate::value::syntax::report::Report;
use crate::value::syntax::tree::Tree;

const BUCKET: DistributionSetting =
    DistributionSetting::for_k3s("etcd-s3-bucket", &["etcd", "snapshot", "s3", "bucket"]);
const DIRECTORY: DistributionSetting =
    DistributionSetting::for_k3s("etcd-s3-folder", &["etcd", "snapshot", "s3", "folder"]);
const ENDPOINT: DistributionSetting =
    DistributionSetting::for_k3s("etcd-s3-endpoint", &["etcd", "snapshot", "s3", "endpoint"]);
const NAME: DistributionSetting = DistributionSetting::for_k3s("etcd-snapshot-name", &[]);

/// The bucket of a cluster, and the prefix of its snapshots.
struct SnapshotLocation<'d> {
    cluster: &'d Cluster,
    tree: &'d Tree,
    endpoint: String,
    bucket: String,
    prefix: String,
}

/// Checks that no cluster would delete another cluster's snapshots.
pub fn check_snapshot_locations<'d>(
    document: &'d Tree,
    clusters: impl Iterator<Item = &'d Cluster>,
    report: &mut Report,
) {
    let mut seen: Vec<SnapshotLocation<'_>> = Vec::new();
    for cluster in clusters {
        let Some(this) = SnapshotLocation::from_cluster(document, cluster) else { continue };
        if let Some(first) = seen.iter().find(|first| first.overlaps(&this)) {
            report_shared_location(first, &this, report);
        }
        seen.push(this);
    }
}

impl<'d> SnapshotLocation<'d> {
    fn from_cluster(document: &'d Tree, cluster: &'d Cluster) -> Option<Self> {
        let tree = document.get_path(&["clusters", cluster.name.as_str()])?;
        let value = |kept: DistributionSetting| kept.find_value(tree, cluster.distribution);
        let bucket = value(BUCKET).filter(|_| cluster.distribution == Distribution::K3s)?;
        // The names of Amazon's buckets are unique across its regions.
        let endpoint = value(ENDPOINT).filter(|endpoint| !endpoint.ends_with(".amazonaws.com"));
        let directory = value(DIRECTORY).unwrap_or_default();
        let name = value(NAME).unwrap_or_else(|| "etcd-snapshot".to_owned());
        let prefix = format!("{}/{name}", directory.trim_matches('/')).trim_start_matches('/').to_owned();
        Some(Self { cluster, tree, endpoint: endpoint.unwrap_or_default(), bucket, prefix })
    }

    /// Whether either cluster would mistake the other cluster's snapshots for its own.
    fn overlaps(&self, other: &Self) -> bool {
        (&self.endpoint, &self.bucket) == (&other.endpoint, &other.bucket)
            && (self.prefix.starts_with(&other.prefix) || other.prefix.starts_with(&self.prefix))
    }
}

fn report_shared_location(first: &SnapshotLocation<'_>, this: &SnapshotLocation<'_>, report: &mut Report) {
    let distribution = this.cluster.distribution;
    let kept = if DIRECTORY.find_value(this.tree, distribution).is_some() { DIRECTORY } else { BUCKET };
    let place = kept.find_path(this.tree, distribution);
    let span = this.tree.get_path(&place).map_or(this.tree.span, |tree| tree.span);
    let path = format!("clusters.{}.{}", this.cluster.name, place.join("."));
    let message = format!(
        "the snapshots of {} are in the same folder: each cluster would delete the other cluster's snapshots",
        first.cluster.name
    );
    let help = Some(format!(
        "set a different etcd.snapshot.s3.folder for each cluster, for example {}",
        this.cluster.name
    ));
    report.add_error(Problem {
        code: code::SNAPSHOTS_TOGETHER,
        span,
        path: &Path::Printed(&path),
        message,
        help,
    });
}
