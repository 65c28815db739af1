//! The life of a cluster with three control planes and two workers, on either distribution.

use nix8s_lab::Distribution;
use nix8s_lab::FIRST;
use nix8s_lab::Host;
use nix8s_lab::Lab;
use nix8s_lab::VERSIONS;

use crate::api::Watch;
use crate::background::Apply;
use crate::kubeadm::certificates_are_renewed_one_after_the_other;
use crate::real::edit;
use crate::real::install_rest;
use crate::real::is_well;
use crate::real::kubectl;
use crate::real::nix8s;
use crate::real::pods_reach_each_other;
use crate::real::secrets;
use crate::whole::rolls_out_under_a_budget;

const HOSTS: [&str; 6] = ["cp1", "cp2", "cp3", "cp4", "w1", "w2"];
const NODES: [&str; 5] = ["prod-cp1", "prod-cp2", "prod-cp3", "prod-w1", "prod-w2"];

/// Upgrades to the next minor release while the API is monitored. nix8s is killed when the first machine is drained.
fn upgraded(lab: &Lab, from: &str, to: &str) {
    edit(lab, |configuration| {
        assert!(configuration.contains(from), "{configuration}");
        configuration.replace(from, to)
    });
    let watch = Watch::begin(lab);
    let apply = Apply::begin(lab);
    lab.kubernetes().wait_until("/api/v1/nodes", "any(.items[]; .spec.unschedulable)");
    apply.gets_killed();
    nix8s(lab, &["apply", "--yes"], 0);
    watch.was_answered();
    is_well(lab, &NODES, to);
    pods_reach_each_other(lab, NODES.len());
}

/// A control plane loses power during its update, and nix8s is killed: the next run touches no other one, says what it waits
/// for, and continues when the machine is back.
fn a_control_plane_dies_in_a_rollout(lab: &Lab, distribution: Distribution, version: &str) {
    let kernel = |host: &Host<'_>| host.sh("cat /run/current-system/kernel");
    let before = kernel(&lab.host("cp1"));
    lab.write_cluster(distribution, FIRST, &HOSTS.map(|host| (host, r#""kernel": "6.19""#)));
    let apply = Apply::begin(lab);
    let nodes = "/api/v1/nodes?labelSelector=node-role.kubernetes.io/control-plane";
    lab.kubernetes().wait_until(nodes, "any(.items[]; .spec.unschedulable)");
    let cordoned =
        kubectl(lab, &["get", "nodes", "--output=jsonpath={.items[?(@.spec.unschedulable)].metadata.name}"]);
    let dead = lab.host(cordoned.trim().strip_prefix("prod-").unwrap());
    dead.power_off();
    let name = format!("prod-{}", dead.name());
    lab.kubernetes().wait_until(
        &format!("/api/v1/nodes/{name}"),
        r#"any(.status.conditions[]; .type == "Ready" and .status != "True")"#,
    );
    apply.gets_killed();
    let mut apply = Apply::begin(lab);
    // The first words of this wait depend on how long the machine has been silent.
    apply.wait_for(&format!("nix8s node delete --lost {name}"));
    kubectl(lab, &["create", "configmap", "written-with-two-of-three"]);
    for other in HOSTS[..3].iter().filter(|host| **host != dead.name()) {
        assert_eq!(kernel(&lab.host(other)), before, "{other} is not touched while {name} is away");
    }
    dead.power_on();
    apply.succeeds();
    is_well(lab, &NODES, version);
}

/// Another machine replaces a control plane. nix8s is killed when the new one has joined.
fn a_control_plane_is_replaced(lab: &Lab, version: &str) {
    edit(lab, |configuration| {
        let cp4 = lab.host("cp4").address().to_owned();
        let line = configuration.lines().find(|line| line.contains(" cp2: ")).unwrap().to_owned();
        let new = line.replace("cp2", "cp4").replace(lab.host("cp2").address(), &cp4);
        configuration.replace(&line, &new) + "policy: { remove: true }\n"
    });
    let watch = Watch::begin(lab);
    let apply = Apply::begin(lab);
    lab.kubernetes().wait_until("/api/v1/nodes", r#"any(.items[]; .metadata.name == "prod-cp4")"#);
    apply.gets_killed();
    nix8s(lab, &["apply", "--yes"], 0);
    watch.was_answered();
    is_well(lab, &["prod-cp1", "prod-cp3", "prod-cp4", "prod-w1", "prod-w2"], version);
}

/// Three control planes and two workers, and a machine that is not in a cluster yet. nix8s is killed during the installation.
fn installed(distribution: Distribution, versions: &[&str]) -> Option<Lab> {
    let lab = Lab::with_kubernetes_or_skip(versions, &HOSTS)?;
    lab.write_cluster(distribution, versions[0], &[]);
    edit(&lab, |configuration| {
        let members = configuration.lines().filter(|line| !line.contains(" cp4: "));
        members.map(|line| format!("{line}\n")).collect()
    });
    secrets(&lab);
    let apply = Apply::begin(&lab);
    lab.kubernetes().wait_until("/api/v1/nodes", ".items | length > 0");
    apply.gets_killed();
    install_rest(&lab, distribution);
    is_well(&lab, &NODES, &distribution.version(versions[0]));
    Some(lab)
}

fn is_upgraded(distribution: Distribution) {
    let Some(lab) = installed(distribution, &VERSIONS) else { return };
    for step in VERSIONS.windows(2) {
        upgraded(&lab, &distribution.version(step[0]), &distribution.version(step[1]));
    }
}

fn loses_control_planes(lab: &Lab, distribution: Distribution) {
    let version = distribution.version(FIRST);
    a_control_plane_dies_in_a_rollout(lab, distribution, &version);
    a_control_plane_is_replaced(lab, &version);
}

#[test]
#[ignore = "takes many minutes: make test-clusters ALL=1"]
fn k3s_is_upgraded_release_by_release() {
    is_upgraded(Distribution::K3s);
}

#[test]
#[ignore = "takes many minutes: make test-clusters ALL=1"]
fn kubeadm_is_upgraded_release_by_release() {
    is_upgraded(Distribution::Kubeadm);
}

#[test]
#[ignore = "takes many minutes: make test-clusters ALL=1"]
fn k3s_rolls_out_under_a_budget_and_loses_control_planes() {
    let Some(lab) = installed(Distribution::K3s, &[FIRST]) else { return };
    rolls_out_under_a_budget(&lab, Distribution::K3s);
    is_well(&lab, &NODES, &Distribution::K3s.version(FIRST));
    loses_control_planes(&lab, Distribution::K3s);
}

#[test]
#[ignore = "takes many minutes: make test-clusters ALL=1"]
fn kubeadm_renews_certificates_rolls_out_under_a_budget_and_loses_control_planes() {
    let Some(lab) = installed(Distribution::Kubeadm, &[FIRST]) else { return };
    certificates_are_renewed_one_after_the_other(&lab);
    is_well(&lab, &NODES, &Distribution::Kubeadm.version(FIRST));
    rolls_out_under_a_budget(&lab, Distribution::Kubeadm);
    is_well(&lab, &NODES, &Distribution::Kubeadm.version(FIRST));
    loses_control_planes(&lab, Distribution::Kubeadm);
}
