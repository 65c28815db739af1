//! What a plan has seen stops being true during a drain: a control plane dies, another computer applies, or the run is suspended.
//! The machines and the API server are the judges. The output of nix8s only says how far a run has got, and why it has failed.

use std::time::Duration;

use nix8s_lab::Distribution;
use nix8s_lab::FIRST;
use nix8s_lab::Lab;
use serde_json::Value;

use crate::background::Apply;
use crate::real::*;

const HOSTS: [&str; 3] = ["cp1", "cp2", "cp3"];
const NODES: &str = "/api/v1/nodes";
const DEPLOYMENTS: &str = "/apis/apps/v1/namespaces/default/deployments";
const BUDGETS: &str = "/apis/policy/v1/namespaces/default/poddisruptionbudgets";

/// One pod on each node. The fourth pod finds no node, so the budget could allow an eviction, and the plan begins the drain.
const WEB: &str = r#"{ "metadata": { "name": "web" }, "spec": { "replicas": 4, "selector": { "matchLabels": { "app": "web" } },
    "template": { "metadata": { "labels": { "app": "web" } }, "spec": {
      "terminationGracePeriodSeconds": 1, "containers": [{ "name": "web", "image": "lab/web:1" }],
      "affinity": { "podAntiAffinity": { "requiredDuringSchedulingIgnoredDuringExecution": [
        { "topologyKey": "kubernetes.io/hostname", "labelSelector": { "matchLabels": { "app": "web" } } }] } } } } } }"#;
const BUDGET: &str = r#"{ "metadata": { "name": "web" }, "spec": { "minAvailable": 3, "selector": { "matchLabels": { "app": "web" } } } }"#;

#[test]
#[ignore = "takes minutes: make test-features"]
fn k3s_gets_no_step_from_an_outdated_plan() {
    disturb_rollouts(Distribution::K3s);
}

#[test]
#[ignore = "takes minutes: make test-features"]
fn kubeadm_gets_no_step_from_an_outdated_plan() {
    disturb_rollouts(Distribution::Kubeadm);
}

fn disturb_rollouts(distribution: Distribution) {
    let Some(lab) = Lab::with_kubernetes_or_skip(&[FIRST], &HOSTS) else { return };
    let team = Team { lab: &lab, distribution };
    team.write_commit("installed");
    install(&lab, distribution);
    if distribution == Distribution::Kubeadm {
        kubectl(&lab, &["taint", "nodes", "--all", "node-role.kubernetes.io/control-plane-"]);
    }
    // A pause between two machines is where another run could slip in.
    set(&lab, "upgrade", "{ pause: 2s }");
    team.lose_another_control_plane();
    team.apply_two_commits_at_once();
    team.wake_a_run_that_was_overtaken();
    is_well(&lab, &["prod-cp1", "prod-cp2", "prod-cp3"], &distribution.version(FIRST));
}

/// Two computers, `laptop` and `desk`, and their cluster.
struct Team<'lab> {
    lab: &'lab Lab,
    distribution: Distribution,
}

