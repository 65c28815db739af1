//! Objects of the configuration and a real API server (development/lab.md): they are compared, applied, corrected and deleted.

#![expect(clippy::unwrap_used, reason = "a test says by a panic that it failed")]

mod claims;
mod kinds;

use std::process::Command;
use std::process::Stdio;
use std::sync::Arc;

use async_trait::async_trait;
use nix8s_core::config::input;
use nix8s_core::model::approval::Approval;
use nix8s_core::model::approval::Risk;
use nix8s_core::planner::plan::CheckedPlan;
use nix8s_core::planner::plan::Plan;
use nix8s_core::planner::reconcile;
use nix8s_core::state::effect::Effect;
use nix8s_core::state::history::History;
use nix8s_core::tool;
use nix8s_core::tool::Output;
use nix8s_engine::execute::Limits;
use nix8s_engine::execute::execute;
use nix8s_engine::observe::inspect_cluster;
use nix8s_engine::port::Exec;
use nix8s_engine::port::ExecError;
use nix8s_engine::port::Ports;
use nix8s_engine::port::Store;
use nix8s_engine::progress::Observer;
use nix8s_engine::progress::Progress;
use nix8s_engine::real::Api;
use nix8s_engine::real::SystemClock;
use nix8s_engine::real::SystemRng;
use nix8s_engine::state::journal::Journal;
use nix8s_engine::state::layout::KUBECONFIG;
use nix8s_engine::state::memory::Memory;
use nix8s_engine::stop::Stop;
use nix8s_engine::world::World;
use nix8s_lab::ApiServer;
use nix8s_lab::Lab;
use serde_json::Value;
use serde_json::json;

const MANIFEST: &str = "manifests: { resources: { a: { file: a.yaml } } }, ";
const MAPS: &str = "/api/v1/namespaces/shop/configmaps";
const DEPLOYMENTS: &str = "/apis/apps/v1/namespaces/shop/deployments";

/// Answers `nix8s objects` with the objects of a test, and refuses all other commands.
struct Printer;

#[async_trait]
impl Exec for Printer {
    async fn run(&self, command: &tool::Command) -> Result<Output, ExecError> {
        if !command.argv.iter().any(|word| word == "objects") {
            return Err(ExecError::Refused);
        }
        Ok(Output { status: 0, stdout: std::env::var("OBJECTS").unwrap(), stderr: String::new() })
    }
}

/// Prints failures.
struct Ignore;

impl Observer for Ignore {
    fn on_progress(&mut self, progress: &Progress) {
        if let Progress::StepFailed { failure, .. } = progress {
            println!("=> failed: {}", failure.message);
        }
    }
}

/// Observes, plans and applies once, and prints what was planned: started by the tests below in the lab's network.
#[test]
#[ignore = "no test by itself: the others run it as a program in the network namespace of a lab, where the API server is"]
fn in_the_lab() {
    let store = Arc::new(Memory::new());
    store.write(KUBECONFIG, std::env::var("KUBECONFIG_TEXT").unwrap().as_bytes()).unwrap();
    let bytes = std::env::var("CONFIGURATION").unwrap().into_bytes();
    let sources = [input::Source { name: "nix8s.yaml".to_owned(), at: input::DocumentPart::Document, bytes }];
    let cluster = input::load(&sources).fleet.unwrap().clusters.into_values().next().unwrap();
    let ports = Ports {
        exec: Arc::new(Printer),
        kube: Arc::new(Api::new(store.clone())),
        clock: Arc::new(SystemClock),
        store: store.clone(),
        rng: Arc::new(SystemRng),
    };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async {
        let approval = Approval {
            lose_claims: std::env::var("LOSE_CLAIM").into_iter().collect(),
            ..Approval::default()
        };
        let world = World::new(cluster.clone(), ports.clone(), ".".to_owned(), approval).unwrap();
        let mut history = History::default();
        history.objects.insert("manifests.a".to_owned(), None);
        if let Ok(deleted) = std::env::var("DELETED_AFTER_A_LOOK") {
            inspect_cluster(&world, &history).await;
            kinds::delete(&Api::new(store.clone()), &serde_json::from_str(&deleted).unwrap()).await;
        }
        let began = std::time::Instant::now();
        let (seen, _) = inspect_cluster(&world, &history).await;
        println!("=> looked in {} ms", began.elapsed().as_millis());
        let now = ports.clock.now();
        let mut plan: Plan = reconcile::plan(&cluster, &seen, now, &world.approval);
        let is_managed =
            |effect: &Effect| matches!(effect, Effect::ApplyObjects { .. } | Effect::DeleteObjects { .. });
        plan.steps.retain(|step| is_managed(&step.effect));
        let sets = ["manifests.", "helm."];
        for wait in plan.waits.iter().filter(|wait| sets.iter().any(|set| wait.text.starts_with(set))) {
            println!("=> {:?}: {}", wait.cause, wait.text);
        }
        for step in &plan.steps {
            println!("=> {}", serde_json::to_string(&step.effect).unwrap());
        }
        // A test that changes something between the plan and its execution keeps the input open until then.
        std::io::read_to_string(std::io::stdin()).unwrap();
        let mut journal = Journal::open(store, ports.clock.clone(), "run".to_owned()).unwrap();
        let window = std::time::Duration::from_secs(300);
        let limits = Limits { covered: Risk::Removes, deadline: now + window, window };
        let plan = CheckedPlan::new(&cluster, &seen, &plan, &world.approval).unwrap();
        execute(&world, &mut journal, plan, limits, &mut Stop::never(), &mut Ignore).await.unwrap();
    });
}

