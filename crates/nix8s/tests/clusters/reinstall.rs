//! All control planes are reinstalled while this computer keeps losing the API server, and nix8s is killed. A client writes all the time.

use std::collections::BTreeSet;
use std::sync::mpsc;
use std::time::Duration;

use nix8s_lab::Distribution;
use nix8s_lab::FIRST;
use nix8s_lab::Lab;
use serde_json::Value;

use crate::background::Apply;
use crate::real::*;

const CONTROL_PLANES: [&str; 3] = ["cp1", "cp2", "cp3"];

/// Where the JSON output names a step that has started, and a step that has succeeded or failed.
const STARTED: &str = "/step/id";
const ENDED: &str = "/id";

/// The events at which the API server becomes unreachable, and whether nix8s is also killed there. The number is the machine's turn:
/// etcd's leader goes last, so the order of the machines is not known beforehand.
const DISTURBANCES: [(&str, &str, usize, bool); 7] = [
    (STARTED, "leave-etcd", 0, true),
    (STARTED, "install", 0, true),
    (ENDED, "join", 0, false),
    (ENDED, "leave-etcd", 1, false),
    (STARTED, "join", 1, true),
    (ENDED, "drain", 2, false),
    (ENDED, "clean", 2, true),
];

#[test]
#[ignore = "takes minutes: make test-features"]
fn k3s_keeps_every_write_while_all_control_planes_are_reinstalled() {
    reinstall_under_faults(Distribution::K3s);
}

#[test]
#[ignore = "takes minutes: make test-features"]
fn kubeadm_keeps_every_write_while_all_control_planes_are_reinstalled() {
    reinstall_under_faults(Distribution::Kubeadm);
}

fn reinstall_under_faults(distribution: Distribution) {
    let Some(lab) = Lab::with_kubernetes_or_skip(&[FIRST], &CONTROL_PLANES) else { return };
    lab.write_cluster(distribution, FIRST, &[]);
    install(&lab, distribution);
    set(&lab, "backup", "{ keep: 20 }");
    for host in lab.hosts() {
        assert_member_refuses_its_erasure(&host, distribution);
        host.sh("touch /var/lib/nix8s/from-before");
        nix8s(&lab, &["node", "reinstall", host.name()], 0);
    }

    let (acknowledged, tried) = std::thread::scope(|scope| {
        // The client also ends if the reinstallation panics, which drops the sender.
        let (running, ended) = mpsc::channel::<()>();
        let client = scope.spawn({
            let lab = &lab;
            move || write_until(lab, &ended)
        });
        apply_with_disturbances(&lab);
        drop(running);
        client.join().unwrap()
    });

    is_well(&lab, &["prod-cp1", "prod-cp2", "prod-cp3"], &distribution.version(FIRST));
    assert!(lab.hosts().all(|host| host.read("/var/lib/nix8s/from-before").is_none()));
    let stored = kubectl(&lab, &["get", "configmaps", "--output=jsonpath={.items[*].metadata.name}"]);
    let stored: BTreeSet<String> = stored.split(' ').map(str::to_owned).collect();
    println!("{distribution:?}: {} of {tried} writes were acknowledged", acknowledged.len());
    assert!(acknowledged.len() > tried / 2);
    assert_eq!(Vec::from_iter(acknowledged.difference(&stored)), [&""; 0]);
}

/// Asks the machine directly, as a wrong planner would.
fn assert_member_refuses_its_erasure(host: &nix8s_lab::Host<'_>, distribution: Distribution) {
    let node = "PATH=$PATH:/run/current-system/sw/bin; node=$(ls -t /var/lib/nix8s/bin/nix8s-* | head -n 1)";
    let expected =
        r#"{ hardware, mark, erase: ["/dev/sda"], foreign: true, ours: true, data: true, any_mark: true }"#;
    let confirm = |cluster: &str| {
        format!(
            r#"$node on-node probe | jq '{expected} + {{ cluster: "{cluster}" }}' | $node on-node confirm"#
        )
    };
    let clean = format!("$node on-node clean {}", format!("{distribution:?}").to_lowercase());
    let without_key = "key=$(ls /var/lib/rancher/k3s/server/tls/etcd/client.key /etc/kubernetes/pki/etcd/healthcheck-client.key); \
        mv $key $key.away; trap 'mv $key.away $key' EXIT";
    for (script, code) in
        [(confirm("other"), 0), (confirm("prod"), 4), (format!("{without_key}; {clean}"), 1), (clean, 4)]
    {
        let ran = host.run(&["sh", "-c", &format!("{node}; {script}")]);
        assert_eq!(ran.code, code, "{script}: {}", ran.stderr);
    }
}

/// Creates ConfigMaps through any control plane. Returns the names of those that were acknowledged, and the number of attempts.
fn write_until(lab: &Lab, ended: &mpsc::Receiver<()>) -> (BTreeSet<String>, usize) {
    let (mut acknowledged, mut tried) = (BTreeSet::new(), 0);
    while ended.recv_timeout(Duration::from_millis(300)) == Err(mpsc::RecvTimeoutError::Timeout) {
        tried += 1;
        let name = format!("write-{tried}");
        let body = serde_json::json!({ "metadata": { "name": name } }).to_string();
        let answer = lab.kubernetes().send_request("POST", "/api/v1/namespaces/default/configmaps", &body);
        acknowledged.extend(answer.is_ok().then_some(name));
    }
    (acknowledged, tried)
}

fn apply_with_disturbances(lab: &Lab) {
    let begin = || Apply::begin_command(lab, &["apply", "--yes", "-o", "json"]);
    let firewall = |verb| {
        sh(
            lab,
            &format!(
                "/usr/sbin/iptables {verb} OUTPUT -p tcp --dport 6443 -j REJECT --reject-with tcp-reset"
            ),
        )
    };
    // The second round is certain to have observed the outage. A running step may also wait for the end of the outage.
    let end_outage = |apply: &mut Apply<'_>| {
        let count = |output: &str| {
            count_events(output, "/type", "round-began") + 2 * count_events(output, "/type", "step-held")
        };
        let before = count(&apply.output());
        apply.wait_until("a sign of the outage", |output| count(output) >= before + 2);
        firewall("--delete");
    };
    firewall("--append");
    let mut apply = begin();
    end_outage(&mut apply);
    let mut order: Vec<&str> = Vec::new();
    for (event, kind, turn, is_killed) in DISTURBANCES {
        let find_machine = |output: &str| {
            let mut candidates = CONTROL_PLANES.into_iter().filter(|name| !order[..turn].contains(name));
            candidates.find(|name| count_events(output, event, &format!("{kind}:prod-{name}")) > 0)
        };
        apply.wait_until(kind, |output| find_machine(output).is_some());
        firewall("--append");
        let machine = find_machine(&apply.output()).unwrap();
        if order.len() == turn {
            order.push(machine);
        }
        assert_eq!(order[turn], machine, "one control plane after the other");
        if is_killed {
            apply.gets_killed();
            apply = begin();
        }
        end_outage(&mut apply);
    }
    apply.succeeds();
}

fn count_events(output: &str, pointer: &str, value: &str) -> usize {
    let events = output
        .lines()
        .filter(|line| line.contains(value))
        .filter_map(|line| serde_json::from_str::<Value>(line).ok());
    events.filter(|event| event.pointer(pointer).is_some_and(|found| found == value)).count()
}
