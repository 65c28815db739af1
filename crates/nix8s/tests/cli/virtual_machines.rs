//! Machines that Terraform and Lima create, in the simulated world.

use crate::project::Project;

fn example(name: &str) -> String {
    std::fs::read_to_string(format!("{}/../../examples/{name}", env!("CARGO_MANIFEST_DIR"))).unwrap()
}

/// Runs a command on simulated machines, which has to succeed.
fn well(project: &Project, args: &[&str]) -> String {
    let ran = project.run(&[args, &["--simulate"]].concat());
    assert_eq!(ran.code, 0, "{args:?}: {}", ran.all());
    ran.stdout
}

const APPLY: &[&str] = &["apply", "--yes", "--quiet"];

#[test]
fn a_cluster_in_a_cloud_is_created_and_installed() {
    let project = Project::new(&example("hcloud.yaml"));
    insta::assert_snapshot!(project.run(&["plan", "--simulate"]).steady());
    well(&project, APPLY);
    assert_eq!(well(&project, &["plan"]), "shop: nothing to do.\n");
    // Its address was learned.
    let machine = well(&project, &["node", "show", "shop-cp1"]);
    assert!(machine.contains("root@10.99.0."), "{machine}");
}

#[test]
fn a_virtual_machine_is_destroyed_when_it_has_left_and_is_named() {
    let all = example("hcloud.yaml") + "policy: { remove: true }\n";
    let project = Project::new(&all);
    well(&project, APPLY);
    let fewer: String =
        all.lines().filter(|line| !line.contains("w2:")).map(|line| format!("{line}\n")).collect();
    project.write("nix8s.yaml", fewer.as_bytes());
    well(&project, APPLY);
    let plan = well(&project, &["plan"]);
    assert!(plan.contains("shop-w2 has left the cluster, but its virtual machine still exists"), "{plan}");
    well(&project, &["apply", "--yes", "--quiet", "--erase", "shop-w2"]);
    assert_eq!(well(&project, &["plan"]), "shop: nothing to do.\n");
}

#[test]
fn a_cluster_of_lima_survives_being_shut_down() {
    let project = Project::new(&example("lima-ha.yaml"));
    well(&project, &["lima", "up", "--yes", "--quiet"]);
    well(&project, &["lima", "down"]);
    let down = well(&project, &["lima", "status"]);
    assert_eq!(down.matches("stopped").count(), 3, "{down}");
    well(&project, &["lima", "up", "--yes", "--quiet"]);
    let up = well(&project, &["lima", "status"]);
    assert_eq!(up.matches("running").count(), 3, "{up}");
    assert_eq!(well(&project, &["plan"]), "laptop: nothing to do.\n");
}

#[test]
fn machines_of_several_provisioners_are_one_cluster() {
    let project = Project::new(&example("mixed.yaml"));
    well(&project, APPLY);
    assert_eq!(well(&project, &["plan"]), "mixed: nothing to do.\n");
}

#[test]
fn a_machine_that_boots_over_the_network_reports_its_address_and_is_none_of_terraforms() {
    let member = "\n      p1: { node: cloud, role: worker, ip: auto, provisioner: pxe, network: { mac: \"52:54:00:00:00:01\" } }";
    let cloud = example("hcloud.yaml") + "policy: { remove: true }\n";
    let project = Project::new(&cloud.replacen("\n    members:", &format!("\n    members:{member}"), 1));
    well(&project, APPLY);
    assert_eq!(well(&project, &["plan"]), "shop: nothing to do.\n");
    let machine = well(&project, &["node", "show", "shop-p1"]);
    assert!(machine.contains("root@198.18.0."), "{machine}");
    project.write("nix8s.yaml", cloud.as_bytes());
    let plan = well(&project, &["plan"]);
    assert!(plan.contains("shop-p1") && !plan.contains("Terraform"), "{plan}");
}

#[test]
fn lima_needs_a_cluster_with_such_machines() {
    let project = Project::new(&example("hcloud.yaml"));
    let ran = project.run(&["lima", "up", "--simulate"]);
    assert_eq!(ran.code, 64, "{}", ran.all());
    assert!(ran.all().contains("shop has no Lima machines"), "{}", ran.all());
}