struct Cluster<'lab> {
    lab: &'lab Lab,
    server: ApiServer<'lab>,
}

impl<'lab> Cluster<'lab> {
    /// An API server with one node.
    fn start_or_skip(lab: &'lab Lab) -> Option<Self> {
        let cluster = Self { lab, server: lab.api_server_or_skip()? };
        cluster.node();
        Some(cluster)
    }

    /// What is planned for these objects, what it waits for, and what fails, by line; `settings` are those of
    /// the manifest.
    fn round(&self, settings: &str, objects: &[Value]) -> Vec<String> {
        let keys = match objects {
            [] => String::new(),
            _ => format!("manifests: {{ resources: {{ a: {{ file: a.yaml {settings} }} }} }}, "),
        };
        self.round_of("manifests.a", &keys, objects)
    }

    /// What [`Self::round`] returns, for a set that is configured by these keys of the cluster.
    fn round_of(&self, set: &str, keys: &str, objects: &[Value]) -> Vec<String> {
        extract_round_lines(&self.lab.operator(&self.command(set, keys, objects)).output().unwrap())
    }

    /// The program that makes such a round, to be run in the lab.
    fn command(&self, set: &str, keys: &str, objects: &[Value]) -> Command {
        let sets = json!({ "version": 1, "sets": [{ "name": set, "objects": objects}] });
        let configuration = format!(
            "clusters: {{ c: {{ version: '1.35', {keys}members: {{ cp1: {{ ip: 127.0.0.1, \
             node: {{ role: control-plane, install: {{ disk: /dev/sda }} }} }} }} }} }}\nprovisioning: {{ manual: {{}} }}\n"
        );
        let kubeconfig = std::fs::read_to_string(self.server.kubeconfig()).unwrap();
        let mut command = Command::new(std::env::current_exe().unwrap());
        command.args(["--exact", "in_the_lab", "--ignored", "--nocapture"]);
        command.env("CONFIGURATION", configuration).env("KUBECONFIG_TEXT", kubeconfig);
        command.env("OBJECTS", sets.to_string());
        command
    }

    fn get(&self, path: &str) -> Value {
        serde_json::from_str(&self.server.send_request("GET", path, "").unwrap()).unwrap()
    }

    /// A Ready node without a kubelet.
    fn node(&self) {
        let node = r#"{ "apiVersion": "v1", "kind": "Node", "metadata": { "name": "c-cp1" } }"#;
        self.server.send_request("POST", "/api/v1/nodes", node).unwrap();
        let status = r#"{ "status": { "nodeInfo": { "kubeletVersion": "v1.35.1+k3s1" },
            "conditions": [{ "type": "Ready", "status": "True" }] } }"#;
        self.server.send_request("PATCH", "/api/v1/nodes/c-cp1/status", status).unwrap();
    }
}

