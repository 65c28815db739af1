//! Helm releases: the revisions that Helm stores, and the chart through which nix8s passes approved objects to Helm.

use std::collections::BTreeMap;

use jiff::SignedDuration;
use jiff::Timestamp;
use serde::Deserialize;
use serde::Serialize;
use serde_json::Value;
use serde_json::json;

use super::hook::ChartOperation;
use super::read::parse_objects;
use crate::value::syntax::parse::kubernetes::ParseError;

/// Identifies a release.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReleaseId {
    /// The name of the release.
    pub name: String,
    /// The namespace in which Helm stores the revisions.
    pub namespace: String,
}

impl ReleaseId {
    /// Adds the label and the annotations that Helm gives every object of a release.
    pub fn mark_object(&self, object: &mut Value) {
        let Some(metadata) = object.get_mut("metadata").filter(|metadata| metadata.is_object()) else {
            return;
        };
        for (map, key, value) in [
            ("labels", "app.kubernetes.io/managed-by", "Helm"),
            ("annotations", "meta.helm.sh/release-name", &self.name),
            ("annotations", "meta.helm.sh/release-namespace", &self.namespace),
        ] {
            if metadata[map].is_null() || metadata[map].is_object() {
                metadata[map][key] = value.into();
            }
        }
    }
}

/// One revision, as Helm stores it and as a dry run prints it. Helm 3 and Helm 4 share this format.
#[derive(Debug, Clone, Default)]
pub struct Revision(pub Value);

impl Revision {
    /// The number in `helm history`.
    pub fn number(&self) -> u32 {
        self.0["version"].as_u64().and_then(|number| number.try_into().ok()).unwrap_or_default()
    }

    /// The status in `helm history`, such as `deployed` or `pending-upgrade`.
    pub fn status(&self) -> &str {
        self.0["info"]["status"].as_str().unwrap_or_default()
    }

    /// The objects, without hooks.
    ///
    /// # Errors
    /// If the manifest is not YAML.
    pub fn parse_objects(&self) -> Result<Vec<Value>, ParseError> {
        parse_objects(self.0["manifest"].as_str().unwrap_or_default())
    }

    /// The hooks for all events, including tests.
    ///
    /// # Errors
    /// If a hook is not YAML.
    pub fn parse_hooks(&self) -> Result<Vec<Value>, ParseError> {
        let manifests =
            self.0["hooks"].as_array().into_iter().flatten().filter_map(|hook| hook["manifest"].as_str());
        // Helm's decoder adds a newline to the last line, which changes the value of a block scalar that ends there.
        Ok(manifests
            .map(|text| parse_objects(&format!("{}\n", text.trim_end())))
            .collect::<Result<Vec<_>, _>>()?
            .concat())
    }

    /// Builds the files of a chart that renders exactly these YAML documents, and has the name, version and default values of this
    /// revision's chart.
    pub fn build_frozen_chart(&self, documents: impl Iterator<Item = String>) -> BTreeMap<String, String> {
        // Helm stores a chart next to its manifest, in at most 1 MiB, but it does not store subcharts.
        const SUBCHART: &str = "charts/nix8s-rendered";
        const TEMPLATE: &str =
            "{{ range $name, $_ := .Files.Glob \"objects/*\" }}\n---\n{{ $.Files.Get $name }}{{ end }}";
        let mut metadata = self.0["chart"]["metadata"].as_object().cloned().unwrap_or_default();
        metadata.retain(|key, _| key != "dependencies" && key != "kubeVersion");
        let defaults = self.0["chart"].get("values").filter(|values| values.is_object());
        let mut files = BTreeMap::from([
            ("Chart.yaml".to_owned(), Value::from(metadata).to_string()),
            ("values.yaml".to_owned(), defaults.map(Value::to_string).unwrap_or_default()),
            ("notes".to_owned(), self.0["info"]["notes"].as_str().unwrap_or_default().to_owned()),
            ("templates/NOTES.txt".to_owned(), "{{ .Files.Get \"notes\" }}".to_owned()),
            (
                format!("{SUBCHART}/Chart.yaml"),
                json!({ "apiVersion": "v2", "name": "nix8s-rendered", "version": "1.0.0" }).to_string(),
            ),
            (format!("{SUBCHART}/templates/objects.yaml"), TEMPLATE.to_owned()),
        ]);
        files.extend(
            documents.enumerate().map(|(index, text)| (format!("{SUBCHART}/objects/{index:06}"), text)),
        );
        files
    }
}

