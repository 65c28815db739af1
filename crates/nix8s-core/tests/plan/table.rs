//! The decision table: each row with a machine that matches it.

use std::sync::Arc;

use insta::assert_snapshot;
use nix8s_core::model::Distribution::K3s;
use nix8s_core::model::EraseScope;
use nix8s_core::model::Provisioner;
use nix8s_core::model::hardware::Disk;
use nix8s_core::model::hardware::DiskContent;
use nix8s_core::operator::annotation::grant_unattended;
use nix8s_core::planner::plan::Purpose;
use nix8s_core::planner::plan::Remedy;
use nix8s_core::planner::plan::list_violations;
use nix8s_core::state::observed::IdentityMark;
use nix8s_core::state::observed::Known;
use nix8s_core::state::observed::ObservedMachine;
use nix8s_core::state::observed::Os;
use nix8s_core::state::observed::SshReachability;

use crate::world::*;

/// Lines about w1.
fn about_w1(world: &World) -> String {
    world.planned().lines().filter(|l| l.contains("w1")).collect::<Vec<_>>().join("\n")
}

#[test]
fn row_3_a_skipped_machine_is_left_alone() {
    let mut world = ready(K3s, &["cp1", "w1"]);
    world.machine("w1").skip = true;
    world.silence("w1");
    assert_snapshot!(about_w1(&world), @"- Skipped: w1 is skipped: `skip` is set");
}

#[test]
fn row_4_another_host_key_blocks_the_machine() {
    let mut world = ready(K3s, &["cp1", "w1"]);
    let reach = SshReachability::WrongKey { fingerprint: "SHA256:abc".to_owned() };
    world.seen.machines.insert(name("w1"), ObservedMachine { reach, probe: None });
    assert_snapshot!(about_w1(&world), @"- WrongKey: the SSH host key of w1 has changed to SHA256:abc: if you changed it, run again with `--accept-host-key w1=SHA256:abc`. If not, another machine may be using its address");
}

#[test]
fn row_6_an_installed_machine_that_does_not_answer_is_reported_as_silent() {
    let mut world = ready(K3s, &["cp1", "w1"]);
    world.silence("w1");
    assert_snapshot!(about_w1(&world), @"- Silent: w1 has not answered at 10.0.0.2 for 10m: start it or repair its network; if it is gone for good, run `nix8s node delete --lost w1`");
}

#[test]
fn row_7_a_new_machine_that_does_not_answer_is_waited_for() {
    let mut world = blank(K3s, &["cp1", "w1"]);
    world.seen.machines.insert(name("w1"), ObservedMachine { reach: SshReachability::Refused, probe: None });
    assert_snapshot!(about_w1(&world), @"- NotThereYet: w1 does not answer yet: boot the machine into any Linux system with SSH, such as a NixOS installer, that is reachable at the machine's address");
}

#[test]
fn row_8_an_installer_with_other_data_needs_approval() {
    let mut world = blank(K3s, &["cp1", "w1"]);
    world.probe("w1").hardware.disks[0].content = DiskContent::Foreign;
    assert_snapshot!(about_w1(&world), @"- NeedsErase: the disks of w1 contain unknown data: erase them with `--erase w1:foreign`");
    world.approval.erase.insert(name("w1"), EraseScope::Foreign);
    assert_snapshot!(about_w1(&world), @"install:w1 [Erases]: the machine runs an installer, and its disks may hold data  after generate-secrets");
}

