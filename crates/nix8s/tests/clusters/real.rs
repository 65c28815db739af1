//! Shared by the tests of clusters: nix8s in the project's directory, kubectl, and the definition of a healthy cluster.

use std::process::Child;
use std::process::Command;
use std::process::Output;
use std::process::Stdio;

use nix8s_lab::Bucket;
use nix8s_lab::Cluster;
use nix8s_lab::Distribution;
use nix8s_lab::Host;
use nix8s_lab::Lab;
use serde_json::Value;

use crate::background::Apply;
use crate::place::choose_binary;

/// Selects the nodes that are Ready and schedulable, by name.
pub const WELL: &str = r#"[.items[] | select(.spec.unschedulable | not) | select(.status.conditions[] |
    .type == "Ready" and .status == "True") | .metadata.name]"#;

/// nix8s in the project's directory, run by the operator.
pub fn command(lab: &Lab, args: &[&str]) -> Command {
    let mut command = Command::new(choose_binary(lab));
    command.args(args).current_dir(lab.home().join("flake"));
    command.envs([("AWS_ACCESS_KEY_ID", Bucket::KEY), ("AWS_SECRET_ACCESS_KEY", Bucket::SECRET)]);
    lab.operator(&command)
}

/// All output of a program.
pub fn text(output: &Output) -> String {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    format!("{}{}", text(&output.stdout), text(&output.stderr))
}

/// Runs nix8s, which must exit with this code, and returns its output.
#[track_caller]
pub fn nix8s(lab: &Lab, args: &[&str], code: i32) -> String {
    let output = command(lab, args).output().unwrap();
    let all = text(&output);
    assert_eq!(output.status.code(), Some(code), "{args:?}: {all}");
    all
}

#[track_caller]
pub fn json(lab: &Lab, args: &[&str]) -> Value {
    let output = command(lab, args).output().unwrap();
    serde_json::from_slice(&output.stdout).unwrap_or_else(|why| panic!("{why}: {}", text(&output)))
}

/// Runs a command that carries plans out, which must exit with this code, and returns the JSON line that says how the run ended.
#[track_caller]
pub fn read_ending(lab: &Lab, args: &[&str], code: i32) -> Value {
    let output = nix8s(lab, &[args, &["-o", "json"]].concat(), code);
    let mut lines = output.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    lines.rfind(|line| line["type"] == "ended").unwrap_or_else(|| panic!("{output}"))
}

/// Runs `apply`, which must succeed without doing anything.
#[track_caller]
pub fn assert_nothing_to_apply(lab: &Lab) {
    let ended = read_ending(lab, &["apply", "--yes"], 0);
    assert!(ended["done"] == 0 && ended["failed"] == 0, "{ended}");
}

/// The ids of the steps that a plan has now, such as `drain:prod-w1`.
#[track_caller]
pub fn list_steps(lab: &Lab) -> Vec<String> {
    let plan = json(lab, &["plan", "-o", "json"]);
    plan["plans"][0]["steps"]
        .as_array()
        .unwrap()
        .iter()
        .map(|step| step["id"].as_str().unwrap().to_owned())
        .collect()
}

/// The plan must have a wait with this `kind` or this `cause`.
#[track_caller]
pub fn assert_plan_waits(lab: &Lab, name: &str) {
    let plan = json(lab, &["plan", "-o", "json"]);
    let waits = &plan["plans"][0]["waits"];
    assert!(
        waits.as_array().unwrap().iter().any(|wait| wait["kind"] == name || wait["cause"] == name),
        "{name}: {waits}"
    );
}

