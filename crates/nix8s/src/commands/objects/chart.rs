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
use nix8s_core::tool::helm;
use nix8s_core::tool::helm::Remote;
use serde_json::Value;
use serde_json::json;

use super::read;
use super::source::Made;
use super::source::Places;
use super::source::printed;
use super::source::text;
use super::source::unread;

pub fn objects(chart: &Chart, set: &ObjectSet, cluster: &Cluster, places: &Places) -> Result<Made, String> {
    let path = match Remote::of(chart) {
        Some(remote) => fetched(chart, &remote, &places.charts)?,
        None => places.at(&chart.chart),
    };
    if !path.exists() {
        let before = chart.chart.split('/').next().unwrap_or_default();
        return Err(format!("there is no {}, and `helm.repos` has no {before}", path.display()));
    }
    let namespace = set.namespace.as_deref().unwrap_or("default");
    let path = path.display().to_string();
    let laid = laid(chart, places)?;
    let values = laid.values_file.as_ref().map(|file| places.at(file).display().to_string());
    let command = helm::template(&laid, &path, namespace, &cluster.version, values.as_deref());
    let render = || -> Result<Vec<Value>, String> {
        // Helm accepts a key twice, too, and takes the last one.
        let printed = printed(&command)?;
        let mut all =
            read::rendered(&printed).map_err(|why| format!("the output of Helm is not YAML: {why}"))?;
        all.retain(|object| !Hook::is_left_out(object));
        Ok(all)
    };
    let mut all = compared(render()?, &render()?)?;
    if chart.create_namespace {
        let object = json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": namespace } });
        all.insert(0, (object, Vec::new()));
    }
    Ok(all)
}

/// Adds nix8s's default values to a chart: Helm gets one document of these, the user's file and the user's values.
/// Later values take precedence.
fn laid(chart: &Chart, places: &Places) -> Result<Chart, String> {
    let Some(usual) = &chart.usual else { return Ok(chart.clone()) };
    let mut values = usual.clone();
    if let Some(file) = &chart.values_file {
        let path = places.at(file);
        let content = fs::read_to_string(&path).map_err(|why| unread(&path, &why))?;
        text(&path.display().to_string(), &content)?
            .into_iter()
            .for_each(|reported| lay(&mut values, reported));
    }
    if let Some(reported) = &chart.values {
        lay(&mut values, reported.clone());
    }
    Ok(Chart { values: Some(values), values_file: None, ..chart.clone() })
}

/// Merges values into others as Helm does: maps key by key. `null` is kept, because it removes a default of the chart.
fn lay(values: &mut Value, reported: Value) {
    match (values, reported) {
        (Value::Object(values), Value::Object(reported)) => {
            for (key, reported) in reported {
                lay(values.entry(key).or_insert(Value::Null), reported);
            }
        }
        (values, reported) => *values = reported,
    }
}

/// Objects with the paths of values that differ in another rendering, for example generated passwords.
fn compared(one: Vec<Value>, other: &[Value]) -> Result<Made, String> {
    let id = |object: &Value| ObjectId::of(object).ok();
    if !one.iter().map(id).eq(other.iter().map(id)) {
        return Err(
            "it generates different object names each time, so the objects cannot be managed".to_owned()
        );
    }
    let with = |(object, other): (Value, &Value)| {
        let made = generated(&object, other);
        (object, made)
    };
    Ok(one.into_iter().zip(other).map(with).collect())
}

/// The archive of a chart, downloaded if it does not exist yet. The content of a version never changes.
fn fetched(chart: &Chart, remote: &Remote<'_>, charts: &Path) -> Result<PathBuf, String> {
    let Some(version) = &chart.version else {
        return Err("it has no version, and the newest one can change at any time: set `version`".to_owned());
    };
    let command = |into: &Path| helm::pull(remote, version, &into.display().to_string());
    let key = digest::of(command(Path::new("")).argv.join("\n").as_bytes());
    let directory = charts.join(format!("{}-{version}-{key}", chart.release));
    if let Some(archive) = archive(&directory) {
        return Ok(archive);
    }
    // The archive only appears under its final name when it is complete.
    let new = directory.with_extension(format!("{}", std::process::id()));
    let failed = |why: std::io::Error| format!("could not write {}: {why}", directory.display());
    fs::create_dir_all(&new).map_err(failed)?;
    let pulled = printed(&command(&new));
    let moved = pulled.and_then(|_| match fs::rename(&new, &directory) {
        Err(_) if archive(&directory).is_some() => Ok(()),
        moved => moved.map_err(failed),
    });
    if new.exists() {
        fs::remove_dir_all(&new).map_err(failed)?;
    }
    moved?;
    archive(&directory).ok_or_else(|| "helm pull did not download an archive".to_owned())
}

fn archive(directory: &Path) -> Option<PathBuf> {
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
            repository: None,
            create_namespace: false,
            usual: Some(
                json!({ "ipam": { "mode": "kubernetes" }, "hubble": { "enabled": false }, "port": 1 }),
            ),
            values: Some(json!({ "hubble": { "enabled": true }, "port": null })),
            values_file: Some("own.yaml".to_owned()),
            api_versions: Vec::new(),
        };
        let laid = laid(&chart, &places(directory.path())).unwrap();
        let expected = json!({ "ipam": { "mode": "cluster-pool" }, "hubble": { "enabled": true, "relay": true }, "port": null });
        assert_eq!((laid.values, laid.values_file), (Some(expected), None));
    }
}
