//! Power control of simulated machines. `tests/guide/rack.rs` has the real programs.

use nix8s_sim::world::host::Stall;
use nix8s_sim::world::system::Poison;

use crate::power::assert_converged;
use crate::power::kill_at_each_moment;
use crate::power::list_done;
use crate::project::Project;
use crate::project::SMALL;
use crate::recover::run;
use crate::recover::run_checked;
use crate::rollback::edit_configuration;
use crate::simulated::world;

const LOGIN: &str = "username: admin, password: '${secret:bmc}'";

fn install_cluster() -> Project {
    let project = Project::new(
        &SMALL
            .replace(
                "10.0.0.11 }",
                &format!("10.0.0.11, power: {{ method: ipmi, address: 10.0.9.11, {LOGIN} }} }}"),
            )
            .replace(
                "10.0.0.21 }",
                &format!("10.0.0.21, power: {{ method: redfish, address: 'https://10.0.9.21', {LOGIN} }} }}"),
            )
            .replace(
                "10.0.0.22 }",
                "10.0.0.22, network: { mac: '52:54:00:00:00:22' }, power: { method: wake-on-lan } }",
            ),
    );
    run_checked(&project, "apply --simulate --yes -q");
    project
}

fn count_boots(project: &Project) -> u32 {
    world(project, "prod", |w| w.hosts[&"prod-w1".parse().unwrap()].boots)
}

#[test]
fn start_switches_the_control_plane_on_first_and_apply_switches_nothing_on() {
    let project = install_cluster();
    run_checked(&project, "shutdown --simulate --yes");
    run_checked(&project, "start --simulate");
    let order = list_done(&project, "power-on");
    assert!(order.len() == 3 && order[0] == "prod-cp1", "{order:?}");
    assert_converged(&project);

    run_checked(&project, "simulate power-off w1");
    assert_ne!(run(&project, "apply --simulate --yes").code, 0);
    assert_eq!(list_done(&project, "power-on").len(), 3);
    run_checked(&project, "start --simulate");
    assert_converged(&project);
}

#[test]
fn a_machine_that_hangs_in_its_trial_boot_is_power_cycled_once_also_by_a_killed_run() {
    let project = install_cluster();
    edit_configuration(&project, "10.0.0.21,", "10.0.0.21, boot: { kernelParams: [broken] },");
    let plan = run(&project, "plan --simulate -o json").json();
    let system = plan["plans"][0]["steps"][0]["effect"]["build"]["system"].clone();
    world(&project, "prod", |w| {
        w.common_mut().poison.insert(serde_json::from_value(system).unwrap(), Poison::HangsAtBoot)
    });
    let before = count_boots(&project);
    let whole = crate::recover::copy_project(&project);
    let output = run(&whole, "apply --simulate --yes").all();
    assert!(output.contains("hung during the trial boot"), "{output}");
    assert_eq!((count_boots(&whole), list_done(&whole, "uncordon").len()), (before + 2, 1), "{output}");
    kill_at_each_moment(&project, "apply --simulate --yes", 53, |copy| {
        // `apply` gives up on a silent machine before `bootTimeout` has passed.
        (0..3).for_each(|_| drop(run(copy, "apply --simulate --yes")));
        assert!(count_boots(copy) <= before + 2);
    });
}

#[test]
fn a_machine_that_only_fails_to_answer_is_power_cycled_only_if_the_policy_allows_it() {
    let project = install_cluster();
    let name = "prod-w1".parse().unwrap();
    world(&project, "prod", |w| {
        w.reboot(&name);
        w.host_mut(&name).unwrap().stall = Some(Stall::Hung);
    });
    (0..3).for_each(|_| drop(run(&project, "apply --simulate --yes")));
    assert_eq!(list_done(&project, "power-cycle"), [""; 0]);
    edit_configuration(&project, "provisioning:", "policy: { powerCycle: true }\nprovisioning:");
    run_checked(&project, "apply --simulate --yes");
    assert_eq!(list_done(&project, "power-cycle"), ["prod-w1"]);
}

#[test]
fn unusable_settings_are_refused() {
    for (power, expected) in [
        ("address: 10.0.9.1".to_owned(), "method"),
        (format!("method: ipmi, address: 10.0.9.1, {LOGIN}"), "is also the BMC of cp1"),
        (
            "method: redfish, address: 'https://a', username: admin, password: hunter2".to_owned(),
            "refers to a secret",
        ),
        (format!("method: redfish, address: 10.0.9.1, {LOGIN}"), "must be a URL"),
        ("method: wake-on-lan".to_owned(), "network.mac"),
    ] {
        let ran = run(
            &Project::new(&SMALL.replace("  metal:\n", &format!("  metal:\n    power: {{ {power} }}\n"))),
            "validate",
        );
        let output = ran.all().split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(ran.code != 0 && output.contains(expected) && !output.contains("hunter2"), "{output}");
    }
}

#[test]
fn a_computer_without_state_starts_the_cluster() {
    let project = install_cluster();
    run_checked(&project, "shutdown --simulate --yes");
    crate::team::change_computer(&project);
    run_checked(&project, "start --simulate");
    assert_eq!(list_done(&project, "power-on").len(), 3);
    assert_converged(&project);

    run_checked(&project, "shutdown --simulate --yes");
    crate::team::change_computer(&project);
    run_checked(&project, "simulate power-on w1");
    run_checked(&project, "start --simulate");
    assert_converged(&project);
    assert_ne!(run(&Project::new(SMALL), "start --simulate").code, 0);
}
