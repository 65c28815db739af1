//! What clients notice of rollouts and of a power failure, in a new project on NixOS's modules. A plain script of drain, switch and
//! uncordon is the peer. docs/reference/performance.md has the results.

pub mod clients;
pub mod security;

use nix8s_lab::CHARTS;
use nix8s_lab::Distribution;
use nix8s_lab::FIRST;
use nix8s_lab::Host;
use nix8s_lab::Lab;
use nix8s_lab::PREVIOUS;

use crate::real;
use crate::real::edit;
use crate::real::eventually;
use crate::real::kubectl;
use crate::real::nix8s;
use crate::real::set;
use crate::real::sh;
use clients::Outcome;
use clients::read_clock;

const HOSTS: [&str; 5] = ["w1", "w2", "cp1", "cp2", "cp3"];
const VIP: &str = "10.80.0.100";

/// The seconds for which the API address may be silent while keepalived hands it over.
const HANDOVER: f64 = 1.1;

#[test]
#[ignore = "takes half an hour and both processors; `make test-features` runs it"]
fn applications_on_k3s_notice_no_rollout() {
    measure_availability(Distribution::K3s);
}

#[test]
#[ignore = "takes half an hour and both processors; `make test-features` runs it"]
fn applications_on_kubeadm_notice_no_rollout() {
    measure_availability(Distribution::Kubeadm);
}

fn measure_availability(distribution: Distribution) {
    let Some(lab) = Lab::for_upgrades_or_skip(distribution, &HOSTS) else { return };
    select_release(&lab, distribution, FIRST, PREVIOUS);
    if !install_new_project(&lab, distribution) {
        return;
    }
    let _client = clients::start(&lab);
    let mut misses: Vec<String> =
        security::list_failed_checks(&lab, distribution).into_iter().map(str::to_owned).collect();
    println!("failed security checks: {misses:?}");
    let mut roll_out = |event: &str, args: &[&str]| {
        let outcome = observe(&lab, event, || drop(nix8s(&lab, args, 0)));
        misses.extend(
            (outcome.count_failures() > 0 || outcome.api_gap > HANDOVER)
                .then(|| format!("{event}: {outcome}")),
        );
    };

    let before = std::fs::read_to_string(lab.home().join("flake/nix8s.yaml")).unwrap();
    let flags = match distribution {
        Distribution::Kubeadm => "kubeadm: { extraArgs: [--max-pods=100] }",
        Distribution::K3s | Distribution::K0s => "k3s: { config: { kubelet-arg: [max-pods=100] } }",
    };
    edit(&lab, |text| text.replace("    nixosModules:", &format!("    {flags}\n    nixosModules:")));
    roll_out("a flag of the kubelet", &["apply", "--yes"]);
    observe(&lab, "the same flag, by a script", || {
        lab.hosts().for_each(|host| switch_back_by_script(&lab, &host));
    });
    edit(&lab, |_| before);
    clients::wait_for_applications(&lab);

    roll_out("reboot --all", &["reboot", "--all", "--yes"]);
    select_release(&lab, distribution, PREVIOUS, FIRST);
    roll_out("an upgrade", &["apply", "--yes"]);
    println!("the database has all {} acknowledged writes", clients::check_writes(&lab));

    let holder = lab.hosts().find(|host| host.sh("ip address").contains(VIP)).unwrap();
    misses.extend(lose_power(&lab, &holder));
    let dns = list_dns_nodes(&lab);
    misses.extend(lose_power(&lab, &lab.host(dns[0].trim_start_matches("prod-"))));
    clients::check_writes(&lab);
    assert!(misses.is_empty(), "{misses:#?}");
}

/// Installs a cluster with the settings that `nix8s init` writes. Returns false if the test has to be skipped.
pub fn install_new_project(lab: &Lab, distribution: Distribution) -> bool {
    select_defaults(lab);
    install_project(lab, distribution)
}

pub fn select_defaults(lab: &Lab) {
    set(lab, "defaults", "2026-12");
    set(lab, "secrets", "{ encryptionAtRest: true }");
}