/// The lines in which a round reported its plan and its failures.
fn extract_round_lines(output: &std::process::Output) -> Vec<String> {
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    assert!(output.status.success(), "{text}\n{}", String::from_utf8_lossy(&output.stderr));
    let lines = text.lines().filter_map(|line| Some(line.split_once("=> ")?.1.to_owned()));
    lines.filter(|line| !line.starts_with("looked in")).collect()
}

fn object(api: &str, kind: &str, name: &str, more: Value) -> Value {
    let mut object = json!({ "apiVersion": api, "kind": kind, "metadata": { "name": name } });
    let Value::Object(more) = more else { panic!("{more} is no map") };
    object.as_object_mut().unwrap().extend(more);
    object
}

fn map(name: &str, colour: &str) -> Value {
    object("v1", "ConfigMap", name, json!({ "data": { "colour": colour } }))
}

fn deployment(image: &str, label: &str) -> Value {
    let template = json!({
        "metadata": { "labels": { "app": label } },
        "spec": { "containers": [{ "name": "web", "image": image }] },
    });
    let selector = json!({ "matchLabels": { "app": label } });
    object(
        "apps/v1",
        "Deployment",
        "web",
        json!({ "spec": { "replicas": 2, "selector": selector, "template": template } }),
    )
}

#[test]
fn objects_are_applied_corrected_and_deleted() {
    let Some(lab) = Lab::start_or_skip(&[]) else { return };
    let Some(at) = Cluster::start_or_skip(&lab) else { return };
    let shop = || object("v1", "Namespace", "shop", json!({}));
    let settings = ", namespace: shop";
    let wanted = [shop(), map("a", "blue"), map("b", "blue"), deployment("web:1", "web")];

    // Nothing is applied while the namespace is missing.
    let lines = at.round(settings, &wanted[1..]);
    assert!(lines[0].starts_with("Unknown: manifests.a: there is no namespace shop"), "{lines:?}");
    let lines = at.round(settings, &wanted);
    assert_eq!(lines.len(), 1, "{lines:?}");
    assert_eq!(lines[0].matches(r#""does":"create""#).count(), 4, "{lines:?}");
    assert_eq!(at.get(&format!("{MAPS}/a"))["data"]["colour"], "blue");
    assert_eq!(at.round(settings, &wanted), [""; 0], "nothing is left to do");

    // Another client changes one object, and an autoscaler scales another: only the first change is reverted.
    let version = at.get(&format!("{MAPS}/b"))["metadata"]["resourceVersion"].clone();
    at.server
        .send_request(
            "PATCH",
            &format!("{MAPS}/a?fieldManager=kubectl-edit"),
            r#"{ "data": { "colour": "red" } }"#,
        )
        .unwrap();
    let scale = r#"{ "spec": { "replicas": 5 } }"#;
    at.server
        .send_request("PATCH", &format!("{DEPLOYMENTS}/web/scale?fieldManager=autoscaler"), scale)
        .unwrap();
    let lines = at.round(settings, &wanted);
    assert_eq!(lines.len(), 1, "{lines:?}");
    let field = r#"{"path":"data.colour","from":"\"red\"","to":"\"blue\"","by":"kubectl-edit"}"#;
    assert!(lines[0].contains(field) && !lines[0].contains("replicas"), "{lines:?}");
    assert_eq!(at.get(&format!("{MAPS}/a"))["data"]["colour"], "blue");
    assert_eq!(at.get(&format!("{DEPLOYMENTS}/web"))["spec"]["replicas"], 5);
    assert_eq!(at.get(&format!("{MAPS}/b"))["metadata"]["resourceVersion"], version, "it was not written");
    assert_eq!(at.round(settings, &wanted), [""; 0]);

    // A change of an immutable field is refused, unless replacing the object is allowed.
    let other = [shop(), map("a", "blue"), deployment("web:1", "other")];
    let lines = at.round(settings, &other);
    assert!(lines[0].starts_with("Refused:") && lines[0].contains("`replace: true`"), "{lines:?}");
    let lines = at.round(&format!("{settings}, replace: true"), &other);
    assert!(lines[0].contains(r#""does":"replace""#), "{lines:?}");

    // Objects that are no longer configured are deleted, except the namespace.
    let lines = at.round(settings, &other);
    assert!(
        lines.len() == 1 && lines[0].contains("delete-objects") && lines[0].contains(r#""name":"b""#),
        "{lines:?}"
    );
    assert!(at.server.send_request("GET", &format!("{MAPS}/b"), "").is_err());
    let lines = at.round(settings, &[]);
    assert!(
        lines[0].contains(r#""stay":[{"apiVersion":"v1","kind":"Namespace","name":"shop"}]"#),
        "{lines:?}"
    );
    assert!(at.server.send_request("GET", &format!("{MAPS}/a"), "").is_err());
    at.get("/api/v1/namespaces/shop");
    assert_eq!(at.round(settings, &[]), [""; 0]);
}

#[test]
fn an_upgrade_that_does_not_become_ready_is_rolled_back() {
    let Some(lab) = Lab::start_or_skip(&[]) else { return };
    let Some(at) = Cluster::start_or_skip(&lab) else { return };
    let shop = || object("v1", "Namespace", "shop", json!({}));
    let before = [shop(), map("a", "blue"), deployment("web:1", "web")];
    at.round(", namespace: shop", &before);
    let version = |path: &str| at.get(path)["metadata"]["resourceVersion"].clone();
    let unchanged = version("/api/v1/namespaces/shop");

    // There is no kubelet that would start the pods.
    let broken = [shop(), map("a", "red"), map("new", "red"), deployment("web:2", "web")];
    let lines = at.round(", namespace: shop, wait: true, timeout: 2s", &broken);
    let failure = lines.last().unwrap();
    assert!(
        failure.contains("Deployment shop/web") && failure.contains("objects were rolled back"),
        "{lines:?}"
    );
    assert_eq!(at.get(&format!("{MAPS}/a"))["data"]["colour"], "blue");
    assert!(at.server.send_request("GET", &format!("{MAPS}/new"), "").is_err(), "it was not there before");
    let image = "/spec/template/spec/containers/0/image";
    assert_eq!(at.get(&format!("{DEPLOYMENTS}/web")).pointer(image).unwrap(), "web:1");
    assert_eq!(version("/api/v1/namespaces/shop"), unchanged);

    let lines = at.round(", namespace: shop", &before);
    assert!(lines.len() == 1 && !lines[0].contains("fields"), "{lines:?}");
    assert_eq!(at.round(", namespace: shop", &before), [""; 0]);

    let kept = at.round(", namespace: shop, wait: true, timeout: 2s, rollback: false", &broken);
    assert!(kept.last().unwrap().starts_with("failed: Deployment shop/web"), "{kept:?}");
    assert_eq!(at.get(&format!("{MAPS}/a"))["data"]["colour"], "red");
}

#[test]
fn objects_that_have_only_a_name_are_deleted_too() {
    let Some(lab) = Lab::start_or_skip(&[]) else { return };
    let Some(at) = Cluster::start_or_skip(&lab) else { return };
    at.round("", &[object("v1", "ServiceAccount", "bare", json!({ "secrets": null }))]);
    let path = "/api/v1/namespaces/default/serviceaccounts/bare";
    at.get(path);
    at.round("", &[]);
    assert!(at.server.send_request("GET", path, "").is_err());
}

/// The record of a run that was killed says the old content, and its objects may have the new one.
#[test]
fn a_change_that_was_killed_can_be_taken_back() {
    let Some(lab) = Lab::start_or_skip(&[]) else { return };
    let Some(at) = Cluster::start_or_skip(&lab) else { return };
    let hook = json!({
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": { "name": "never-ends", "annotations": { "helm.sh/hook": "post-upgrade" } },
        "spec": { "containers": [{ "name": "web", "image": "web:1" }] },
    });
    at.round("", &[map("a", "blue")]);
    let round = at.command("manifests.a", MANIFEST, &[map("a", "red"), hook]);
    let mut running = lab.operator(&round).stdin(Stdio::null()).stdout(Stdio::null()).spawn().unwrap();
    at.server.wait_until("/api/v1/namespaces/default/pods", ".items | length == 1");
    running.kill().unwrap();
    running.wait().unwrap();
    at.round("", &[map("a", "blue")]);
    assert_eq!(at.get("/api/v1/namespaces/default/configmaps/a")["data"]["colour"], "blue");
}

/// How many requests for a resource the API server has received: those that read, and those that applied one.
fn requests(at: &Cluster<'_>, resource: &str) -> (u64, u64) {
    let metrics = at.server.send_request("GET", "/metrics", "").unwrap();
    let of = |verbs: &[&str]| {
        let is_one = |line: &&str| {
            line.starts_with("apiserver_request_total{")
                && line.contains(&format!("resource=\"{resource}\""))
                && verbs.iter().any(|verb| line.contains(&format!("verb=\"{verb}\"")))
        };
        let number = |line: &str| line.rsplit(' ').next().unwrap().parse::<f64>().unwrap() as u64;
        metrics.lines().filter(is_one).map(number).sum()
    };
    (of(&["GET", "LIST"]), of(&["APPLY"]))
}

#[test]
fn unchanged_objects_are_read_together() {
    let Some(lab) = Lab::start_or_skip(&[]) else { return };
    let Some(at) = Cluster::start_or_skip(&lab) else { return };
    let all: Vec<Value> = (0..300).map(|number| map(&format!("map-{number}"), "blue")).collect();
    at.round("", &all);
    let (read, applied) = requests(&at, "configmaps");
    assert_eq!(at.round("", &all), [""; 0]);
    let (read_since, applied_since) = requests(&at, "configmaps");
    assert_eq!(applied_since, applied);
    // Controllers read some ConfigMaps, too.
    assert!(read_since - read < 20, "{} requests for 300 objects", read_since - read);
}

/// Controllers write to objects at any time, even between the read of an object and its dry run or apply.
#[test]
fn concurrent_writes_of_controllers_are_neither_planned_nor_reverted() {
    let Some(lab) = Lab::start_or_skip(&[]) else { return };
    let Some(at) = Cluster::start_or_skip(&lab) else { return };
    let names: Vec<_> = (0..60).map(|number| format!("map-{number}")).collect();
    let paint = |colour: &str| {
        let data = json!({ "data": { "colour": colour, "leader": "none" } });
        let maps = names.iter().map(|name| object("v1", "ConfigMap", name, data.clone()));
        at.round(", ignoreFields: [{ kind: ConfigMap, paths: [data.leader] }]", &Vec::from_iter(maps))
    };
    let locate = |name: &str| format!("/api/v1/namespaces/default/configmaps/{name}");
    paint("blue");
    std::thread::scope(|scope| {
        let controller = scope.spawn(|| {
            for name in &names {
                let path = format!("{}?fieldManager=controller", locate(name));
                let patch =
                    r#"{ "metadata": { "annotations": { "seen": "yes" } }, "data": { "leader": "a" } }"#;
                at.server.send_request("PATCH", &path, patch).unwrap();
            }
        });
        for colour in ["red", "blue"].iter().cycle().take_while(|_| !controller.is_finished()) {
            let lines = paint(colour).concat();
            let fields = ["data.colour", "metadata.annotations", "data.leader", "failed:"]
                .map(|path| lines.matches(path).count());
            assert_eq!(fields, [names.len(), 0, 0, 0], "{lines}");
        }
    });
    let reverted = names.iter().filter(|name| at.get(&locate(name))["data"]["leader"] != "a");
    assert_eq!(Vec::from_iter(reverted), [""; 0]);
}

#[test]
fn a_rollback_keeps_what_a_controller_has_written_since_the_upgrade() {
    let Some(lab) = Lab::start_or_skip(&[]) else { return };
    let Some(at) = Cluster::start_or_skip(&lab) else { return };
    let ignored = ", ignoreFields: [{ kind: ConfigMap, paths: [data.leader] }]";
    let paint = |colour: &str| {
        object("v1", "ConfigMap", "a", json!({ "data": { "colour": colour, "leader": "none" } }))
    };
    let path = "/api/v1/namespaces/default/configmaps/a";
    at.round(ignored, &[paint("blue")]);
    let installed = at.get(path);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            assert!((0..10_000).any(|_| at.get(path) != installed), "the upgrade did not begin");
            let patch = r#"{ "data": { "leader": "a" } }"#;
            at.server.send_request("PATCH", &format!("{path}?fieldManager=controller"), patch).unwrap();
        });
        at.round(&format!("{ignored}, wait: true, timeout: 3s"), &[paint("red"), deployment("web:2", "web")]);
    });
    assert_eq!(at.get(path)["data"], json!({ "colour": "blue", "leader": "a" }));
}
