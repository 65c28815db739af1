//! Applications during rollouts, removals and power failures, on simulated machines. The simulation's own check fails a command that
//! evicts the last serving pod of a workload too early. `tests/clusters/availability.rs` has real clusters.

use insta::assert_snapshot;
use nix8s_core::state::observed::OUT_OF_SERVICE_TAINT;
use nix8s_sim::world::pod::Workload;

use crate::power::assert_converged;
use crate::power::kill_at_each_moment;
use crate::power::list_done;
use crate::project::Project;
use crate::project::SMALL;
use crate::recover::run;
use crate::recover::run_checked;
use crate::rollback::edit_configuration;
use crate::simulated::world;

const APPLY: &str = "apply --simulate --yes -q";
const DB: &str = "default/statefulset/db";

/// Installs a cluster whose only workload has its pods on the workers.
fn install_with(yaml: &str, workload: Workload) -> Project {
    let project = Project::new(&format!("policy: {{ remove: true }}\n{yaml}"));
    run_checked(&project, APPLY);
    world(&project, "prod", |w| {
        let (cp1, pods) = ("prod-cp1".parse().unwrap(), Vec::from_iter(w.pods.keys().cloned()));
        pods.iter().for_each(|pod| w.remove_pod(pod));
        w.common_mut().workloads = vec![workload];
        nix8s_sim::alter::cordon_node(w, &cp1);
        w.schedule_pods();
        nix8s_sim::alter::uncordon_node(w, &cp1);
        w.advance(w.now + 600_000);
    });
    project
}

fn change_kernel(project: &Project) {
    edit_configuration(
        project,
        "    network: { interface",
        "    boot: { kernelParams: [quiet] }\n    network: { interface",
    );
}

fn count_serving(project: &Project) -> usize {
    world(project, "prod", |w| w.pods.values().filter(|pod| w.is_serving(pod)).count())
}

pub fn list_wait_kinds(project: &Project) -> Vec<String> {
    let plan = run(project, "plan --simulate -o json").json();
    let waits = plan["plans"][0]["waits"].as_array().unwrap();
    waits.iter().map(|wait| wait["kind"].as_str().unwrap().to_owned()).collect()
}

#[test]
fn a_slow_database_recovers_between_machines_also_after_a_kill() {
    let project = install_with(SMALL, Workload::slow_database());
    change_kernel(&project);
    let plan = run(&project, "plan --simulate -o json").json();
    assert_eq!(plan["plans"][0]["impact"]["workloads"][DB], "fewer-replicas");
    kill_at_each_moment(&project, APPLY, 37, |copy| {
        run_checked(copy, APPLY);
        assert_eq!(count_serving(copy), 2);
    });
    run_checked(&project, APPLY);
    assert!(world(&project, "prod", |w| w.common.watched.is_empty()));
    assert_converged(&project);
}

#[test]
fn a_workload_that_does_not_recover_holds_the_rollout_and_rolls_nothing_back() {
    let project = install_with(SMALL, Workload::slow_database());
    world(&project, "prod", |w| w.common_mut().workloads[0].start_s = 86_400);
    change_kernel(&project);
    let held = run(&project, APPLY);
    assert_eq!(held.code, 1, "{}", held.all());
    assert_eq!(
        (list_done(&project, "switch"), list_done(&project, "rollback")),
        (vec!["prod-w1".to_owned()], Vec::new())
    );
    assert!(list_wait_kinds(&project).contains(&"awaits-workload".to_owned()));

    edit_configuration(
        &project,
        "    members:",
        &format!("    gates: {{ workloads: {{ acceptOutage: [{DB}] }} }}\n    members:"),
    );
    run_checked(&project, APPLY);
    assert_converged(&project);
}