#[test]
fn row_8_content_of_a_data_disk_needs_its_own_approval() {
    let mut world = blank(K3s, &["cp1", "w1"]);
    Arc::make_mut(&mut world.machine("w1").disks).data = vec!["/dev/disk/by-id/data".to_owned()];
    let data = Disk {
        details: Default::default(),
        paths: vec!["/dev/sdb".to_owned(), "/dev/disk/by-id/data".to_owned()],
        serial: "D1".to_owned(),
        size: 1000,
        content: DiskContent::Foreign,
    };
    world.probe("w1").hardware.disks.push(data);
    let waits = "- NeedsErase: /dev/disk/by-id/data of w1 is configured as a data disk, and contains \
                 data that nix8s did not create: remove it from install.disks.data, or erase it with `--erase w1:all`";
    assert_eq!(about_w1(&world), waits);
    for scope in [EraseScope::System, EraseScope::Foreign] {
        world.approval.erase.insert(name("w1"), scope);
        assert_eq!(about_w1(&world), waits);
    }
    world.approval.erase.insert(name("w1"), EraseScope::All);
    assert!(about_w1(&world).starts_with("install:w1 [Erases]"), "{}", about_w1(&world));
    // The same applies to a machine that runs another system.
    world.approval.erase.clear();
    world.approval.erase_all_new = true;
    world.probe("w1").os = Os::Foreign("Debian GNU/Linux 12".to_owned());
    assert_eq!(about_w1(&world), waits);
    // It also applies to a member, which is not removed for an installation that would fail halfway.
    let mut member = ready(K3s, &["cp1", "w1"]);
    let data = world.probe("w1").hardware.disks.pop().unwrap();
    member.probe("w1").hardware.disks.push(data);
    Arc::make_mut(&mut member.machine("w1").disks).data = vec!["/dev/disk/by-id/data".to_owned()];
    member.approval.erase.insert(name("w1"), EraseScope::System);
    member.request("w1", Work::Reinstall { scope: EraseScope::System });
    assert_eq!(about_w1(&member), waits);
}

/// The installation would fail each time, and a member would have been removed for it.
#[test]
fn nothing_is_installed_on_a_missing_disk() {
    let mut world = blank(K3s, &["cp1", "w1"]);
    Arc::make_mut(&mut world.machine("w1").disks).main = Some("/dev/disk/by-id/other".to_owned());
    assert_snapshot!(about_w1(&world), @"- WrongSystem: w1 should be installed on /dev/disk/by-id/other, but has no such disk: it has /dev/disk/by-id/main (1099 GB)");
    for path in ["/dev/mapper/mpatha", "/dev/disk/by-label/old", "/dev/mmcblk0"] {
        Arc::make_mut(&mut world.machine("w1").disks).main = Some(path.to_owned());
        assert!(about_w1(&world).contains("has no such disk"), "{path}");
    }
    let mut member = ready(K3s, &["cp1", "w1"]);
    Arc::make_mut(&mut member.machine("w1").disks).main = Some("/dev/disk/by-id/other".to_owned());
    member.approval.erase.insert(name("w1"), EraseScope::System);
    member.request("w1", Work::Reinstall { scope: EraseScope::System });
    assert!(about_w1(&member).contains("has no such disk"), "{}", about_w1(&member));
    assert_eq!(member.plan().steps, []);
}

/// The mark may be where an installer cannot read it, or the history of this cluster is on another computer.
#[test]
fn row_8_an_apparent_installation_of_nix8s_needs_approval() {
    let mut world = blank(K3s, &["cp1", "w1"]);
    world.probe("w1").hardware.disks[0].content = DiskContent::Managed;
    assert_snapshot!(about_w1(&world), @"- NeedsErase: the disks of w1 hold a nix8s installation of an unknown machine: boot from the disk, or erase it with `--erase w1`");
    // An installation that was started and never finished is known.
    world.history("w1").installing = Some("begun".to_owned());
    assert_snapshot!(about_w1(&world), @"install:w1: it runs an installer; its installation was interrupted before the first boot  after generate-secrets");
    world.history("w1").installing = None;
    world.approval.erase_all_new = true;
    assert!(about_w1(&world).starts_with("- NeedsErase"), "it is not new: {}", about_w1(&world));
    world.approval.erase.insert(name("w1"), EraseScope::System);
    assert_snapshot!(about_w1(&world), @"install:w1 [Erases]: you approved the erasure; the machine was installed before and runs an installer  after generate-secrets");
}

