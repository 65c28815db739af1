//! `nix8s apply` for several clusters: one question for all of them, then one after the other.

use std::sync::Arc;

use nix8s_core::approval::Risk;
use nix8s_core::model::Cluster;
use nix8s_core::model::Fleet;
use serde_json::json;

use super::ApplyArgs;
use super::Job;
use crate::context::Cx;
use crate::context::confirmation;
use crate::context::confirmation::Approver;
use crate::error::CliError;
use crate::error::Exit;
use crate::operations::apply::choose_exit_code;
use crate::operations::apply::converge_cluster;
use crate::operations::plan;
use crate::output::Format;
use crate::report::failure;
use crate::report::json as document;
use crate::report::plan::View;
use crate::report::plans::render;

/// Carries out the plans. A cluster that fails does not block the others; the most severe result counts.
pub fn run(
    cx: &Cx<'_>,
    args: &ApplyArgs,
    fleet: &Fleet,
    clusters: &[Arc<Cluster>],
    asked: Approver,
) -> Result<Exit, CliError> {
    let mut gravest = Exit::Done;
    let mut note = |outcome: Result<Exit, CliError>| {
        let exit = outcome.unwrap_or_else(|error| {
            failure::print_error(cx.out, &error);
            error.kind.exit()
        });
        gravest = gravest.graver(exit);
        exit
    };
    let mut jobs = Vec::new();
    for cluster in clusters {
        match Job::new(cx, args, fleet, cluster, asked) {
            Ok(job) => jobs.push(job),
            Err(error) => drop(note(Err(error))),
        }
    }
    let covered = match asked {
        // Each plan is shown before it is carried out, because there is no user to ask.
        Approver::Policy => None,
        Approver::Person | Approver::NoTerminal => agreed(cx, &mut jobs, asked)?,
    };
    for Job { cluster, state, approval } in jobs {
        let outcome = converge_cluster(cx, &cluster, &state, approval, asked, covered);
        if note(outcome.and_then(|report| choose_exit_code(&report, asked, &cluster))) == Exit::Interrupted {
            break;
        }
    }
    Ok(gravest)
}

/// Shows all plans and asks once. The answer approves their highest risk, and the number of machines that they affect.
fn agreed(cx: &Cx<'_>, jobs: &mut [Job], asked: Approver) -> Result<Option<Risk>, CliError> {
    let plans = plan::plan_in_parallel(cx, jobs, |cx, job| {
        plan::plan_with_approval(cx, &job.cluster, &job.approval)
    })?;
    let views: Vec<View<'_>> =
        jobs.iter().zip(&plans).map(|(job, planned)| planned.view(&job.cluster)).collect();
    match cx.out.format {
        Format::Text => cx.out.data(&format!("{}\n", render(&views, cx.out.detail, cx.out.paint))),
        Format::Json => {
            for view in &views {
                let plan = document::plan(*view);
                cx.out.json_line(&json!({ "type": "plan", "version": document::VERSION, "plan": plan }));
            }
        }
    }
    let steps = || plans.iter().flat_map(|planned| planned.plan.steps.iter().chain(&planned.forecast));
    let Some(risk) = steps().map(|step| step.risk).max() else { return Ok(None) };
    confirmation::confirm_plan(cx.out, asked, risk, confirmation::BY_POLICY)?;
    for (job, planned) in jobs.iter_mut().zip(&plans) {
        job.approval.max_affected = planned.over_limit.or(job.approval.max_affected);
    }
    Ok(Some(risk))
}
