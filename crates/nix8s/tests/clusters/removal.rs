//! Removing members from real hosts: normally, one at a time from etcd, or after they are lost.

use nix8s_lab::Cluster;
use nix8s_lab::Distribution;
use nix8s_lab::FIRST;
use nix8s_lab::Host;
use nix8s_lab::Lab;

use crate::background::Apply;
use crate::real::WELL;
use crate::real::assert_nothing_to_apply;
use crate::real::assert_plan_waits;
use crate::real::edit;
use crate::real::install;
use crate::real::is_well;
use crate::real::k3s;
use crate::real::kubectl;
use crate::real::list_steps;
use crate::real::nix8s;
use crate::real::run_everywhere;
use crate::real::secrets;
use crate::real::voters;
use crate::whole::PENDING_POD;

/// The policy that allows a run to remove machines.
const POLICY: &str = "policy: { remove: true }\n";

/// Creates a cluster of all hosts.
fn begin(lab: &Lab) {
    lab.write_k3s_cluster(&[]);
    edit(lab, |text| text.replace("upgrade: { pause: 0s }", "upgrade: { pause: 0s, drainTimeout: 10s }"));
    secrets(lab);
    nix8s(lab, &["apply", "--yes"], 0);
}

/// The recorded events, without their times.
fn events(lab: &Lab) -> Vec<String> {
    let output = nix8s(lab, &["events"], 0);
    output.lines().map(str::to_owned).collect()
}

/// The position of the first event with this text.
#[track_caller]
fn first(events: &[String], what: &str) -> usize {
    let at = events.iter().position(|line| line.contains(what));
    at.unwrap_or_else(|| panic!("{what} is not on record: {}", events.join("\n")))
}

/// Checks that nothing of Kubernetes is left on a host or runs there.
#[track_caller]
pub fn is_clean(host: &Host<'_>) {
    let left = host
        .sh("for path in /var/lib/rancher/k3s/agent /var/lib/rancher/k3s/server /etc/rancher/node \
        /etc/rancher/k3s/k3s.yaml /var/lib/nix8s/k3s.yaml /run/systemd/system/k3s.service.d/nix8s-leaves.conf; do [ ! -e $path ] || echo $path; done");
    assert_eq!(left, "", "{}", host.name());
    let state = host.run(&["systemctl", "is-active", "k3s"]).stdout;
    assert!(["inactive\n", "failed\n"].contains(&state.as_str()), "{}: {state}", host.name());
}

/// Creates pods that are moved when their node is drained, with a budget that keeps this many of them running.
fn web(kubernetes: &Cluster<'_>, replicas: usize) {
    let web = format!(
        r#"{{ "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {{ "name": "web" }}, "spec": {{ "replicas": {replicas},
        "selector": {{ "matchLabels": {{ "app": "web" }} }}, "template": {{ "metadata": {{ "labels": {{ "app": "web" }} }}, "spec": {{
          "terminationGracePeriodSeconds": 1, "containers": [{{ "name": "web", "image": "lab/web:1" }}],
          "topologySpreadConstraints": [{{ "maxSkew": 1, "topologyKey": "kubernetes.io/hostname",
            "whenUnsatisfiable": "ScheduleAnyway", "labelSelector": {{ "matchLabels": {{ "app": "web" }} }} }}] }} }} }} }}"#
    );
    kubernetes.send_request("POST", "/apis/apps/v1/namespaces/default/deployments", &web).unwrap();
    let ready = format!(".status.readyReplicas == {replicas}");
    kubernetes.wait_until("/apis/apps/v1/namespaces/default/deployments/web", &ready);
    let budget = format!(
        r#"{{ "apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": {{ "name": "web" }},
        "spec": {{ "minAvailable": {replicas}, "selector": {{ "matchLabels": {{ "app": "web" }} }} }} }}"#
    );
    kubernetes.send_request("POST", BUDGETS, &budget).unwrap();
    kubernetes.send_request("POST", "/api/v1/namespaces/default/pods", PENDING_POD).unwrap();
    kubernetes.wait_until(&format!("{BUDGETS}/web"), &format!(".status.expectedPods == {}", replicas + 1));
}