/// What a release needs next.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReleaseNeed {
    /// The deployed revision was made from the configured chart and values.
    Nothing,
    /// A new revision.
    Deployment(ChartOperation),
    /// The last revision was interrupted, and must be marked as failed.
    Unlocking,
    /// Another program is changing the release, so nix8s waits.
    Patience,
}

/// Decides what a release needs. `made_from` is the digest from which nix8s made the last revision, and `wanted` is the configured digest.
pub fn assess_release(
    last: Option<&Revision>,
    made_from: Option<&str>,
    wanted: &str,
    now: Timestamp,
) -> ReleaseNeed {
    /// After this time, a pending revision of another program counts as interrupted.
    const PENDING_MAX: SignedDuration = SignedDuration::from_hours(1);
    let Some(last) = last else { return ReleaseNeed::Deployment(ChartOperation::Install) };
    let began = last.0["info"]["last_deployed"].as_str().and_then(|time| time.parse().ok());
    let is_foreign =
        made_from.is_none() && began.is_some_and(|began| now.duration_since(began) < PENDING_MAX);
    match last.status() {
        "deployed" if made_from == Some(wanted) => ReleaseNeed::Nothing,
        "pending-install" | "pending-upgrade" | "pending-rollback" if is_foreign => ReleaseNeed::Patience,
        "pending-upgrade" | "pending-rollback" => ReleaseNeed::Unlocking,
        // `helm upgrade` would never run the installation hooks. The release of another program may have been in use for months.
        "failed" if last.number() == 1 && made_from.is_some() => {
            ReleaseNeed::Deployment(ChartOperation::Install)
        }
        "pending-install" | "uninstalling" | "uninstalled" => {
            ReleaseNeed::Deployment(ChartOperation::Install)
        }
        _ => ReleaseNeed::Deployment(ChartOperation::Upgrade),
    }
}

/// Whether a hook runs at this event, such as `pre-upgrade`.
pub fn runs_at(hook: &Value, event: &str) -> bool {
    let events = hook["metadata"]["annotations"]["helm.sh/hook"].as_str().unwrap_or_default();
    events.split(',').any(|other| other.trim() == event)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_revision_decides_what_a_release_needs() {
        let (install, upgrade) = (
            ReleaseNeed::Deployment(ChartOperation::Install),
            ReleaseNeed::Deployment(ChartOperation::Upgrade),
        );
        for (number, status, made_from, age_s, need) in [
            (2, "deployed", Some("new"), 0, ReleaseNeed::Nothing),
            (2, "deployed", Some("old"), 0, upgrade),
            (2, "deployed", None, 0, upgrade),
            (1, "failed", Some("new"), 0, install),
            (1, "failed", None, 0, upgrade),
            (2, "failed", Some("new"), 0, upgrade),
            (1, "pending-install", Some("new"), 0, install),
            (2, "pending-upgrade", Some("old"), 0, ReleaseNeed::Unlocking),
            (2, "pending-upgrade", None, 60, ReleaseNeed::Patience),
            (2, "pending-upgrade", None, 3600, ReleaseNeed::Unlocking),
        ] {
            let last = Revision(
                json!({ "version": number, "info": { "status": status, "last_deployed": "1970-01-01T01:00:00+01:00" } }),
            );
            assert_eq!(
                assess_release(Some(&last), made_from, "new", Timestamp::from_second(age_s).unwrap()),
                need,
                "{status} {made_from:?}"
            );
        }
    }
}
