//! A plan: the steps, their order, and the blocked work. A plan is so specific that the executor has nothing left to decide.

pub mod check;
mod checked;
mod clause;
pub mod interruption;
mod misfit;
mod purpose;
mod reason;
mod remedy;
pub mod rule;
mod sentence;
mod shown;
mod upkeep_reason;
pub mod wait;

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::Timestamp;
use schemars::JsonSchema;
use serde::Serialize;
use serde::Serializer;

use crate::model::ClusterName;
use crate::model::MachineName;
use crate::model::Version;
use crate::model::approval::Risk;
use crate::objects::claims::ClaimAtStake;
use crate::state::effect::Effect;
use crate::state::observed::ObservedWorkloads;

pub use check::Violation;
pub use check::list_violations;
pub use checked::CheckedPlan;
pub use clause::*;
pub use misfit::Correction;
pub use misfit::Misfit;
pub use misfit::MisfitList;
pub use misfit::Mismatch;
pub use purpose::Purpose;
pub use reason::Reason;
pub use reason::ReasonKind;
pub use remedy::Remedy;
pub use remedy::reword_remedies;
pub use shown::ShownRisks;
pub use wait::*;

/// The plan for one cluster at one moment.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Plan {
    /// The cluster that the plan is for.
    pub cluster: ClusterName,
    /// When the plan was made.
    pub at: Timestamp,
    /// The steps that can run now. Steps with an empty `after` may run at once, limited by their lane.
    pub steps: Vec<Step>,
    /// What is blocked, and why.
    pub waits: Vec<Wait>,
    /// What ran in the cluster when the plan was made, from which the plan's impact follows.
    #[serde(skip)]
    pub running: Running,
}

/// What runs in a cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Running {
    /// The workloads, if the plan interrupts any machine.
    pub workloads: Arc<ObservedWorkloads>,
    /// The lowest Kubernetes version of the control planes.
    pub version: Option<Version>,
    /// The volume claims that depend on objects with pending changes, by set.
    pub claims: BTreeMap<String, Vec<ClaimAtStake>>,
    /// The volume claims whose disk each machine's next system lacks.
    pub unmounted_claims: BTreeMap<MachineName, Vec<String>>,
}

/// One effect on one subject.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
pub struct Step {
    /// Unique within a plan, and the same in the next plan for the same work: `<kind>:<subject>`.
    pub id: StepId,
    /// The change that it makes.
    pub effect: Effect,
    /// Why it is planned. JSON has it as a sentence, `reason`, and with its values, `purpose`.
    #[serde(flatten, serialize_with = "reason_and_purpose")]
    #[schemars(with = "Justification<'_>")]
    pub purpose: Purpose,
    /// The reconciler that planned it.
    pub by: &'static str,
    /// What it may do to running workloads and data.
    pub risk: Risk,
    /// Steps of this plan that must succeed first; if one fails, this one is not started.
    pub after: Vec<StepId>,
}

impl Step {
    /// Whether the step is a backup or a repair that is right whichever configuration the cluster has.
    pub fn suits_any_configuration(&self) -> bool {
        self.after.is_empty()
            && matches!(
                self.effect,
                Effect::BackUp { .. }
                    | Effect::CheckBackup
                    | Effect::FetchKubeconfig { .. }
                    | Effect::Restart { .. }
                    | Effect::Defragment { .. }
                    | Effect::Unlock { .. }
                    | Effect::PowerCycle { .. }
                    | Effect::CheckPower { .. }
                    | Effect::ReturnToService { .. }
            )
    }

    /// Whether the step only keeps records for nix8s itself. Such a step is shown with `-v`, or if it fails.
    pub fn is_internal(&self) -> bool {
        matches!(
            self.effect,
            Effect::WriteMembership { .. }
                | Effect::ElectFirstServer { .. }
                | Effect::WatchWorkloads { .. }
                | Effect::UnwatchWorkloads { .. }
                | Effect::ReleaseAddress { .. }
        ) || self.purpose == Purpose::NodeMetadataIsNoted
    }
}

#[derive(Serialize, JsonSchema)]
struct Justification<'p> {
    /// Why the step is planned, as a sentence.
    reason: String,
    #[schemars(with = "sentence::SentenceValues")]
    purpose: &'p Purpose,
}

fn reason_and_purpose<S: Serializer>(purpose: &Purpose, serializer: S) -> Result<S::Ok, S::Error> {
    Justification { reason: purpose.to_string(), purpose }.serialize(serializer)
}

/// An effect with its purpose, before it becomes a step.
pub type PlannedEffect = (Effect, Purpose);

/// A step's name within its plan.
pub type StepId = String;

impl Plan {
    /// Whether there is nothing to do and nothing is blocked.
    pub fn is_empty(&self) -> bool {
        self.steps.is_empty() && self.waits.is_empty()
    }
}
