//! Faults on running clusters. For each, `status` must report the cause and nothing else, and its advice must repair the cluster.
//! `nixos.rs` has the faults that need NixOS's firewall or keepalived.

use nix8s_lab::Distribution;
use nix8s_lab::FIRST;
use nix8s_lab::Host;
use nix8s_lab::Lab;
use serde_json::Value;
use serde_json::json;

use crate::background::Apply;
use crate::real::Server;
use crate::real::apply;
use crate::real::eventually;
use crate::real::install;
use crate::real::nix8s;
use crate::real::set;
use crate::real::sh;

/// Records the body of each request, and accepts the request.
const WEBHOOK: &str = r#"perl -MIO::Socket::INET -e '$| = 1; $server = IO::Socket::INET->new(LocalAddr => "127.0.0.1:9000", Listen => 9);
    while ($client = $server->accept) {
        $length = /^content-length: (\d+)/i ? $1 : $length while ($_ = <$client>) =~ /\S/;
        read $client, $body, $length; print "$body\n"; print $client "HTTP/1.0 204 No Content\r\n\r\n"; close $client }' > ~/webhook"#;

/// A DaemonSet like that of a CNI plugin, whose pod cannot start.
const BROKEN_AGENT: &str = "
apiVersion: apps/v1
kind: DaemonSet
metadata: { name: agent }
spec:
  selector: { matchLabels: { app: agent } }
  template:
    metadata: { labels: { app: agent } }
    spec:
      hostNetwork: true
      priorityClassName: system-node-critical
      nodeSelector: { kubernetes.io/hostname: prod-w1 }
      containers: [{ name: agent, image: missing, imagePullPolicy: Never }]
";

/// Hosts that share two processors with other clusters often need more than three seconds.
const STATUS: &str = "nix8s status --timeout 1m";

/// Waits until `status` reports exactly these problems, each as its kind and its machine, and returns the advice of the first.
#[track_caller]
pub fn wait_for_problems(lab: &Lab, expected: &[&str]) -> String {
    let problems = ".clusters[0].health.problems";
    let names = r#"map([.kind, .machine // empty] | join(" "))"#;
    let test = format!("jq --exit-status '{problems} | {names} == {}' ~/status >/dev/null", json!(expected));
    let output = eventually(
        lab,
        &format!("{STATUS} -o json >~/status; {test} || ! {STATUS} && jq '{problems}' ~/status"),
    );
    let problems: Value = serde_json::from_str(&output).unwrap_or_else(|why| panic!("{why}: {output}"));
    println!("{}", sh(lab, STATUS));
    problems[0]["advice"].as_str().unwrap_or_default().to_owned()
}

#[track_caller]
pub fn wait_until_healthy(lab: &Lab) {
    eventually(lab, &format!("{STATUS} --check"));
}

/// Runs the command in the advice that contains this word, and returns its output.
#[track_caller]
pub fn run_advised_command(lab: &Lab, advice: &str, word: &str) -> String {
    let command = advice.split('`').skip(1).step_by(2).find(|command| command.contains(word));
    sh(lab, command.unwrap_or_else(|| panic!("no command has {word}: {advice}")))
}

/// Waits for one problem, and repairs it with the advised command that contains this word.
#[track_caller]
pub fn repair_as_advised(lab: &Lab, problem: &str, word: &str) {
    run_advised_command(lab, &wait_for_problems(lab, &[problem]), word);
    wait_until_healthy(lab);
}

fn start_cluster(distribution: Distribution) -> Option<Lab> {
    let lab = Lab::with_kubernetes_or_skip(&[FIRST], &["cp1", "cp2", "cp3", "w1"])?;
    lab.write_cluster(distribution, FIRST, &[]);
    install(&lab, distribution);
    wait_until_healthy(&lab);
    Some(lab)
}

