//! Renders the Kubernetes objects of a cluster: manifests, kustomizations and charts.

pub mod source;

use std::collections::BTreeSet;
use std::path::PathBuf;

use nix8s_core::model::Cluster;
use nix8s_core::tool::objects::KnownCharts;
use nix8s_core::tool::objects::PrintedSet;
use nix8s_core::value::redacted::MARK;
use serde_json::Value;

use crate::context::Cx;
use crate::context::snapshot::ObjectFiles;
use crate::context::state_dir;
use crate::context::vault::references::Resolver;
use crate::error::CliError;
use crate::operations::objects::source::RenderContext;

/// Renders every set of objects, except for the known charts. A set that fails has an error instead of objects.
pub fn render_sets(cx: &Cx<'_>, cluster: &Cluster, known: &KnownCharts) -> Result<Vec<PrintedSet>, CliError> {
    let project = ObjectFiles::locate(cx)?;
    let charts = locate_chart_cache(cx)?;
    Ok(render_each_set(
        cluster,
        &RenderContext { project, charts, secrets: Resolver::new(cx, cluster) },
        known,
    ))
}

/// Returns the directory with downloaded charts. It is next to the clusters' state directories, under a name that no cluster can
/// have.
pub fn locate_chart_cache(cx: &Cx<'_>) -> Result<PathBuf, CliError> {
    Ok(state_dir::find_state_base(cx.global)?.join("charts.d"))
}

/// The names of all secrets that a cluster refers to, also in files.
pub fn list_used_secrets(cx: &Cx<'_>, cluster: &Cluster) -> Result<BTreeSet<String>, CliError> {
    Ok(source::list_referenced_secrets(cluster, &ObjectFiles::locate(cx)?))
}

/// Hides the data of Secrets, and all objects from encrypted files.
pub fn hide_secrets(sets: &mut [PrintedSet]) {
    for set in sets {
        set.chart = None;
        set.objects.iter_mut().for_each(hide_secret_data);
        set.encrypted.iter().for_each(|index| hide_all_but_identity(&mut set.objects[*index]));
    }
}

fn render_each_set(cluster: &Cluster, places: &RenderContext, known: &KnownCharts) -> Vec<PrintedSet> {
    let mut sets = Vec::new();
    for set in &cluster.objects {
        let mut chart = None;
        let (all, error) = match source::render_with_input(set, cluster, places, known, &mut chart) {
            Ok(all) => (all, None),
            Err(why) => (
                Vec::new(),
                Some(
                    nix8s_engine::redaction::redact(&places.project.name_originals(&why.message))
                        .into_owned(),
                ),
            ),
        };
        let generated = all.iter().map(|made| made.generated.clone()).enumerate();
        sets.push(PrintedSet {
            name: set.name.clone(),
            generated: generated.filter(|(_, paths)| !paths.is_empty()).collect(),
            encrypted: (0..all.len()).filter(|index| all[*index].was_encrypted).collect(),
            objects: all.into_iter().map(|made| made.object).collect(),
            error,
            chart,
        });
    }
    sets
}

/// Redacts all values of an object except `apiVersion`, `kind`, the name and the namespace.
fn hide_all_but_identity(object: &mut Value) {
    let mut keep_only = |at: &str, keys: &[&str]| {
        let map = object.pointer_mut(at).and_then(Value::as_object_mut).into_iter().flatten();
        map.filter(|(key, _)| !keys.contains(&key.as_str())).for_each(|(_, value)| *value = MARK.into());
    };
    keep_only("", &["apiVersion", "kind", "metadata"]);
    keep_only("/metadata", &["name", "namespace"]);
}

/// Hides the data of a Secret.
fn hide_secret_data(object: &mut Value) {
    if object["kind"] != "Secret" {
        return;
    }
    // `kubectl apply` and kapp copy the whole object into an annotation.
    let annotations =
        object.pointer_mut("/metadata/annotations").and_then(Value::as_object_mut).into_iter().flatten();
    annotations
        .filter(|(_, value)| value.as_str().is_some_and(|text| text.contains('{')))
        .for_each(|(_, value)| *value = MARK.into());
    for key in ["data", "stringData"] {
        let values = object.get_mut(key).and_then(Value::as_object_mut).into_iter().flatten();
        values.for_each(|(_, value)| *value = MARK.into());
    }
}
