//! `nix8s graph`: draws the fleet, a plan, or the reconcilers.

use std::ffi::OsStr;
use std::path::Path;
use std::path::PathBuf;

use clap::ValueEnum;
use clap_complete::engine::ArgValueCandidates;

use crate::computer::user_file;
use crate::context::Cx;
use crate::context::approval::ApprovalArgs;
use crate::context::complete;
use crate::context::project;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::json::clusters::GraphOutput;
use crate::operations::plan;
use crate::output::Document;
use crate::output::Format;
use crate::report::graph;
use crate::report::graph::Graph;
use crate::report::json::VERSION;

const EXAMPLES: &str = "\
Examples:
  nix8s graph > fleet.svg              clusters, machines and API endpoints
  nix8s graph prod --format mermaid    for a README
  nix8s graph --of plan --simulate --out plan.svg
                                       the steps of a plan, and their order
  nix8s graph --of reconcilers --format dot | dot -Tpng > reconcilers.png";

/// Draw a diagram of the clusters, a plan, or the reconcilers
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct GraphArgs {
    /// Only this cluster
    #[arg(add = ArgValueCandidates::new(complete::list_clusters))]
    cluster: Option<String>,
    /// What to draw
    #[arg(long, value_name = "WHAT", value_enum, default_value = "topology")]
    of: Subject,
    /// The format [default: from the file extension, otherwise svg]
    #[arg(long, value_name = "FORMAT", value_enum)]
    format: Option<Drawing>,
    /// Write to this file instead of stdout
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
}

/// What `--of` can draw.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Subject {
    /// Clusters, their machines, and how the machines reach the Kubernetes API
    Topology,
    /// The reconcilers and the data flow between them
    Reconcilers,
    /// The steps of a plan and their order
    Plan,
}

/// The formats of a drawing, for `--format`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Drawing {
    /// An image for browsers, with light and dark themes
    Svg,
    /// For Graphviz
    Dot,
    /// For Markdown files, for example on GitHub
    Mermaid,
}

/// Prints a graph.
pub fn run(cx: &Cx<'_>, args: &GraphArgs) -> Result<Exit, CliError> {
    let GraphArgs { cluster, of, format, out } = args;
    let graph = match of {
        Subject::Reconcilers if cluster.is_some() => {
            return Err(CliError::new(
                ErrorKind::Usage,
                "reconcilers are the same for every cluster: omit the cluster's name",
            ));
        }
        Subject::Reconcilers => graph::reconcilers::build_reconciler_graph(),
        Subject::Topology => load_topology_graph(cx, cluster.as_deref())?,
        Subject::Plan => load_plan_graph(cx, cluster.as_deref())?,
    };
    let format = match (format, out.as_deref().and_then(Path::extension).and_then(OsStr::to_str)) {
        (Some(format), _) => *format,
        (None, None | Some("svg" | "json")) => Drawing::Svg,
        (None, Some("dot" | "gv")) => Drawing::Dot,
        (None, Some("mmd" | "mermaid")) => Drawing::Mermaid,
        (None, Some(other)) => {
            let message = format!("graphs can be svg, dot or mermaid, but not {other}");
            return Err(CliError::new(ErrorKind::Usage, message)
                .hint("Choose a format with --format or with the file extension."));
        }
    };
    let (document, path) = (
        GraphOutput { version: VERSION, graph: &graph },
        out.as_ref().filter(|path| path.as_os_str() != "-"),
    );
    let text = match (cx.out.format, format) {
        (Format::Json, _) if path.is_none() => {
            cx.out.print_json(&document);
            return Ok(Exit::Done);
        }
        (Format::Json, _) => format!("{:#}\n", document.to_value()),
        (Format::Text, Drawing::Svg) => graph::render_svg(&graph),
        (Format::Text, Drawing::Dot) => graph::render_dot(&graph),
        (Format::Text, Drawing::Mermaid) => graph::render_mermaid(&graph),
    };
    match path {
        None => cx.out.print_data(&text),
        Some(path) => user_file::write_output(path, &text)?,
    }
    Ok(Exit::Done)
}

fn load_topology_graph(cx: &Cx<'_>, cluster: Option<&str>) -> Result<Graph, CliError> {
    let fleet = project::load_fleet(cx)?;
    project::select_clusters(&fleet, cluster)?;
    Ok(graph::topology::build_topology_graph(&fleet, cluster))
}

fn load_plan_graph(cx: &Cx<'_>, cluster: Option<&str>) -> Result<Graph, CliError> {
    let fleet = project::load_fleet(cx)?;
    let cluster = project::select_cluster(&fleet, cluster)?;
    let planned = plan::plan_with_flags(cx, &cluster, &ApprovalArgs::default())?;
    Ok(graph::plan::build_plan_graph(planned.view(&cluster)))
}
