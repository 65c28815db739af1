//! The messages of a run, for programs: one object per line, each with `type`. New types and keys may be added; readers
//! ignore unknown ones. Any other change increases `version`, which is in the first line.

use std::path::Path;

use jiff::Timestamp;
use nix8s_boot::news::News;
use nix8s_core::doctor::Finding;
use nix8s_core::health::Problem;
use nix8s_core::model::ClusterName;
use nix8s_core::model::MachineName;
use nix8s_core::model::evaluation::difference::SystemChange;
use nix8s_core::planner::plan::Remedy;
use nix8s_core::planner::plan::Step;
use nix8s_core::planner::plan::Wait;
use nix8s_core::state::effect::EffectKind;
use nix8s_core::state::event::Failure;
use nix8s_core::value::syntax::Diagnostic;
use nix8s_engine::ending::Ending;
use nix8s_engine::progress::Progress;
use nix8s_engine::state::overview::Overview;
use schemars::JsonSchema;
use serde::Serialize;

use crate::report::impact;
use crate::report::impact::Impact;
use crate::report::view::View;

/// The version of every document that nix8s prints.
pub const VERSION: u32 = 1;

/// One line of a command that reports its progress, or an error.
#[derive(Serialize, JsonSchema)]
#[serde(tag = "type", rename_all = "kebab-case")]
pub enum Message<'a> {
    /// The plan, before it is approved.
    Plan { version: u32, plan: Box<ClusterPlan<'a>> },
    /// The machines were observed, and the next steps were planned.
    RoundBegan { at: Timestamp, round: u32, steps: usize, waits: usize },
    /// A step has started.
    StepStarted { at: Timestamp, step: &'a Step },
    /// A running step has to wait.
    StepHeld {
        #[serde(flatten)]
        step: StepReference<'a>,
        why: &'a str,
    },
    /// A step has succeeded.
    StepDone {
        #[serde(flatten)]
        step: StepReference<'a>,
        took_ms: u64,
        note: Option<&'a str>,
    },
    /// A step has failed.
    StepFailed {
        #[serde(flatten)]
        step: StepReference<'a>,
        failure: &'a Failure,
    },
    /// A step was not started.
    StepSkipped { id: &'a str, why: &'a str },
    /// All remaining steps are blocked.
    Waiting { until: Timestamp, waits: &'a [Wait] },
    /// `nix8s run` pauses until its next observation.
    Rested { until: Timestamp, ending: &'a Ending },
    /// A problem that does not stop the run.
    Warning { text: &'a str },
    /// The run has ended.
    Ended {
        version: u32,
        cluster: &'a ClusterName,
        ending: &'a str,
        rounds: u32,
        done: usize,
        failed: usize,
        rolled_back: Vec<&'a MachineName>,
        /// The duration, which is simulated with `--simulate`.
        took_ms: u64,
        real_ms: u64,
        waits: &'a [Wait],
        /// The health problems after the run, without notices, or null if the health was not checked. They do not change the exit code.
        problems: Option<Vec<&'a Problem>>,
        /// Always empty. The field stays for scripts that read it.
        later: &'a [String],
        kubeconfig: Option<String>,
    },
    /// The cluster was destroyed.
    Destroyed {
        version: u32,
        cluster: &'a ClusterName,
        cleaned: usize,
        /// The new location of its former state.
        #[serde(rename = "folder")]
        directory: &'a Path,
    },
    /// `status --watch` has noticed a change.
    Status { version: u32, clusters: &'a [Overview] },
    /// The boot server has answered a request.
    Boot { version: u32, boot: &'a News },
    /// The command has failed.
    Error { version: u32, error: ErrorDetails<'a> },
}

/// The step that a message is about.
#[derive(Serialize, JsonSchema)]
pub struct StepReference<'a> {
    pub at: Timestamp,
    pub id: &'a str,
    pub machine: Option<&'a MachineName>,
    pub kind: EffectKind,
}

/// The error that has ended a command.
#[derive(Serialize, JsonSchema)]
pub struct ErrorDetails<'a> {
    /// The code for `nix8s explain`.
    pub code: &'a str,
    /// The name of the exit code.
    pub kind: &'a str,
    pub message: String,
    /// Further lines, such as the output of a program that has failed.
    #[serde(rename = "said")]
    pub output: &'a [String],
    pub hints: &'a [String],
    /// The next steps that the hints offer. `kind` names each step, and determines its other fields.
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    #[schemars(with = "Vec<serde_json::Value>")]
    pub remedies: &'a [Remedy],
    pub problems: &'a [Diagnostic],
}

/// The plan for one cluster.
#[derive(Serialize, JsonSchema)]
pub struct ClusterPlan<'a> {
    pub cluster: &'a ClusterName,
    pub at: Timestamp,
    /// The changes in the configuration since the cluster last converged.
    pub changed: &'a [String],
    /// The steps that can run now.
    pub steps: &'a [Step],
    pub waits: &'a [Wait],
    /// The steps that are expected to follow.
    pub forecast: &'a [Step],
    /// What changes in the systems of the machines.
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    pub systems: &'a [SystemChange],
    pub impact: Impact<'a>,
}

/// The findings of `doctor` for one cluster.
#[derive(Serialize, JsonSchema)]
pub struct ClusterFindings<'a> {
    pub cluster: &'a ClusterName,
    pub problems: usize,
    pub warnings: usize,
    pub findings: &'a [Finding],
}

/// A request about a machine that was recorded or carried out.
#[derive(Serialize, JsonSchema)]
pub struct RequestOutput<'a> {
    pub version: u32,
    pub cluster: &'a ClusterName,
    pub machine: &'a MachineName,
    /// The kind of request, such as `rebuild` or `paused`.
    pub done: &'a str,
}

/// Converts a plan and its forecast into their JSON document.
pub fn convert_plan(view: View<'_>) -> ClusterPlan<'_> {
    let View { cluster, changed, plan, forecast, systems } = view;
    ClusterPlan {
        cluster: &cluster.name,
        at: plan.at,
        changed,
        steps: &plan.steps,
        waits: &plan.waits,
        forecast,
        systems,
        impact: impact::assess_impact(view),
    }
}

/// Converts a progress event into its JSON line. Returns `None` for events that only show activity, and for the end of the run,
/// which the summary describes in more detail.
pub fn convert_progress(progress: &Progress) -> Option<Message<'_>> {
    Some(match progress {
        Progress::CycleBegan { cycle, plan } => Message::RoundBegan {
            at: plan.at,
            round: *cycle,
            steps: plan.steps.len(),
            waits: plan.waits.len(),
        },
        Progress::StepStarted { at, step, .. } => Message::StepStarted { at: *at, step },
        Progress::StepHeld { at, step, why } => Message::StepHeld { step: refer_to_step(*at, step), why },
        Progress::StepDone { at, step, took_ms, note } => {
            Message::StepDone { step: refer_to_step(*at, step), took_ms: *took_ms, note: note.as_deref() }
        }
        Progress::StepFailed { at, step, failure } => {
            Message::StepFailed { step: refer_to_step(*at, step), failure }
        }
        Progress::StepSkipped { step, why } => Message::StepSkipped { id: &step.id, why },
        Progress::Waiting { waits, until } => Message::Waiting { until: *until, waits },
        Progress::Rested { ending, until } => Message::Rested { until: *until, ending },
        Progress::Warning { text } => Message::Warning { text },
        Progress::Observing { .. } | Progress::StepRunning { .. } | Progress::Ended { .. } => return None,
    })
}

fn refer_to_step(at: Timestamp, step: &Step) -> StepReference<'_> {
    StepReference { at, id: &step.id, machine: step.effect.machine(), kind: step.effect.kind() }
}