fn break_worker(lab: &Lab, kubernetes_units: &[(&str, &str)]) {
    let w1 = lab.host("w1");
    for (unit, kind) in kubernetes_units {
        w1.sh(&format!("systemctl stop {unit}"));
        nix8s(lab, &["status", "--check"], 1);
        repair_as_advised(lab, &format!("{kind} prod-w1"), "systemctl start");
    }

    // The Node stays Ready for a while.
    let (kubelet, _) = kubernetes_units[0];
    w1.sh(&format!("systemctl stop {kubelet}"));
    let mut running = Apply::begin(lab);
    running.wait_until("a wait for the node", |output| {
        output.contains("is still Ready") || output.contains("time to recover")
    });
    w1.sh(&format!("systemctl start {kubelet}"));
    running.succeeds();

    w1.sh("fallocate --length $(df --block-size=1 --output=size,avail / | awk 'END { printf \"%.0f\", $2 - $1 * 0.07 }') /var/huge");
    let advice = wait_for_problems(lab, &["disk-full prod-w1"]);
    run_advised_command(lab, &advice, "du ");
    w1.sh("rm /var/huge");

    w1.sh("systemd-run --unit=exporter /bin/sh -c '/bin/ls /run/settings && exec /bin/sleep infinity'");
    let advice = wait_for_problems(lab, &["unit-failed prod-w1"]);
    assert!(run_advised_command(lab, &advice, "nix8s logs").contains("/run/settings"));
    w1.sh("touch /run/settings");
    repair_as_advised(lab, "unit-failed prod-w1", "systemctl restart");

    w1.sh("mkdir -p /srv/data; echo 'tmpfs /srv/data tmpfs size=1m 0 0' >>/etc/fstab");
    repair_as_advised(lab, "disk-not-mounted prod-w1", "mount ");
}

fn break_services(lab: &Lab) {
    sh(lab, "kubectl --namespace=kube-system scale deployment coredns --replicas=0");
    repair_as_advised(lab, "dns-down", "scale");

    apply(lab, "agent", BROKEN_AGENT);
    run_advised_command(lab, &wait_for_problems(lab, &["node-agent-down prod-w1"]), "describe");
    sh(lab, "kubectl delete daemonset agent");

    set(lab, "backup", "{ to: [./backups] }");
    sh(lab, "touch backups; ! nix8s backup now");
    sh(lab, "rm backups");
    repair_as_advised(lab, "backup-failing", "backup now");

    let cut_peers = |verb: &str| {
        for rule in ["INPUT -p tcp --dport 2380", "OUTPUT -p tcp --dport 2380"] {
            lab.host("cp2").sh(&format!("iptables {verb} {rule} -j REJECT --reject-with tcp-reset"));
        }
    };
    cut_peers("-I");
    wait_for_problems(lab, &["etcd-member-unhealthy prod-cp2"]);
    cut_peers("-D");
    wait_until_healthy(lab);
}

/// The service, with the real Prometheus and the rules that `nix8s monitoring alerts` prints.
struct Watchers<'l> {
    lab: &'l Lab,
    _servers: [Server; 3],
}

impl<'l> Watchers<'l> {
    fn start(lab: &'l Lab) -> Option<Self> {
        lab.provide_program_or_skip("prometheus").then_some(())?;
        set(lab, "notify", "{ url: 'http://127.0.0.1:9000/' }");
        let jobs = json!([{ "job_name": "nix8s", "static_configs": [{ "targets": ["127.0.0.1:9108"] }] }]);
        let global = json!({ "scrape_interval": "5s", "evaluation_interval": "5s" });
        let settings = json!({ "global": global, "rule_files": ["rules.yaml"], "scrape_configs": jobs });
        sh(lab, &format!("echo '{settings}' >~/prometheus.json; nix8s monitoring alerts >~/rules.yaml"));
        let servers = [
            WEBHOOK,
            "nix8s run prod --listen 127.0.0.1:9108 >~/log 2>&1",
            "prometheus --config.file ~/prometheus.json --storage.tsdb.path ~/metrics",
        ];
        let watchers = Self { lab, _servers: servers.map(|command| Server::start(lab, command)) };
        watchers.wait_for_series("nix8s_healthy == 1");
        Some(watchers)
    }

