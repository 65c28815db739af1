//! Disks and mainboards that change on installed machines. The simulation's own check fails a command that erases a data disk.
//! `tests/guide/hardware.rs` has a server in QEMU.

use nix8s_core::model::hardware::DiskRole;
use nix8s_sim::world::host::Content;
use nix8s_sim::world::host::SimDisk;

use crate::project::Project;
use crate::recover::run;
use crate::recover::run_checked;
use crate::rollback::edit_configuration;
use crate::simulated::world;
use crate::workloads::list_wait_kinds;

const APPLY: &str = "apply --simulate --yes -q";
const CLUSTER: &str = "provisioning: { nixos-anywhere: {} }
nodes: { metal: { install: { disk: /dev/sda } } }
clusters:
  prod:
    version: '1.34'
    members:
      cp1: { node: metal, role: control-plane, ip: 10.0.0.11 }
      w1: { node: metal, role: worker, ip: 10.0.0.21, install: { disks: { data: [/dev/sdb] } } }
";

fn install() -> Project {
    let project = Project::new(CLUSTER);
    run_checked(&project, APPLY);
    project
}

fn with_disks<T>(project: &Project, change: impl FnOnce(&mut Vec<SimDisk>) -> T) -> T {
    world(project, "prod", |w| change(&mut w.host_mut(&"prod-w1".parse().unwrap()).unwrap().disks))
}

fn list_contents(project: &Project) -> Vec<Content> {
    with_disks(project, |disks| disks.iter().map(|disk| disk.content.clone()).collect())
}

fn add_disk(project: &Project) {
    edit_configuration(project, "[/dev/sdb]", "[/dev/sdb, /dev/sdc]");
    run_checked(project, "simulate add-disk w1");
}

#[track_caller]
fn assert_is_blocked(project: &Project, kind: &str) {
    let before = list_contents(project);
    assert_eq!(list_wait_kinds(project), [kind]);
    assert_ne!(run(project, APPLY).code, 0);
    assert_eq!(list_contents(project), before);
}

#[test]
fn only_an_added_disk_is_formatted_and_a_removed_disk_keeps_its_data() {
    let project = install();
    let before = list_contents(&project);
    add_disk(&project);
    with_disks(&project, |disks| disks.iter_mut().for_each(|disk| disk.serial.clear()));
    run_checked(&project, APPLY);
    let after = list_contents(&project);
    assert!(after[..2] == before && after[2] != Content::Empty);
    for (from, to) in [("[/dev/sdb, /dev/sdc]", "[]"), ("[]", "[/dev/sdb, /dev/sdc]")] {
        edit_configuration(&project, from, to);
        run_checked(&project, APPLY);
        assert_eq!(list_contents(&project), after);
    }
}

#[test]
fn an_added_disk_that_may_not_be_the_meant_one_is_left_alone() {
    let project = install();
    add_disk(&project);
    let blank = with_disks(&project, |disks| disks.pop().unwrap());
    assert_is_blocked(&project, "data-disk-is-missing");
    let of_other_member = |number| {
        let mut disk = SimDisk { content: Content::Managed("other".to_owned()), ..blank.clone() };
        disk.details.role = Some(DiskRole::Data(number));
        disk
    };
    let serial = with_disks(&project, |disks| disks[1].serial.clone());
    for (disk, kind) in [
        (SimDisk { content: Content::Foreign("ceph".to_owned()), ..blank.clone() }, "data-disk-is-not-blank"),
        (SimDisk { serial, ..blank.clone() }, "data-disk-is-ambiguous"),
        (of_other_member(0), "data-disk-is-ambiguous"),
        (of_other_member(1), "data-disk-is-of-another"),
    ] {
        with_disks(&project, |disks| drop(disks.splice(2.., [disk])));
        assert_is_blocked(&project, kind);
    }
    run_checked(&project, "node accept w1 --simulate");
    run_checked(&project, APPLY);
    assert_eq!(list_contents(&project)[2], of_other_member(1).content);
}

#[test]
fn a_blank_disk_replaces_a_data_disk_only_after_the_user_says_so() {
    let project = install();
    with_disks(&project, |disks| disks[1].content = Content::Empty);
    edit_configuration(&project, "/dev/sdb", &with_disks(&project, |disks| disks[1].paths[1].clone()));
    // The control planes have the record, too.
    run_checked(&project, "reset prod --confirm prod --simulate");
    run(&project, APPLY);
    assert_is_blocked(&project, "data-disk-is-missing");
    run_checked(&project, "node accept w1 --simulate");
    run_checked(&project, APPLY);
    assert_ne!(list_contents(&project)[1], Content::Empty);
}

