//! `nix8s objects`: prints the Kubernetes objects of the configuration.

use clap_complete::engine::ArgValueCandidates;
use nix8s_core::config::export::yaml;
use nix8s_core::tool::objects::KnownCharts;
use nix8s_core::tool::objects::Printed;
use nix8s_core::tool::objects::PrintedSet;

use crate::context::Cx;
use crate::context::complete;
use crate::context::project;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::operations::objects::hide_secrets;
use crate::operations::objects::render_sets;
use crate::output::Format;
use crate::report::json as document;

const EXAMPLES: &str = "\
Examples:
  nix8s objects                      all objects, Secrets hidden
  nix8s objects -o json --reveal     as JSON, with Secrets";

/// Print the Kubernetes objects of the configuration
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct ObjectsArgs {
    /// The cluster; optional if there is only one cluster
    #[arg(add = ArgValueCandidates::new(complete::list_clusters))]
    cluster: Option<String>,
    /// Print the data of Secrets and of encrypted files, too
    #[arg(long)]
    reveal: bool,
    /// Internal: do not render the charts that are listed on stdin
    #[arg(long, hide = true)]
    skip_known: bool,
}

/// Prints every object. If one set fails, the others are still printed.
pub fn run(cx: &Cx<'_>, args: &ObjectsArgs) -> Result<Exit, CliError> {
    let ObjectsArgs { cluster, reveal, skip_known } = args;
    let cluster = project::select_cluster(&project::load_fleet(cx)?, cluster.as_deref())?;
    let known = if *skip_known { read_known_charts()? } else { KnownCharts::new() };
    let mut sets = render_sets(cx, &cluster, &known)?;
    if *reveal {
        cx.out.reveal_secrets();
    } else {
        hide_secrets(&mut sets);
    }
    let failed = sets.iter().any(|set| set.error.is_some());
    match cx.out.format {
        // Planning reads this too, and reports the error of a set.
        Format::Json => cx.out.print_json_line(&Printed { version: document::VERSION, sets }),
        Format::Text => {
            for set in &sets {
                print_set(cx, set);
            }
            if failed {
                return Ok(Exit::Failed);
            }
        }
    }
    Ok(Exit::Done)
}

fn read_known_charts() -> Result<KnownCharts, CliError> {
    serde_json::from_reader(std::io::stdin().lock()).map_err(|error| {
        CliError::new(ErrorKind::File, "could not read the list of charts on stdin").because(error)
    })
}

fn print_set(cx: &Cx<'_>, set: &PrintedSet) {
    if let Some(error) = &set.error {
        cx.out.print_message(&format!("{} {}: {error}", cx.out.paint_err.red("error:"), set.name));
    }
    for object in &set.objects {
        cx.out.print_data(&format!("---\n# {}\n{}", set.name, yaml::render_object(object)));
    }
}
