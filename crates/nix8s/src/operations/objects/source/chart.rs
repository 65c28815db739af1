//! Renders Helm charts into objects. Each version of a chart is downloaded once.

use std::fs;
use std::io;
use std::path::Path;

use nix8s_core::model::Chart;
use nix8s_core::model::Cluster;
use nix8s_core::model::CrdPolicy;
use nix8s_core::model::ObjectSet;
use nix8s_core::objects::Hook;
use nix8s_core::objects::list_generated_pointers;
use nix8s_core::objects::read;
use nix8s_core::tool::Command;
use nix8s_core::tool::helm;
use nix8s_core::tool::helm::Remote;
use nix8s_core::tool::objects::ChartInput;
use nix8s_core::value::digest;
use nix8s_core::value::redacted::Redacted;
use nix8s_core::value::redacted::credential::find_credentials;
use nix8s_core::value::redacted::redactor::redact_strings_of;
use nix8s_core::value::syntax::json::merge_into;
use nix8s_core::value::syntax::parse::manifest_limits;
use nix8s_engine::redaction::register_secrets;
use serde_json::Value;
use serde_json::json;

use super::chart_download::fetch_chart;
use crate::context::object_files::is_left_by_tool;
use crate::operations::objects::source::RenderContext;
use crate::operations::objects::source::RenderedObject;
use crate::operations::objects::source::SetError;
use crate::operations::objects::source::explain_parse_error;
use crate::operations::objects::source::explain_read_error;
use crate::operations::objects::source::read_and_decrypt;
use crate::operations::objects::source::run_for_stdout;
use crate::operations::objects::source::verify_digest;

/// Downloads and verifies a chart, and decrypts its values.
pub fn prepare_input(chart: &Chart, places: &RenderContext) -> Result<ChartInput, SetError> {
    let path = match Remote::for_chart(chart) {
        Some(remote) => fetch_chart(chart, &remote, places)?,
        None => places.project.resolve_path(&chart.chart)?,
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
    let (merged, is_secret) = merge_values(chart, places)?;
    let (values, values_file) = (
        merged.values.unwrap_or_else(|| json!({})),
        merged.values_file.map(|file| places.project.resolve_path(&file)).transpose()?,
    );
    let in_file = values_file.as_deref().map(read_and_decrypt).transpose()?;
    // The digest covers the parsed values, so that a changed comment does not cause an upgrade.
    let in_file = in_file
        .map(|(text, _)| read::parse_objects(text.expose()).unwrap_or_else(|_| vec![text.expose().into()]));
    let files = digest_files(&path).map_err(|why| explain_read_error(&path, &why))?;
    Ok(ChartInput {
        digest: digest::short_sha256(
            json!([files, in_file, values, chart.api_versions]).to_string().as_bytes(),
        ),
        path: path.display().to_string(),
        values_file: values_file.map(|file| file.display().to_string()),
        values,
        is_secret,
        prerequisites: Vec::new(),
    })
}

/// A digest of an archive or a directory.
fn digest_files(path: &Path) -> io::Result<String> {
    if path.is_file() {
        return digest::sha256_from_reader(fs::File::open(path)?);
    }
    let mut lines = Vec::new();
    for entry in fs::read_dir(path)? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        if !is_left_by_tool(&name) {
            lines.push(format!("{name} {}\n", digest_files(&entry.path())?));
        }
    }
    lines.sort();
    Ok(digest::sha256(lines.concat().as_bytes()))
}

/// Renders a chart without a cluster. The result begins with the chart's prerequisites, which are also added to `input`.
///
/// After the inner error, the templates may still render against a cluster. After the outer error, not even the chart's CRDs are known.
pub fn render_chart(
    chart: &Chart,
    set: &ObjectSet,
    cluster: &Cluster,
    input: &mut ChartInput,
) -> Result<Result<Vec<RenderedObject>, SetError>, SetError> {
    let namespace = set.namespace.as_deref().unwrap_or("default");
    let command = helm::render_chart_offline(chart, input, namespace, &cluster.version);
    let rendered = run_helm(&command, input)
        .and_then(|second| Ok((run_helm(&helm::include_crds(command), input)?, second)));
    let (mut crds, templates) = match rendered {
        Ok((mut crds, second)) => {
            let first = crds.split_off(crds.len().saturating_sub(second.len()));
            (crds, Ok(first.into_iter().zip(second)))
        }
        // Unlike `helm template`, `helm show crds` also lists the CRDs of disabled subcharts.
        Err(error) => match run_helm(&helm::show_part("crds", input), input) {
            Ok(crds) => (crds, Err(error)),
            Err(_) => return Err(error),
        },
    };
    crds.retain(|_| set.crds != CrdPolicy::Skip);
    let created = chart
        .create_namespace
        .then(|| json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": namespace } }));
    input.prerequisites = created.into_iter().chain(crds).collect();
    let mark_generated = |(object, second)| RenderedObject {
        generated: list_generated_pointers(&object, &second),
        was_encrypted: input.is_secret,
        object,
    };
    Ok(templates.map(|templates| {
        let templates = templates.filter(|(object, _)| !Hook::is_never_run(object)).map(mark_generated);
        input.prerequisites.iter().cloned().map(RenderedObject::from).chain(templates).collect()
    }))
}

fn run_helm(command: &Command, input: &ChartInput) -> Result<Vec<Value>, SetError> {
    let output = run_for_stdout(command).map_err(|error| match input.is_secret {
        true => SetError { message: redact_strings_of(&input.values, &error.message), ..error },
        false => error,
    })?;
    Ok(read::parse_objects(&output).map_err(|why| format!("the output of Helm {why}"))?)
}

/// Merges nix8s's default values, the user's values file and the user's inline values into one document for Helm; later values
/// take precedence. The values file stays separate if there are no defaults and the file is not encrypted and refers to no secret.
/// Also returns whether the values contain a secret.
fn merge_values(chart: &Chart, places: &RenderContext) -> Result<(Chart, bool), SetError> {
    let mut is_secret = false;
    let mut values = chart.usual.clone().unwrap_or_else(|| json!({}));
    if let Some(file) = &chart.values_file {
        let path = places.project.resolve_path(file)?;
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
        own.into_iter().for_each(|own| merge_into(&mut values, own));
    }
    if let Some(own) = &chart.values {
        merge_into(&mut values, own.clone());
    }
    is_secret |= places.resolve_references(&mut values)?;
    Ok((Chart { values: Some(values), values_file: None, ..chart.clone() }, is_secret))
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    fn places(directory: &Path) -> RenderContext {
        RenderContext {
            project: crate::context::snapshot::ObjectFiles { project: directory.to_owned(), copy: None },
            charts: directory.to_owned(),
            secrets: crate::context::vault::references::Resolver::default(),
        }
    }

    #[test]
    fn a_hidden_file_changes_a_chart_unless_a_tool_has_left_the_file() {
        let chart = tempfile::tempdir().unwrap();
        let changes_digest = |name: &str| {
            let before = digest_files(chart.path()).unwrap();
            fs::write(chart.path().join(name), "text").unwrap();
            digest_files(chart.path()).unwrap() != before
        };
        assert_eq!(["values.yaml", ".helmignore", ".htaccess"].map(changes_digest), [true; 3]);
        assert_eq!(["values.yaml~", ".values.yaml.swp", ".DS_Store", ".git"].map(changes_digest), [false; 4]);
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
