//! The changes in the configuration since the cluster last converged.

use std::io;

use nix8s_core::config::input;
use nix8s_core::model::ClusterName;
use nix8s_core::value::redacted::MARK;
use nix8s_engine::port::Store;
use nix8s_engine::state::dir::StateDir;
use serde_json::Value;

use crate::context::Cx;
use crate::context::sources;
use crate::error::CliError;
use crate::report::changed;

/// The file with the cluster's resolved configuration, without secrets, as `config show` prints it.
const FILE: &str = "configured.json";

/// Describes each change in the configuration in one line. The list is empty if the earlier configuration is unknown.
pub fn list_config_changes(
    cx: &Cx<'_>,
    cluster: &ClusterName,
    state: &StateDir,
) -> Result<Vec<String>, CliError> {
    let kept = state.read(FILE).ok().flatten();
    let Some(mut before) = kept.and_then(|bytes| serde_json::from_slice::<Value>(&bytes).ok()) else {
        return Ok(Vec::new());
    };
    // An older nix8s recognised fewer credentials when it wrote the file.
    input::hide::redact_cluster(&mut before);
    input::hide::replace_credentials(&mut before, MARK);
    Ok(changed::render_lines(&before, &resolve_cluster_config(cx, cluster)?))
}

/// Saves the configuration when the cluster has converged.
pub fn save_converged_config(cx: &Cx<'_>, configured: &Value, state: &StateDir) {
    let written = serde_json::to_vec(configured).map_err(io::Error::other);
    if let Err(error) = written.and_then(|bytes| state.write(FILE, &bytes)) {
        cx.out.print_message(&format!(
            "{} could not write {FILE}: {error}",
            cx.out.paint_err.yellow("warning:")
        ));
    }
}

/// The current configuration of a cluster, with the settings that all clusters share.
pub fn resolve_cluster_config(cx: &Cx<'_>, cluster: &ClusterName) -> Result<Value, CliError> {
    let document = cx.project.document.get_or_read(|| {
        sources::read_sources(cx).map(|sources| input::load_resolved_document(&sources).0.unwrap_or_default())
    })?;
    let mut configured = document["clusters"][cluster.as_str()].clone();
    if let (Some(cluster), Some(shared)) = (configured.as_object_mut(), document.as_object()) {
        // Settings from templates are already in the members.
        let shared = shared.iter().filter(|(key, _)| *key != "clusters" && *key != "nodes");
        let shared = shared.map(|(key, value)| (key.clone(), value.clone())).collect();
        cluster.insert(changed::SHARED.to_owned(), Value::Object(shared));
    }
    Ok(configured)
}
