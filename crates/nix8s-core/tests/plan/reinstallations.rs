//! A reinstallation never costs the cluster its data or its quorum, and never erases a data disk.

use nix8s_core::model::Distribution::K3s;
use nix8s_core::model::hardware::DiskContent;
use nix8s_core::model::*;
use nix8s_core::planner::plan::Reason;
use nix8s_core::planner::plan::list_violations;
use nix8s_core::planner::plan::rule::Rule;
use nix8s_core::state::effect::EffectKind;
use nix8s_core::state::event::What;
use nix8s_core::state::observed::*;

use crate::scripts::happens;
use crate::world::*;

const ALL: [&str; 4] = ["cp1", "cp2", "cp3", "w1"];

fn request_reinstallation(machines: &[&str]) -> World {
    let mut world = ready(K3s, &ALL);
    for machine in machines {
        world.request(machine, Work::Reinstall { scope: EraseScope::System });
        world.approval.erase.insert(name(machine), EraseScope::System);
    }
    world
}

fn boot_installer(world: &mut World, machine: &str) {
    let probe = world.probe(machine);
    *probe = Probe { mark: probe.mark.clone(), ..Probe::new(Os::Installer, probe.hardware.clone()) };
}

pub fn list_kinds(world: &World) -> Vec<EffectKind> {
    world.plan().steps.iter().map(|step| step.effect.kind()).collect()
}

pub fn list_reasons(world: &World) -> Vec<Reason> {
    world.plan().waits.into_iter().filter_map(|wait| wait.reason).collect()
}

#[test]
fn no_member_is_erased_while_the_api_server_does_not_answer() {
    let mut world = request_reinstallation(&ALL);
    world.seen.api = Known::Unknown;
    assert!(!list_kinds(&world).contains(&EffectKind::Install));
    for machine in ALL {
        assert!(list_reasons(&world).contains(&Reason::MembershipIsUnknown { name: name(machine) }));
    }
}

#[test]
fn a_member_whose_node_was_deleted_leaves_etcd_before_it_is_erased() {
    let mut world = request_reinstallation(&["cp2"]);
    let Known::Known(api) = &mut world.seen.api else { unreachable!() };
    api.nodes.remove(&name("cp2"));
    let kinds = list_kinds(&world);
    assert!(kinds.contains(&EffectKind::LeaveEtcd) && !kinds.contains(&EffectKind::Install), "{kinds:?}");
}

#[test]
fn disks_that_an_installer_hides_may_have_the_last_datastore() {
    let mut world = request_reinstallation(&["cp1"]);
    world.seen.api = Known::Unknown;
    for machine in &ALL[..3] {
        boot_installer(&mut world, machine);
    }
    assert!(!list_kinds(&world).contains(&EffectKind::Install));
    assert!(list_reasons(&world).iter().any(|reason| matches!(reason, Reason::MayHideData { .. })));

    world.probe("cp1").mark = None;
    assert!(
        list_kinds(&world).contains(&EffectKind::Install),
        "a restore needs the machine with the new disk"
    );
}

#[test]
fn the_check_refuses_to_erase_a_running_member() {
    let plan = blank(K3s, &ALL).plan();
    let world = request_reinstallation(&ALL);
    let violations = list_violations(&world.cluster, &world.seen, &plan, &world.approval);
    assert_eq!(violations.iter().filter(|it| it.rule == Rule::MembersAreNotErased).count(), ALL.len());
}

#[test]
fn a_data_disk_under_the_name_of_the_system_disk_needs_the_widest_approval() {
    let mut world = request_reinstallation(&["w1"]);
    let disk = &mut world.probe("w1").hardware.disks[0];
    (disk.content, disk.details.has_data_partition) = (DiskContent::Managed, true);
    for scope in [EraseScope::System, EraseScope::Foreign] {
        world.approval.erase.insert(name("w1"), scope);
        assert_eq!(list_kinds(&world), []);
        assert!(matches!(list_reasons(&world)[..], [Reason::SystemDiskIsDataDisk { .. }]));
    }
    world.approval.erase.insert(name("w1"), EraseScope::All);
    assert!(world.foreseen().contains(&"install:w1".to_owned()));
}

