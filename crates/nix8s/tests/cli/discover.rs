//! An unknown machine, from power-on to a Ready node, in simulation.

use crate::project::Project;
use crate::project::SMALL;

#[test]
fn with_auto_approve_a_machine_that_matches_a_rule_is_approved() {
    let rules =
        "  pxe: { discovery: { autoApprove: true, rules: [{ match: { cores: 16 }, assign: metal }] } }\n";
    let project = Project::new(&format!("{SMALL}{rules}"));
    let first = project.run(&["simulate", "new-machine"]);
    assert!(first.stderr.contains("52:54:00:5e:00:01 is approved as prod-n-5e0001"), "{}", first.all());
    // The third machine has 8 cores, so no rule matches and it waits for approval.
    project.run(&["simulate", "new-machine"]);
    project.run(&["simulate", "new-machine"]);
    let found = project.run(&["discover", "--simulate"]);
    assert!(
        found.stdout.lines().count() == 2 && found.stdout.contains("52:54:00:5e:00:03"),
        "{}",
        found.all()
    );
}

#[test]
fn a_machine_that_is_switched_on_and_approved_becomes_a_ready_node() {
    let project = Project::new(SMALL);
    assert_eq!(project.run(&["apply", "--simulate", "--yes"]).code, 0);
    let ran = project.run(&["simulate", "new-machine"]);
    assert!(
        ran.stdout.starts_with("52:54:00:5e:00:01 has booted over the network: 32 threads"),
        "{}",
        ran.all()
    );
    let advice =
        "`nix8s node approve 52:54:00:5e:00:01 --template NAME --simulate` adds the machine to the cluster";
    assert!(ran.stderr.contains(advice), "{}", ran.all());
    assert_eq!(project.run(&["discover"]).stdout, "", "it is not a real one");
    let found = project.run(&["discover", "--simulate", "-o", "json"]);
    let found: serde_json::Value = serde_json::from_str(&found.stdout).unwrap();
    assert_eq!(found["machines"][0]["ip"], "10.0.0.100");
    // Without a template its role is unknown; with one, it is installed on a disk that it has.
    let approve = |more: &[&str]| {
        project.run(
            &[&["node", "approve", "52:54:00:5e:00:01", "--simulate", "--yes", "--name", "w9"], more]
                .concat(),
        )
    };
    let ran = approve(&[]);
    assert!(ran.code == 64 && ran.stderr.contains("no rule assigns a template"), "{}", ran.all());
    let ran = approve(&["--template", "metal"]);
    assert_eq!(ran.code, 0, "{}", ran.all());
    assert!(ran.stdout.contains("install: { disk: /dev/disk/by-id/nvme-simulated-1-0 }"), "{}", ran.all());
    assert!(
        !project.run(&["config", "show"]).stdout.contains("w9"),
        "practising has changed the real configuration"
    );
    let ran = project.run(&["discover", "--simulate"]);
    assert!(ran.stdout.is_empty() && ran.stderr.contains("simulate new-machine"), "{}", ran.all());
    let ran = project.run(&["apply", "--simulate", "--yes"]);
    assert_eq!(ran.code, 0, "{}", ran.all());
    let status = project.run(&["status", "--simulate", "-o", "json"]);
    let status: serde_json::Value = serde_json::from_str(&status.stdout).unwrap();
    assert_eq!(status["clusters"][0]["machines"]["prod-w9"]["stage"], "ready", "{status:#}");
}