#[test]
fn swapped_names_hold_an_update_only_if_it_would_write_grub_to_the_data_disk() {
    let project = install();
    run_checked(&project, "simulate swap-disks w1");
    edit_configuration(&project, "10.0.0.21,", "10.0.0.21, boot: { kernelParams: [quiet] },");
    run_checked(&project, APPLY);
    assert_eq!(list_wait_kinds(&project), ["disk-has-other-name"]);
    edit_configuration(&project, "[quiet]", "[quiet], loader: grub");
    assert_is_blocked(&project, "disk-name-is-unreliable");
}

#[test]
fn a_foreign_disk_under_the_name_of_the_dead_system_disk_is_not_erased() {
    let project = install();
    run_checked(&project, "simulate new-disk w1");
    let ceph = Content::Foreign("ceph".to_owned());
    let path = with_disks(&project, |disks| {
        let paths = vec![std::mem::replace(&mut disks[0].paths[0], "/dev/sdc".to_owned())];
        disks.push(SimDisk { paths, serial: "OSD".to_owned(), content: ceph.clone(), ..disks[1].clone() });
        disks[0].paths[1].clone()
    });
    assert_is_blocked(&project, "disk-name-is-unreliable");
    assert_ne!(run(&project, &format!("{APPLY} --erase w1:foreign")).code, 0);
    run_checked(&project, "node replace w1 --simulate");
    assert_ne!(run(&project, &format!("{APPLY} --erase w1:foreign")).code, 0);
    edit_configuration(&project, "{ data:", &format!("{{ main: {path}, data:"));
    run_checked(&project, &format!("{APPLY} --erase w1"));
    assert_eq!(list_contents(&project)[2], ceph);
}

#[test]
fn a_new_mainboard_of_the_only_control_plane_needs_one_command() {
    let project = install();
    run_checked(&project, "simulate new-mainboard cp1");
    assert_is_blocked(&project, "has-other-mainboard");
    run_checked(&project, "node accept cp1 --simulate");
    run_checked(&project, APPLY);
    run_checked(&project, "simulate replace w1");
    assert_eq!(run(&project, "node accept w1 --simulate").code, 1);
}

#[test]
fn a_data_disk_under_the_name_of_the_added_disk_is_not_called_new() {
    let project = install();
    add_disk(&project);
    with_disks(&project, |disks| {
        (disks[1].paths[0], disks[2].paths[0]) = ("/dev/sdc".to_owned(), "/dev/sdb".to_owned());
    });
    assert_is_blocked(&project, "disk-name-is-unreliable");
}

#[test]
fn a_foreign_disk_with_the_serial_number_of_the_system_disk_is_not_erased() {
    let project = install();
    run_checked(&project, "simulate new-disk w1");
    let ceph = Content::Foreign("ceph".to_owned());
    let link = with_disks(&project, |disks| {
        let paths = vec!["/dev/sdc".to_owned(), disks[0].paths.remove(1)];
        disks.push(SimDisk { paths, content: ceph.clone(), ..disks[0].clone() });
        disks[2].paths[1].clone()
    });
    edit_configuration(&project, "{ data:", &format!("{{ main: {link}, data:"));
    assert_is_blocked(&project, "disk-has-twin");
    assert_ne!(run(&project, &format!("{APPLY} --erase w1:foreign")).code, 0);
    assert_eq!(list_contents(&project)[2], ceph);
}

#[test]
fn a_reinstallation_takes_another_data_disk_only_after_the_user_says_so() {
    for content in [Content::Empty, Content::Managed("other".to_owned())] {
        let project = install();
        run_checked(&project, "simulate new-disk w1");
        with_disks(&project, |disks| disks[1].content = content.clone());
        assert_is_blocked(&project, "data-disk-has-changed");
        assert_ne!(run(&project, &format!("{APPLY} --erase w1")).code, 0);
        assert_eq!(list_contents(&project)[1], content);
        run_checked(&project, "node replace w1 --simulate");
        run_checked(&project, &format!("{APPLY} --erase w1"));
        assert!(content == Content::Empty || list_contents(&project)[1] == content);
    }
}

#[test]
fn a_move_to_another_network_leaves_a_possible_clone_and_a_paused_machine_alone() {
    for incident in ["simulate new-mainboard w1", "node drain w1 --simulate"] {
        let project = install();
        run_checked(&project, "backup now --simulate");
        run_checked(&project, incident);
        run(&project, APPLY);
        let moved = run(&project, "restore prod --from newest --renumber --confirm prod --simulate");
        assert!(moved.code != 0 && moved.stdout.is_empty(), "{}", moved.all());
    }
}
