//! Objects of charts: downloaded once for each version, and rendered by Helm.

use std::fs;
use std::path::Path;
use std::path::PathBuf;

use nix8s_core::digest;
use nix8s_core::model::Chart;
use nix8s_core::model::Cluster;
use nix8s_core::model::ObjectSet;
use nix8s_core::objects::Hook;
use nix8s_core::objects::ObjectId;
use nix8s_core::objects::generated;
use nix8s_core::syntax::json::lay;
use nix8s_core::syntax::parse::manifest_limits;
use nix8s_core::tool::helm;
use nix8s_core::tool::helm::Remote;
use serde_json::Value;
use serde_json::json;

use crate::operations::objects::read;
use crate::operations::objects::source::Made;
use crate::operations::objects::source::Places;
use crate::operations::objects::source::SetError;
use crate::operations::objects::source::explain_parse_error;
use crate::operations::objects::source::explain_read_error;
use crate::operations::objects::source::read_and_decrypt;
use crate::operations::objects::source::run_download;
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
        Some(remote) => fetch_chart(chart, &remote, &places.charts)?,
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
        // Helm accepts a key twice, too, and takes the last one.
        let printed = run_for_stdout(&command)?;
        let mut all =
            read::parse_rendered_objects(&printed).map_err(|why| format!("the output of Helm {why}"))?;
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
        if chart.usual.is_none() && !was_encrypted {
            manifest_limits::ensure_within_limits(content.expose())
                .map_err(|limit| format!("{} {limit}", path.display()))?;
            return Ok((chart.clone(), false));
        }
        is_secret = was_encrypted;
        let own = read::parse_objects(content.expose())
            .map_err(|why| explain_parse_error(&path, &why, was_encrypted))?;
        own.into_iter().for_each(|own| lay(&mut values, own));
    }
    if let Some(own) = &chart.values {
        lay(&mut values, own.clone());
    }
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

/// The archive of a chart, downloaded if it does not exist yet. The content of a version never changes.
fn fetch_chart(chart: &Chart, remote: &Remote<'_>, charts: &Path) -> Result<PathBuf, SetError> {
    let Some(version) = &chart.version else {
        return Err("it has no version, and the newest one can change at any time: set `version`"
            .to_owned()
            .into());
    };
    let command = |into: &Path| helm::pull(remote, version, &into.display().to_string());
    let key = digest::of(command(Path::new("")).argv.join("\n").as_bytes());
    let directory = charts.join(format!("{}-{version}-{key}", chart.release));
    if let Some(archive) = find_archive(&directory) {
        return Ok(archive);
    }
    // The archive only appears under its final name when it is complete.
    let new = directory.with_extension(format!("{}", std::process::id()));
    let failed =
        |why: std::io::Error| SetError::from(format!("could not write {}: {why}", directory.display()));
    fs::create_dir_all(&new).map_err(failed)?;
    let pulled = run_download(&command(&new));
    let moved = pulled.and_then(|_| match fs::rename(&new, &directory) {
        Err(_) if find_archive(&directory).is_some() => Ok(()),
        moved => moved.map_err(failed),
    });
    if new.exists() {
        fs::remove_dir_all(&new).map_err(failed)?;
    }
    moved?;
    find_archive(&directory).ok_or_else(|| "helm pull did not download an archive".to_owned().into())
}

fn find_archive(directory: &Path) -> Option<PathBuf> {
    let mut files = fs::read_dir(directory).ok()?.filter_map(|entry| Some(entry.ok()?.path()));
    files.find(|file| file.extension().is_some_and(|extension| extension == "tgz"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn places(directory: &Path) -> Places {
        Places { project: directory.to_owned(), charts: directory.to_owned() }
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
