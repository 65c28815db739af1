//! `nix8s doctor`: checks this computer and the machines for problems.

mod needs;
mod reachability;
mod this_computer;

use std::sync::Arc;

use clap_complete::engine::ArgValueCandidates;
use nix8s_core::approval::Approval;
use nix8s_core::doctor;
use nix8s_core::doctor::Finding;
use nix8s_core::doctor::Verdict;
use nix8s_core::history::History;
use nix8s_core::model::Cluster;
use nix8s_engine::doctor::ask;
use serde_json::json;

use crate::context::Cx;
use crate::context::complete;
use crate::context::environment;
use crate::context::project;
use crate::context::state_dir;
use crate::error::CliError;
use crate::error::Exit;
use crate::output::Format;
use crate::report::findings;
use crate::report::findings::Examined;

const EXAMPLES: &str = "\
Examples:
  nix8s doctor               every cluster
  nix8s doctor prod -q       warnings and problems only
  nix8s doctor prod -o json

Changes nothing. Exits with 0 if there are no problems apart from warnings, with 5 if a program is missing or too old, \
and with 1 if there is another problem.";

/// Check this computer and the machines for problems, and suggest solutions
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct DoctorArgs {
    /// Only this cluster
    #[arg(add = ArgValueCandidates::new(complete::list_clusters))]
    cluster: Option<String>,
    /// Try the names and ports on stdin, for nix8s itself
    #[arg(long, hide = true)]
    knock: bool,
}

/// Examines this computer and the machines of a cluster.
pub fn run(cx: &Cx<'_>, args: &DoctorArgs) -> Result<Exit, CliError> {
    let DoctorArgs { cluster, knock } = args;
    if *knock {
        return reachability::run(cx);
    }
    let fleet = project::load_fleet(cx)?;
    let clusters = project::select_clusters(&fleet, cluster.as_deref())?;
    let all = clusters.iter().map(|cluster| examined(cx, cluster)).collect::<Result<Vec<_>, _>>()?;
    match cx.out.format {
        Format::Text => cx.out.data(&findings::render(&all, cx.out.detail, cx.out.paint)),
        Format::Json => {
            let clusters: Vec<_> = all.iter().map(findings::document).collect();
            cx.out.json(&json!({ "version": 1, "clusters": clusters }));
        }
    }
    let every = || all.iter().flat_map(|one| &one.findings);
    Ok(if every().any(Finding::lacks_program) {
        Exit::Program
    } else if every().any(|finding| finding.verdict == Verdict::Problem) {
        Exit::Failed
    } else {
        Exit::Done
    })
}

pub fn examined(cx: &Cx<'_>, cluster: &Arc<Cluster>) -> Result<Examined, CliError> {
    let state = state_dir::open_to_read(cx, &cluster.name)?;
    let (history, unreadable) = match state_dir::read_history(&state) {
        Ok(history) => (history, None),
        Err(error) => (History::default(), Some(error.to_string())),
    };
    let here = this_computer::seen(cx, cluster, &state, unreadable)?;
    let runtime = environment::build_runtime(cx.global)?;
    let (world, mut facts) = runtime.block_on(async {
        let world = environment::open_read_only(cx, cluster, &state, Approval::default())?;
        let facts = ask(&world, history, here).await;
        Ok::<_, CliError>((world, facts))
    })?;
    facts.needs = needs::evaluate(cx, &runtime, world, &facts);
    Ok(Examined { cluster: Arc::clone(cluster), findings: doctor::examine(cluster, &facts), facts })
}
