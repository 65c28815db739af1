//! The Kubernetes port, tested with a real API server (development/lab.md).

#![expect(clippy::unwrap_used, reason = "a test says by a panic that it failed")]

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::process::Command;
use std::sync::Arc;

use nix8s_core::state::effect::MetadataPatch;
use nix8s_core::state::lease::Lease;
use nix8s_core::state::lease::Target;
use nix8s_core::state::observed::MANAGED_ANNOTATION;
use nix8s_engine::port::Kube;
use nix8s_engine::port::Pod;
use nix8s_engine::port::Store;
use nix8s_engine::real::Api;
use nix8s_engine::state::layout::KUBECONFIG;
use nix8s_engine::state::memory::Memory;
use nix8s_lab::ApiServer;
use nix8s_lab::Lab;

/// Nodes without a kubelet: this test sets their status.
const NODES: &str = "/api/v1/nodes";
const PODS: &str = "/api/v1/namespaces/default/pods";
const BUDGETS: &str = "/apis/policy/v1/namespaces/default/poddisruptionbudgets";

/// A lab with one control plane and no other machines.
struct Cluster<'lab> {
    lab: &'lab Lab,
    server: ApiServer<'lab>,
}

impl Cluster<'_> {
    /// Calls a method of the port in the lab's network, and returns its result in Rust's debug format.
    fn port(&self, call: &str) -> String {
        self.port_with(call, &std::fs::read_to_string(self.server.kubeconfig()).unwrap())
    }

    fn port_with(&self, call: &str, kubeconfig: &str) -> String {
        self.port_at(call, kubeconfig, "")
    }

    fn port_at(&self, call: &str, kubeconfig: &str, servers: &str) -> String {
        let mut command = Command::new(std::env::current_exe().unwrap());
        command.args(["--exact", "in_the_lab", "--ignored", "--nocapture"]);
        command.env("CALL", call).env("KUBECONFIG_TEXT", kubeconfig).env("SERVERS", servers);
        let output = self.lab.operator(&command).output().unwrap();
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        let answer = text(&output.stdout);
        let answer =
            answer.lines().find_map(|line| line.split_once("=> ")).map(|(_, answer)| answer.to_owned());
        answer.unwrap_or_else(|| panic!("{call}: {}\n{}", text(&output.stdout), text(&output.stderr)))
    }

    fn node(&self, name: &str) {
        let node = format!(r#"{{ "apiVersion": "v1", "kind": "Node", "metadata": {{ "name": "{name}" }} }}"#);
        self.server.send_request("POST", NODES, &node).unwrap();
        let status = r#"{ "status": { "nodeInfo": { "kubeletVersion": "v1.34.2+k3s1" },
            "capacity": { "pods": "110" }, "allocatable": { "pods": "110" } } }"#;
        self.server.send_request("PATCH", &format!("{NODES}/{name}/status"), status).unwrap();
    }

    /// Creates a Ready pod on w1, with further metadata and spec.
    fn pod(&self, name: &str, metadata: &str, spec: &str) {
        let pod = format!(
            r#"{{ "apiVersion": "v1", "kind": "Pod", "metadata": {{ "name": "{name}" {metadata} }},
                "spec": {{ "nodeName": "w1", "containers": [{{ "name": "a", "image": "a" }}] {spec} }} }}"#
        );
        self.server.send_request("POST", PODS, &pod).unwrap();
        self.phase(name, "Running");
    }

    fn phase(&self, name: &str, phase: &str) {
        let status = format!(
            r#"{{ "status": {{ "phase": "{phase}", "conditions": [{{ "type": "Ready", "status": "True" }}] }} }}"#
        );
        self.server.send_request("PATCH", &format!("{PODS}/{name}/status"), &status).unwrap();
    }

    fn get(&self, path: &str) -> serde_json::Value {
        serde_json::from_str(&self.server.send_request("GET", path, "").unwrap()).unwrap()
    }

    fn uid(&self, path: &str) -> String {
        self.get(path)["metadata"]["uid"].as_str().unwrap().to_owned()
    }
}

