//! Objects of charts: downloaded once for each version, and rendered by Helm.

use std::fs;

use nix8s_core::model::Chart;
use nix8s_core::model::Cluster;
use nix8s_core::model::ObjectSet;
use nix8s_core::objects::Hook;
use nix8s_core::objects::ObjectId;
use nix8s_core::objects::generated;
use nix8s_core::redacted::Redacted;
use nix8s_core::redacted::credential::find_credentials;
use nix8s_core::redacted::redactor::redact_strings_of;
use nix8s_core::syntax::json::lay;
use nix8s_core::syntax::parse::manifest_limits;
use nix8s_core::tool::helm;
use nix8s_core::tool::helm::Remote;
use nix8s_engine::redaction::register_secrets;
use serde_json::Value;
use serde_json::json;

use super::chart_download::fetch_chart;
use crate::operations::objects::read;
use crate::operations::objects::source::Made;
use crate::operations::objects::source::Places;
use crate::operations::objects::source::SetError;
use crate::operations::objects::source::explain_parse_error;
use crate::operations::objects::source::explain_read_error;
use crate::operations::objects::source::read_and_decrypt;
use crate::operations::objects::source::run_for_stdout;
use crate::operations::objects::source::verify_digest;

/// Renders the objects of a chart.
pub fn render_chart(
    chart: &Chart,
    set: &ObjectSet,
    cluster: &Cluster,
    places: &Places,
) -> Result<Vec<Made>, SetError> {
    let path = match Remote::of(chart) {
        Some(remote) => fetch_chart(chart, &remote, places)?,
        None => places.at(&chart.chart),
    };
    if !path.exists() {
        let missing = format!("the chart {} does not exist", path.display());
        let repository = chart.chart.split_once('/').map(|(first, _)| first);
        return Err(match repository.filter(|name| !name.is_empty() && !name.starts_with(['.', '~'])) {
            Some(name) => format!("{missing}, and `helm.repos` has no repository {name}").into(),
            None => missing.into(),
        });
    }
    if let Some(wanted) = &chart.sha256 {
        let archive = fs::read(&path)
            .map_err(|why| format!("`sha256` needs an archive, and {}", explain_read_error(&path, &why)))?;
        verify_digest(&path.display().to_string(), &archive, wanted)?;
    }
    let namespace = set.namespace.as_deref().unwrap_or("default");
    let path = path.display().to_string();
    let (laid, was_encrypted) = merge_values(chart, places)?;
    let values = laid.values_file.as_ref().map(|file| places.at(file).display().to_string());
    let command = helm::template(&laid, &path, namespace, &cluster.version, values.as_deref());
    let render = || -> Result<Vec<Value>, SetError> {
        let printed = run_for_stdout(&command).map_err(|error| match &laid.values {
            Some(values) if was_encrypted => {
                SetError { message: redact_strings_of(values, &error.message), ..error }
            }
            _ => error,
        })?;
        let mut all = read::parse_objects(&printed).map_err(|why| format!("the output of Helm {why}"))?;
        all.retain(|object| !Hook::is_left_out(object));
        Ok(all)
    };
    let mut all = mark_generated_values(render()?, &render()?)?;
    all.iter_mut().for_each(|made| made.was_encrypted = was_encrypted);
    if chart.create_namespace {
        let object = json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": namespace } });
        all.insert(0, object.into());
    }
    Ok(all)
}

/// Helm gets one document of nix8s's default values, the user's file and the user's values, if there are defaults or the file is
/// encrypted. Later values take precedence. Also returns whether it was encrypted.
fn merge_values(chart: &Chart, places: &Places) -> Result<(Chart, bool), SetError> {
    let mut is_secret = false;
    let mut values = chart.usual.clone().unwrap_or_else(|| json!({}));
    if let Some(file) = &chart.values_file {
        let path = places.at(file);
        let (content, was_encrypted) = read_and_decrypt(&path)?;
        if chart.usual.is_none() && !was_encrypted && !content.expose().contains("${secret:") {
            manifest_limits::ensure_within_limits(content.expose())
                .map_err(|limit| format!("{} {limit}", path.display()))?;
            let lines = content.expose().lines().filter(|line| !line.trim_start().starts_with('#'));
            let credentials = lines.flat_map(|line| {
                find_credentials("", line).into_iter().map(|range| Redacted::new(&line[range]))
            });
            register_secrets(&[], &credentials.collect::<Vec<_>>());
            let mut chart = chart.clone();
            let has_secret =
                chart.values.as_mut().map_or(Ok(false), |values| places.resolve_references(values))?;
            return Ok((chart, has_secret));
        }
        is_secret = was_encrypted;
        let own = read::parse_objects(content.expose())
            .map_err(|why| explain_parse_error(&path, &why, was_encrypted))?;
        own.into_iter().for_each(|own| lay(&mut values, own));
    }
    if let Some(own) = &chart.values {
        lay(&mut values, own.clone());
    }
    is_secret |= places.resolve_references(&mut values)?;
    Ok((Chart { values: Some(values), values_file: None, ..chart.clone() }, is_secret))
}

/// Objects with the paths of values that differ in another rendering, for example generated passwords.
fn mark_generated_values(one: Vec<Value>, other: &[Value]) -> Result<Vec<Made>, String> {
    let id = |object: &Value| ObjectId::of(object).ok();
    if !one.iter().map(id).eq(other.iter().map(id)) {
        return Err(
            "it generates different object names each time, so the objects cannot be managed".to_owned()
        );
    }
    let with = |(object, other): (Value, &Value)| {
        let made = generated(&object, other);
        Made { generated: made, ..object.into() }
    };
    Ok(one.into_iter().zip(other).map(with).collect())
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    fn places(directory: &Path) -> Places {
        Places {
            project: directory.to_owned(),
            charts: directory.to_owned(),
            secrets: crate::context::vault::references::Resolver::default(),
        }
    }

    #[test]
    fn values_of_the_user_take_precedence() {
        let directory = tempfile::tempdir().unwrap();
        fs::write(directory.path().join("own.yaml"), "ipam: { mode: cluster-pool }\nhubble: { relay: on }\n")
            .unwrap();
        let chart = Chart {
            release: "cilium".to_owned(),
            chart: "cilium/cilium".to_owned(),
            version: None,
            sha256: None,
            repository: None,
            create_namespace: false,
            usual: Some(
                json!({ "ipam": { "mode": "kubernetes" }, "hubble": { "enabled": false }, "port": 1 }),
            ),
            values: Some(json!({ "hubble": { "enabled": true }, "port": null })),
            values_file: Some("own.yaml".to_owned()),
            api_versions: Vec::new(),
        };
        let (laid, _) = merge_values(&chart, &places(directory.path())).unwrap();
        let expected = json!({ "ipam": { "mode": "cluster-pool" }, "hubble": { "enabled": true, "relay": true }, "port": null });
        assert_eq!((laid.values, laid.values_file), (Some(expected), None));
    }
}
