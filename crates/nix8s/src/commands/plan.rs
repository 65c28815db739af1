//! `nix8s plan`: shows the changes that `apply` would make.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use clap_complete::engine::ArgValueCandidates;
use nix8s_core::model::Cluster;

use crate::context::Cx;
use crate::context::approval::ApprovalArgs;
use crate::context::complete;
use crate::context::parallel;
use crate::context::project;
use crate::context::unconfigured;
use crate::context::unconfigured::LeftoverCluster;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::json::clusters::PlanOutput;
use crate::operations::plan::plan_for_saving;
use crate::operations::plan::plan_in_parallel;
use crate::operations::plan::plan_offline;
use crate::operations::plan::plan_with_flags;
use crate::operations::saved_plan;
use crate::output::Format;
use crate::output::Paint;
use crate::report::json as document;
use crate::report::json::VERSION;
use crate::report::markdown::render_markdown;
use crate::report::plans;
use crate::report::plans::PlanText;

const EXAMPLES: &str = "\
Examples:
  nix8s plan --simulate                    every cluster
  nix8s plan prod --simulate -v            one cluster, with every step
  nix8s plan prod --simulate --offline     from the last observation
  nix8s plan prod --simulate --erase w3:foreign
                                           with approval to erase w3
  nix8s plan prod --out prod.plan          save the plan for `apply --plan`
  nix8s plan prod --markdown               for a pull request
  nix8s plan --simulate --detailed-exitcode -q
                                           exit with 2 if the cluster differs

`plan` changes neither the machines nor their recorded state. It writes a generated flake to the state directory, and creates nix8s.lock in \
the project directory if that file is missing.";

/// Show the changes that `apply` would make, and why
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct PlanArgs {
    /// Only this cluster; required with --node and --erase if there are several clusters
    #[arg(add = ArgValueCandidates::new(complete::list_clusters))]
    cluster: Option<String>,
    /// Exit with 2 if the cluster differs from its configuration; with `=now`, only if `apply` can change something now
    #[arg(long, value_name = "WHEN", num_args = 0..=1, require_equals = true, default_missing_value = "differs")]
    detailed_exitcode: Option<ExitCodeCondition>,
    /// Plan from the last observation of `apply` or `run`, without contacting machines or the API server
    #[arg(long)]
    offline: bool,
    /// Also save the plan in this file, for `nix8s apply --plan`
    #[arg(long, value_name = "FILE", conflicts_with = "offline")]
    out: Option<PathBuf>,
    /// Print the plan as Markdown, for example for a pull request
    #[arg(long)]
    markdown: bool,
    #[command(flatten)]
    approval: ApprovalArgs,
}

/// When the exit code reports changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum ExitCodeCondition {
    /// The cluster differs from its configuration, even if the changes need approval
    Differs,
    /// At least one step can run now
    Now,
}

/// Prints the plan.
pub fn run(cx: &Cx<'_>, args: &PlanArgs) -> Result<Exit, CliError> {
    let PlanArgs { cluster, detailed_exitcode, offline, out, markdown, approval } = args;
    if *markdown && cx.out.format == Format::Json {
        return Err(CliError::new(ErrorKind::Usage, "--markdown and `-o json` cannot be combined"));
    }
    out.as_deref().map(saved_plan::ensure_plan_may_be_written).transpose()?;
    let paint = if *markdown { Paint::PLAIN } else { cx.out.paint };
    let fleet = project::load_fleet(cx)?;
    // The names of machines are only unique in their own cluster.
    let clusters = if approval.names_machines() || (out.is_some() && fleet.clusters.is_empty()) {
        vec![project::select_cluster(&fleet, cluster.as_deref())?]
    } else {
        project::select_clusters(&fleet, cluster.as_deref())?
    };
    // Plans are large, so the thread that made a plan also renders and drops it.
    let described = plans::PlanRenderer::default();
    let describe = |cx: &Cx<'_>, cluster: &Arc<Cluster>| {
        let planned = if *offline {
            plan_offline(cx, cluster, approval)
        } else if out.is_some() {
            plan_for_saving(cx, cluster, approval)
        } else {
            plan_with_flags(cx, cluster, approval)
        }?;
        let view = planned.view(cluster);
        let shown = match cx.out.format {
            Format::Text => RenderedPlan::Text(described.render_plan(view, cx.out.detail, paint)),
            Format::Json => RenderedPlan::Json(
                serde_json::to_value(document::convert_plan(view)).expect("a plan has text keys"),
            ),
        };
        let something = match detailed_exitcode {
            Some(ExitCodeCondition::Differs) => planned.has_differences(),
            Some(ExitCodeCondition::Now) => !planned.plan.steps.is_empty(),
            None => false,
        };
        Ok((shown, something, planned.saved.map(|saved| (cluster.name.clone(), saved))))
    };
    let described: Vec<(RenderedPlan, bool, _)> = if *offline {
        parallel::map_in_parallel(cx, &clusters, describe).into_iter().collect::<Result<_, CliError>>()?
    } else {
        plan_in_parallel(cx, &clusters, describe)?
    };
    let something = described.iter().any(|(_, something, _)| *something);
    let (mut texts, mut documents, mut saved_plans) = (Vec::new(), Vec::new(), BTreeMap::new());
    for (shown, _, saved) in described {
        saved_plans.extend(saved);
        match shown {
            RenderedPlan::Text(text) => texts.push(text),
            RenderedPlan::Json(document) => documents.push(document),
        }
    }
    let configured = fleet.clusters.keys().map(ToString::to_string).collect();
    let gone = if cluster.is_none() { unconfigured::find_leftovers(cx, &configured) } else { Vec::new() };
    let something = something || (!gone.is_empty() && *detailed_exitcode == Some(ExitCodeCondition::Differs));
    print_plans(cx, *markdown, (texts, documents), gone);
    if let Some(path) = out {
        let command = saved_plan::write_plan(cx, path, approval, saved_plans)?;
        cx.out.print_message(&format!("The plan is saved. To apply it, run `{command}`."));
    }
    if cx.global.simulate {
        project::print_unchecked_notice(cx);
    }

    Ok(if something { Exit::Changes } else { Exit::Done })
}

fn print_plans(
    cx: &Cx<'_>,
    is_markdown: bool,
    (texts, documents): (Vec<PlanText>, Vec<serde_json::Value>),
    gone: Vec<LeftoverCluster>,
) {
    let notes: String = gone.iter().map(LeftoverCluster::format_line).collect();
    match cx.out.format {
        Format::Text if is_markdown => {
            let headlines: Vec<String> =
                texts.iter().filter_map(PlanText::headline).map(str::to_owned).collect();
            let text = plans::join_texts(texts, cx.out.detail, Paint::PLAIN) + &notes;
            cx.out.print_data(&render_markdown(&headlines, &text, cx.global.simulate));
        }
        Format::Text => {
            cx.out.print_report(&(plans::join_texts(texts, cx.out.detail, cx.out.paint) + &notes));
        }
        Format::Json => cx.out.print_json(&PlanOutput { version: VERSION, plans: documents, gone }),
    }
}

/// A cluster's plan, rendered in the output format.
enum RenderedPlan {
    Text(PlanText),
    Json(serde_json::Value),
}
