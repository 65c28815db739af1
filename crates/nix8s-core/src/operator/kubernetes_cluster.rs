//! `KubernetesCluster`: a cluster that is made of machines.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::Deserialize;
use serde::Serialize;
use serde_json::Map;
use serde_json::Value;

use super::condition::Condition;
use super::field_schema;
use super::machine::Selector;
use super::nixos_configuration::LocalRef;
use super::procedure::ProcedureRequest;
use super::procedure::ProcedureStatus;

/// The desired state of the cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct KubernetesClusterSpec {
    /// The Git repository with the flake that defines the NixOS systems. Without a repository, nix8s generates the systems.
    #[schemars(length(max = 2048), regex(pattern = r"^[^\s-][^\s;$`|&<>\\]*$"))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub git_repo: Option<String>,
    /// The Git branch, tag or commit. Defaults to the repository's default branch.
    #[schemars(length(max = 255), regex(pattern = r"^[A-Za-z0-9_][A-Za-z0-9_./+@-]*$"))]
    #[serde(rename = "ref", skip_serializing_if = "Option::is_none")]
    pub git_ref: Option<String>,
    /// The directory of the flake in the repository.
    #[schemars(length(max = 1024), regex(pattern = r"^[A-Za-z0-9_. /+@-]*$"))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub configuration_subdir: Option<String>,
    /// The Secret for a private repository, with `token` or `ssh-privatekey`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub credentials_ref: Option<LocalRef>,
    /// The machines that run the control plane.
    pub control_plane: ControlPlane,
    /// The workers.
    pub data_plane: DataPlane,
    /// Pauses reconciliation: the operator does not change the cluster while this field is true.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub paused: bool,
    /// Requests one restore or recovery. The operator shows the plan in `status.procedure`, and waits for `confirm`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub procedure: Option<ProcedureRequest>,
    /// nix8s settings, with the same keys as nix8s.yaml (`nodes`, `provisioning`, `policy`, …).
    /// Put this cluster's settings (`version`, `ha`, `network`, …) under `cluster`.
    #[schemars(schema_with = "field_schema::describe_any_map")]
    #[serde(skip_serializing_if = "Map::is_empty")]
    pub configuration: Map<String, Value>,
}

/// The machines of the control plane.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ControlPlane {
    /// The names of the Machines to use. If the list is not empty, `machineSelector` and `count` are ignored.
    #[schemars(length(max = 9), inner(length(min = 1, max = 63)))]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub machines: Vec<String>,
    /// The label selector for the Machines that the operator may select.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub machine_selector: Option<Selector>,
    /// The number of control planes to select. Defaults to 1.
    #[schemars(range(min = 1, max = 9))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub count: Option<u32>,
}

/// The workers.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct DataPlane {
    /// The names of the Machines to use. If the list is not empty, `machineSelector` and `count` are ignored.
    #[schemars(length(max = 10000), inner(length(min = 1, max = 63)))]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub machines: Vec<String>,
    /// The label selector for the Machines that the operator may select.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub machine_selector: Option<Selector>,
    /// The number of workers to select. Defaults to 0.
    #[schemars(range(min = 0, max = 10000))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub count: Option<u32>,
}

/// The observed state of the cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct KubernetesClusterStatus {
    /// The `metadata.generation` that this status is based on.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// The phase of the cluster. If the phase is `Failed`, see `conditions` for the cause.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub phase: Option<Phase>,
    /// The readiness of the control planes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub control_plane: Option<Machines>,
    /// The readiness of the workers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub data_plane: Option<Machines>,
    /// Ready control planes, such as `2/3`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub control_plane_ready: Option<String>,
    /// Ready workers, such as `4/5`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub data_plane_ready: Option<String>,
    /// The name of the Secret that holds the kubeconfig, in the key `kubeconfig`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kubeconfig_secret: Option<String>,
    /// The Machines that were selected as control planes. The selection is kept across reconciliations.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub selected_control_plane_machines: Vec<String>,
    /// The Machines that were selected as workers.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub selected_data_plane_machines: Vec<String>,
    /// The NixosConfiguration of each machine.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub applied_machines: BTreeMap<String, String>,
    /// The next steps and the blocked steps, as `kubectl nix8s plan` prints them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub plan: Option<PlanStatus>,
    /// The plan, the progress or the result of the latest request in `spec.procedure`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub procedure: Option<ProcedureStatus>,
    /// The conditions of the cluster.
    #[schemars(schema_with = "field_schema::describe_conditions")]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub conditions: Vec<Condition>,
}

/// The state of a cluster in one word.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub enum Phase {
    /// Its machines are being installed, or it waits for some.
    Provisioning,
    /// The control plane is ready, and workers are not.
    ControlPlaneReady,
    /// Everything is as configured.
    Ready,
    /// It was ready, and is being changed.
    Updating,
    /// It needs a person: see the conditions.
    Failed,
    /// It is being taken down.
    Deleting,
}

impl Phase {
    /// Every phase.
    pub const ALL: [Self; 6] = [
        Self::Provisioning,
        Self::ControlPlaneReady,
        Self::Ready,
        Self::Updating,
        Self::Failed,
        Self::Deleting,
    ];

    /// The name of the phase.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Provisioning => "Provisioning",
            Self::ControlPlaneReady => "ControlPlaneReady",
            Self::Ready => "Ready",
            Self::Updating => "Updating",
            Self::Failed => "Failed",
            Self::Deleting => "Deleting",
        }
    }
}

/// Machines with one role.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Machines {
    /// The number of ready machines.
    pub ready: u32,
    /// The desired number of machines.
    pub total: u32,
    /// The names of the ready machines.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub ready_machines: Vec<String>,
}

/// A plan, in short.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct PlanStatus {
    /// The steps that can run now. Long lists are truncated.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub steps: Vec<String>,
    /// The blocked steps, with the reason for each.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub blocked: Vec<String>,
    /// The values to add to the annotation `nix8s.io/approve` to approve the waiting steps.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub approve: Vec<String>,
}