#[test]
fn a_drain_keeps_one_of_the_replicas_that_share_a_node_until_another_is_ready() {
    let project = install_with(
        SMALL,
        Workload { name: "web".to_owned(), replicas: 2, start_s: 60, ..Workload::default() },
    );
    let w1 = "prod-w1".parse().unwrap();
    world(&project, "prod", |w| {
        ["web-0", "web-1"].map(|pod| w.pod_mut(pod).unwrap().node = Some(Clone::clone(&w1)))
    });
    run_checked(&project, "node drain w1 --simulate");
    assert_eq!(count_serving(&project), 1);
}

#[test]
fn a_budget_of_one_pod_blocks_before_the_cordon_until_the_outage_is_accepted() {
    let project =
        install_with(SMALL, Workload { replicas: 1, min_available: Some(1), ..Workload::slow_database() });
    change_kernel(&project);
    assert_ne!(run(&project, APPLY).code, 0);
    assert_eq!(list_done(&project, "cordon"), ["prod-w2"]);
    assert!(list_wait_kinds(&project).contains(&"budget-never-allows".to_owned()));

    edit_configuration(
        &project,
        "    members:",
        &format!("    gates: {{ workloads: {{ acceptOutage: [{DB}] }} }}\n    members:"),
    );
    assert_snapshot!("accepted_outage", run(&project, "plan --simulate").steady());
    run_checked(&project, APPLY);
    assert_converged(&project);
}

#[test]
fn a_removal_names_the_volumes_that_it_loses_and_needs_their_approval() {
    let project = install_with(SMALL, Workload::slow_database());
    run_checked(&project, "node delete w1 --simulate");
    assert_eq!(run(&project, APPLY).code, 4);
    assert_eq!(list_done(&project, "cordon"), [""; 0]);
    let plan = run(&project, "plan --simulate --lose-volumes w1 -o json").json();
    assert_eq!(plan["plans"][0]["impact"]["lostClaims"]["prod-w1"][0], "default/data-db-0");
    run_checked(&project, &format!("{APPLY} --lose-volumes w1"));
}

#[test]
fn only_a_machine_that_is_known_to_be_off_is_out_of_service_until_it_is_back() {
    let power = "power: { method: redfish, address: 'https://10.0.9.21', username: admin, password: '${secret:bmc}' }";
    let project = install_with(
        &SMALL.replace("10.0.0.21 }", &format!("10.0.0.21, {power} }}")),
        Workload::slow_database(),
    );
    let list_tainted = || {
        world(&project, "prod", |w| {
            let tainted = w.nodes.iter().filter(|(_, node)| node.taints.contains(OUT_OF_SERVICE_TAINT));
            tainted.map(|(name, _)| name.to_string()).collect::<Vec<_>>()
        })
    };
    assert_eq!(run(&project, "node out-of-service w2 --simulate").code, 1);
    run_checked(&project, "simulate cut w1");
    run_checked(&project, "simulate power-off w2");
    run(&project, APPLY);
    assert_eq!(list_tainted(), [""; 0], "w1 still has power, and w2 has no BMC");

    run_checked(&project, "simulate power-off w1");
    run(&project, APPLY);
    assert_eq!(list_tainted(), ["prod-w1"]);
    run_checked(&project, "node out-of-service w2 --simulate");
    assert_eq!(list_tainted(), ["prod-w1", "prod-w2"]);

    for line in ["simulate reconnect w1", "simulate power-on w1", "simulate power-on w2", APPLY] {
        run_checked(&project, line);
    }
    assert_eq!(list_tainted(), [""; 0]);
}

#[test]
fn an_upgrade_names_the_bundled_components_with_a_new_major_version() {
    let project = Project::new(&SMALL.replace("1.34", "1.31"));
    run_checked(&project, APPLY);
    edit_configuration(&project, "1.31", "1.32");
    let plan = run(&project, "plan --simulate -o json").json();
    let expected = serde_json::json!([{ "component": "Traefik", "from": 2, "to": 3 }]);
    assert_eq!(plan["plans"][0]["impact"]["majorChanges"], expected);
}