const BUDGETS: &str = "/apis/policy/v1/namespaces/default/poddisruptionbudgets";

/// The removal is withdrawn during the drain, then the worker is removed, and joins again.
#[test]
#[ignore = "takes minutes: make test-features"]
fn a_worker_is_drained_removed_and_may_join_again() {
    let Some(lab) = Lab::with_kubernetes_or_skip(&[FIRST], &["cp1", "w1", "w2"]) else { return };
    let kubernetes = lab.kubernetes();
    begin(&lab);
    web(&kubernetes, 3);
    let w2 = lab.host("w2");
    w2.sh("mkdir -p /var/lib/rancher/k3s/storage/pvc; echo mine > /var/lib/rancher/k3s/storage/pvc/file");
    let disks = w2.read("/etc/lab/disks.json");

    nix8s(&lab, &["node", "delete", "w2"], 0);
    let plan = nix8s(&lab, &["plan"], 0);
    assert!(plan.contains("drain:prod-w2") && plan.contains("delete-node:prod-w2"), "{plan}");
    nix8s(&lab, &["apply", "--yes"], 4);
    assert!(!kubernetes.send_request("GET", "/api/v1/nodes/prod-w2", "").unwrap().contains("unschedulable"));
    edit(&lab, |text| text + POLICY);

    // A budget blocks the drain, and meanwhile the user withdraws the removal.
    let apply = Apply::begin(&lab);
    kubernetes.wait_until("/api/v1/nodes/prod-w2", ".spec.unschedulable");
    nix8s(&lab, &["node", "undelete", "w2"], 0);
    apply.succeeds();
    kubernetes.wait_until("/api/v1/nodes", &format!(r#"{WELL} == ["prod-cp1", "prod-w1", "prod-w2"]"#));
    let node = kubernetes.send_request("GET", "/api/v1/nodes/prod-w2", "").unwrap();
    assert!(!node.contains("nix8s.io/cordoned"), "{node}");

    nix8s(&lab, &["node", "delete", "w2"], 0);
    kubernetes
        .send_request("PATCH", &format!("{BUDGETS}/web"), r#"{ "spec": { "minAvailable": 2 } }"#)
        .unwrap();
    nix8s(&lab, &["apply", "--yes"], 0);
    kubernetes.wait_until("/api/v1/nodes", r#"[.items[].metadata.name] == ["prod-cp1", "prod-w1"]"#);
    kubernetes.wait_until("/apis/apps/v1/namespaces/default/deployments/web", ".status.readyReplicas == 3");
    is_clean(&w2);
    assert_eq!(w2.sh("cat /var/lib/rancher/k3s/storage/pvc/file"), "mine");
    assert_eq!(w2.read("/etc/lab/disks.json"), disks);
    assert_eq!(list_steps(&lab), [""; 0]);
    assert_nothing_to_apply(&lab);

    nix8s(&lab, &["node", "undelete", "w2"], 0);
    nix8s(&lab, &["apply", "--yes"], 0);
    kubernetes.wait_until("/api/v1/nodes", &format!(r#"{WELL} == ["prod-cp1", "prod-w1", "prod-w2"]"#));

    // The same system again.
    let before = w2.sh("readlink -f /run/current-system");
    nix8s(&lab, &["node", "rebuild", "w2"], 0);
    let plan = nix8s(&lab, &["plan"], 0);
    assert!(plan.contains("prod-w2") && !plan.contains("prod-w1"), "{plan}");
    nix8s(&lab, &["apply", "--yes"], 0);
    assert_eq!(w2.sh("readlink -f /run/current-system"), before);
    assert_nothing_to_apply(&lab);
}

/// Records twice a second the etcd members that a control plane sees, and whether they have a leader.
fn watch_etcd(host: &Host<'_>) {
    // The recorder stops between two checks, because a kill during a check would leave an incomplete line.
    host.sh("cat > /run/watch-etcd << 'END'
trap 'exit 0' TERM
tls=/var/lib/rancher/k3s/server/tls/etcd
while :; do
  ask() { etcdctl --command-timeout=15s --cacert $tls/server-ca.crt --cert $tls/client.crt --key $tls/client.key \
    --endpoints https://127.0.0.1:2379 \"$@\"; }
  ask endpoint health > /dev/null 2>&1 && well=yes || well=no
  echo $well $(ask member list 2> /dev/null | grep -c ', started,.*false$')
  sleep 0.5
done
END
systemd-run --quiet --unit=watch-etcd --property=KillMode=mixed --property=StandardOutput=append:/run/watch-etcd.log --setenv=ETCDCTL_API=3 --setenv=PATH=\"$PATH\" sh /run/watch-etcd");
}

#[test]
#[ignore = "takes minutes: make test-features"]
fn rules_1_and_9_a_lost_control_plane_is_not_waited_for_and_others_leave_one_at_a_time() {
    let Some(lab) = Lab::with_kubernetes_or_skip(&[FIRST], &["cp1", "cp2", "cp3"]) else { return };
    begin(&lab);
    lose_control_plane(&lab);
    edit(&lab, |text| text.replace(POLICY, ""));
    remove_two_control_planes(&lab);
}

/// One is removed with `node delete`, another by deleting it from the file: one at a time, while etcd keeps working.
fn remove_two_control_planes(lab: &Lab) {
    let kubernetes = lab.kubernetes();
    let cp1 = lab.host("cp1");
    assert_eq!(voters(lab), ["prod-cp1", "prod-cp2", "prod-cp3"]);
    watch_etcd(&cp1);
    let earlier = events(lab).len();
    nix8s(lab, &["node", "delete", "cp2"], 0);
    edit(lab, |text| {
        text.lines().filter(|line| !line.contains("cp3:")).map(|line| format!("{line}\n")).collect()
    });
    let output = nix8s(lab, &["apply", "--yes"], 4);
    assert_eq!(voters(lab).len(), 3, "{output}");
    edit(lab, |text| text + POLICY);
    nix8s(lab, &["apply", "--yes"], 0);
    assert_eq!(voters(lab), ["prod-cp1"]);
    kubernetes.wait_until("/api/v1/nodes", &format!(r#"{WELL} == ["prod-cp1"]"#));
    for gone in ["cp2", "cp3"] {
        is_clean(&lab.host(gone));
    }

    // The second removal started after the first was complete, and etcd never lost its majority.
    let events = events(lab).split_off(earlier);
    let left = |name: &str| {
        (
            first(&events, &format!("begins   {name}: cordon")),
            first(&events, &format!("done     {name}: leave etcd via prod-cp1")),
            first(&events, &format!("done     {name}: delete the Node object")),
        )
    };
    let (cp2, cp3) = (left("prod-cp2"), left("prod-cp3"));
    assert!(cp2.1 < cp2.2 && cp3.1 < cp3.2 && (cp2.2 < cp3.0 || cp3.2 < cp2.0), "{}", events.join("\n"));
    let watched = cp1.sh("systemctl stop watch-etcd; cat /run/watch-etcd.log");
    let mut counts: Vec<&str> = watched.lines().collect();
    counts.dedup();
    assert_eq!(counts, ["yes 3", "yes 2", "yes 1"]);
    assert_eq!(list_steps(lab), [""; 0]);
}

/// A lost control plane is not waited for. If it returns, it is not a member, whatever its own state says.
fn lose_control_plane(lab: &Lab) {
    let kubernetes = lab.kubernetes();
    edit(lab, |text| text + POLICY);
    let cp3 = lab.host("cp3");
    cp3.power_off();
    kubernetes.wait_until("/api/v1/nodes", &format!(r#"{WELL} == ["prod-cp1", "prod-cp2"]"#));
    // Silence alone never causes a removal.
    nix8s(lab, &["node", "delete", "cp3"], 0);
    assert_plan_waits(lab, "leaves-and-is-silent");
    nix8s(lab, &["node", "delete", "--lost", "cp3"], 0);
    nix8s(lab, &["apply", "--yes"], 0);
    assert_eq!(voters(lab), ["prod-cp1", "prod-cp2"]);
    kubernetes.wait_until("/api/v1/nodes", r#"[.items[].metadata.name] == ["prod-cp1", "prod-cp2"]"#);
    assert_nothing_to_apply(lab);

    // It still believes that it is a member. Its etcd refuses to start as a removed member, and it does not join again
    // without a request.
    cp3.power_on();
    assert_eq!(voters(lab), ["prod-cp1", "prod-cp2"]);
    let plan = nix8s(lab, &["plan"], 0);
    assert!(list_steps(lab).is_empty() && plan.contains("node undelete prod-cp3"), "{plan}");
    nix8s(lab, &["node", "undelete", "cp3"], 0);
    nix8s(lab, &["apply", "--yes"], 0);
    is_well(lab, &["prod-cp1", "prod-cp2", "prod-cp3"], &k3s());
}

/// Pods move away from a paused machine, and plans do not touch it until the pause ends.
#[test]
#[ignore = "takes minutes: make test-features"]
fn a_machine_is_paused_and_a_cluster_is_taken_down() {
    let Some(lab) = Lab::with_kubernetes_or_skip(&[FIRST], &["cp1", "w1"]) else { return };
    lab.write_k3s_cluster(&[]);
    install(&lab, Distribution::K3s);
    // A pod that may run on a cordoned node, and on no other than this: whenever it is evicted, it returns.
    run_everywhere(&lab, "Deployment", "agent", "nodeName: prod-w1");
    kubectl(&lab, &["wait", "deployment/agent", "--for=condition=Available", "--timeout=120s"]);
    nix8s(&lab, &["node", "drain", "w1", "--timeout", "3m"], 0);
    kubectl(&lab, &["delete", "deployment/agent"]);
    let closed = || kubectl(&lab, &["get", "node", "prod-w1", "--output=jsonpath={.spec.unschedulable}"]);
    assert_eq!(closed(), "true");
    lab.write_k3s_cluster(&[("w1", r#""release": "26.11""#)]);
    nix8s(&lab, &["apply", "--yes"], 0);
    let w1 = lab.host("w1");
    assert_eq!(
        (closed().as_str(), w1.sh("cat /run/current-system/nixos-version").as_str()),
        ("true", "26.05")
    );
    nix8s(&lab, &["node", "undrain", "w1"], 0);
    nix8s(&lab, &["apply", "--yes"], 0);
    assert_eq!(w1.sh("cat /run/current-system/nixos-version"), "26.11");
    is_well(&lab, &["prod-cp1", "prod-w1"], &Distribution::K3s.version(FIRST));

    // Kubernetes is removed from a worker by hand, and its Node stays.
    w1.sh("systemctl stop k3s; /run/current-system/sw/bin/k3s-killall.sh; rm -rf /var/lib/rancher/k3s /etc/rancher");
    lab.kubernetes().wait_until("/api/v1/nodes", &format!("{WELL} == [\"prod-cp1\"]"));
    nix8s(&lab, &["apply", "--yes"], 0);
    is_well(&lab, &["prod-cp1", "prod-w1"], &Distribution::K3s.version(FIRST));

    let output = nix8s(&lab, &["destroy", "prod"], 4);
    assert!(output.contains("prod-cp1") && output.contains("prod-w1"), "{output}");
    nix8s(&lab, &["destroy", "prod", "--confirm", "prod"], 0);
    lab.hosts().for_each(|host| is_clean(&host));
}
