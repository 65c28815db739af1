//! The applications and their clients, and what the clients have seen during an event.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::fmt;
use std::time::SystemTime;

use nix8s_lab::FIRST;
use nix8s_lab::Host;
use nix8s_lab::Lab;
use serde_json::Value;

use super::VIP;
use crate::real::Server;
use crate::real::apply;
use crate::real::eventually;
use crate::real::sh;

/// The Deployment `web`, and the slowly starting StatefulSet `slow`.
pub const APPLICATIONS: &str = include_str!("applications.yaml");

/// What the clients have seen between two moments.
pub struct Outcome {
    pub seconds: f64,
    /// The longest time from a request that the API address did not answer to the next request that it answered.
    pub api_gap: f64,
    /// The failed requests and all requests, by target.
    pub requests: BTreeMap<String, (usize, usize)>,
}

impl Outcome {
    pub fn count_failures(&self) -> usize {
        self.requests.values().map(|(failed, _)| failed).sum()
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:.0} s, API gap {:.1} s, failed requests:", self.seconds, self.api_gap)?;
        self.requests.iter().try_for_each(|(target, (failed, all))| write!(f, " {target} {failed}/{all}"))
    }
}

/// The time in seconds, as the clients write it.
pub fn read_clock() -> f64 {
    SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs_f64()
}

/// Starts the applications and their clients. The client of the API address runs until the result is dropped.
pub fn start(lab: &Lab) -> Server {
    for (number, node) in ["prod-cp1", "prod-w1", "prod-w2"].iter().enumerate() {
        let term = format!(
            "{{ matchExpressions: [{{ key: kubernetes.io/hostname, operator: In, values: [{node}] }}] }}"
        );
        let volume = format!(
            "apiVersion: v1\nkind: PersistentVolume\nmetadata: {{ name: store-{number} }}\nspec:\n  capacity: {{ storage: 1Gi }}\n  \
             accessModes: [ReadWriteOnce]\n  claimRef: {{ namespace: default, name: data-store-{number} }}\n  \
             hostPath: {{ path: /var/lib/store, type: DirectoryOrCreate }}\n  nodeAffinity: {{ required: {{ nodeSelectorTerms: [{term}] }} }}\n"
        );
        apply(lab, "volume", &volume);
    }
    let images =
        format!("/opt/kubernetes/programs/{FIRST}/kubeadm config images list --kubernetes-version=v{FIRST}");
    let image = sh(lab, &format!("{images} | grep /etcd:"));
    apply(lab, "database", &include_str!("database.yaml").replace("ETCD_IMAGE", &image));
    apply(lab, "applications", APPLICATIONS);
    wait_for_applications(lab);
    apply(lab, "clients", include_str!("clients.yaml"));
    eventually(lab, "kubectl rollout status deployment/client --timeout=10s");
    // A slow answer is no gap, but a connection that is not accepted is. A request that is under way when the address moves hangs
    // until its timeout, so the next request must not wait for it.
    let ask = format!(
        "curl -sk --connect-timeout 0.8 -m 5 -o /dev/null -w %{{http_code}} https://{VIP}:6443/version"
    );
    Server::start(
        lab,
        &format!("bash -c 'while sleep 0.2; do echo $EPOCHREALTIME $({ask}) & done >>~/api.log'"),
    )
}

pub fn wait_for_applications(lab: &Lab) {
    for workload in ["deployment/web", "statefulset/slow", "statefulset/store"] {
        eventually(lab, &format!("kubectl rollout status {workload} --timeout=10s"));
    }
}

/// Sums up the requests since a moment, of the clients on these hosts.
pub fn sum_up<'a>(lab: &Lab, hosts: impl Iterator<Item = Host<'a>>, since: f64) -> Outcome {
    let now = read_clock();
    let split = |line: &str| {
        let (at, rest) = line.split_once(' ')?;
        Some((at.parse::<f64>().ok().filter(|at| *at >= since)?, rest.to_owned()))
    };
    let (mut api_gap, mut failing_since) = (0.0_f64, None);
    let log = std::fs::read_to_string(lab.home().join("api.log")).unwrap();
    let mut answers: Vec<_> = log.lines().filter_map(split).collect();
    answers.sort_by(|a, b| a.0.total_cmp(&b.0));
    for (at, status) in answers {
        if status.starts_with(['2', '4']) {
            api_gap = api_gap.max(at - failing_since.take().unwrap_or(at));
        } else {
            failing_since.get_or_insert(at);
            println!("  the API address failed after {:.1} s, with the status {status}", at - since);
        }
    }
    let mut requests: BTreeMap<String, (usize, usize)> = BTreeMap::new();
    for host in hosts {
        for (at, result) in
            host.read("/var/lib/clients/requests").unwrap_or_default().lines().filter_map(split)
        {
            let Some((target, status)) = result.split_once(' ') else { continue };
            let (failed, all) = requests.entry(target.to_owned()).or_default();
            *all += 1;
            if status != "0" {
                *failed += 1;
                println!("  {target} failed on {} after {:.0} s", host.name(), at - since);
            }
        }
    }
    assert_eq!(requests.len(), 3, "the clients have not asked every target");
    Outcome { seconds: now - since, api_gap: api_gap.max(now - failing_since.unwrap_or(now)), requests }
}

/// Checks that the database has every write that it has acknowledged, and returns their number.
pub fn check_writes(lab: &Lab) -> usize {
    let written: String = lab.hosts().filter_map(|host| host.read("/var/lib/clients/writes")).collect();
    let list = r#"wget -q -O - --post-data "{\"key\":\"AA==\",\"range_end\":\"AA==\"}" http://store:2379/v3/kv/range"#;
    let stored: Value =
        serde_json::from_str(&eventually(lab, &format!("kubectl exec deployment/client -- sh -c '{list}'")))
            .unwrap();
    let stored: BTreeSet<&str> =
        stored["kvs"].as_array().unwrap().iter().map(|it| it["key"].as_str().unwrap()).collect();
    let lost: Vec<&str> = written.lines().filter(|key| !stored.contains(key)).collect();
    assert!(lost.is_empty() && !written.is_empty(), "{lost:?}");
    written.lines().count()
}