#[test]
fn a_run_that_erases_an_etcd_member_begins_with_a_backup_of_its_own() {
    let mut world = request_reinstallation(&["cp2"]);
    world.cluster.backup.is_on = true;
    world.seen.backup.made = Some(world.now);
    assert_eq!(list_kinds(&world), [EffectKind::BackUp]);
    assert!(world.foreseen().contains(&"install:cp2".to_owned()));
}

#[test]
fn a_worker_that_is_not_updated_does_not_break_the_order_of_a_rollout() {
    let mut world = ready(K3s, &ALL);
    world.new_kernel();
    world.copy_all();
    world.machine("w1").mac = Some("02:00:00:00:00:99".parse().unwrap());
    assert!(list_kinds(&world).contains(&EffectKind::Switch));
    assert!(list_reasons(&world).iter().any(|reason| matches!(reason, Reason::HasOtherCard { .. })));
}

#[test]
fn a_member_that_has_left_etcd_is_cleaned_without_waiting_for_its_node() {
    let mut world = request_reinstallation(&["cp2"]);
    for machine in ["cp1", "cp3"] {
        world.probe(machine).etcd.as_mut().unwrap().retain(|member| member.name != "cp2");
    }
    world.probe("cp2").etcd = None;
    (world.node("cp2").ready, world.node("cp2").cordon) = (false, Cordon::Managed);
    assert_eq!(list_kinds(&world), [EffectKind::Clean, EffectKind::DeleteNode]);
}

#[test]
fn a_member_without_a_quorum_refuses_its_removal_too() {
    let refusals = |probe: &Probe| {
        [Cleanup::Removal, Cleanup::Leftovers, Cleanup::Destruction].map(|it| probe.refuses_cleanup(it))
    };
    let mut probe = ready(K3s, &ALL).probe("cp1").clone();
    assert_eq!(refusals(&probe), [true, true, false]);
    let own = &mut probe.etcd.as_mut().unwrap()[0];
    (own.name, probe.etcd_id) = ("cp1.example.com".to_owned(), Some(own.id.clone()));
    assert_eq!(refusals(&probe), [true, true, false]);
    probe.etcd.iter_mut().flatten().for_each(|member| member.healthy = false);
    assert_eq!(refusals(&probe), [true, false, false]);
    probe.etcd = None;
    assert_eq!(refusals(&probe), [false; 3]);
}

#[test]
fn a_leaving_server_is_not_started_again_while_the_api_server_does_not_answer() {
    for (requested, is_started) in [("cp2", false), ("w1", true)] {
        let mut world = request_reinstallation(&[requested]);
        world.probe("cp2").membership = None;
        world.seen.api = Known::Unknown;
        assert_eq!(world.planned().contains("write-membership:cp2"), is_started, "{}", world.planned());
    }
}

#[test]
fn a_forecast_removes_a_lost_member_before_a_healthy_one() {
    let mut world = request_reinstallation(&["cp2"]);
    world.silence("cp3");
    world.unhealthy("cp3");
    world.node("cp3").ready = false;
    world.request_removal("cp3", RemovalMode::Lost);
    // This is the forecast of a run whose first plan only makes a backup.
    let first = nix8s_core::planner::plan::Plan { steps: Vec::new(), ..world.plan() };
    let steps = nix8s_core::planner::reconcile::forecast_steps(
        &world.cluster,
        world.seen.clone(),
        &first,
        &world.approval,
    );
    let leaves = steps.iter().filter(|step| step.effect.kind() == EffectKind::LeaveEtcd);
    assert_eq!(Vec::from_iter(leaves.map(|step| step.id.as_str())), ["leave-etcd:cp3", "leave-etcd:cp2"]);
}

#[test]
fn a_request_about_a_destroyed_cluster_erases_no_member_of_the_new_cluster() {
    let mut world = ready(K3s, &["cp1", "w1"]);
    happens(&mut world, What::Reinstall { machine: name("w1"), scope: Some(EraseScope::All) });
    world.approval.erase.insert(name("w1"), EraseScope::All);
    assert!(world.planned().contains("clean:w1"), "{}", world.planned());
    let facts = vec![serde_json::json!({ "existence": { "initialized": "2030-01-01T00:00:00Z" } })];
    happens(&mut world, What::Imported { facts });
    assert_eq!(world.plan().steps, []);
}
