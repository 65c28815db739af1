//! Decides from metadata alone whether a chart is still as nix8s has left it. In every doubtful case, the chart is compared in full.

use std::collections::BTreeMap;

use serde_json::Value;

use super::id::ObjectId;
use super::id::ObjectKind;
use super::inventory::AppliedObject;
use super::inventory::Inventory;
use super::outline::ChartOutline;
use super::outline::digest_selection;
use super::owner::digest_owned_fields;
use super::release::ReleaseId;
use crate::model::ObjectSet;

/// The outline of a chart, if the outline describes the whole inventory and was made with these settings.
pub fn find_current_outline<'i>(settings: &ObjectSet, inventory: &'i Inventory) -> Option<&'i ChartOutline> {
    let outline = inventory.outline.as_ref().filter(|_| inventory.settled && !settings.hand_over)?;
    let applied = inventory.index_by_key();
    // With `forceConflicts`, a chart takes a shared CRD over as soon as the owner gives the CRD up.
    let awaits_crd = settings.force_conflicts
        && outline.prerequisites.iter().any(|id| id.kind.is_crd() && !applied.contains_key(&id.key()));
    let selection = digest_selection(settings, inventory.objects.iter().map(|applied| &applied.id));
    (outline.selection == selection && !awaits_crd).then_some(outline)
}

/// The metadata of a cluster's objects and Helm releases, which shows whether charts have drifted.
#[derive(Debug, Default)]
pub struct ClusterMetadata {
    /// The digest of the fields that nix8s or Helm owns, for each object that exists.
    objects: BTreeMap<ObjectId, Option<String>>,
    /// The number of the newest revision and whether it is deployed, by namespace and release.
    releases: BTreeMap<(String, String), (u32, bool)>,
}

impl ClusterMetadata {
    /// Adds a live object.
    pub fn add_object(&mut self, kind: &ObjectKind, object: &Value) {
        let read = |key: &str| object["metadata"][key].as_str().map(str::to_owned);
        let id = ObjectId {
            kind: kind.clone(),
            namespace: read("namespace"),
            name: read("name").unwrap_or_default(),
        };
        self.objects.insert(id, digest_owned_fields(object));
    }

    /// Adds one of the Secrets in which Helm stores revisions.
    pub fn add_revision(&mut self, secret: &Value) {
        let read = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let labels = &secret["metadata"]["labels"];
        let revision = (read(&labels["version"]).parse().unwrap_or_default(), labels["status"] == "deployed");
        let key = (read(&secret["metadata"]["namespace"]), read(&labels["name"]));
        let newest = self.releases.entry(key).or_insert(revision);
        *newest = revision.max(*newest);
    }

    /// Whether the release has no newer revision, no object is missing, and no other program has changed a field of the chart.
    pub fn is_chart_intact(&self, inventory: &Inventory, outline: &ChartOutline) -> bool {
        let is_deployed = |ReleaseId { name, namespace }: &ReleaseId| {
            self.releases.get(&(namespace.clone(), name.clone())) == Some(&(outline.revision, true))
        };
        inventory.release.as_ref().is_some_and(|log| is_deployed(&log.id))
            && outline.prerequisites.iter().all(|id| self.objects.contains_key(id))
            && inventory.objects.iter().all(|applied| self.is_as_applied(applied))
    }

    fn is_as_applied(&self, AppliedObject { id, digests, .. }: &AppliedObject) -> bool {
        let recorded = digests.as_ref().filter(|(content, _)| !content.is_empty());
        match (recorded, self.objects.get(id)) {
            (Some((_, recorded)), Some(Some(fields))) => fields == recorded,
            // The namespace of `createNamespace` has no field that anyone could own.
            (Some((_, recorded)), Some(None)) => recorded.is_empty() && id.kind.is_kind("", "Namespace"),
            (None, _) | (_, None) => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::model::CrdPolicy;
    use crate::objects::ReleaseLog;

    /// A chart with one Secret, and with a CRD that belongs to another tool.
    struct Scene {
        settings: ObjectSet,
        inventory: Inventory,
        secret: Option<Value>,
        has_crd: bool,
        revisions: Vec<(&'static str, &'static str)>,
    }

    fn is_intact(change: fn(&mut Scene)) -> bool {
        let id = Inventory::secret_id("web");
        let kind = ObjectKind::new("apiextensions.k8s.io/v1", "CustomResourceDefinition");
        let crd = ObjectId { kind, namespace: None, name: "racks".to_owned() };
        let owners = json!([{ "manager": "helm", "fieldsV1": { "f:data": { "f:a": {} } } }]);
        let secret =
            json!({ "metadata": { "name": id.name, "namespace": id.namespace, "managedFields": owners } });
        let settings = ObjectSet::for_feature("helm.web", Vec::new());
        let selection = digest_selection(&settings, [&id].into_iter());
        let release = ReleaseId { name: "web".to_owned(), namespace: "shop".to_owned() };
        let digests = Some(("content".to_owned(), digest_owned_fields(&secret).unwrap()));
        let inventory = Inventory {
            objects: vec![AppliedObject { id: id.clone(), digests, has_secrets: false }],
            settled: true,
            release: Some(ReleaseLog {
                id: release,
                inputs: BTreeMap::new(),
                is_adopting: false,
                fallback: None,
            }),
            outline: Some(ChartOutline {
                input: String::new(),
                revision: 9,
                prerequisites: [crd.clone()].into(),
                selection,
            }),
            ..Inventory::default()
        };
        let revisions = vec![("9", "deployed"), ("8", "failed")];
        let mut scene = Scene { settings, inventory, secret: Some(secret), has_crd: true, revisions };
        change(&mut scene);
        let mut live = ClusterMetadata::default();
        scene.secret.iter().for_each(|secret| live.add_object(&id.kind, secret));
        if scene.has_crd {
            live.add_object(&crd.kind, &json!({ "metadata": { "name": crd.name } }));
        }
        for (version, status) in scene.revisions {
            let labels = json!({ "name": "web", "version": version, "status": status });
            live.add_revision(&json!({ "metadata": { "namespace": "shop", "labels": labels } }));
        }
        find_current_outline(&scene.settings, &scene.inventory)
            .is_some_and(|outline| live.is_chart_intact(&scene.inventory, outline))
    }

    #[test]
    fn every_change_in_the_cluster_or_the_settings_leads_to_a_full_comparison() {
        assert!(is_intact(|_| {}) && is_intact(|scene| scene.settings.replace = true));
        let changes: [fn(&mut Scene); 13] = [
            |scene| scene.secret = None,
            |scene| {
                scene.secret.as_mut().unwrap()["metadata"]["managedFields"][0]["fieldsV1"] =
                    json!({ "f:data": {} });
            },
            |scene| scene.secret.as_mut().unwrap()["metadata"]["managedFields"] = json!([]),
            |scene| scene.has_crd = false,
            |scene| scene.revisions.push(("10", "pending-upgrade")),
            |scene| scene.revisions = vec![("10", "deployed")],
            |scene| scene.revisions = vec![("9", "uninstalling")],
            |scene| scene.inventory.settled = false,
            |scene| scene.inventory.invalidate_digests([&Inventory::secret_id("web")].into_iter()),
            |scene| scene.inventory.objects.clear(),
            |scene| scene.settings.crds = CrdPolicy::Skip,
            |scene| scene.settings.namespace = Some("other".to_owned()),
            |scene| scene.settings.hand_over = true,
        ];
        assert_eq!(changes.map(is_intact), [false; 13]);
    }
}
