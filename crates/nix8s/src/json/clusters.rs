//! The JSON output of the commands about whole clusters.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::path::Path;

use jiff::Timestamp;
use nix8s_core::config::import::Note;
use nix8s_core::model::ClusterName;
use nix8s_core::model::MachineName;
use nix8s_core::model::StorePath;
use nix8s_core::operator::kubernetes_cluster::Phase;
use nix8s_core::operator::kubernetes_cluster::PlanStatus;
use nix8s_core::planner::plan::Wait;
use nix8s_core::state::event::Event;
use nix8s_core::state::event::Migrated;
use nix8s_core::value::images::ImageName;
use nix8s_engine::execute::HealthCheck;
use nix8s_engine::state::overview::Overview;
use nix8s_sim::rehearse::tally::Rehearsal;
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::Value;

use crate::context::unconfigured::LeftoverCluster;
use crate::report::graph::Graph;
use crate::report::history::Run;
use crate::report::json::ClusterFindings;
use crate::report::json::ClusterPlan;

/// The changes that `apply` would make.
#[derive(Serialize, JsonSchema)]
pub struct PlanOutput {
    pub version: u32,
    #[schemars(with = "Vec<ClusterPlan<'_>>")]
    pub plans: Vec<Value>,
    /// Clusters that have left the configuration and still have machines.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub gone: Vec<LeftoverCluster>,
}

/// The last observation of each cluster.
#[derive(Serialize, JsonSchema)]
pub struct StatusOutput<'a> {
    pub version: u32,
    pub clusters: &'a [Overview],
    /// The clusters whose `health` is the record, because their machines were not asked, each with the reason.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub not_asked: &'a BTreeMap<ClusterName, String>,
    /// Clusters that have left the configuration and still have machines.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub gone: Vec<LeftoverCluster>,
}

/// The last observation of each cluster, and the results of its health checks now.
#[derive(Serialize, JsonSchema)]
pub struct ProbeOutput<'a> {
    pub version: u32,
    pub clusters: &'a [Overview],
    #[serde(rename = "gates")]
    pub health: Vec<ClusterHealth<'a>>,
    /// Procedures, such as a restore, that have begun and are not finished.
    pub unfinished: &'a [Wait],
}

/// The health checks of a cluster's machines.
#[derive(Serialize, JsonSchema)]
pub struct ClusterHealth<'a> {
    pub cluster: &'a ClusterName,
    pub machines: &'a BTreeMap<MachineName, Vec<HealthCheck>>,
}

/// One event of the event log.
#[derive(Serialize, JsonSchema)]
pub struct EventLine<'a> {
    pub cluster: &'a ClusterName,
    #[serde(flatten)]
    pub event: &'a Event,
}

/// The state and the history of a cluster.
#[derive(Serialize, JsonSchema)]
pub struct ReportOutput<'a> {
    pub version: u32,
    pub cluster: &'a Overview,
    /// Only a simulated cluster has a plan here.
    pub plan: Option<ClusterPlan<'a>>,
    pub runs: &'a [Run],
}

/// The nodes and edges of a drawing.
#[derive(Serialize, JsonSchema)]
pub struct GraphOutput<'a> {
    pub version: u32,
    pub graph: &'a Graph,
}

/// The findings about this computer and the machines.
#[derive(Serialize, JsonSchema)]
pub struct DoctorOutput<'a> {
    pub version: u32,
    pub clusters: Vec<ClusterFindings<'a>>,
}

/// The file that a kubeconfig was written to.
#[derive(Serialize, JsonSchema)]
pub struct KubeconfigOutput<'a> {
    pub cluster: &'a ClusterName,
    pub path: &'a Path,
}

/// The container images that a cluster needs.
#[derive(Serialize, JsonSchema)]
pub struct ImagesOutput<'a> {
    pub cluster: &'a ClusterName,
    pub images: &'a BTreeSet<ImageName>,
}

/// The content of a bundle.
#[derive(Serialize, JsonSchema)]
pub struct BundleOutput<'a> {
    pub cluster: &'a ClusterName,
    pub path: &'a Path,
    pub systems: usize,
    pub charts: usize,
    pub images: &'a BTreeSet<ImageName>,
}

/// The local state that was moved aside.
#[derive(Serialize, JsonSchema)]
pub struct ResetOutput<'a> {
    pub version: u32,
    pub cluster: &'a ClusterName,
    /// The new location of the state.
    #[serde(rename = "folder")]
    pub directory: &'a Path,
    pub files: &'a [String],
    /// The user's kubeconfigs from which the cluster was removed.
    pub contexts: Vec<&'a Path>,
}

/// The state of another tool.
#[derive(Serialize, JsonSchema)]
pub struct MigrateOutput<'a> {
    pub version: u32,
    pub cluster: &'a ClusterName,
    pub from: &'a Path,
    /// Whether the state was imported, and not only shown.
    pub recorded: bool,
    pub initialized: bool,
    #[serde(rename = "firstServer")]
    pub first_server: Option<&'a MachineName>,
    pub machines: &'a BTreeMap<MachineName, Migrated>,
    pub notes: &'a [Note],
}

/// The support bundle that was written.
#[derive(Serialize, JsonSchema)]
pub struct SupportOutput<'a> {
    pub version: u32,
    pub cluster: &'a ClusterName,
    pub path: &'a Path,
    pub recipients: &'a [String],
    pub files: Vec<BundledFile<'a>>,
}

/// A file in a support bundle.
#[derive(Serialize, JsonSchema)]
pub struct BundledFile<'a> {
    pub path: &'a str,
    pub bytes: usize,
}

/// The plans in the status of the operator's clusters.
#[derive(Serialize, JsonSchema)]
pub struct OperatorPlanOutput<'a> {
    pub version: u32,
    pub clusters: Vec<OperatorCluster<'a>>,
}

/// A KubernetesCluster resource.
#[derive(Serialize, JsonSchema)]
pub struct OperatorCluster<'a> {
    pub namespace: &'a str,
    pub name: &'a str,
    pub phase: Option<Phase>,
    pub plan: Option<&'a PlanStatus>,
}

/// The results of the simulated runs of each cluster.
#[derive(Serialize, JsonSchema)]
pub struct RehearseOutput<'a> {
    pub version: u32,
    pub rehearsals: &'a [Rehearsal],
}

/// The runs that a cluster can return to.
#[derive(Serialize, JsonSchema)]
pub struct RollbackListOutput<'a> {
    pub version: u32,
    pub cluster: &'a ClusterName,
    /// Oldest first.
    pub runs: Vec<ListedRun<'a>>,
}

/// A run that changed a system.
#[derive(Serialize, JsonSchema)]
pub struct ListedRun<'a> {
    /// The value for `--to`.
    pub number: u32,
    pub at: Timestamp,
    /// Whether the cluster is held at this run.
    pub held: bool,
    pub systems: &'a BTreeMap<MachineName, StorePath>,
}
