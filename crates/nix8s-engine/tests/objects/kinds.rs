//! Kinds that come and go with their custom resource definitions.

use std::io::BufRead;
use std::io::BufReader;
use std::process::Stdio;
use std::time::Duration;

use nix8s_core::objects::ObjectId;
use nix8s_engine::port::Objects;
use nix8s_lab::Lab;
use serde_json::Value;
use serde_json::json;

use super::Cluster;
use super::MANIFEST;
use super::extract_round_lines;
use super::map;
use super::object;
use super::requests;

const POLL: Duration = Duration::from_millis(100);

/// A custom resource definition whose objects may have any content.
pub fn definition(group: &str, version: &str, [kind, plural]: [&str; 2]) -> Value {
    let schema = json!({ "type": "object", "x-kubernetes-preserve-unknown-fields": true });
    let version =
        json!({ "name": version, "served": true, "storage": true, "schema": { "openAPIV3Schema": schema } });
    let names = json!({ "kind": kind, "plural": plural });
    let spec = json!({ "group": group, "scope": "Cluster", "names": names, "versions": [version] });
    let name = format!("{plural}.{group}");
    object("apiextensions.k8s.io/v1", "CustomResourceDefinition", &name, json!({ "spec": spec }))
}

#[test]
fn kinds_come_before_their_objects_and_others_objects_are_not_taken_over() {
    let Some(lab) = Lab::start_or_skip(&[]) else { return };
    let Some(at) = Cluster::start_or_skip(&lab) else { return };
    let kind = definition("example.com", "v1", ["Shop", "shops"]);
    let shop = object("example.com/v1", "Shop", "one", json!({ "spec": { "open": true } }));
    let lines = at.round("", std::slice::from_ref(&shop));
    assert!(lines[0].contains("manifests.a needs the kind Shop"), "{lines:?}");
    let lines = at.round("", &[shop.clone(), kind.clone()]);
    assert!(lines.len() == 1 && lines[0].contains("apply-objects"), "{lines:?}");
    assert_eq!(at.get("/apis/example.com/v1/shops/one")["spec"]["open"], true);
    assert_eq!(at.round("", &[shop.clone(), kind.clone()]), [""; 0]);

    let theirs = map("theirs", "green").to_string();
    at.server
        .send_request("POST", "/api/v1/namespaces/default/configmaps?fieldManager=helm", &theirs)
        .unwrap();
    let all = [shop, kind, map("theirs", "blue")];
    let lines = at.round("", &all);
    assert!(lines[0].starts_with("Refused:") && lines[0].contains("\"helm\""), "{lines:?}");
    let lines = at.round(", forceConflicts: true", &all);
    assert!(lines[0].contains(r#""by":"helm""#), "{lines:?}");
}

/// Deletes a definition, and waits until the API server no longer answers for its objects.
pub async fn delete(objects: &dyn Objects, [definition, object]: &[ObjectId; 2]) {
    let live = objects.get(definition).await.unwrap().unwrap();
    objects.delete(definition, live["metadata"]["uid"].as_str().unwrap()).await.unwrap();
    while objects.get(definition).await.unwrap().is_some()
        || objects.list(&object.kind, None, "").await.is_ok()
    {
        tokio::time::sleep(POLL).await;
    }
}

/// A definition is established a moment before discovery lists its kind. An APIService without a server makes that
/// moment last until the test ends it.
#[test]
fn objects_wait_until_their_kind_is_served() {
    let Some(lab) = Lab::start_or_skip(&[]) else { return };
    let Some(at) = Cluster::start_or_skip(&lab) else { return };
    let all = [
        object("example.com/v1", "Shop", "one", json!({})),
        definition("example.com", "v1", ["Shop", "shops"]),
    ];
    let mut round = lab.operator(&at.command("manifests.a", MANIFEST, &all));
    let mut round = round.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(round.stdout.take().unwrap()).lines().map(Result::unwrap);
    assert!(lines.any(|line| line.contains("apply-objects")));

    let services = "/apis/apiregistration.k8s.io/v1/apiservices";
    let spec = json!({ "group": "example.com", "version": "v1", "groupPriorityMinimum": 1, "versionPriority": 1,
        "service": { "namespace": "default", "name": "missing" }, "insecureSkipTLSVerify": true });
    let in_the_way =
        object("apiregistration.k8s.io/v1", "APIService", "v1.example.com", json!({ "spec": spec }));
    at.server.send_request("POST", services, &in_the_way.to_string()).unwrap();
    while !at.server.send_request("GET", "/apis/example.com/v1", "").is_err_and(|why| why.contains("503")) {
        std::thread::sleep(POLL);
    }
    drop(round.stdin.take());
    at.server.wait_until(
        "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/shops.example.com",
        r#".status.conditions | any(.type == "Established" and .status == "True")"#,
    );
    let reads = || requests(&at, "customresourcedefinitions").0;
    let established = reads();
    while reads() < established + 2 && round.try_wait().unwrap().is_none() {
        std::thread::sleep(POLL);
    }
    at.server.send_request("DELETE", &format!("{services}/v1.example.com"), "").unwrap();
    assert_eq!(lines.find(|line| line.contains("=> failed")), None);
    assert!(round.wait().unwrap().success());
    assert_eq!(at.get("/apis/example.com/v1/shops/one")["kind"], "Shop");
}

/// `nix8s run` and the operator keep one client, which has seen the kind.
#[test]
fn a_definition_that_was_deleted_is_applied_again() {
    let Some(lab) = Lab::start_or_skip(&[]) else { return };
    let Some(at) = Cluster::start_or_skip(&lab) else { return };
    let all = [
        definition("example.com", "v1", ["Shop", "shops"]),
        object("example.com/v1", "Shop", "one", json!({})),
    ];
    at.round("", &all);
    let ids =
        serde_json::to_string(&all.each_ref().map(|object| ObjectId::from_object(object).unwrap())).unwrap();
    let mut round = at.command("manifests.a", MANIFEST, &all);
    let lines = extract_round_lines(&lab.operator(round.env("DELETED_AFTER_A_LOOK", ids)).output().unwrap());
    assert!(lines.len() == 1 && lines[0].matches("create").count() == 2, "{lines:?}");
    assert_eq!(at.get("/apis/example.com/v1/shops/one")["kind"], "Shop");
}