/// The entry in `fleet.json` that makes a host run k3s, for tests that write their own flake.
pub fn runs_k3s(host: &Host<'_>) -> String {
    let role = if host.name().contains("cp") { "control-plane" } else { "worker" };
    format!(r#""kubernetes": {{ "distribution": "k3s", "role": "{role}", "address": "{}" }}"#, host.address())
}

/// The version of k3s in a lab with one release.
pub fn k3s() -> String {
    Distribution::K3s.version(nix8s_lab::FIRST)
}

/// Creates an age identity for the user, and the secrets of the cluster.
pub fn secrets(lab: &Lab) {
    // A user without an identity gets one with their first project.
    nix8s(lab, &["init", "../other"], 0);
    nix8s(lab, &["secrets", "generate"], 0);
}

/// The output of kubectl with the kubeconfig that nix8s wrote.
#[track_caller]
pub fn kubectl(lab: &Lab, args: &[&str]) -> String {
    let mut kubectl = Command::new("kubectl");
    let kubeconfig = lab.home().join(".local/state/nix8s/prod/k8s/kubeconfig");
    let output = lab.operator(kubectl.args(args).env("KUBECONFIG", kubeconfig)).output().unwrap();
    assert!(output.status.success(), "kubectl {args:?}: {}", text(&output));
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// An activation script for a single k3s server that is emulated or overloaded. k3s exits if one of its components needs more than
/// ten seconds to renew its lease.
pub const DISABLE_LEADER_ELECTION: &str = "mkdir -p /var/lib/nix8s/k3s.yaml.d
    printf 'kube-%s-arg+: [leader-elect=false]\\n' controller-manager cloud-controller-manager scheduler > /var/lib/nix8s/k3s.yaml.d/slow.yaml";

/// Changes the configuration.
pub fn edit(lab: &Lab, change: impl FnOnce(String) -> String) {
    let path = lab.home().join("flake/nix8s.yaml");
    let text = std::fs::read_to_string(&path).unwrap();
    std::fs::write(path, change(text)).unwrap();
}

/// Gives a key of the cluster a value, in YAML of one line; without one, removes the key.
pub fn set(lab: &Lab, key: &str, value: &str) {
    edit(lab, |text| {
        // The keys of a template have the same indentation, and both have `network`.
        let (templates, cluster) = text.split_at(text.find("clusters:").unwrap());
        let others = cluster.lines().filter(|line| !line.starts_with(&format!("    {key}: ")));
        let text: String = others.map(|line| format!("{line}\n")).collect();
        let line = if value.is_empty() { String::new() } else { format!("    {key}: {value}\n") };
        templates.to_owned() + &text.replace("    members:\n", &format!("{line}    members:\n"))
    });
}

/// Writes a file of the project.
pub fn write(lab: &Lab, name: &str, content: &str) {
    let path = lab.home().join("flake").join(name);
    std::fs::create_dir_all(path.parent().unwrap()).unwrap();
    std::fs::write(path, content).unwrap();
}

/// The output of a script of the operator's, which must succeed. It has the kubeconfig that nix8s wrote.
#[track_caller]
pub fn sh(lab: &Lab, script: &str) -> String {
    let output = script_of_operator(lab, script).output().unwrap();
    assert!(output.status.success(), "{script}: {}", text(&output));
    String::from_utf8_lossy(&output.stdout).trim().to_owned()
}

/// Repeats a script until it succeeds, and returns its output.
#[track_caller]
pub fn eventually(lab: &Lab, script: &str) -> String {
    sh(
        lab,
        &format!(
            "until ({script}) >~/tried 2>&1; do [ $SECONDS -lt 180 ] || {{ cat ~/tried; exit 1; }}; sleep 0.5; done; cat ~/tried"
        ),
    )
}

/// A server on the operator's computer, which ends when this is dropped.
pub struct Server(Child);

impl Server {
    pub fn start(lab: &Lab, command: &str) -> Self {
        let mut server = script_of_operator(lab, &format!("exec {command}"));
        Self(server.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap())
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn script_of_operator(lab: &Lab, script: &str) -> Command {
    let mut bash = Command::new("bash");
    bash.args(["-euo", "pipefail", "-c", script]).current_dir(lab.home().join("flake"));
    lab.operator(bash.env("KUBECONFIG", lab.home().join(".local/state/nix8s/prod/k8s/kubeconfig")))
}

/// Applies objects to the cluster.
#[track_caller]
pub fn apply(lab: &Lab, name: &str, objects: &str) {
    let file = lab.home().join(format!("{name}.yaml"));
    std::fs::write(&file, objects).unwrap();
    kubectl(lab, &["apply", "--filename", file.to_str().unwrap()]);
}

/// Installs a cluster, starting from installers.
#[track_caller]
pub fn install(lab: &Lab, distribution: Distribution) {
    secrets(lab);
    install_rest(lab, distribution);
}

/// Installs what is not installed yet. If the distribution has no pod network, the user installs one when nix8s asks for it.
#[track_caller]
pub fn install_rest(lab: &Lab, distribution: Distribution) {
    let mut running = Apply::begin(lab);
    if distribution != Distribution::K3s {
        running.wait_for("no pod network is installed");
        apply(lab, "flannel", nix8s_lab::FLANNEL);
    }
    running.succeeds();
}

/// Checks that a cluster is in the state that its user expects: every node is Ready, schedulable, labelled as configured and
/// at this version, every control plane is a voting member of etcd and nothing else is a member, nothing is left to do, and
/// kubectl works.
#[track_caller]
pub fn is_well(lab: &Lab, nodes: &[&str], version: &str) {
    is_well_with_waits(lab, nodes, version, &[]);
}

/// Like [`is_well`], but the plan must have waits of exactly these kinds.
#[track_caller]
pub fn is_well_with_waits(lab: &Lab, nodes: &[&str], version: &str, kinds: &[&str]) {
    let kubernetes: Cluster<'_> = lab.kubernetes();
    kubernetes.wait_until("/api/v1/nodes", &format!("{WELL} == {nodes:?}"));
    let each = format!(
        r#"all(.items[]; .status.nodeInfo.kubeletVersion == {version:?} and .metadata.labels["example.com/lab"] == "yes"
            and (.metadata.annotations // {{}} | keys | all(startswith("nix8s.io/cordon") | not))
            and (.metadata.name | contains("cp")) == (.metadata.labels | has("node-role.kubernetes.io/control-plane")))"#
    );
    kubernetes.wait_until("/api/v1/nodes", &each);
    // Clusters that share two processors miss etcd's heartbeats, and requests fail during the election.
    let has_answered = r#"all(.plans[0].waits[]; .kind != "api-is-silent")"#;
    eventually(
        lab,
        &format!("nix8s plan -o json >~/plan.json && jq --exit-status '{has_answered}' ~/plan.json"),
    );
    let plans: Value = serde_json::from_str(&sh(lab, "cat ~/plan.json")).unwrap();
    let plan = &plans["plans"][0];
    // What was removed stays away, and the plan says so.
    let waits = plan["waits"].as_array().unwrap().iter().filter(|wait| wait["cause"] != "tombstone");
    let waits: Vec<&str> = waits.map(|wait| wait["reason"]["kind"].as_str().unwrap()).collect();
    assert!(plan["steps"] == Value::Array(Vec::new()) && waits == kinds, "{plan:#}");
    let servers: Vec<&str> = nodes.iter().copied().filter(|name| name.contains("cp")).collect();
    assert_eq!(voters(lab), servers);
    // No member of kubeadm would begin a cluster of its own after losing its data.
    for host in lab.hosts() {
        let missing = host.try_run(&[
            "grep",
            "-L",
            "initial-cluster-state=existing",
            "/etc/kubernetes/manifests/etcd.yaml",
        ]);
        assert_eq!(missing.map(|ran| ran.stdout).unwrap_or_default(), "", "{}", host.name());
    }
    let seen = kubectl(lab, &["get", "nodes", "--output=name"]);
    assert_eq!(seen.lines().count(), nodes.len(), "{seen}");
}

/// Runs etcdctl on the first control plane that answers.
#[track_caller]
pub fn ask_etcd(lab: &Lab, arguments: &str) -> Value {
    const ASK: &str = r#"
        PATH=$PATH:/run/current-system/sw/bin
        for keys in /var/lib/rancher/k3s/server/tls/etcd:server-ca:client /etc/kubernetes/pki/etcd:ca:healthcheck-client \
          /var/lib/k0s/pki/etcd:ca:server; do
          folder=${keys%%:*} keys=${keys#*:}
          [ -e "$folder/${keys#*:}.key" ] || continue
          exec etcdctl --cacert="$folder/${keys%:*}.crt" --cert="$folder/${keys#*:}.crt" --key="$folder/${keys#*:}.key" \
            --endpoints=https://127.0.0.1:2379 $1 --write-out=json
        done; exit 1"#;
    let answer = lab.hosts().filter(|host| host.name().contains("cp")).find_map(|host| {
        let ran = host.run(&["sh", "-c", ASK, "sh", arguments]);
        (ran.code == 0).then_some(ran.stdout)
    });
    serde_json::from_str(&answer.expect("a control plane answers")).unwrap()
}

/// The members of etcd, which all have a vote, by the names of their nodes, according to the first control plane that answers.
#[track_caller]
pub fn voters(lab: &Lab) -> Vec<String> {
    let listed = ask_etcd(lab, "member list");
    let members = listed["members"].as_array().unwrap();
    assert!(members.iter().all(|member| member["isLearner"] != true), "{listed:#}");
    let mut names: Vec<String> = members
        .iter()
        .map(|member| {
            let name = member["name"].as_str().unwrap();
            // k3s appends eight digits.
            match name.rsplit_once('-') {
                Some((node, digits)) if digits.len() == 8 => node.to_owned(),
                _ => name.to_owned(),
            }
        })
        .collect();
    names.sort();
    names
}

/// The output of a command in a pod. An API server keeps connections to kubelets open and only notices at the next
/// request that a kubelet has restarted, so the request is repeated.
#[track_caller]
fn exec(lab: &Lab, pod: &str, script: &str) -> String {
    let mut kubectl = Command::new("kubectl");
    let kubeconfig = lab.home().join(".local/state/nix8s/prod/k8s/kubeconfig");
    kubectl.args(["exec", pod, "--", "/bin/sh", "-c", script]).env("KUBECONFIG", kubeconfig);
    let mut output = lab.operator(&kubectl).output().unwrap();
    if text(&output).contains("error sending request") {
        output = lab.operator(&kubectl).output().unwrap();
    }
    assert!(output.status.success(), "{pod}: {}", text(&output));
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// Creates a workload whose pods tolerate every taint, also that of a cordoned node. They answer with the name of their host.
#[track_caller]
pub fn run_everywhere(lab: &Lab, kind: &str, name: &str, pod: &str) {
    let web = r#"{ name: web, image: "lab/web:1", command: [/bin/busybox, httpd, -f, -p, "80", -h, /etc] }"#;
    let objects = format!(
        "apiVersion: apps/v1\nkind: {kind}\nmetadata: {{ name: {name} }}\nspec:\n  selector: {{ matchLabels: {{ app: {name} }} }}\n  \
         template:\n    metadata: {{ labels: {{ app: {name} }} }}\n    \
         spec: {{ {pod}, tolerations: [{{ operator: Exists }}], containers: [{web}] }}\n"
    );
    apply(lab, name, &objects);
}

/// Creates a pod on every node that answers with its name, and lets each of them ask all others.
#[track_caller]
pub fn pods_reach_each_other(lab: &Lab, nodes: usize) {
    run_everywhere(lab, "DaemonSet", "everywhere", "terminationGracePeriodSeconds: 1");
    kubectl(lab, &["rollout", "status", "daemonset/everywhere", "--timeout=120s"]);
    let field = |path: &str| {
        let output = format!("--output=jsonpath={{.items[*].{path}}}");
        kubectl(lab, &["get", "pods", "--selector=app=everywhere", &output])
    };
    let (addresses, pods) = (field("status.podIP"), field("metadata.name"));
    let mut expected: Vec<&str> = pods.split_whitespace().collect();
    expected.sort_unstable();
    assert_eq!(expected.len(), nodes, "{pods}");
    let ask = format!("for address in {addresses}; do wget -q -T 10 -O - http://$address/hostname; done");
    for pod in &expected {
        let output = exec(lab, pod, &ask);
        let mut answers: Vec<&str> = output.split_whitespace().collect();
        answers.sort_unstable();
        assert_eq!(answers, expected, "asked from {pod}");
    }
}
