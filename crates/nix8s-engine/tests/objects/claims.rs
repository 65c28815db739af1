//! Volume claims, with the real garbage collector and the real StatefulSet controller.

use std::io::BufRead;
use std::io::BufReader;
use std::process::Stdio;

use nix8s_lab::Lab;
use serde_json::Value;
use serde_json::json;

use super::Cluster;
use super::MANIFEST;
use super::deployment;
use super::extract_round_lines;
use super::kinds::definition;
use super::map;
use super::object;

const CLAIMS: &str = "/api/v1/namespaces/default/persistentvolumeclaims";
const PODS: &str = "/api/v1/namespaces/default/pods";
const DB: &str = "/apis/apps/v1/namespaces/default/statefulsets/db";

/// Nothing provisions volumes here, so the claim only names a volume.
fn build_claim(name: &str, size: &str) -> Value {
    let spec = json!({ "accessModes": ["ReadWriteOnce"], "volumeName": "any", "resources": { "requests": { "storage": size } } });
    object("v1", "PersistentVolumeClaim", name, json!({ "spec": spec }))
}

fn build_database(replicas: u32, size: &str) -> Value {
    let mut spec = deployment("db:1", "db")["spec"].take();
    spec["replicas"] = replicas.into();
    spec["podManagementPolicy"] = "Parallel".into();
    spec["persistentVolumeClaimRetentionPolicy"] = json!({ "whenDeleted": "Delete", "whenScaled": "Delete" });
    spec["volumeClaimTemplates"] = json!([build_claim("data", size)]);
    object("apps/v1", "StatefulSet", "db", json!({ "spec": spec }))
}

impl Cluster<'_> {
    fn list_claim_uids(&self) -> Vec<Value> {
        let all = self.get("/api/v1/persistentvolumeclaims");
        let all = all["items"].as_array().unwrap().iter().map(|claim| &claim["metadata"]);
        all.filter(|it| it["deletionTimestamp"].is_null()).map(|it| it["uid"].clone()).collect()
    }

    fn wait_for_owned_claims(&self, count: usize) {
        let uid = &self.get(DB)["metadata"]["uid"];
        for path in [PODS, CLAIMS] {
            self.server.wait_until(
                path,
                &format!("[.items[].metadata.ownerReferences[0].uid] == [range({count}) | {uid}]"),
            );
        }
    }

    /// A claim without an owner is safe from the garbage collector, however late that runs.
    #[track_caller]
    fn assert_claims_are_free(&self, uids: &[Value]) {
        self.server.wait_until(PODS, ".items == []");
        assert!(
            self.get(CLAIMS)["items"]
                .as_array()
                .unwrap()
                .iter()
                .all(|it| it["metadata"]["ownerReferences"].is_null())
        );
        assert_eq!(self.list_claim_uids(), uids);
    }

    fn create(&self, path: &str, mut object: Value, owner: Option<&Value>) -> Value {
        let refer = |it: &Value| json!([{ "apiVersion": it["apiVersion"], "kind": it["kind"], "name": it["metadata"]["name"], "uid": it["metadata"]["uid"] }]);
        object["metadata"]["ownerReferences"] = owner.map(refer).into();
        serde_json::from_str(&self.server.send_request("POST", path, &object.to_string()).unwrap()).unwrap()
    }

    fn apply_and_lose(&self, claim: &str, objects: &[Value]) -> String {
        let mut command = self.command("manifests.a", MANIFEST, objects);
        extract_round_lines(&self.lab.operator(command.env("LOSE_CLAIM", claim)).output().unwrap()).concat()
    }
}