/// Kubernetes was removed from it, or its disk was restored from an old backup.
#[test]
fn a_worker_that_has_lost_kubernetes_joins_again() {
    let mut world = ready(K3s, &["cp1", "w1"]);
    let probe = world.probe("w1");
    (probe.kubelet, probe.distribution_state) = (false, false);
    assert!(about_w1(&world).contains("its node is still Ready"), "{}", about_w1(&world));
    world.node("w1").ready = false;
    assert_snapshot!(about_w1(&world), @"delete-node:w1: it has lost its Kubernetes data and must rejoin");
    world.probe("w1").distribution_state = true;
    assert!(!about_w1(&world).contains("delete-node"), "{}", about_w1(&world));
}

#[test]
fn row_9_another_system_needs_approval() {
    let mut world = blank(K3s, &["cp1", "w1"]);
    world.probe("w1").os = Os::Foreign("Debian GNU/Linux 12".to_owned());
    assert_snapshot!(about_w1(&world), @"- NeedsErase: w1 runs Debian GNU/Linux 12: erase it with `--erase w1` (or `--erase all-new`)");
    world.approval.erase_all_new = true;
    assert_snapshot!(about_w1(&world), @"install:w1 [Erases]: the machine runs Debian GNU/Linux 12, and its disks may hold data  after generate-secrets");
    // A disk with the layout of nix8s is not new, whatever runs on the machine.
    world.probe("w1").hardware.disks[0].content = DiskContent::Managed;
    assert!(
        about_w1(&world).starts_with("- NeedsErase: the disks of w1 hold a nix8s installation"),
        "{}",
        about_w1(&world)
    );
    for provisioner in [Provisioner::Manual, Provisioner::NixosRebuild] {
        world.machine("w1").provisioner = provisioner;
        assert!(about_w1(&world).starts_with("- WrongSystem: w1 runs Debian GNU/Linux 12, which"));
    }
}

#[test]
fn a_machine_with_any_sign_of_kubernetes_is_not_new() {
    let nixos = Os::NixOs { release: "26.05".to_owned() };
    for os in [nixos.clone(), Os::Foreign("Debian".to_owned()), Os::Installer] {
        for signs in [(true, false, false), (false, true, false), (false, false, true)] {
            let mut world = blank(K3s, &["cp1", "w1"]);
            (world.approval.erase_all_new, world.approval.offered) = (true, [name("w1")].into());
            world.probe("w1").os = os.clone();
            let as_new = world.plan();
            let probe = world.probe("w1");
            (probe.kubelet, probe.datastore, probe.distribution_state) = signs;
            assert!(!list_violations(&world.cluster, &world.seen, &as_new, &world.approval).is_empty());

            let plan = world.plan();
            assert!(plan.steps.iter().all(|step| step.id != "install:w1"), "{}", show(&plan));
            let wait = plan.waits.iter().find(|wait| wait.machine == Some(name("w1"))).unwrap();
            assert_eq!(wait.remedies[0] == Remedy::Adopt, os == nixos, "{}", wait.text);

            world.approval.erase.insert(name("w1"), EraseScope::Foreign);
            let install = world.plan().steps.into_iter().find(|step| step.id == "install:w1").unwrap();
            assert!(matches!(install.purpose, Purpose::EraseEndsKubernetes { .. }));

            // The operator has seen the machine before it had Kubernetes.
            world.approval.erase.clear();
            grant_unattended(&mut world.approval, &world.cluster, &world.seen.history, &[name("w1")].into());
            assert!(world.approval.erase.contains_key(&name("w1")));
            assert!(world.plan().steps.iter().all(|step| step.id != "install:w1"));
        }
    }
}