impl Team<'_> {
    fn lose_another_control_plane(&self) {
        let mut run = self.begin_held_rollout("first");
        let drained = HOSTS.into_iter().find(|host| self.is_cordoned(host) == Some(true)).unwrap();
        // The kubeconfig of k3s names cp1, whose death would also stop a run that ignores the quorum.
        let dead = self.lab.host(HOSTS.into_iter().rfind(|host| *host != drained).unwrap());
        dead.power_off();
        assert!((0..100).any(|_| self.write_once()), "two members elect a leader");
        self.release_drains();

        // An overloaded etcd fails single requests. Without its quorum, it fails all of them.
        let assert_writable = || assert!((0..3).any(|_| self.write_once()), "etcd takes no writes");
        let is_back = (0..1000).any(|_| {
            assert_writable();
            self.is_cordoned(drained) == Some(false)
        });
        assert!(is_back, "{drained} stays drained for work that cannot begin");
        run.wait_until("a wait for the dead machine", |output| {
            assert_writable();
            output.contains(r#""cause":"silent""#)
        });
        assert_eq!(self.is_cordoned(drained), Some(false));

        dead.power_on();
        run.succeeds();
        let activations = self.take_activations();
        assert_eq!(
            activations[0],
            (dead.name(), "installed".to_owned()),
            "no machine restarts before the dead machine is back"
        );
        assert_rollouts(&activations[1..], &["first"]);
        self.assert_cluster_runs("first");
    }

    fn apply_two_commits_at_once(&self) {
        let mut first = self.begin_held_rollout("second");
        let mut second = self.begin_apply("desk", "third");
        second.wait_for("changed-elsewhere");
        self.release_drains();
        let codes = [("second", first.wait_for_exit()), ("third", second.wait_for_exit())];
        let succeeded =
            Vec::from_iter(codes.iter().filter(|(_, code)| *code == Some(0)).map(|(commit, _)| *commit));
        assert_eq!(succeeded.first(), Some(&"second"), "the run that has begun finishes: {codes:?}");
        assert_rollouts(&self.take_activations(), &succeeded);
        self.assert_cluster_runs(succeeded.last().unwrap());
    }

    fn wake_a_run_that_was_overtaken(&self) {
        let mut sleeper = self.begin_held_rollout("fourth");
        sleeper.suspend();
        self.release_drains();
        self.begin_apply("desk", "fifth").succeeds();
        assert_rollouts(&self.take_activations(), &["fifth"]);

        // No budget protects these pods from the drain that the run is still in.
        self.start_pods();
        let list_pods = || {
            kubectl(
                self.lab,
                &["get", "pods", "--output=jsonpath={.items[*].metadata['uid','deletionTimestamp']}"],
            )
        };
        let pods = list_pods();
        sleeper.resume();
        assert!(matches!(sleeper.wait_for_exit(), Some(1..)));
        let is_reason = |line: &str| line.contains(r#""type":"ended""#) && line.contains("changed-elsewhere");
        assert!(sleeper.output().lines().any(is_reason));
        assert_eq!(self.take_activations(), []);
        assert_eq!(list_pods(), pods);
        self.assert_cluster_runs("fifth");
    }

    /// Each commit has its own kernel. Its systems note each activation and each boot, by the one clock that all hosts have.
    fn write_commit(&self, commit: &str) {
        let system = format!(
            r#""kernel": "{commit}", "activation": "echo $(date +%s%N) {commit} >>/var/lib/activations""#
        );
        self.lab.write_cluster(self.distribution, FIRST, &HOSTS.map(|host| (host, system.as_str())));
    }

    fn begin_apply(&self, computer: &str, commit: &str) -> Apply<'_> {
        println!("{computer} applies the {commit} commit");
        self.write_commit(commit);
        sh(self.lab, &format!("mkdir -p ~/{computer} && cp -r ~/flake ~/{computer}"));
        Apply::begin_on(self.lab, computer)
    }

    /// Returns when the budget holds the first drain up.
    fn begin_held_rollout(&self, commit: &str) -> Apply<'_> {
        self.take_activations();
        self.start_pods();
        self.lab.kubernetes().send_request("POST", BUDGETS, BUDGET).unwrap();
        self.lab.kubernetes().wait_until(&format!("{BUDGETS}/web"), ".status.expectedPods == 4");
        let mut run = self.begin_apply("laptop", commit);
        run.wait_until("a held drain", |output| {
            output.lines().any(|line| line.contains("step-held") && line.contains("drain:"))
        });
        run
    }

    fn start_pods(&self) {
        let kubernetes = self.lab.kubernetes();
        kubernetes.wait_until("/api/v1/namespaces/default/pods", ".items == []");
        kubernetes.send_request("POST", DEPLOYMENTS, WEB).unwrap();
        kubernetes
            .wait_until(&format!("{DEPLOYMENTS}/web"), ".status | .readyReplicas == 3 and .replicas == 4");
    }

    /// Also deletes the pods, so that no wait for their recovery stops a rollout in place of the rule under test.
    fn release_drains(&self) {
        for path in [DEPLOYMENTS, BUDGETS] {
            self.lab.kubernetes().send_request("DELETE", &format!("{path}/web"), "").unwrap();
        }
    }

    fn write_once(&self) -> bool {
        std::thread::sleep(Duration::from_millis(300));
        let body = r#"{ "metadata": { "generateName": "write-" } }"#;
        self.lab.kubernetes().send_request("POST", "/api/v1/namespaces/default/configmaps", body).is_ok()
    }

    fn is_cordoned(&self, host: &str) -> Option<bool> {
        let node = self.lab.kubernetes().send_request("GET", &format!("{NODES}/prod-{host}"), "").ok()?;
        Some(serde_json::from_str::<Value>(&node).unwrap()["spec"]["unschedulable"] == true)
    }

    /// The hosts and commits of all activations since the last call, in their order.
    fn take_activations(&self) -> Vec<(&str, String)> {
        let mut all = Vec::new();
        for host in HOSTS {
            let lines = self.lab.host(host).sh("cat /var/lib/activations; : >/var/lib/activations");
            all.extend(lines.lines().map(|line| (line.to_owned(), host)));
        }
        all.sort();
        all.into_iter().map(|(line, host)| (host, line.split_once(' ').unwrap().1.to_owned())).collect()
    }

    #[track_caller]
    fn assert_cluster_runs(&self, commit: &str) {
        for host in self.lab.hosts() {
            for system in ["/run/current-system", "/nix/var/nix/profiles/system"] {
                assert_eq!(host.sh(&format!("cat {system}/kernel")), commit, "{system} of {}", host.name());
            }
        }
        self.lab.kubernetes().wait_until(NODES, &format!("{WELL} | length == 3"));
    }
}

/// Each commit has reached every machine exactly once, before the next commit has reached any machine.
#[track_caller]
fn assert_rollouts(activations: &[(&str, String)], commits: &[&str]) {
    let mut sorted = activations.to_vec();
    sorted.chunks_mut(HOSTS.len()).for_each(<[_]>::sort);
    let expected = commits.iter().flat_map(|commit| HOSTS.map(|host| (host, (*commit).to_owned())));
    assert_eq!(sorted, Vec::from_iter(expected), "{activations:?}");
}
