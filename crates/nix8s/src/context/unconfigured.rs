//! Clusters that are no longer configured, but still have machines. Such a cluster keeps running until it is destroyed.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use nix8s_core::config::input;
use nix8s_core::config::input::DocumentPart;
use nix8s_core::config::input::Source;
use nix8s_core::model::Cluster;
use nix8s_core::model::ClusterName;
use nix8s_core::state::history::History;
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::json;

use crate::context::Cx;
use crate::context::known_clusters;
use crate::context::known_clusters::RecordedCluster;
use crate::context::owner;
use crate::context::owner::Owner;
use crate::context::project;
use crate::context::sources;
use crate::context::state_dir;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::report::names::pluralise;

/// A cluster that has left the configuration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
pub struct LeftoverCluster {
    pub cluster: ClusterName,
    /// How many machines it still has.
    pub machines: usize,
}

impl LeftoverCluster {
    /// Formats the line that tells the user about the cluster and how to destroy it.
    pub fn format_line(&self) -> String {
        let Self { cluster, machines } = self;
        let machines = pluralise(*machines, "machine");
        format!(
            "{cluster} is no longer in the configuration but still has {machines}: run `nix8s destroy {cluster}`\n"
        )
    }
}

/// Clusters of this project that are not among the configured ones. Unreadable state is ignored here: commands for that
/// cluster report it.
pub fn find_leftovers(cx: &Cx<'_>, configured: &BTreeSet<String>) -> Vec<LeftoverCluster> {
    let clusters = known_clusters::open_clusters(cx, None).unwrap_or_default().into_iter();
    let left = clusters.filter(|cluster| !configured.contains(cluster.name.as_str()));
    let of_here = left.filter(|cluster| owner::is_of_this_configuration(cx, &cluster.state));
    let gone = of_here.filter_map(|RecordedCluster { name, state }| {
        let machines = count_members(&state_dir::read_history(&state).ok()?);
        Some(LeftoverCluster { cluster: name, machines })
    });
    gone.filter(|gone| gone.machines > 0).collect()
}

/// Clusters that have left the configuration, for commands that do not read it. No flake is evaluated to find
/// them.
pub fn find_leftovers_without_nix(cx: &Cx<'_>) -> Vec<LeftoverCluster> {
    let is_stdin = cx.global.config.as_deref() == Some(Path::new("-"));
    let is_flake = |files: &[std::path::PathBuf]| files.iter().any(|file| file.ends_with("flake.nix"));
    if is_stdin || !sources::list_files(cx).is_ok_and(|files| !is_flake(&files)) {
        return Vec::new();
    }
    let configured = known_clusters::list_configured_names(cx);
    // If the configuration has errors, its clusters are unknown.
    if configured.is_empty() { Vec::new() } else { find_leftovers(cx, &configured) }
}

/// The number of machines that may still contain a part of a cluster.
fn count_members(history: &History) -> usize {
    history
        .machines
        .values()
        .filter(|history| !history.removed && (history.joined.is_some() || history.provisioned.is_some()))
        .count()
}

/// A configured cluster, or one that is no longer configured and has state.
pub fn find_configured_or_recorded(cx: &Cx<'_>, name: &str) -> Result<Arc<Cluster>, CliError> {
    if sources::has_config(cx) {
        let fleet = project::load_fleet(cx)?;
        if let Some((_, cluster)) = fleet.clusters.iter().find(|(known, _)| known.as_str() == name) {
            return Ok(Arc::clone(cluster));
        }
    }
    let found = known_clusters::open_clusters(cx, Some(name))?.remove(0);
    if let Owner::Other(directory) = owner::read_owner(cx, &found.state)? {
        let message =
            format!("{name} is not in this configuration: it belongs to the project in {directory}");
        return Err(CliError::new(ErrorKind::State, message).hint("Run the command in that directory."));
    }
    reconstruct_cluster(&found)
}

/// Reconstructs a cluster from its state. The result has no machines: the addresses of machines that have left the configuration
/// are stored separately.
fn reconstruct_cluster(found: &RecordedCluster) -> Result<Arc<Cluster>, CliError> {
    let name = &found.name;
    let overview = found.read_overview()?.ok_or_else(|| {
        let message = format!("{name} is not in the configuration, and its machines were never checked");
        CliError::new(ErrorKind::NotKnownYet, message).hint(format!(
            "`nix8s reset {name}` moves its recorded \
                                                                     state aside."
        ))
    })?;
    let kind = json!({ "distribution": overview.distribution, "version": overview.version.to_string(), "members": {} });
    let document = json!({ "clusters": { name.as_str(): kind } });
    let source = Source {
        name: name.to_string(),
        at: DocumentPart::Document,
        bytes: document.to_string().into_bytes(),
    };
    let loaded = input::load(&[source]);
    let cluster = loaded.fleet.and_then(|fleet| fleet.clusters.into_values().next());
    cluster.ok_or_else(|| {
        let why = loaded.diagnostics.first().map(|problem| problem.message.clone()).unwrap_or_default();
        let message = format!("the recorded state of {name} cannot be used: {why}");
        CliError::new(ErrorKind::State, message).hint(
            "Add the cluster to the configuration again, and \
                                                       repeat the command.",
        )
    })
}