/// One call of the port, which prints its result: started by the tests below in the lab's network.
#[test]
#[ignore = "no test by itself: the others run it as a program in the network namespace of a lab, where the API server is"]
fn in_the_lab() {
    let call = std::env::var("CALL").unwrap();
    let store = Arc::new(Memory::new());
    store.write(KUBECONFIG, std::env::var("KUBECONFIG_TEXT").unwrap().as_bytes()).unwrap();
    let servers = std::env::var("SERVERS").unwrap_or_default();
    let api = Api::new(store).with_fallback_servers(servers.split_whitespace().map(str::to_owned).collect());
    let words: Vec<&str> = call.split(' ').collect();
    let node = || words[1].parse().unwrap();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let answer = runtime.block_on(async {
        match words[0] {
            "look" => {
                format!("{:?}", api.inspect().await.map(|seen| seen.nodes.into_keys().collect::<Vec<_>>()))
            }
            "node" => format!(
                "{:?}",
                api.get_node(&node()).await.map(|seen| seen.map(|seen| (seen.ready, seen.cordon)))
            ),
            "taints" => format!("{:?}", api.get_node(&node()).await.map(|seen| seen.map(|seen| seen.taints))),
            "cordon" => format!("{:?}", api.cordon(&node(), words[2]).await),
            "uncordon" => format!("{:?}", api.uncordon(&node()).await),
            "pods" => {
                let pods = api.list_pods_to_evict(&node()).await.unwrap().into_iter();
                let mark = |yes: bool, word: &'static str| if yes { word } else { "" };
                let pods = pods.map(|pod| {
                    let Pod { name, ending, bare, empty_dir, .. } = pod;
                    name + mark(bare, " bare") + mark(empty_dir, " data") + mark(ending, " ending")
                });
                pods.collect::<Vec<_>>().join(", ")
            }
            "evict" => {
                let (namespace, name, uid) = ("default".to_owned(), words[1].to_owned(), words[2].to_owned());
                let pod = Pod {
                    namespace,
                    name,
                    uid,
                    ending: false,
                    bare: false,
                    empty_dir: false,
                    tolerates_cordon: false,
                    serves: None,
                };
                format!("{:?}", api.evict(&pod).await)
            }
            "workloads" => {
                let seen = api.read_workloads(words.get(1).copied()).await.unwrap();
                let workloads = seen.by_name.iter().map(|(name, it)| {
                    let budget = it.closed_budget.as_ref().map(|budget| &budget.name);
                    (name, serde_json::json!([it.wanted, it.count_ready(), it.bound_to, budget]))
                });
                let claims: Vec<_> =
                    seen.volumes.iter().map(|it| (&it.claim, &it.machine, &it.path)).collect();
                serde_json::json!([workloads.collect::<std::collections::BTreeMap<_, _>>(), claims])
                    .to_string()
            }
            "watch" => {
                let ready = words.get(2).map(|text| serde_json::from_str(text).unwrap());
                api.set_watched(&node(), ready.as_ref()).await.unwrap();
                serde_json::json!(api.inspect().await.unwrap().watched).to_string()
            }
            "delete" => format!("{:?}", api.delete_node(&node(), words[2]).await),
            "set" => {
                let patch: MetadataPatch = serde_json::from_str(words[2]).unwrap();
                format!("{:?}", api.set_metadata(&node(), &patch).await)
            }
            "read-lease" => serde_json::to_string(&api.read_lease().await.unwrap()).unwrap(),
            "write-lease" => format!("{:?}", api.write_lease(&serde_json::from_str(words[1]).unwrap()).await),
            "leave" => format!("{:?}", api.remove_etcd_member(&node()).await),
            other => panic!("{other}?"),
        }
    });
    println!("\n=> {answer}");
}

