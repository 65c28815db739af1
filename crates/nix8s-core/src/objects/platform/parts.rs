//! Whether the parts that Cozystack's and Piraeus's operators install are ready.

use serde_json::Value;

use crate::objects::ObjectId;
use crate::objects::ObjectKind;
use crate::objects::find_unready_reason;
use crate::objects::ready::describe_condition;
use crate::objects::ready::find_condition;

/// The name of the object set that configures LINSTOR.
pub const LINSTOR: &str = "linstor";

/// The API version and the name of a kind, and the conditions that must be true.
type Row = (&'static str, &'static str, &'static [&'static str]);

/// No single kind shows that Cozystack works. A Package is Ready as soon as its HelmReleases exist, a Package that waits for another
/// has no HelmRelease yet, and the releases of LINSTOR and KubeVirt only create objects for further operators. The kinds are read in
/// the order of their creation, so that nothing that a ready part has created is missed.
const KINDS: [Row; 6] = [
    ("cozystack.io/v1alpha1", "Package", &["Ready"]),
    ("helm.toolkit.fluxcd.io/v2", "HelmRelease", &["Ready"]),
    (PIRAEUS, "LinstorCluster", &["Available", "Configured"]),
    (PIRAEUS, "LinstorSatellite", &["Available", "Configured"]),
    ("kubevirt.io/v1", "KubeVirt", &["Available"]),
    ("cdi.kubevirt.io/v1beta1", "CDI", &["Available"]),
];

const PIRAEUS: &str = "piraeus.io/v1";

/// Which parts must be ready.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Parts {
    /// LINSTOR, in a cluster without Cozystack.
    Linstor,
    /// The parts of Cozystack itself.
    Platform,
    /// The parts of Cozystack and the releases of its tenants, which an upgrade migrates.
    WithTenants,
}

impl Parts {
    /// The kinds whose objects [`Parts::describe_unready`] needs.
    pub fn list_kinds(self) -> Vec<ObjectKind> {
        let rows = KINDS.iter().filter(|(api, ..)| self != Self::Linstor || *api == PIRAEUS);
        rows.map(|(api, kind, _)| ObjectKind::new(api, kind)).collect()
    }

    /// If any part is not ready, returns the number of ready parts and the problem of one other part. Prefers a part that does not
    /// just wait for others.
    pub fn describe_unready(self, objects: &[Value]) -> Option<String> {
        let identified = objects.iter().filter_map(|live| Some((ObjectId::from_object(live).ok()?, live)));
        let all: Vec<_> = identified.filter(|(id, live)| self.includes(id, live)).collect();
        let unready: Vec<_> =
            all.iter().filter_map(|(id, live)| Some((id, live, find_problem(id, live)?))).collect();
        let (id, _, why) = unready.iter().min_by_key(|(id, live, _)| waits_for_others(id, live))?;
        Some(format!("{} of {} parts are ready; {id}: {why}", all.len() - unready.len(), all.len()))
    }

    fn includes(self, id: &ObjectId, live: &Value) -> bool {
        // The scheduler's release is in kube-system.
        let is_own = live["metadata"]["labels"]["cozystack.io/package"].is_string()
            || id.namespace.as_deref().is_none_or(|namespace| {
                namespace.starts_with("cozy-") || (namespace == "tenant-root" && id.name == namespace)
            });
        let is_active = live["spec"]["suspend"] != true && live["metadata"]["deletionTimestamp"].is_null();
        is_active && (is_own || self != Self::Platform)
    }
}

/// A missing condition means that the operator has not seen the object yet.
fn find_problem(id: &ObjectId, live: &Value) -> Option<String> {
    let (.., wanted) = KINDS.iter().find(|(_, kind, _)| *kind == id.kind.kind)?;
    let generation = live["metadata"]["generation"].as_i64();
    let is_current = |condition: &&Value| {
        condition["observedGeneration"].as_i64().is_none_or(|seen| Some(seen) >= generation)
    };
    let check = |name: &&str| match find_condition(&live["status"], name).filter(is_current) {
        Some(condition) if condition["status"] == "True" => None,
        Some(condition) => Some(format!("it is not {name}: {}", describe_condition(condition))),
        None => Some("its controller has not reported on it yet".to_owned()),
    };
    wanted.iter().find_map(check).or_else(|| find_unready_reason(id, live))
}

fn waits_for_others(id: &ObjectId, live: &Value) -> bool {
    let reason = find_condition(&live["status"], "Ready").and_then(|ready| ready["reason"].as_str());
    // The chart of the platform creates all Packages, and Helm waits for them.
    matches!(reason, Some("DependencyNotReady" | "DependenciesNotReady"))
        || (id.name == "cozystack-platform" && reason == Some("Progressing"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// An object whose conditions all have this status and reason.
    fn build_part(kind: &str, namespace: Option<&str>, status: &str, reason: &str) -> Value {
        let (api, _, names) = KINDS.iter().find(|row| row.1 == kind).unwrap();
        let conditions: Vec<_> =
            names.iter().map(|name| json!({ "type": name, "status": status, "reason": reason })).collect();
        let metadata = json!({ "name": "a", "namespace": namespace, "generation": 2 });
        json!({ "apiVersion": api, "kind": kind, "metadata": metadata, "status": { "conditions": conditions } })
    }

    #[test]
    fn a_release_that_fails_is_named_before_those_that_wait_for_it() {
        let all = [
            build_part("HelmRelease", Some("cozy-cilium"), "True", ""),
            build_part("HelmRelease", Some("tenant-shop"), "False", "NoQuota"),
            build_part("HelmRelease", Some("cozy-linstor"), "False", "DependencyNotReady"),
            build_part("HelmRelease", Some("cozy-system"), "False", "UpgradeFailed"),
        ];
        assert_eq!(
            Parts::Platform.describe_unready(&all).unwrap(),
            "1 of 3 parts are ready; HelmRelease cozy-system/a: it is not Ready: UpgradeFailed"
        );
        assert_eq!(Parts::Platform.describe_unready(&all[..2]), None);
        assert!(Parts::WithTenants.describe_unready(&all[..2]).unwrap().ends_with("NoQuota"));
    }

    #[test]
    fn a_part_is_ready_only_if_its_controller_says_so_about_its_current_generation() {
        for (_, kind, _) in KINDS {
            let ready = build_part(kind, None, "True", "");
            let (mut unseen, mut changed) = (ready.clone(), ready.clone());
            unseen["status"] = Value::Null;
            changed["status"]["conditions"][0]["observedGeneration"] = 1.into();
            let all = [ready, unseen, changed, build_part(kind, None, "False", "Error")];
            let are_ready = all.map(|part| Parts::Platform.describe_unready(&[part]).is_none());
            assert_eq!(are_ready, [true, false, false, false], "{kind}");
        }
    }

    #[test]
    fn the_release_of_a_package_counts_in_any_namespace() {
        let mut release = build_part("HelmRelease", Some("kube-system"), "False", "InstallFailed");
        release["metadata"]["labels"] = json!({ "cozystack.io/package": "cozystack.cozystack-scheduler" });
        assert!(Parts::Platform.describe_unready(&[release]).is_some());
    }
}