#[test]
fn a_stateful_set_loses_only_the_claim_that_an_approval_names() {
    let Some(lab) = Lab::start_or_skip(&[]) else { return };
    let Some(at) = Cluster::start_or_skip(&lab) else { return };
    at.round("", &[build_database(2, "1Gi")]);
    at.wait_for_owned_claims(2);
    let uids = at.list_claim_uids();

    at.round(", replace: true", &[build_database(2, "2Gi")]);
    assert_eq!(
        at.get(DB)["spec"]["volumeClaimTemplates"][0]["spec"]["resources"]["requests"]["storage"],
        "2Gi"
    );
    at.wait_for_owned_claims(2);
    assert_eq!(at.list_claim_uids(), uids);

    let lines = at.round("", &[]).concat();
    assert!(
        lines.contains("data-db-0") && lines.contains("data-db-1") && !lines.contains("failed"),
        "{lines}"
    );
    at.assert_claims_are_free(&uids);

    // No pod becomes ready, so the rollback deletes the new StatefulSet, which has taken the claims over.
    let failing = ", wait: true, timeout: 2s";
    at.round("", &[map("a", "blue")]);
    at.round(failing, &[map("a", "blue"), build_database(2, "2Gi")]);
    at.assert_claims_are_free(&uids);

    at.round("", &[map("a", "blue"), build_database(1, "2Gi")]);
    let lines = at.round(failing, &[map("a", "blue"), build_database(2, "2Gi")]).concat();
    assert!(lines.contains("default/data-db-1"), "the rollback would scale down: {lines}");
    at.wait_for_owned_claims(2);

    let smaller = [map("a", "blue"), build_database(1, "2Gi")];
    let lines = at.apply_and_lose("default/data-db-0", &smaller);
    assert!(lines.starts_with("NeedsApproval") && lines.contains("default/data-db-1"), "{lines}");
    assert_eq!(at.get(DB)["spec"]["replicas"], 2);
    at.apply_and_lose("default/data-db-1", &smaller);
    assert_eq!(at.get(DB)["spec"]["replicas"], 1);
    assert_eq!(at.list_claim_uids()[0], uids[0]);
}

#[test]
fn the_claims_below_a_custom_resource_are_found_on_every_path() {
    let Some(lab) = Lab::start_or_skip(&[]) else { return };
    let Some(at) = Cluster::start_or_skip(&lab) else { return };
    let (kind, path) =
        ([definition("example.com", "v1", ["Shop", "shops"])], "/apis/example.com/v1/shops/one");
    at.round("", &[kind[0].clone(), object("example.com/v1", "Shop", "one", json!({}))]);
    let shop = at.get(path);

    // The first claim appears between the plan and its step.
    let mut round = lab.operator(&at.command("manifests.a", MANIFEST, &kind));
    let mut round = round.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(round.stdout.take().unwrap()).lines().map(Result::unwrap);
    assert!(lines.any(|line| line.contains("delete-objects")));
    at.create(CLAIMS, build_claim("direct", "1Gi"), Some(&shop));
    drop(round.stdin.take());
    assert!(lines.any(|line| line.contains("failed") && line.contains("default/direct")));
    round.wait().unwrap();

    let between = at.create("/api/v1/namespaces/default/configmaps", map("between", "blue"), Some(&shop));
    at.create(CLAIMS, build_claim("indirect", "1Gi"), Some(&between));
    at.create("/api/v1/namespaces", object("v1", "Namespace", "tenant", json!({})), Some(&shop));
    at.create(&CLAIMS.replace("default", "tenant"), build_claim("inside", "1Gi"), None);
    let crds = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
    at.create(crds, definition("example.com", "v1", ["Till", "tills"]), Some(&shop));
    at.server.wait_until("/apis/example.com/v1/tills", ".items == []");
    let till =
        at.create("/apis/example.com/v1/tills", object("example.com/v1", "Till", "one", json!({})), None);
    at.create(CLAIMS, build_claim("defined", "1Gi"), Some(&till));
    let unrelated = at.create(CLAIMS, build_claim("unrelated", "1Gi"), None);

    let lines = at.round("", &kind).concat();
    assert!(
        lines.contains("claims default/defined, default/direct, default/indirect and tenant/inside:"),
        "{lines}"
    );
    assert_eq!(at.get(path), shop);

    for claim in
        [format!("{CLAIMS}/defined"), format!("{CLAIMS}/indirect"), CLAIMS.replace("default", "tenant")]
    {
        at.server.send_request("DELETE", &claim, "").unwrap();
    }
    at.apply_and_lose("default/direct", &kind);
    assert!(at.server.send_request("GET", path, "").is_err());
    assert!(at.list_claim_uids().contains(&unrelated["metadata"]["uid"]));
}
