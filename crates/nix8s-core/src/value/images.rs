//! Container images: their names, the images that Kubernetes objects start, and their names in a mirror.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use schemars::JsonSchema;
use serde::Deserialize;
use serde::Serialize;
use serde_json::Value;

/// The complete name of an image, as containerd pulls it: with a registry, and with a tag or a digest.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(try_from = "String")]
pub struct ImageName(String);

/// A string that is not the name of an image.
#[derive(Debug, thiserror::Error)]
#[error("{0:?} is not the name of an image")]
pub struct NotAnImage(String);

impl FromStr for ImageName {
    type Err = NotAnImage;

    fn from_str(text: &str) -> Result<Self, NotAnImage> {
        let is_part = |part: &str| {
            part.starts_with(|c: char| c.is_ascii_alphanumeric())
                && part.bytes().all(|b| b.is_ascii_alphanumeric() || b"._-:@".contains(&b))
        };
        if text.len() > 512 || text.ends_with([':', '@']) || !text.split('/').all(is_part) {
            return Err(NotAnImage(text.to_owned()));
        }
        let (registry, rest) = match text.split_once('/') {
            Some((first, rest)) if first.contains(['.', ':']) || first == "localhost" => (first, rest),
            _ => ("docker.io", text),
        };
        let library = if registry == "docker.io" && !rest.contains('/') { "library/" } else { "" };
        let tag = if rest.contains([':', '@']) { "" } else { ":latest" };
        Ok(Self(format!("{registry}/{library}{rest}{tag}")))
    }
}

impl TryFrom<String> for ImageName {
    type Error = NotAnImage;

    fn try_from(text: String) -> Result<Self, NotAnImage> {
        text.parse()
    }
}

impl fmt::Display for ImageName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl ImageName {
    /// The registry, such as `docker.io`.
    pub fn registry(&self) -> &str {
        self.split_registry().0
    }

    /// Whether the name has a digest.
    pub fn is_pinned(&self) -> bool {
        self.0.contains('@')
    }

    /// The name without its tag if it has a digest, because skopeo refuses a name with both.
    pub fn to_source(&self) -> String {
        let (registry, rest) = self.split_registry();
        match rest.split_once('@') {
            Some((tagged, digest)) => {
                format!("{registry}/{}@{digest}", tagged.split(':').next().unwrap_or(tagged))
            }
            None => self.0.clone(),
        }
    }

    /// The name under which containerd finds the image in a mirror with this URL. A tag keeps the registry's garbage
    /// collection from deleting a pinned image.
    pub fn to_name_in_mirror(&self, mirror: &str) -> String {
        let ((host, project), (_, rest)) = (split_mirror_url(mirror), self.split_registry());
        match rest.split_once('@') {
            Some((repository, digest)) => {
                format!(
                    "{host}{project}/{}:{}",
                    repository.split(':').next().unwrap_or(repository),
                    digest.replace(':', "-")
                )
            }
            None => format!("{host}{project}/{rest}"),
        }
    }

    fn split_registry(&self) -> (&str, &str) {
        self.0.split_once('/').expect("a complete name has a registry")
    }
}

/// Splits the URL of a mirror into its host with the port, and its project, which is empty or begins with a slash.
/// `nix/access/registries.nix` does the same.
pub fn split_mirror_url(url: &str) -> (&str, &str) {
    let rest = url.split_once("://").map_or(url, |(_, rest)| rest).trim_end_matches('/');
    let (host, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
    (
        host,
        path.strip_prefix("/v2")
            .filter(|project| project.is_empty() || project.starts_with('/'))
            .unwrap_or(path),
    )
}

/// Adds the images of all containers in an object. Custom resources often embed a pod template, so every level is searched.
pub fn collect_images(object: &Value, images: &mut BTreeSet<ImageName>) {
    match object {
        // The schema of a CRD has no containers, and is most of the text of many charts.
        Value::Object(_) if object["kind"] == "CustomResourceDefinition" => {}
        Value::Object(fields) => {
            for (key, value) in fields {
                if matches!(key.as_str(), "containers" | "initContainers") {
                    let names = value
                        .as_array()
                        .into_iter()
                        .flatten()
                        .filter_map(|container| container["image"].as_str());
                    images.extend(names.filter_map(|name| name.parse().ok()));
                } else {
                    collect_images(value, images);
                }
            }
            // Operators such as Prometheus's name the image of their workload in this field.
            let own = fields.get("kind").and(fields.get("spec")).and_then(|spec| spec["image"].as_str());
            images.extend(own.filter(|name| name.contains(['/', ':'])).and_then(|name| name.parse().ok()));
        }
        Value::Array(items) => items.iter().for_each(|item| collect_images(item, images)),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn parse(text: &str) -> ImageName {
        text.parse().unwrap()
    }

    #[test]
    fn names_are_completed_as_containerd_completes_them() {
        for (written, complete) in [
            ("busybox", "docker.io/library/busybox:latest"),
            ("lab/web:1", "docker.io/lab/web:1"),
            ("docker.io/nginx:1.29", "docker.io/library/nginx:1.29"),
            ("localhost/web", "localhost/web:latest"),
            ("registry.example.com:5000/web", "registry.example.com:5000/web:latest"),
            ("quay.io/cilium/cilium:v1@sha256:ab", "quay.io/cilium/cilium:v1@sha256:ab"),
        ] {
            assert_eq!(parse(written).to_string(), complete);
            assert_eq!(parse(complete), parse(written));
        }
        for text in ["", "-x", "a//b", "../x", "web:", "a b", "https://example.com/web", "{{ image }}"] {
            assert!(text.parse::<ImageName>().is_err(), "{text}");
        }
    }

    #[test]
    fn an_image_has_its_repository_below_the_project_of_the_mirror() {
        for mirror in ["https://harbor.example.com/hub/", "https://harbor.example.com/v2/hub"] {
            assert_eq!(
                parse("busybox:1").to_name_in_mirror(mirror),
                "harbor.example.com/hub/library/busybox:1"
            );
        }
        let pinned = parse("quay.io/cilium/cilium:v1@sha256:ab");
        assert_eq!(pinned.to_source(), "quay.io/cilium/cilium@sha256:ab");
        assert_eq!(
            pinned.to_name_in_mirror("http://10.0.0.2:5000/v2"),
            "10.0.0.2:5000/cilium/cilium:sha256-ab"
        );
        assert_eq!(split_mirror_url("https://example.com/v2x"), ("example.com", "/v2x"));
    }

    #[test]
    fn images_are_found_in_workloads_and_custom_resources() {
        let pod = json!({ "initContainers": [{ "image": "a/init:1" }], "containers": [{ "image": "a/web:1" }, {}] });
        let objects = json!([
            { "kind": "CronJob", "spec": { "jobTemplate": { "spec": { "template": { "spec": pod } } } } },
            { "kind": "Prometheus", "spec": { "image": "quay.io/prometheus/prometheus:v3" } },
            { "kind": "ConfigMap", "data": { "image": "logo.png" } },
        ]);
        let mut images = BTreeSet::new();
        collect_images(&objects, &mut images);
        assert_eq!(images, ["a/init:1", "a/web:1", "quay.io/prometheus/prometheus:v3"].map(parse).into());
    }
}
