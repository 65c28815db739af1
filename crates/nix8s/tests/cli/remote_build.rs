//! Where systems are built, in the simulation, whose computer builds only for x86_64-linux.

use crate::project::Project;

fn configure(build: &str, panic_s: u32) -> String {
    format!(
        "nodes: {{ metal: {{ install: {{ disk: /dev/sda }}, boot: {{ kernelParams: [panic={panic_s}] }} }} }}
provisioning: {{ nixos-anywhere: {{}} }}
clusters:
  prod:
    version: '1.36'
    build: {build}
    members:
      cp1: {{ node: metal, role: control-plane, ip: 10.0.0.11 }}
      arm: {{ node: metal, role: worker, ip: 10.0.0.21, system: aarch64-linux }}
"
    )
}

/// Applies the configuration, and returns the lines about the steps that installed, built or copied a system.
fn apply(project: &Project) -> Vec<String> {
    let ran = project.run(&["apply", "--simulate", "--yes", "-v"]);
    assert_eq!(ran.code, 0, "{}", ran.all());
    let all = ran.all();
    let done = all.lines().filter_map(|line| line.split_once(" done    ")?.1.split(" [").next());
    let is_about_system =
        |step: &&str| [": install ", ": build ", ": copy "].iter().any(|verb| step.contains(verb));
    let mut steps: Vec<String> = done.filter(is_about_system).map(str::to_owned).collect();
    steps.sort();
    steps
}

#[test]
fn auto_builds_on_the_machines_that_this_computer_cannot_build_for() {
    let project = Project::new(&configure("auto", 10));
    assert_eq!(
        apply(&project),
        [
            "prod-arm: install NixOS with Kubernetes 1.36, built on the machine",
            "prod-cp1: install NixOS with Kubernetes 1.36",
        ]
    );
    project.write("nix8s.yaml", configure("auto", 20).as_bytes());
    let plan = project.run(&["plan", "--simulate"]).stdout;
    assert!(plan.contains("on the machine") && plan.contains("on this computer"), "{plan}");
    assert_eq!(
        apply(&project),
        [
            "prod-arm: build the system with Kubernetes 1.36 on the machine",
            "prod-cp1: build the system with Kubernetes 1.36 on this computer",
            "prod-cp1: copy the system",
        ]
    );
}

#[test]
fn remote_builds_every_update_on_its_machine() {
    let project = Project::new(&configure("remote", 10));
    apply(&project);
    project.write("nix8s.yaml", configure("remote", 20).as_bytes());
    assert_eq!(
        apply(&project),
        [
            "prod-arm: build the system with Kubernetes 1.36 on the machine",
            "prod-cp1: build the system with Kubernetes 1.36 on the machine",
        ]
    );
}

#[test]
fn local_fails_for_another_architecture_and_says_what_to_set() {
    let ran = Project::new(&configure("local", 10)).run(&["apply", "--simulate", "--yes"]);
    assert_eq!(ran.code, 1, "{}", ran.all());
    assert!(
        ran.all().contains("'aarch64-linux'") && ran.all().contains("set `build: remote`"),
        "{}",
        ran.all()
    );
}
