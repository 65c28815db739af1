//! The fields of a `KubernetesCluster` that request a restore or a recovery, and report on the request.

use jiff::Timestamp;
use schemars::JsonSchema;
use serde::Deserialize;
use serde::Serialize;

/// A request for one restore or one recovery.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ProcedureRequest {
    /// A name for this request. Change the name to make the same request again.
    #[schemars(length(min = 1, max = 63))]
    pub id: String,
    /// `Restore` restores a backup. `Recover` restarts etcd from one member after the quorum was lost.
    pub action: RequestedAction,
    /// The backup to restore: its name in `backup.to`, or `newest`.
    #[schemars(length(max = 255), regex(pattern = r"^[A-Za-z0-9][A-Za-z0-9._-]*$"))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<String>,
    /// Accept a backup from another cluster with the same name, or from before this cluster was recreated.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub other_cluster: bool,
    /// The control planes that are permanently powered off.
    #[schemars(length(max = 9), inner(length(min = 1, max = 63)))]
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lost: Vec<String>,
    /// The control plane on which the cluster restarts. By default, the operator chooses.
    #[schemars(length(min = 1, max = 63))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub control_plane: Option<String>,
    /// The code from `status.procedure.confirmation`. Nothing is changed without this code, and each code works once.
    #[schemars(length(max = 128))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub confirm: Option<String>,
}

/// The procedures that can be requested.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum RequestedAction {
    /// Restores a backup.
    Restore,
    /// Recovers a lost quorum.
    Recover,
}

impl RequestedAction {
    /// `restore` or `recovery`, for messages.
    pub fn noun(self) -> &'static str {
        match self {
            Self::Restore => "restore",
            Self::Recover => "recovery",
        }
    }
}

/// The plan, the progress or the result of a request.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ProcedureStatus {
    /// The `id` of the request.
    pub id: String,
    /// The state of the request.
    pub phase: RequestPhase,
    /// When the request entered this phase.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub since: Option<Timestamp>,
    /// The current step, the result, or the reason for a refusal.
    pub message: String,
    /// The value for `spec.procedure.confirm` that approves this plan.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub confirmation: Option<String>,
    /// The backup that is restored.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backup: Option<String>,
    /// The control plane on which the cluster restarts.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub control_plane: Option<String>,
    /// The consequences of the plan, as the command line prints them before it asks for confirmation.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub preview: Vec<String>,
    /// The steps of the plan that interrupt or remove something.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub steps: Vec<String>,
}

/// The state of a request.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum RequestPhase {
    /// The operator has not planned the request yet.
    #[default]
    Pending,
    /// The request cannot be carried out, and nothing was changed.
    Refused,
    /// The plan waits for its confirmation code.
    WaitingForConfirmation,
    /// The request was removed before it changed anything.
    Withdrawn,
    /// The operator is carrying the plan out.
    Running,
    /// The procedure has finished.
    Succeeded,
    /// The operator has given the procedure up, and the procedure may be unfinished.
    Failed,
}

impl RequestPhase {
    /// The name of the phase.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Pending => "Pending",
            Self::Refused => "Refused",
            Self::WaitingForConfirmation => "WaitingForConfirmation",
            Self::Withdrawn => "Withdrawn",
            Self::Running => "Running",
            Self::Succeeded => "Succeeded",
            Self::Failed => "Failed",
        }
    }
}
