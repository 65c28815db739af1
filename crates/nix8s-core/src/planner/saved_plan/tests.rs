//! The comparisons that simulated clusters cannot reach, because their manifests and systems follow from the configuration alone.

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use jiff::Timestamp;
use serde_json::json;

use super::*;
use crate::model::approval::Risk;
use crate::objects::ApplyMethod;
use crate::objects::ObjectChange;
use crate::objects::ObservedObjectSet;
use crate::planner::plan::Purpose;
use crate::planner::plan::Step;
use crate::state::effect::Effect;
use crate::state::observed::Known;
use crate::state::observed::Observed;
use crate::state::observed::ObservedApi;
use crate::state::observed::ObservedMachine;
use crate::state::observed::SshReachability;
use crate::state::observed::System;
use crate::tool::objects::PrintedSet;

const SET: &str = "manifests.web";

fn make_change(name: &str, path: &str) -> ObjectChange {
    let object = json!({ "apiVersion": "v1", "kind": "ConfigMap", "name": name });
    serde_json::from_value(
        json!({ "object": object, "does": "change", "fields": [{ "path": path, "to": "hunter2" }] }),
    )
    .unwrap()
}

fn observe(system: &str, changes: Vec<ObjectChange>) -> Observed {
    let objects =
        BTreeMap::from([(SET.to_owned(), ObservedObjectSet { changes, ..ObservedObjectSet::default() })]);
    let path = crate::model::StorePath::new(&format!("/nix/store/{}-system", system.repeat(32)));
    let system = System {
        path,
        parts: Default::default(),
        version: None,
        foundation: None,
        layout: None,
        needs: None,
        warnings: Vec::new(),
    };
    Observed {
        at: Timestamp::UNIX_EPOCH,
        machines: BTreeMap::from([(
            "w1".parse().unwrap(),
            ObservedMachine { reach: SshReachability::TimedOut, probe: None },
        )]),
        api: Known::Known(ObservedApi { objects, ..ObservedApi::default() }),
        wanted: Known::Known(BTreeMap::from([("w1".parse().unwrap(), system)])),
        wanted_version: "1.35".parse().unwrap(),
        no_systems: None,
        build_platforms: Known::Unknown,
        secrets: Known::Known(BTreeSet::new()),
        secret_files: BTreeMap::new(),
        kubeconfig: Known::Unknown,
        created: Default::default(),
        backup: Default::default(),
        history: Default::default(),
    }
}

fn make_step(seen: &Observed, method: ApplyMethod) -> Step {
    let changes = seen.api.as_option().unwrap().objects[SET].changes.clone();
    let effect =
        Effect::ApplyObjects { set: SET.to_owned(), digest: String::new(), changes, wait: None, method };
    Step {
        id: effect.id(),
        effect,
        purpose: Purpose::ObjectsDiffer,
        by: "objects",
        risk: Risk::None,
        after: Vec::new(),
    }
}

fn digest(content: &str, random: &str, salt: &str) -> ObjectSources {
    let objects = vec![json!({ "content": content, "random": random })];
    let generated = BTreeMap::from([(0, vec!["/random".to_owned()])]);
    digest_sources(
        &[PrintedSet { name: SET.to_owned(), objects, generated, ..PrintedSet::default() }],
        &BTreeMap::new(),
        Some(&salt.into()),
    )
}

/// The differences from a plan that changes the field `data.a` of the ConfigMap `a`.
fn compare(now: &Observed, content: &str, method: ApplyMethod) -> String {
    let before = observe("a", vec![make_change("a", "data.a")]);
    let steps = [make_step(&before, ApplyMethod::Direct)];
    let saved = SavedCluster::record(&before, &steps, BTreeMap::new(), digest("old", "1", "salt"));
    assert!(!serde_json::to_string(&saved).unwrap().contains("hunter2"));
    let found =
        find_differences(&saved, now, Some(&digest(content, "2", "salt")), [&[make_step(now, method)], &[]]);
    found.iter().map(ToString::to_string).collect()
}

#[test]
fn only_the_saved_objects_and_fields_are_changed() {
    let compare_changes = |changes| compare(&observe("a", changes), "old", ApplyMethod::Direct);
    assert_eq!(compare_changes(vec![make_change("a", "data.a")]), "");
    assert_eq!(compare_changes(Vec::new()), "");
    for (name, path) in [("a", "data.b"), ("b", "data.a")] {
        assert!(compare_changes(vec![make_change(name, path)]).contains("has changed in the cluster"));
    }
    let upgrade = ApplyMethod::Upgrade { hooks: Vec::new(), deletes: vec![make_change("b", "").object] };
    assert!(compare(&observe("a", Vec::new()), "old", upgrade).contains("would be deleted"));
}

#[test]
fn an_edited_manifest_or_module_outdates_the_plan() {
    assert!(
        compare(&observe("a", Vec::new()), "new", ApplyMethod::Direct)
            .starts_with("the content of manifests.web")
    );
    assert!(
        compare(&observe("b", Vec::new()), "old", ApplyMethod::Direct)
            .starts_with("the project now evaluates to the system")
    );
}

#[test]
fn a_digest_cannot_be_reproduced_without_the_salt() {
    assert_ne!(digest("old", "1", "salt"), digest("old", "1", "guess"));
}

#[test]
fn a_plan_does_not_undo_newer_content_that_a_colleague_has_applied() {
    let with_applied = |applied: &str| ObjectSources {
        applied: BTreeMap::from([(SET.to_owned(), applied.to_owned())]),
        ..digest("v2", "1", "salt")
    };
    let differs = observe("a", vec![make_change("a", "data.a")]);
    let steps = [make_step(&differs, ApplyMethod::Direct)];
    let saved = SavedCluster::record(&differs, &steps, BTreeMap::new(), with_applied("v1"));
    let compare = |seen, applied| find_differences(&saved, seen, Some(&with_applied(applied)), [&[], &[]]);
    assert_eq!(compare(&differs, "v1"), []);
    assert_eq!(compare(&differs, "v3"), [super::Difference::Applied(SET.to_owned())]);
    let is_done = observe("a", Vec::new());
    assert_eq!(compare(&is_done, "v2"), []);
}

#[test]
fn an_unrelated_file_of_a_flake_does_not_change_the_digest_of_a_path() {
    let digest = |hash: &str, name: &str| {
        let file = format!("/nix/store/{}-{name}", hash.repeat(32));
        super::digest_settings(&json!({ "manifests": { "web": { "file": file } } }), &[])
    };
    assert_eq!(digest("a", "source/web.yaml"), digest("b", "source/web.yaml"));
    assert_ne!(digest("a", "source/web.yaml"), digest("a", "source/shop.yaml"));
    assert_ne!(digest("a", "web.yaml"), digest("b", "web.yaml"));
}