#[test]
fn row_10_a_machine_with_another_identity_is_not_erased_even_with_approval() {
    let mut world = ready(K3s, &["cp1", "w1"]);
    world.probe("w1").hardware.uuid = "uuid-other".to_owned();
    assert_snapshot!(about_w1(&world), @"- NotOurMachine: w1 has its disk and its host key, but the hardware UUID uuid-other instead of uuid-w1. If the mainboard was replaced or the disk was moved, run `nix8s node accept w1`. If this is a clone, switch it off");
    // Not even if it is named: the approval is for the machine that was installed.
    world.approval.erase.insert(name("w1"), EraseScope::All);
    assert!(about_w1(&world).starts_with("- NotOurMachine"));
}

#[test]
fn row_11_leftovers_of_an_earlier_membership_are_cleaned() {
    let mut world = ready(K3s, &["cp1", "w1"]);
    let Known::Known(api) = &mut world.seen.api else { unreachable!() };
    api.nodes.remove(&name("w1"));
    assert_snapshot!(about_w1(&world), @"clean:w1 [Interrupts]: it is not a cluster member, but has leftover Kubernetes files");
}

/// The user's own cluster, whose Nodes had other names, immediately after it was adopted.
#[test]
fn row_11_a_running_cluster_is_not_cleaned_as_leftovers() {
    let mut world = ready(K3s, &["cp1", "cp2", "cp3"]);
    let Known::Known(api) = &mut world.seen.api else { unreachable!() };
    api.nodes = std::mem::take(&mut api.nodes)
        .into_iter()
        .map(|(node, seen)| (name(&format!("old-{node}")), seen))
        .collect();
    for n in ["cp1", "cp2", "cp3"] {
        world.history(n).joined = None;
        let members = world.probe(n).etcd.iter_mut().flatten();
        members.for_each(|member| member.name = format!("old-{}", member.name));
    }
    world.approval.max_affected = Some(9);
    let planned = world.planned();
    assert!(!planned.contains("clean:") && planned.contains("set the member's `name`"), "{planned}");
}

#[test]
fn row_12_a_machine_without_a_node_joins() {
    let mut world = ready(K3s, &["cp1", "w1"]);
    let Known::Known(api) = &mut world.seen.api else { unreachable!() };
    api.nodes.remove(&name("w1"));
    let probe = world.probe("w1");
    (probe.kubelet, probe.distribution_state) = (false, false);
    assert_snapshot!(about_w1(&world), @"join:w1: it is not in the cluster yet, and joins through cp1");
}

#[test]
fn a_manually_installed_nixos_is_adopted() {
    let mut world = blank(K3s, &["cp1", "w1"]);
    world.machine("w1").provisioner = Provisioner::Manual;
    world.probe("w1").os = Os::NixOs { release: "26.05".to_owned() };
    assert_snapshot!(about_w1(&world), @"adopt:w1: it already runs NixOS 26.05: nix8s adds secrets and an identity mark, and erases nothing  after generate-secrets");
    world.machine("w1").by_hand.release = Some("25.11".to_owned());
    assert_snapshot!(about_w1(&world), @"- WrongSystem: w1 runs NixOS 26.05, but NixOS 25.11 is expected: install that release, or change `provisioning.manual.expectedNixosVersion`");
    world.machine("w1").by_hand.release = Some("26.05".to_owned());
    assert!(about_w1(&world).starts_with("adopt:w1"));
}

#[test]
fn a_manual_machine_without_checks_is_not_waited_for() {
    let mut world = blank(K3s, &["cp1", "w1"]);
    world.machine("w1").provisioner = Provisioner::Manual;
    world.probe("w1").os = Os::Foreign("Debian 13".to_owned());
    assert!(about_w1(&world).starts_with("- WrongSystem"));
    world.machine("w1").by_hand.may_be_foreign = true;
    assert_snapshot!(about_w1(&world), @"- AsAsked: w1 runs Debian 13, which is not checked (`provisioning.manual.validateNixos`)");
    world.silence("w1");
    assert!(about_w1(&world).starts_with("- NotThereYet"));
    world.machine("w1").by_hand.may_be_silent = true;
    assert_snapshot!(about_w1(&world), @"- AsAsked: w1 does not answer, which `provisioning.manual.waitForSsh: false` allows");
}

