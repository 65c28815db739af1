//! `nix8s doctor`: checks this computer and the machines for problems.

mod reachability;

use clap_complete::engine::ArgValueCandidates;
use nix8s_core::doctor::Finding;
use nix8s_core::doctor::Verdict;

use crate::context::Cx;
use crate::context::complete;
use crate::context::project;
use crate::error::CliError;
use crate::error::Exit;
use crate::json::clusters::DoctorOutput;
use crate::operations::doctor::examine_cluster;
use crate::output::Format;
use crate::report::findings;
use crate::report::json::VERSION;

const EXAMPLES: &str = "\
Examples:
  nix8s doctor               every cluster
  nix8s doctor prod -q       warnings and problems only
  nix8s doctor prod -o json

`doctor` changes nothing. It exits with 0 if there are no problems apart from warnings, with 5 if a program is missing or too old, \
and with 1 if there is another problem.";

/// Check this computer and the machines for problems, and suggest solutions
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct DoctorArgs {
    /// Only this cluster
    #[arg(add = ArgValueCandidates::new(complete::list_clusters))]
    cluster: Option<String>,
    /// Internal: probe the host names and ports listed on stdin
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
    let all = clusters.iter().map(|cluster| examine_cluster(cx, cluster)).collect::<Result<Vec<_>, _>>()?;
    match cx.out.format {
        Format::Text => cx.out.print_report(&findings::render(&all, cx.out.detail, cx.out.paint)),
        Format::Json => {
            let clusters: Vec<_> = all.iter().map(findings::convert_to_json).collect();
            cx.out.print_json(&DoctorOutput { version: VERSION, clusters });
        }
    }
    if cx.global.simulate && cx.out.format == Format::Text {
        cx.out.print_message("The programs, the disk space and the machines were simulated. For real checks, leave out --simulate.");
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
