//! What `nix8s run` leaves for a maintenance window, or for a person at a console.

use serde_json::Value;

use crate::power::list_done;
use crate::project::Project;
use crate::project::SMALL;
use crate::recover::run;
use crate::recover::run_checked;
use crate::rollback::edit_configuration;
use crate::run::Loop;

/// An installed cluster whose machines all need a reboot into another kernel.
fn prepare_rollout(from: &str, to: &str) -> Project {
    let project = Project::new(&SMALL.replace(from, to));
    run_checked(&project, "apply --simulate --yes -q");
    edit_configuration(
        &project,
        "    network: { interface: eth0 }",
        "    network: { interface: eth0 }\n    boot: { kernelParams: [quiet] }",
    );
    project
}

fn with_windows(windows: &str) -> Project {
    prepare_rollout(
        "    members:",
        &format!(
            "    maintenance: {{ timeZone: Europe/Berlin, windows: [{windows}] }}\n    upgrade: {{ drainTimeout: 1h }}\n    members:"
        ),
    )
}

/// When each step of a kind started, as `dd HH:MM` in UTC.
fn list_times(project: &Project, kind: &str) -> Vec<String> {
    let events = run(project, "events --simulate -o json").stdout;
    let events = events.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
    let started = events.filter(|event| event["what"]["started"]["effect"][kind].is_object());
    started.map(|event| event["at"].as_str().unwrap()[8..16].replace('T', " ")).collect()
}

#[test]
fn a_rollout_is_prepared_before_its_window_and_continues_in_the_next_window() {
    // The simulation begins on 5 January at 08:00 UTC. The first window has room for two machines at most.
    let project = with_windows("{ start: '09:40', end: '09:58' }, { start: '10:20', end: '11:00' }");
    let mut service = Loop::begin_with(&project, &[]);
    service.rests("waits-outside");
    let status = run(&project, "status --simulate").stdout.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(status.contains("waits for the maintenance window at Mon 2026-01-05"), "{status}");
    service.rests("converged");
    assert_eq!(service.end().0, Some(0));
    let (copies, cordons) = (list_times(&project, "copy"), list_times(&project, "cordon"));
    assert!(copies.len() == 3 && copies.iter().all(|at| at.as_str() < "05 08:40"), "{copies:?}");
    assert!(
        cordons.len() == 3 && cordons[0] == "05 08:40" && cordons[2].as_str() >= "05 09:20",
        "{cordons:?}"
    );
    assert!(
        run(&project, "events --simulate").stdout.contains("drain with a 10m"),
        "18 minutes, less half of the time for a machine"
    );
    let uncordons = list_times(&project, "uncordon");
    assert!(!uncordons.iter().any(|at| ("05 08:58".."05 09:20").contains(&at.as_str())), "{uncordons:?}");
}

#[test]
fn a_node_that_an_earlier_run_has_cordoned_is_uncordoned_outside_the_window() {
    let project = with_windows("{ days: [sun], start: '02:00', end: '04:00' }");
    for moment in (20..).step_by(3) {
        let copy = crate::recover::copy_project(&project);
        let output = copy
            .command(&["apply", "--simulate", "--yes"])
            .env("NIX8S_SIM_KILL_AT", moment.to_string())
            .output()
            .unwrap();
        assert_eq!(output.status.code(), None, "no kill has hit a drain");
        if list_done(&copy, "cordon").len() == 1 && list_times(&copy, "switch").is_empty() {
            let mut service = Loop::begin_with(&copy, &[]);
            service.rests("waits-outside");
            service.end();
            assert_eq!(list_done(&copy, "uncordon"), list_done(&copy, "cordon"));
            assert_eq!(list_times(&copy, "switch"), [""; 0]);
            break;
        }
    }
}

#[test]
fn unusable_windows_are_refused() {
    for (maintenance, expected) in [
        (
            "timeZone: UTC, windows: [{ start: '02:00', end: '02:10' }]",
            "the longest window lasts 10m, but a machine needs 15m",
        ),
        ("timeZone: Mars/Olympus, windows: [{ start: '02:00', end: '04:00' }]", "a time zone such as"),
        ("windows: [{ start: '02:00', end: '04:00' }]", "timeZone"),
        ("timeZone: UTC, windows: [{ start: '25:00', end: '04:00' }]", "a time of day"),
        ("timeZone: UTC, windows: [{ start: '02:00' }]", "end"),
        ("timeZone: UTC, windows: []", "has no windows"),
        ("timeZone: UTC, windows: [{ days: [], start: '02:00', end: '04:00' }]", "has no days"),
    ] {
        let ran = run(
            &Project::new(
                &SMALL
                    .replace("    members:", &format!("    maintenance: {{ {maintenance} }}\n    members:")),
            ),
            "validate",
        );
        let output = ran.all().split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(ran.code != 0 && output.contains(expected), "{output}");
    }
}

#[test]
fn the_service_does_not_reboot_a_machine_that_would_wait_at_its_console() {
    let project = prepare_rollout("{ disk: /dev/sda }", "{ disk: /dev/sda, encryption: { keyFile: ./key } }");
    assert!(run(&project, "plan --simulate").stdout.contains("someone must type the disk passphrase"));
    let mut service = Loop::begin_with(&project, &[]);
    service.rests("needs-permit");
    service.end();
    assert_eq!(list_times(&project, "cordon"), [""; 0]);
    assert!(run(&project, "status --simulate").stdout.contains("must be rebooted"));
}
