//! `nix8s objects`: prints the Kubernetes objects of the configuration.

mod chart;
mod read;
mod source;

use std::collections::BTreeMap;

use clap_complete::engine::ArgValueCandidates;
use nix8s_core::model::Cluster;
use nix8s_core::objects::ObjectId;
use nix8s_core::redacted::MARK;
use nix8s_core::tool::objects::Printed;
use nix8s_core::tool::objects::PrintedSet;
use serde_json::Value;
use source::Places;

use crate::commands::Cx;
use crate::commands::complete;
use crate::commands::project;
use crate::commands::sources;
use crate::commands::state_dir;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::output::Format;
use crate::report::json as document;
use crate::report::yaml;

const EXAMPLES: &str = "\
Examples:
  nix8s objects                      all objects, Secrets hidden
  nix8s objects -o json --reveal     all of it, for programs";

/// Print the Kubernetes objects of the configuration
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct ObjectsArgs {
    /// The cluster; may be left out when there is only one
    #[arg(add = ArgValueCandidates::new(complete::clusters))]
    cluster: Option<String>,
    /// Print the data of Secrets, too
    #[arg(long)]
    reveal: bool,
}

/// Prints every object. If one set fails, the others are still printed.
pub fn run(cx: &Cx<'_>, args: &ObjectsArgs) -> Result<Exit, CliError> {
    let ObjectsArgs { cluster, reveal } = args;
    let cluster = project::changing(&project::fleet(cx)?, cluster.as_deref())?;
    let unfound = |error| {
        CliError::new(ErrorKind::File, "could not find the directory of the configuration").because(error)
    };
    let project = sources::directory(cx).and_then(std::path::absolute).map_err(unfound)?;
    // Next to the clusters' state directories: no cluster can have this name.
    let charts = state_dir::state_base(cx.global)?.join("charts.d");
    let mut sets = sets(&cluster, &Places { project, charts });
    if !reveal {
        sets.iter_mut().flat_map(|set| &mut set.objects).for_each(hide);
    }
    let failed = sets.iter().any(|set| set.error.is_some());
    match cx.out.format {
        // Planning reads this too, and reports the error of a set.
        Format::Json => cx.out.json_line(&Printed { version: document::VERSION, sets }),
        Format::Text => {
            for set in &sets {
                print(cx, set);
            }
            if failed {
                return Ok(Exit::Failed);
            }
        }
    }
    Ok(Exit::Done)
}

fn print(cx: &Cx<'_>, set: &PrintedSet) {
    if let Some(error) = &set.error {
        cx.out.say(&format!("{} {}: {error}", cx.out.paint_err.red("error:"), set.name));
    }
    for object in &set.objects {
        cx.out.data(&format!("---\n# {}\n{}", set.name, yaml::render(object)));
    }
}

fn sets(cluster: &Cluster, places: &Places) -> Vec<PrintedSet> {
    let mut sets = Vec::new();
    for set in &cluster.objects {
        let (mut objects, mut generated, mut error) = (Vec::new(), BTreeMap::new(), None);
        match source::objects(set, cluster, places) {
            Ok(all) => {
                for (index, (object, made)) in all.into_iter().enumerate() {
                    objects.push(object);
                    if !made.is_empty() {
                        generated.insert(index, made);
                    }
                }
            }
            Err(why) => error = Some(why),
        }
        sets.push(PrintedSet { name: set.name.clone(), objects, generated, error });
    }
    sets
}

/// Hides the data of a Secret.
fn hide(object: &mut Value) {
    let is_secret = ObjectId::of(object).is_ok_and(|id| id.kind.is("", "Secret"));
    if !is_secret {
        return;
    }
    for key in ["data", "stringData"] {
        let values = object.get_mut(key).and_then(Value::as_object_mut).into_iter().flatten();
        values.for_each(|(_, value)| *value = MARK.into());
    }
}