#[test]
fn a_cordon_belongs_to_the_user_who_made_it() {
    let Some(lab) = Lab::start_or_skip(&[]) else { return };
    let Some(server) = lab.api_server_or_skip() else { return };
    let at = Cluster { lab: &lab, server };
    at.node("w1");
    at.node("node.example.com");
    assert_eq!(at.port("look"), r#"Ok(["w1"])"#);
    assert_eq!(at.port("node w1"), "Ok(Some((false, None)))");
    assert_eq!(at.port("node w2"), "Ok(None)");

    assert_eq!(at.port("cordon w1 run-1"), "Ok(())");
    assert_eq!(at.port("node w1"), "Ok(Some((false, Managed)))");
    assert_eq!(at.get(&format!("{NODES}/w1"))["metadata"]["annotations"]["nix8s.io/cordoned-by"], "run-1");
    assert_eq!(at.port("uncordon w1"), "Ok(())");
    let node = at.get(&format!("{NODES}/w1"));
    assert_eq!(node["metadata"]["annotations"]["nix8s.io/cordoned-by"], serde_json::Value::Null);
    assert_eq!(node["spec"]["unschedulable"], serde_json::Value::Null);

    let theirs = r#"{ "spec": { "unschedulable": true } }"#;
    at.server.send_request("PATCH", &format!("{NODES}/w1"), theirs).unwrap();
    assert_eq!(at.port("cordon w1 run-2"), "Ok(())");
    assert_eq!(at.port("uncordon w1"), "Ok(())");
    assert_eq!(at.port("node w1"), "Ok(Some((false, Foreign)))");
    assert_eq!(at.port("cordon w9 run-2"), r#"Err(NotFound { what: "node w9" })"#);

    // Another machine with the same name has another node.
    let uid = at.uid(&format!("{NODES}/w1"));
    let wrong = at.port("delete w1 00000000-0000-0000-0000-000000000000");
    assert!(wrong.starts_with("Err(Refused {") && wrong.contains("UID"), "{wrong}");
    assert_eq!(at.port(&format!("delete w1 {uid}")), "Ok(())");
    assert_eq!(at.port("node w1"), "Ok(None)");
    assert_eq!(at.port(&format!("delete w1 {uid}")), "Ok(())");
}

#[test]
fn one_computer_at_a_time_has_the_lease() {
    let Some(lab) = Lab::start_or_skip(&[]) else { return };
    let Some(server) = lab.api_server_or_skip() else { return };
    let at = Cluster { lab: &lab, server };
    let read = || serde_json::from_str::<Lease>(&at.port("read-lease")).unwrap();
    let write = |lease: &Lease| at.port(&format!("write-lease {}", serde_json::json!(lease)));
    assert_eq!(read(), Lease::default());
    let target = Target { number: 4, digest: "d".to_owned(), host: "here".to_owned() };
    let new = Lease {
        holder: "1".to_owned(),
        host: "here".to_owned(),
        run: "r".to_owned(),
        is_held: true,
        target,
        version: String::new(),
    };
    assert_eq!([write(&new), write(&new)], ["Ok(true)", "Ok(false)"]);
    let held = read();
    assert_eq!(held, Lease { version: held.version.clone(), ..new });
    assert_eq!([write(&held), write(&held)], ["Ok(true)", "Ok(false)"], "a renewal changes the version");
    assert_eq!(write(&Lease { is_held: false, ..read() }), "Ok(true)");
    assert!(!read().is_held && !read().was_taken_from(&held));

    // An earlier release replaces the spec, and keeps the annotation.
    let path = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/nix8s";
    let mut object = at.get(path);
    assert_eq!(object["spec"]["holderIdentity"], "here/1");
    object["spec"] = serde_json::json!({ "holderIdentity": "there/2" });
    at.server.send_request("PUT", path, &object.to_string()).unwrap();
    assert!(read().was_taken_from(&held) && read().target.supersedes(4, "d"));
}

/// Without a virtual address, each control plane has its own, and the kubeconfig names one of them.
#[test]
fn another_control_plane_is_asked_when_the_one_of_the_kubeconfig_is_away() {
    let Some(lab) = Lab::start_or_skip(&[]) else { return };
    let Some(server) = lab.api_server_or_skip() else { return };
    let at = Cluster { lab: &lab, server };
    at.node("w1");
    let kubeconfig = std::fs::read_to_string(at.server.kubeconfig()).unwrap();
    let here = kubeconfig.split('"').find(|text| text.starts_with("https://")).unwrap();
    let away = "https://127.0.0.1:1";
    let kubeconfig = kubeconfig.replace(here, away);
    assert!(at.port_with("look", &kubeconfig).starts_with("Err(NotReached"));
    assert_eq!(at.port_at("look", &kubeconfig, &format!("{away} {here}")), r#"Ok(["w1"])"#);
    assert!(
        at.port_at("look", &kubeconfig, &format!("{away} https://127.0.0.1:2")).starts_with("Err(NotReached")
    );
}

#[test]
fn a_drain_lists_its_pods_and_a_budget_blocks_an_eviction() {
    let Some(lab) = Lab::start_or_skip(&[]) else { return };
    let Some(server) = lab.api_server_or_skip() else { return };
    let at = Cluster { lab: &lab, server };
    at.node("w1");
    // There is no scheduler that could place its pods elsewhere, and this node is cordoned.
    at.server
        .send_request("PATCH", &format!("{NODES}/w1"), r#"{ "spec": { "unschedulable": true } }"#)
        .unwrap();
    let set = r#"{ "apiVersion": "apps/v1", "kind": "DaemonSet", "metadata": { "name": "agent" }, "spec": {
        "selector": { "matchLabels": { "app": "agent" } }, "template": { "metadata": { "labels": { "app": "agent" } },
        "spec": { "tolerations": [{ "operator": "Exists" }], "containers": [{ "name": "a", "image": "a" }] } } } }"#;
    at.server.send_request("POST", "/apis/apps/v1/namespaces/default/daemonsets", set).unwrap();
    let budget = r#"{ "apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": { "name": "web" },
        "spec": { "minAvailable": 2, "selector": { "matchLabels": { "app": "web" } } } }"#;
    at.server.send_request("POST", BUDGETS, budget).unwrap();

    at.pod("debug", "", "");
    at.pod("mirror", r#", "annotations": { "kubernetes.io/config.mirror": "1" }"#, "");
    at.pod("done", "", "");
    at.phase("done", "Succeeded");
    for name in ["web-1", "web-2"] {
        at.pod(name, r#", "labels": { "app": "web" }"#, r#", "volumes": [{ "name": "a", "emptyDir": {} }]"#);
    }
    let agents = r#"[.items[] | select(.metadata.name | startswith("agent-")) | .spec.nodeName]"#;
    at.server.wait_until(PODS, &format!("{agents} == [\"w1\"]"));
    assert_eq!(at.port("pods w1"), "debug bare, web-1 bare data, web-2 bare data");
    assert_eq!(at.port("pods w2"), "");

    at.server.wait_until(&format!("{BUDGETS}/web"), ".status.currentHealthy == 2");
    let uid = at.uid(&format!("{PODS}/web-1"));
    // 1.20 does not have policy/v1, and still accepts the request.
    assert_eq!(at.port(&format!("evict web-1 {uid}")), r#"Ok(Held { budget: "web" })"#);
    at.server
        .send_request("PATCH", &format!("{BUDGETS}/web"), r#"{ "spec": { "minAvailable": 1 } }"#)
        .unwrap();
    at.server.wait_until(&format!("{BUDGETS}/web"), ".status.disruptionsAllowed == 1");
    // A new pod with the same name stays.
    let other = "00000000-0000-0000-0000-000000000000";
    assert_eq!(at.port(&format!("evict debug {other}")), "Ok(Gone)");
    assert_eq!(at.port("pods w1"), "debug bare, web-1 bare data, web-2 bare data");
    assert_eq!(at.port(&format!("evict web-1 {uid}")), "Ok(Going)");
    assert_eq!(at.port("pods w1"), "debug bare, web-1 bare data ending, web-2 bare data");
    assert_eq!(at.port(&format!("evict web-9 {other}")), "Ok(Gone)");
}

#[test]
fn metadata_is_set_kept_and_removed() {
    let Some(lab) = Lab::start_or_skip(&[]) else { return };
    let Some(server) = lab.api_server_or_skip() else { return };
    let at = Cluster { lab: &lab, server };
    at.node("w1");
    let path = format!("{NODES}/w1");
    let theirs = r#"{ "metadata": { "labels": { "theirs": "x" } } }"#;
    at.server.send_request("PATCH", &path, theirs).unwrap();
    let set = |labels: &[(&str, Option<&str>)], managed: &str, add: &[&str], remove: &[&str]| {
        let text = |text: &&str| (*text).to_owned();
        let patch = MetadataPatch {
            labels: labels.iter().map(|(key, value)| ((*key).to_owned(), value.map(str::to_owned))).collect(),
            annotations: BTreeMap::from([(MANAGED_ANNOTATION.to_owned(), Some(managed.to_owned()))]),
            add_taints: add.iter().map(text).collect::<BTreeSet<_>>(),
            remove_taints: remove.iter().map(text).collect(),
        };
        at.port(&format!("set w1 {}", serde_json::to_string(&patch).unwrap()))
    };
    let first = r#"{"labels":["pool","tier"],"annotations":[],"taints":["gpu=yes:NoSchedule"]}"#;
    assert_eq!(
        set(&[("tier", Some("a")), ("pool", Some("b"))], first, &["gpu=yes:NoSchedule"], &[]),
        "Ok(())"
    );
    let node = at.get(&path);
    assert_eq!(
        (&node["metadata"]["labels"]["tier"], &node["metadata"]["labels"]["pool"]),
        (&"a".into(), &"b".into())
    );
    assert_eq!(at.port("taints w1"), r#"Ok(Some({"gpu=yes:NoSchedule"}))"#);

    // A value of nix8s that a user changed is set back. Values of other users stay.
    at.server.send_request("PATCH", &path, r#"{ "metadata": { "labels": { "tier": "wrong" } } }"#).unwrap();
    assert_eq!(set(&[("tier", Some("a"))], first, &[], &[]), "Ok(())");
    assert_eq!(at.get(&path)["metadata"]["labels"]["tier"], "a");
    let refused = set(&[("theirs", Some("ours"))], first, &[], &[]);
    assert!(refused.starts_with("Err(Refused {") && refused.contains(".metadata.labels.theirs"), "{refused}");

    // Only what is no longer configured is removed.
    let second = r#"{"labels":["tier"],"annotations":[],"taints":[]}"#;
    assert_eq!(set(&[("pool", None)], second, &[], &["gpu=yes:NoSchedule"]), "Ok(())");
    let labels = at.get(&path)["metadata"]["labels"].clone();
    assert_eq!(labels["pool"], serde_json::Value::Null);
    assert_eq!((&labels["tier"], &labels["theirs"]), (&"a".into(), &"x".into()));
    assert_eq!(at.port("taints w1"), "Ok(Some({}))");

    // A missing node is not created.
    assert_eq!(
        at.port(r#"set w9 {"labels":{"a":"b"},"annotations":{},"add_taints":[],"remove_taints":[]}"#),
        r#"Err(NotFound { what: "node w9" })"#
    );
    assert_eq!(at.port("node w9"), "Ok(None)");
}

#[test]
fn the_server_and_the_credentials_are_verified() {
    let Some(lab) = Lab::start_or_skip(&[]) else { return };
    let Some(server) = lab.api_server_or_skip() else { return };
    let at = Cluster { lab: &lab, server };
    assert_eq!(at.port("look"), "Ok([])");
    let good = std::fs::read_to_string(at.server.kubeconfig()).unwrap();
    // The right server, but the kubeconfig has another authority than the server's own.
    let other = include_str!("../src/real/kube/tests/authority.txt").trim();
    let authority = good.split("certificate-authority-data: ").nth(1).unwrap().split(' ').next().unwrap();
    let why = at.port_with("look", &good.replace(authority, other));
    assert!(why.starts_with("Err(NotReached {") && why.contains("certificate"), "{why}");
    // Credentials that it does not accept.
    let user = good.lines().find(|line| line.contains("client-certificate-data")).unwrap();
    let why = at.port_with("look", &good.replace(user, "  user: { token: nobody }"));
    assert_eq!(why, r#"Err(NotAccepted { message: "Unauthorized" })"#);
    at.server.disconnect();
    let why = at.port("look");
    assert!(why.starts_with("Err(NotReached {"), "{why}");
}

#[test]
fn k3s_removes_a_member_on_request_and_confirms_it() {
    let Some(lab) = Lab::start_or_skip(&[]) else { return };
    let Some(server) = lab.api_server_or_skip() else { return };
    let at = Cluster { lab: &lab, server };
    at.node("cp1");
    let path = format!("{NODES}/cp1");
    // The member was removed before, and has joined again as another member.
    let member = r#"{ "metadata": { "annotations": { "etcd.k3s.cattle.io/node-name": "cp1-1a2b",
        "etcd.k3s.cattle.io/removed-node-name": "cp1-0f0f" } } }"#;
    at.server.send_request("PATCH", &path, member).unwrap();
    // This test does the work of k3s.
    std::thread::scope(|scope| {
        let left = scope.spawn(|| at.port("leave cp1"));
        at.server.wait_until(
            &path,
            r#".metadata.annotations | .["etcd.k3s.cattle.io/remove"] == "true" and (has("etcd.k3s.cattle.io/removed-node-name") | not)"#,
        );
        assert!(!left.is_finished(), "it waits");
        let removed =
            r#"{ "metadata": { "annotations": { "etcd.k3s.cattle.io/removed-node-name": "cp1-1a2b" } } }"#;
        at.server.send_request("PATCH", &path, removed).unwrap();
        assert_eq!(left.join().unwrap(), "Ok(())");
    });
}

#[test]
fn workloads_have_their_pods_volumes_and_closed_budgets_and_the_cluster_keeps_the_watch() {
    use serde_json::json;

    let Some(lab) = Lab::start_or_skip(&[]) else { return };
    let Some(server) = lab.api_server_or_skip() else { return };
    let at = Cluster { lab: &lab, server };
    let send = |method: &str, path: &str, object: serde_json::Value| {
        drop(at.server.send_request(method, path, &object.to_string()).unwrap());
    };
    let add_pod = |name: &str, kind: &str, owner: &str, spec: &str| {
        let owner = json!([{ "apiVersion": "example.com/v1", "kind": kind, "name": owner, "uid": name, "controller": true }]);
        at.pod(
            name,
            &format!(
                r#", "labels": {{ "pod": "{name}", "pod-template-hash": "5d4" }}, "ownerReferences": {owner}"#
            ),
            spec,
        );
    };
    let claim = r#", "volumes": [{ "name": "data", "persistentVolumeClaim": { "claimName": "data" } }]"#;
    at.node("w1");
    add_pod("web-1", "ReplicaSet", "web-5d4", "");
    add_pod("job-1", "Job", "job", r#", "restartPolicy": "Never""#);
    // An operator's database of one pod, one of two pods whose primary fails over, and a storage system's data path.
    add_pod("one-1", "Cluster", "one", claim);
    add_pod("two-1", "Cluster", "two", "");
    add_pod("two-2", "Cluster", "two", "");
    add_pod("engine", "Manager", "engine", "");
    for pod in ["one-1", "two-1", "engine"] {
        send(
            "POST",
            BUDGETS,
            json!({ "metadata": { "name": pod }, "spec": { "minAvailable": 1, "selector": { "matchLabels": { "pod": pod } } } }),
        );
        let status =
            json!({ "desiredHealthy": 1, "expectedPods": 1, "currentHealthy": 1, "disruptionsAllowed": 0 });
        send("PATCH", &format!("{BUDGETS}/{pod}/status"), json!({ "status": status }));
    }
    let on_w1 = json!({ "matchExpressions": [{ "key": "kubernetes.io/hostname", "operator": "In", "values": ["w1"] }] });
    let spec = json!({ "capacity": { "storage": "1Gi" }, "accessModes": ["ReadWriteOnce"], "local": { "path": "/srv/data" },
        "claimRef": { "namespace": "default", "name": "data" }, "nodeAffinity": { "required": { "nodeSelectorTerms": [on_w1] } } });
    send("POST", "/api/v1/persistentvolumes", json!({ "metadata": { "name": "data" }, "spec": spec }));
    let spec = json!({ "accessModes": ["ReadWriteOnce"], "resources": { "requests": { "storage": "1Gi" } } });
    let claims = "/api/v1/namespaces/default/persistentvolumeclaims";
    send("POST", claims, json!({ "metadata": { "name": "data" }, "spec": spec }));
    at.server.wait_until("/api/v1/persistentvolumes/data", r#".status.phase == "Bound""#);

    let read = |call: &str| serde_json::from_str::<serde_json::Value>(&at.port(call)).unwrap();
    let workloads = json!({
        "default/cluster/one": [null, 1, ["w1"], "one-1"],
        "default/cluster/two": [null, 2, [], null],
        "default/deployment/web": [null, 1, [], null],
        "default/manager/engine": [null, 1, [], null],
    });
    assert_eq!(read("workloads"), json!([workloads, [["default/data", "w1", "/srv/data"]]]));
    assert_eq!(read("workloads kube-public"), json!([{}, []]));

    read(r#"watch w1 {"a/b/c":2}"#);
    assert_eq!(read("watch w2 {}"), json!({ "w1": { "a/b/c": 2 }, "w2": {} }));
    assert_eq!(read("watch w1"), json!({ "w2": {} }));

    // An operator has not yet replaced the pods of one database, and another database was deleted.
    let version = json!({ "name": "v1", "served": true, "storage": true, "schema": { "openAPIV3Schema": { "type": "object" } } });
    let spec = json!({ "group": "db.example.com", "scope": "Namespaced", "names": { "kind": "Base", "plural": "bases" }, "versions": [version] });
    let definition = json!({ "metadata": { "name": "bases.db.example.com" }, "spec": spec });
    send("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", definition);
    at.server.wait_until("/apis", r#"any(.groups[]; .name == "db.example.com")"#);
    at.server.wait_until("/apis/db.example.com/v1", r#"any(.resources[]; .name == "bases")"#);
    let object =
        json!({ "apiVersion": "db.example.com/v1", "kind": "Base", "metadata": { "name": "empty" } });
    send("POST", "/apis/db.example.com/v1/namespaces/default/bases", object);
    read(r#"watch w1 {"default/base/empty":1,"default/base/deleted":1}"#);
    let seen = &read("workloads")[0];
    assert_eq!(
        json!([seen["default/base/empty"], seen["default/base/deleted"]]),
        json!([[null, 0, [], null], null])
    );
}