/// Installs a cluster with a virtual IP and a pod network. Returns false if the test has to be skipped.
pub fn install_project(lab: &Lab, distribution: Distribution) -> bool {
    set(lab, "ha", &format!("{{ mode: keepalived, vip: {VIP}, interface: eth0 }}"));
    // CoreDNS does not start without a server to forward to. The lab's networkd does not pass on the servers of an interface.
    let servers = "    nixos: { networking: { nameservers: [10.80.0.1] } }\n    nixosModules:";
    edit(lab, |text| text.replace("    nixosModules:", servers));
    if distribution == Distribution::Kubeadm {
        if !lab.provide_program_or_skip("helm") {
            return false;
        }
        sh(lab, &format!("cp -r {CHARTS}/kube-flannel ."));
        // `set` would also remove the network of the template.
        edit(lab, |text| text.replace("    members:", "    network: { cni: flannel }\n    members:"));
        set(lab, "helm", "{ charts: { flannel: { chart: ./kube-flannel } } }");
    }
    real::secrets(lab);
    nix8s(lab, &["apply", "--yes"], 0);
    true
}

fn select_release(lab: &Lab, distribution: Distribution, from: &str, to: &str) {
    edit(lab, |text| text.replace(&distribution.version(from), &distribution.version(to)));
    if distribution == Distribution::Kubeadm {
        lab.replace_kubeadm_release(from, to).unwrap();
    }
}

fn observe(lab: &Lab, name: &str, event: impl FnOnce()) -> Outcome {
    let since = read_clock().ceil();
    event();
    let outcome = clients::sum_up(lab, lab.hosts(), since);
    println!("{name}: {outcome}");
    outcome
}

/// Returns a machine to its previous system, which needs no build and no copy.
fn switch_back_by_script(lab: &Lab, host: &Host<'_>) {
    let node = format!("prod-{}", host.name());
    eventually(lab, &format!("kubectl drain {node} --ignore-daemonsets --delete-emptydir-data"));
    host.sh("profile=/nix/var/nix/profiles/system; nix-env --profile $profile --rollback
         systemd-run --wait --quiet $profile/bin/switch-to-configuration switch");
    eventually(lab, &format!("kubectl wait --for=condition=Ready node/{node} && kubectl uncordon {node}"));
}

fn list_dns_nodes(lab: &Lab) -> Vec<String> {
    eventually(lab, "kubectl --namespace=kube-system rollout status deployment/coredns --timeout=10s");
    let output = "--output=jsonpath={.items[*].spec.nodeName}";
    let nodes =
        kubectl(lab, &["get", "pods", "--namespace=kube-system", "--selector=k8s-app=kube-dns", output]);
    nodes.split_whitespace().map(str::to_owned).collect()
}

/// Cuts the power of a machine, brings the machine back, and returns the aims that were missed.
fn lose_power(lab: &Lab, host: &Host<'_>) -> Option<String> {
    let node = format!("prod-{}", host.name());
    let dns = list_dns_nodes(lab);
    assert!(dns.iter().any(|other| *other != node), "{dns:?}");
    let others = || lab.hosts().filter(|other| other.name() != host.name());
    let since = read_clock().ceil();
    host.power_off();
    eventually(lab, &format!("kubectl wait --for=condition=Ready=Unknown node/{node} --timeout=5s"));
    let unnoticed = clients::sum_up(lab, others(), since);
    // Every node needs a moment to remove the pods from its Services.
    let noticed_at = read_clock().ceil() + 2.0;
    nix8s(lab, &["node", "out-of-service", host.name()], 0);
    eventually(
        lab,
        &format!("kubectl get pods --field-selector=spec.nodeName={node} --output=name | wc -l | grep -x 0"),
    );
    sh(lab, &format!("until [ $EPOCHSECONDS -gt {} ]; do sleep 1; done", noticed_at + 15.0));
    let noticed = clients::sum_up(lab, others(), noticed_at);
    println!("{node} loses its power, with DNS on {dns:?}: {unnoticed}\nafter it is NotReady: {noticed}");

    host.power_on();
    nix8s(lab, &["apply", "--yes"], 0);
    assert_eq!(
        kubectl(lab, &["get", "node", &node, "--output=jsonpath={.spec.taints[?(@.value==\"nix8s\")]}"]),
        ""
    );
    clients::wait_for_applications(lab);
    let (failed, all) = unnoticed.requests["dns"];
    let is_met = unnoticed.api_gap <= 5.0 && failed < all && noticed.requests["dns"].0 == 0;
    (!is_met).then(|| format!("{node} loses its power: {unnoticed}; then {noticed}"))
}