#[test]
fn an_installation_interrupted_before_its_first_boot_is_repeated_without_approval() {
    let mut world = blank(K3s, &["cp1", "w1"]);
    let (cluster, machine) = ("prod".to_owned(), "w1".to_owned());
    let mark = IdentityMark { cluster, machine, installation: "begun".to_owned(), booted: false };
    world.probe("w1").mark = Some(mark);
    assert!(about_w1(&world).starts_with("- NeedsErase"), "nix8s did not begin it: {}", about_w1(&world));
    world.history("w1").installing = Some("begun".to_owned());
    assert_snapshot!(about_w1(&world), @"install:w1: it runs an installer; its installation was interrupted before the first boot  after generate-secrets");
    // It has booted from its disk since: there may be data on it.
    world.probe("w1").mark.as_mut().unwrap().booted = true;
    assert!(about_w1(&world).starts_with("- NeedsErase"), "{}", about_w1(&world));
}

#[test]
fn machines_with_swapped_addresses_are_reported() {
    let mut world = ready(K3s, &["cp1", "w1", "w2"]);
    let (w1, w2) = (world.seen.machines[&name("w1")].clone(), world.seen.machines[&name("w2")].clone());
    world.seen.machines.extend([(name("w1"), w2), (name("w2"), w1)]);
    assert_snapshot!(about_w1(&world), @"
    - NotOurMachine: w2 answers at 10.0.0.2, which the configuration assigns to w1: give w2 its configured address, or change the addresses of the machines first
    - NotOurMachine: w1 answers at 10.0.0.3, which the configuration assigns to w2: give w1 its configured address, or change the addresses of the machines first
    ");
}

#[test]
fn a_machine_of_another_cluster_is_left_alone() {
    let mut world = blank(K3s, &["cp1", "w1"]);
    let probe = world.probe("w1");
    probe.os = Os::NixOs { release: "26.05".to_owned() };
    let (cluster, machine) = ("other".to_owned(), "w1".to_owned());
    probe.mark = Some(IdentityMark { cluster, machine, installation: "x".to_owned(), booted: true });
    assert!(about_w1(&world).starts_with("- NotOurMachine"), "{}", about_w1(&world));
}

#[test]
fn a_machine_that_boots_over_the_network_is_awaited_and_then_installed_like_others() {
    let mut world = blank(K3s, &["cp1", "w1"]);
    let others = about_w1(&world);
    world.machine("w1").provisioner = Provisioner::Pxe;
    assert_eq!(about_w1(&world), others);
    world.silence("w1");
    assert_snapshot!(about_w1(&world), @"- NotThereYet: w1 does not answer yet: power on the machine and boot it over the network while `nix8s pxe serve` or `nix8s apply --serve` is running");
    world.machine("w1").ssh.host = None;
    assert_snapshot!(about_w1(&world), @"- NotThereYet: w1 does not answer yet: power on the machine and boot it over the network while `nix8s pxe serve` or `nix8s apply --serve` is running");
}

#[test]
fn an_offer_to_erase_ends_when_the_machine_shows_kubernetes() {
    let mut world = blank(K3s, &["cp1", "w1"]);
    world.probe("w1").os = Os::Foreign("Debian GNU/Linux 12".to_owned());
    world.approval.offered.insert("w1".parse().unwrap());
    assert!(about_w1(&world).starts_with("install:w1 [Erases]"), "{}", about_w1(&world));
    world
        .seen
        .machines
        .get_mut(&"w1".parse::<nix8s_core::model::MachineName>().unwrap())
        .unwrap()
        .probe
        .as_mut()
        .unwrap()
        .kubelet = true;
    assert!(about_w1(&world).starts_with("- NeedsErase"), "{}", about_w1(&world));
}
