//! `destroy`: takes a whole cluster down by its name, whether it is configured or not, and touches nothing else.

use crate::project::Project;
use crate::project::SMALL;
use crate::project::two;
use crate::simulated::world;

fn applied(yaml: &str, clusters: &[&str]) -> Project {
    let project = Project::new(yaml);
    for cluster in clusters {
        let ran = project.run(&["apply", cluster, "--simulate", "--yes", "-q"]);
        assert_eq!(ran.code, 0, "{}", ran.all());
    }
    project
}

/// The machines on which something of Kubernetes is left.
fn left(project: &Project, cluster: &str) -> Vec<String> {
    world(project, cluster, |w| {
        let left = w
            .hosts
            .values()
            .filter(|m| m.kube.active || m.kube.datastore.is_some() || m.kube.state.is_some());
        left.map(|m| m.name.to_string()).collect()
    })
}

#[test]
fn without_the_name_it_only_lists_its_steps() {
    let project = applied(SMALL, &["prod"]);
    let before = project.state("prod.sim");
    let refused = project.run(&["destroy", "prod", "--simulate"]);
    insta::assert_snapshot!(refused.all(), @"
    exit 4
    --- stderr
    error[N8S-0209]: prod can only be destroyed with --confirm prod
      This removes Kubernetes and all data of the cluster, etcd included, from 3 machines:
        prod-cp1: control plane, 10.0.0.11
        prod-w1: worker, 10.0.0.21
        prod-w2: worker, 10.0.0.22
      NixOS and data disks are not touched. The cluster's recorded state is moved aside.
    ");
    let other = project.run(&["destroy", "prod", "--simulate", "--confirm", "pord"]);
    assert_eq!(other.code, 4, "{}", other.all());
    assert_eq!(project.run(&["destroy", "staging", "--simulate", "--confirm", "staging"]).code, 64);
    assert_eq!(project.state("prod.sim"), before);
}

#[test]
fn a_cluster_is_taken_down_and_can_be_made_again() {
    let project = applied(SMALL, &["prod"]);
    let ran = project.run(&["destroy", "prod", "--simulate", "--confirm", "prod"]);
    assert_eq!(ran.code, 0, "{}", ran.all());
    assert!(
        ran.stdout.contains("prod is destroyed: Kubernetes was removed from 3 machines."),
        "{}",
        ran.all()
    );
    assert_eq!(left(&project, "prod"), Vec::<String>::new());
    assert!(project.run(&["status", "--simulate"]).stderr.contains("There is no state yet"));
    let plan = project.run(&["plan", "--simulate"]).stdout;
    assert!(plan.contains("initialises the cluster on prod-cp1"), "{plan}");
    assert!(!plan.contains("your attention"), "`apply` needs no person: {plan}");
    let again = project.run(&["apply", "--simulate", "--yes"]);
    assert_eq!(again.code, 0, "{}", again.all());
    assert!(!again.stdout.contains("install:"), "NixOS stayed: {}", again.all());
}

#[test]
fn a_cluster_that_is_gone_from_the_configuration_is_named_and_taken_down() {
    let project = applied(&two(), &["prod", "dev"]);
    project.write("nix8s.yaml", SMALL.as_bytes());
    let says = "dev is no longer in the configuration but still has 2 machines: run `nix8s destroy dev --simulate`\n";
    let plan = project.run(&["plan", "--simulate", "--detailed-exitcode"]);
    assert_eq!((plan.code, plan.stdout.contains(says)), (2, true), "{}", plan.all());
    let status = project.run(&["status", "--simulate"]);
    assert!(status.stdout.contains(says), "{}", status.all());
    let json = project.run(&["plan", "--simulate", "-o", "json"]).json();
    assert_eq!(json["gone"][0]["machines"], 2);

    let ran = project.run(&["destroy", "dev", "--simulate", "--confirm", "dev"]);
    assert_eq!(ran.code, 0, "{}", ran.all());
    let plan = project.run(&["plan", "--simulate", "--detailed-exitcode"]);
    assert_eq!((plan.code, plan.stdout.as_str()), (0, "prod: nothing to do.\n"), "{}", plan.all());
    assert_eq!(left(&project, "prod").len(), 3, "the other cluster runs on");
}

#[test]
fn silent_machines_are_named_and_the_state_is_kept() {
    let project = applied(SMALL, &["prod"]);
    world(&project, "prod", |w| w.power_off(&"prod-w2".parse().unwrap()));
    let destroy = || project.run(&["destroy", "prod", "--simulate", "--confirm", "prod"]);
    let ran = destroy();
    assert_eq!(ran.code, 1, "{}", ran.all());
    assert!(ran.stderr.contains("prod-w2 does not answer"), "{}", ran.all());
    assert!(ran.stderr.contains("`nix8s destroy prod --simulate` again to continue"), "{}", ran.all());
    assert_eq!(left(&project, "prod"), ["prod-w2"]);
    assert!(project.run(&["status", "--simulate"]).stdout.contains("prod-w2"));
    let apply = project.run(&["apply", "--simulate", "--yes"]);
    assert_eq!(apply.code, 1, "no new cluster is begun: {}", apply.all());
    assert!(apply.stdout.contains("prod was removed from all machines except prod-w2"), "{}", apply.all());
    assert_eq!(left(&project, "prod"), ["prod-w2"]);
    world(&project, "prod", |w| {
        w.reboot(&"prod-w2".parse().unwrap());
        w.advance(w.now + 300_000);
    });
    assert_eq!(destroy().code, 0);
    assert_eq!(left(&project, "prod"), Vec::<String>::new());
}

#[test]
fn a_cluster_that_is_taken_down_in_part_can_be_made_again_instead() {
    let project = applied(SMALL, &["prod"]);
    world(&project, "prod", |w| w.power_off(&"prod-w2".parse().unwrap()));
    assert_eq!(project.run(&["destroy", "prod", "--simulate", "--confirm", "prod"]).code, 1);
    assert_eq!(project.run(&["simulate", "power-on", "w2"]).code, 0);
    assert_eq!(project.run(&["reset", "prod", "--simulate", "--confirm", "prod"]).code, 0);
    let ran = project.run(&["apply", "--simulate", "--yes"]);
    assert_eq!(ran.code, 0, "{}", ran.all());
    assert_eq!(left(&project, "prod").len(), 3);
}

#[test]
fn lost_machines_do_not_block_it() {
    let project = applied(SMALL, &["prod"]);
    world(&project, "prod", |w| w.power_off(&"prod-w2".parse().unwrap()));
    assert_eq!(project.run(&["node", "delete", "--lost", "w2", "--simulate"]).code, 0);
    let ran = project.run(&["destroy", "prod", "--simulate", "--confirm", "prod"]);
    assert_eq!(ran.code, 0, "{}", ran.all());
}

#[test]
fn a_cluster_without_its_majority_is_taken_down_too() {
    let three = SMALL
        .replace("w1: { node: metal, role: worker", "cp2: { node: metal, role: control-plane")
        .replace("w2: { node: metal, role: worker", "cp3: { node: metal, role: control-plane");
    let project = applied(&three, &["prod"]);
    world(&project, "prod", |w| {
        for name in ["prod-cp2", "prod-cp3"] {
            w.power_off(&name.parse().unwrap());
        }
    });
    for name in ["cp2", "cp3"] {
        assert_eq!(project.run(&["node", "delete", "--lost", name, "--simulate"]).code, 0);
    }
    let ran = project.run(&["destroy", "prod", "--simulate", "--confirm", "prod", "--faults", "some"]);
    assert_eq!(ran.code, 0, "{}", ran.all());
}

/// Its etcd is not repaired, because the other members were removed on purpose.
#[test]
fn a_remaining_control_plane_is_reported_with_advice() {
    let three = SMALL.replace("w1: { node: metal, role: worker", "cp2: { node: metal, role: control-plane");
    let project = applied(
        &three.replace("w2: { node: metal, role: worker", "cp3: { node: metal, role: control-plane"),
        &["prod"],
    );
    world(&project, "prod", |w| w.power_off(&"prod-cp3".parse().unwrap()));
    assert_eq!(project.run(&["destroy", "prod", "--simulate", "--confirm", "prod"]).code, 1);
    assert_eq!(project.run(&["simulate", "power-on", "cp3"]).code, 0);
    let ran = project.run(&["apply", "--simulate", "--yes"]);
    assert!(ran.stdout.contains("prod was removed from all machines except prod-cp3"), "{}", ran.all());
    assert!(!ran.stdout.contains("restart Kubernetes"), "{}", ran.all());
    assert_eq!(project.run(&["destroy", "prod", "--simulate", "--confirm", "prod"]).code, 0);
}

#[test]
fn the_cluster_of_another_project_is_refused() {
    let project = applied(&two(), &["dev"]);
    let elsewhere = Project::new(SMALL);
    let run = |args: &[&str]| {
        let mut command = elsewhere.command(args);
        crate::project::Ran::from(
            command.env("NIX8S_STATE_DIR", project.path().join("state")).output().unwrap(),
        )
    };
    let plan = run(&["plan", "--simulate"]);
    assert!(!plan.stdout.contains("no longer in the configuration"), "{}", plan.all());
    let ran = run(&["destroy", "dev", "--simulate", "--confirm", "dev"]);
    assert_eq!(ran.code, 4, "{}", ran.all());
    assert!(ran.stderr.contains("belongs to the project in"), "{}", ran.all());
    assert_eq!(left(&project, "dev").len(), 2);
}

/// Its cluster has the same name, and nothing was installed yet: no machine answered.
#[test]
fn commands_that_change_what_is_remembered_refuse_the_state_of_another_project() {
    let project = Project::new(SMALL);
    world(&project, "prod", |w| {
        for name in ["prod-cp1", "prod-w1", "prod-w2"] {
            w.power_off(&name.parse().unwrap());
        }
    });
    assert_eq!(project.run(&["apply", "--simulate", "--yes"]).code, 1);
    let elsewhere = Project::new(&SMALL.replace("10.0.0.", "10.9.0."));
    let state = project.path().join("state");
    for args in
        [&["node", "delete", "w1", "--simulate"][..], &["reset", "prod", "--confirm", "prod", "--simulate"]]
    {
        let ran = elsewhere.command(args).env("NIX8S_STATE_DIR", &state).output().unwrap();
        let ran = crate::project::Ran::from(ran);
        assert!(ran.stderr.contains("belongs to the project in"), "{args:?}: {}", ran.all());
    }
}

/// Otherwise renaming a cluster, or moving a machine to another one, would erase the machines as new ones.
#[test]
fn a_machine_is_in_one_cluster_at_a_time() {
    let project = applied(&two(), &["prod", "dev"]);
    project.write("nix8s.yaml", SMALL.replace("  prod:", "  shop:").as_bytes());
    let ran = project.run(&["apply", "--simulate", "--yes"]);
    assert_eq!(ran.code, 4, "{}", ran.all());
    assert!(ran.stderr.contains("Clusters cannot be renamed"), "{}", ran.all());
    let moved = two().replace("      w2: { node: metal, role: worker, ip: 10.0.0.22 }\n", "");
    let moved = moved.replace(
        "ip: 10.0.1.21 }\n",
        "ip: 10.0.1.21 }\n      w2: { node: metal, role: worker, ip: 10.0.0.22 }\n",
    );
    project.write("nix8s.yaml", moved.as_bytes());
    let ran = project.run(&["apply", "dev", "--simulate", "--yes"]);
    assert!(
        ran.stderr.contains(
            "10.0.0.22 is configured as dev-w2 of dev, but that machine is already prod-w2 of prod"
        ),
        "{}",
        ran.all()
    );
    assert_eq!(left(&project, "prod").len(), 3);
}

#[test]
fn a_machine_that_has_left_the_configuration_can_be_switched_on_again() {
    let project = applied(SMALL, &["prod"]);
    assert_eq!(project.run(&["simulate", "power-off", "w2"]).code, 0);
    project.write(
        "nix8s.yaml",
        SMALL.replace("      w2: { node: metal, role: worker, ip: 10.0.0.22 }\n", "").as_bytes(),
    );
    let ran = project.run(&["simulate", "power-on", "prod-w2"]);
    assert_eq!(ran.code, 0, "{}", ran.all());
    assert_eq!(project.run(&["simulate", "replace", "prod-w2"]).code, 64);
}

#[test]
fn without_configured_clusters_apply_recommends_destroy() {
    let project = applied(SMALL, &["prod"]);
    project.write("nix8s.yaml", b"clusters: {}\n");
    let ran = project.run(&["apply", "--simulate", "--yes"]);
    assert_eq!(ran.code, 64, "{}", ran.all());
    assert!(ran.stderr.contains("run `nix8s destroy CLUSTER --simulate`"), "{}", ran.all());
}
