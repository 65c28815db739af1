//! New clusters whose pod network nix8s installs.

use crate::project::Project;
use crate::project::SMALL;
use crate::recover::run;
use crate::recover::run_checked;
use crate::rollback::edit_configuration;
use crate::workloads::list_wait_kinds;

fn configure(setting: &str) -> Project {
    Project::new(&SMALL.replace("    members:", &format!("    {setting}\n    members:")))
}

#[test]
fn the_first_machine_can_be_installed_alone() {
    for setting in ["cozystack: { enable: true }", "network: { cni: cilium }"] {
        let project = configure(setting);
        run_checked(&project, "apply --simulate --yes --node cp1");
        run_checked(&project, "apply --simulate --yes");
    }
}

#[test]
fn no_disk_is_erased_for_a_kubernetes_release_that_cozystack_cannot_run_on() {
    let project = configure("cozystack: { enable: true }");
    edit_configuration(&project, "'1.34'", "'1.31'");
    assert_ne!(run(&project, "apply --simulate --yes").code, 0);
    let kinds = list_wait_kinds(&project);
    assert_eq!(
        kinds.iter().filter(|kind| *kind == "platform-needs-newer-kubernetes").count(),
        3,
        "{kinds:?}"
    );
}

#[test]
fn drbd_devices_become_a_pool_of_cozystack() {
    let project = configure("cozystack: { enable: true }");
    edit_configuration(
        &project,
        "ip: 10.0.0.21",
        "ip: 10.0.0.21, extensions: { drbd: { devices: [/dev/sdb] } }",
    );
    let objects = run(&project, "objects").stdout;
    assert!(objects.contains("/dev/sdb") && !objects.contains("StorageClass"), "{objects}");
}