    #[track_caller]
    fn wait_for_series(&self, query: &str) {
        let curl =
            format!("curl --silent http://127.0.0.1:9090/api/v1/query --data-urlencode 'query={query}'");
        eventually(self.lab, &format!("{curl} | jq --exit-status '.data.result != []' || ! cat ~/log"));
    }

    #[track_caller]
    fn wait_for_notification(&self, event: &str, kind: &str) {
        let filter = format!(r#"any(.event == "{event}" and any(.problems[]; .kind == "{kind}"))"#);
        eventually(
            self.lab,
            &format!("jq --slurp --exit-status '{filter}' ~/webhook || ! cat ~/webhook ~/log"),
        );
    }

    /// Waits until the webhook and an alert report a fault, repairs the fault, and waits until both report the recovery.
    #[track_caller]
    fn follow_outage(&self, kind: &str, alert: &str, repair: impl FnOnce()) {
        let began = std::time::Instant::now();
        self.wait_for_notification("unhealthy", kind);
        let notified = began.elapsed().as_secs();
        self.wait_for_series(&format!(r#"ALERTS{{alertname="{alert}",alertstate="firing"}}"#));
        println!("{kind}: the webhook after {notified} s, and {alert} after {} s", began.elapsed().as_secs());
        repair();
        wait_until_healthy(self.lab);
        self.wait_for_notification("recovered", kind);
        self.wait_for_series(r#"nix8s_healthy == 1 unless on() ALERTS{severity="critical"}"#);
    }
}

/// The address of a lab's host outlives the host, and would refuse connections. A real machine without power is silent.
fn switch_off(host: &Host<'_>) {
    host.disconnect();
    host.power_off();
}

fn switch_on(host: &Host<'_>) {
    host.reconnect();
    host.power_on();
}

fn cause_outages(lab: &Lab) {
    let Some(watchers) = Watchers::start(lab) else { return };
    switch_off(&lab.host("w1"));
    watchers.follow_outage("unreachable", "Nix8sMachineDown", || {
        wait_for_problems(lab, &["unreachable prod-w1"]);
        switch_on(&lab.host("w1"));
    });

    let block_api =
        |verb: &str| sh(lab, &format!("/usr/sbin/iptables {verb} OUTPUT -p tcp --dport 6443 -j DROP"));
    block_api("-I");
    watchers.follow_outage("api-blocked", "Nix8sApiDown", || {
        wait_for_problems(lab, &["api-blocked"]);
        block_api("-D");
    });

    let lost = [lab.host("cp2"), lab.host("cp3")];
    lost.iter().for_each(switch_off);
    watchers.follow_outage("quorum-lost", "Nix8sQuorumLost", || {
        wait_for_problems(lab, &["unreachable prod-cp2", "unreachable prod-cp3", "quorum-lost"]);
        lost.iter().for_each(switch_on);
    });
}

#[test]
fn faults_of_k3s_are_named_and_the_advice_repairs_them() {
    let Some(lab) = start_cluster(Distribution::K3s) else { return };
    break_worker(&lab, &[("k3s", "kubelet-stopped")]);
    break_services(&lab);
}

#[test]
#[ignore = "takes minutes: make test-features"]
fn faults_of_kubeadm_are_named_and_the_advice_repairs_them() {
    let Some(lab) = start_cluster(Distribution::Kubeadm) else { return };
    break_worker(&lab, &[("kubelet", "kubelet-stopped"), ("containerd", "runtime-stopped")]);
    break_services(&lab);
    cause_outages(&lab);
}

#[test]
#[ignore = "takes minutes: make test-features"]
fn outages_of_k3s_reach_the_webhook_and_prometheus() {
    let Some(lab) = start_cluster(Distribution::K3s) else { return };
    cause_outages(&lab);
}
