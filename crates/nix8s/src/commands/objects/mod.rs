//! `nix8s objects`: prints the Kubernetes objects of the configuration.

mod chart;
mod read;
pub mod source;

use clap_complete::engine::ArgValueCandidates;
use nix8s_core::model::Cluster;
use nix8s_core::objects::ObjectId;
use nix8s_core::redacted::MARK;
use nix8s_core::tool::objects::Printed;
use nix8s_core::tool::objects::PrintedSet;
use serde_json::Value;
use source::Places;

use crate::context::Cx;
use crate::context::complete;
use crate::context::project;
use crate::context::sources;
use crate::context::state_dir;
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
    #[arg(add = ArgValueCandidates::new(complete::list_clusters))]
    cluster: Option<String>,
    /// Print the data of Secrets and of encrypted files, too
    #[arg(long)]
    reveal: bool,
}

/// Prints every object. If one set fails, the others are still printed.
pub fn run(cx: &Cx<'_>, args: &ObjectsArgs) -> Result<Exit, CliError> {
    let ObjectsArgs { cluster, reveal } = args;
    let cluster = project::select_cluster(&project::load_fleet(cx)?, cluster.as_deref())?;
    let unfound = |error| {
        CliError::new(ErrorKind::File, "could not find the directory of the configuration").because(error)
    };
    let project = sources::find_project_directory(cx).and_then(std::path::absolute).map_err(unfound)?;
    // Next to the clusters' state directories: no cluster can have this name.
    let charts = state_dir::find_state_base(cx.global)?.join("charts.d");
    let mut sets = sets(&cluster, &Places { project, charts });
    if !reveal {
        for set in &mut sets {
            set.objects.iter_mut().for_each(hide);
            set.encrypted.iter().for_each(|index| hide_all(&mut set.objects[*index]));
        }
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
        let (all, error) = match source::objects(set, cluster, places) {
            Ok(all) => (all, None),
            Err(why) => (Vec::new(), Some(why.message)),
        };
        let generated = all.iter().map(|made| made.generated.clone()).enumerate();
        sets.push(PrintedSet {
            name: set.name.clone(),
            generated: generated.filter(|(_, paths)| !paths.is_empty()).collect(),
            encrypted: (0..all.len()).filter(|index| all[*index].was_encrypted).collect(),
            objects: all.into_iter().map(|made| made.object).collect(),
            error,
        });
    }
    sets
}

/// Hides all but the identity of an object.
fn hide_all(object: &mut Value) {
    let mut keep_only = |at: &str, keys: &[&str]| {
        let map = object.pointer_mut(at).and_then(Value::as_object_mut).into_iter().flatten();
        map.filter(|(key, _)| !keys.contains(&key.as_str())).for_each(|(_, value)| *value = MARK.into());
    };
    keep_only("", &["apiVersion", "kind", "metadata"]);
    keep_only("/metadata", &["name", "namespace"]);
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
