//! How a run ends.

use nix8s_core::model::approval::Risk;
use nix8s_core::planner::plan::Violation;
use nix8s_core::planner::plan::Wait;
use schemars::JsonSchema;
use serde::Serialize;

/// How a run ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Ending {
    /// Nothing is left to do; only waits that are information may remain.
    Converged,
    /// The steps selected by `--node` and `--phase` are done, and others are left.
    InPart {
        /// The waits that are left.
        waits: Vec<Wait>,
    },
    /// The remaining steps need the user's approval.
    #[serde(rename = "needs-permit")]
    NeedsApproval {
        /// The waits that are left.
        waits: Vec<Wait>,
    },
    /// The remaining steps have waited long enough for something outside nix8s.
    WaitsOutside {
        /// The waits that are left.
        waits: Vec<Wait>,
    },
    /// `reconciler.timeout` has passed.
    TimedOut {
        /// The waits that are left.
        waits: Vec<Wait>,
    },
    /// The user asked to stop.
    Interrupted,
    /// The plan needs approval that was not given.
    Refused {
        /// The highest risk in the plan.
        risk: Risk,
    },
    /// The cluster or the project no longer matches the saved plan.
    Outdated {
        /// What has changed.
        differences: Vec<String>,
    },
    /// The plan broke a rule, which is a bug in nix8s. None of it was carried out.
    Bug {
        /// The rules that it broke, and how.
        violations: Vec<Violation>,
    },
}

impl Ending {
    /// The name of the ending in events, reports and JSON.
    pub fn as_str(&self) -> &'static str {
        match self {
            Self::Converged => "converged",
            Self::InPart { .. } => "in-part",
            Self::NeedsApproval { .. } => "needs-permit",
            Self::WaitsOutside { .. } => "waits-outside",
            Self::TimedOut { .. } => "timed-out",
            Self::Interrupted => "interrupted",
            Self::Refused { .. } => "refused",
            Self::Outdated { .. } => "outdated",
            Self::Bug { .. } => "bug",
        }
    }
}
