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

/// What a cluster is made of.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct KubernetesClusterSpec {
    /// The repository with the flake that the systems come from. Without one, nix8s makes them itself.
    #[schemars(length(max = 2048), regex(pattern = r"^[^\s-][^\s;$`|&<>\\]*$"))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub git_repo: Option<String>,
    /// A branch, a tag or a commit; by default the branch that the repository shows first.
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
    /// Leave the cluster as it is: nothing is changed until this is false again.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub paused: bool,
    /// Requests one restore or recovery. The operator shows the plan in `status.procedure`, and waits for `confirm`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub procedure: Option<ProcedureRequest>,
    /// Settings of nix8s: the keys of nix8s.yaml (`nodes`, `provisioning`, `policy`, …), and under `cluster` those of
    /// this cluster (`version`, `ha`, `network`, …).
    #[schemars(schema_with = "field_schema::describe_any_map")]
    #[serde(skip_serializing_if = "Map::is_empty")]
    pub configuration: Map<String, Value>,
}

/// The machines of the control plane.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ControlPlane {
    /// Machines by name. If there are any, the selector and the count do not matter.
    #[schemars(length(max = 9), inner(length(min = 1, max = 63)))]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub machines: Vec<String>,
    /// Which machines may be chosen.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub machine_selector: Option<Selector>,
    /// How many are chosen.
    #[schemars(range(min = 1, max = 9))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub count: Option<u32>,
}

/// The workers.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct DataPlane {
    /// Machines by name. If there are any, the selector and the count do not matter.
    #[schemars(length(max = 10000), inner(length(min = 1, max = 63)))]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub machines: Vec<String>,
    /// Which machines may be chosen.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub machine_selector: Option<Selector>,
    /// How many are chosen.
    #[schemars(range(min = 0, max = 10000))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub count: Option<u32>,
}

/// What became of a cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct KubernetesClusterStatus {
    /// The generation of the spec that this status is about.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// Its state in one word.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub phase: Option<Phase>,
    /// The control planes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub control_plane: Option<Machines>,
    /// The workers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub data_plane: Option<Machines>,
    /// Ready control planes, such as `2/3`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub control_plane_ready: Option<String>,
    /// Ready workers, such as `4/5`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub data_plane_ready: Option<String>,
    /// The Secret with the kubeconfig, under `kubeconfig`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kubeconfig_secret: Option<String>,
    /// The control planes that were chosen. They stay until the spec needs fewer.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub selected_control_plane_machines: Vec<String>,
    /// The workers that were chosen.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub selected_data_plane_machines: Vec<String>,
    /// The NixosConfiguration of each machine.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub applied_machines: BTreeMap<String, String>,
    /// What would be done next and what it waits for, as `kubectl nix8s plan` prints it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub plan: Option<PlanStatus>,
    /// The plan, the progress or the result of the latest request in `spec.procedure`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub procedure: Option<ProcedureStatus>,
    /// The state.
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
    /// How many are ready.
    pub ready: u32,
    /// How many there are to be.
    pub total: u32,
    /// Those that are ready.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub ready_machines: Vec<String>,
}

/// A plan, in short.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct PlanStatus {
    /// Steps that can be carried out now; long lists are cut.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub steps: Vec<String>,
    /// What is blocked, and by what.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub blocked: Vec<String>,
    /// The annotations that would approve what waits for approval.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub approve: Vec<String>,
}
