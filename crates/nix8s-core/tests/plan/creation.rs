//! Virtual machines that Terraform and Lima create.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::sync::Arc;

use insta::assert_snapshot;
use jiff::SignedDuration;
use nix8s_core::model::Distribution::K3s;
use nix8s_core::model::Distribution::Kubeadm;
use nix8s_core::model::EraseScope;
use nix8s_core::model::Provisioner;
use nix8s_core::model::Terraform;
use nix8s_core::model::TerraformFiles;
use nix8s_core::model::TerraformProgram;
use nix8s_core::model::Vm;
use nix8s_core::model::VmSettings;
use nix8s_core::model::created::CreatedMachine;
use nix8s_core::model::created::ResourceAction;
use nix8s_core::model::created::ResourceChange;
use nix8s_core::model::created::TerraformPlan;
use nix8s_core::model::created::VmState;
use nix8s_core::planner::plan::list_violations;
use nix8s_core::state::effect::Effect;
use nix8s_core::state::effect::EffectKind;
use nix8s_core::state::effect::FailureClass;
use nix8s_core::state::history::Failures;
use nix8s_core::state::observed::EtcdData;
use nix8s_core::state::observed::Known;
use nix8s_core::state::observed::Os;
use nix8s_core::state::request::RemovalMode;

use crate::world::World;
use crate::world::blank;
use crate::world::name;
use crate::world::ready;

fn created_by(mut world: World, provisioner: Provisioner) -> World {
    for name in ["w1", "w2"] {
        let machine = world.machine(name);
        machine.provisioner = provisioner;
        machine.vm = Some(Arc::new(Vm { ip: machine.ip, ..Vm::default() }));
    }
    if provisioner == Provisioner::Terraform {
        let files = TerraformFiles::Written { provider: "hcloud".to_owned(), backend: None };
        world.cluster.terraform = Some(Terraform { program: TerraformProgram::Tofu, files });
    }
    world
}

/// What is reported and planned for virtual machines.
fn about(world: &World) -> String {
    let plan = world.planned();
    let of = ["-machine", "Terraform", "virtual machine", "Lima"];
    let lines = plan.lines().filter(|line| of.iter().any(|word| line.contains(word)));
    lines.map(|line| format!("{line}\n")).collect()
}

/// Terraform was asked, and would do this.
fn answer(world: &mut World, changes: &[(&str, ResourceAction)], known: &[&str]) {
    let plan = world.plan();
    let digest = plan.steps.iter().find_map(|step| match &step.effect {
        Effect::PlanMachines { digest, .. } => Some(digest.clone()),
        _ => None,
    });
    let change = |(address, does): &(&str, ResourceAction)| {
        let machine = address.split('"').nth(1).map(name);
        ResourceChange { address: (*address).to_owned(), machine, does: *does, tainted: false }
    };
    let known: BTreeSet<_> = known.iter().map(|known| name(known)).collect();
    let changes = changes.iter().map(change).collect();
    world.seen.created.planned =
        Some(TerraformPlan { digest: digest.unwrap(), changes, known, dir: "infra".to_owned() });
}

fn exist(world: &mut World, names: &[&str]) {
    for n in names {
        let ip = world.machine(n).ip;
        let machine = CreatedMachine { ip, is_managed: true, ..CreatedMachine::default() };
        world.seen.created.machines.insert(name(n), machine);
    }
}

#[test]
fn terraform_is_asked_first_and_then_does_what_it_planned() {
    let mut world = created_by(blank(K3s, &["cp1", "w1", "w2"]), Provisioner::Terraform);
    ["w1", "w2"].into_iter().for_each(|name| world.silence(name));
    assert_snapshot!(about(&world), @r"
    plan-machines: the configured machines have changed since Terraform last ran  after generate-secrets
    - NotThereYet: w1 does not answer yet: Terraform will create and start the machine
    - NotThereYet: w2 does not answer yet: Terraform will create and start the machine
    ");
    assert!(world.foreseen().iter().any(|step| step == "apply-machines"), "{:?}", world.foreseen());
    let create = ResourceAction::Create;
    answer(&mut world, &[("vm.m[\"w1\"]", create), ("vm.m[\"w2\"]", create), ("net.all", create)], &[]);
    assert_snapshot!(about(&world), @r"
    apply-machines: Terraform's plan has these changes for the configured machines
    - NotThereYet: w1 does not answer yet: Terraform will create and start the machine
    - NotThereYet: w2 does not answer yet: Terraform will create and start the machine
    ");
    let plan = world.plan();
    let new = plan.steps.iter().find_map(|step| match &step.effect {
        Effect::ApplyMachines { new, .. } => Some(new.clone()),
        _ => None,
    });
    assert_eq!(new.unwrap(), BTreeSet::from([name("w1"), name("w2")]));
}

#[test]
fn what_terraform_would_destroy_needs_its_name() {
    let mut world = created_by(ready(K3s, &["cp1", "w1", "w2"]), Provisioner::Terraform);
    exist(&mut world, &["w1", "w2"]);
    let all = ["w1", "w2"];
    answer(&mut world, &[("vm.m[\"w1\"]", ResourceAction::Replace)], &all);
    assert_snapshot!(about(&world), @r#"- NeedsErase: Terraform would destroy vm.m["w1"], and w1 is in the cluster: remove it first, with `nix8s node delete w1` and `nix8s apply`; then `nix8s apply --erase w1`"#);
    world.not_joined("w1");
    assert_snapshot!(about(&world), @r#"- NeedsErase: Terraform would destroy vm.m["w1"], which belongs to w1: undo the configuration change, or approve it with `--erase w1`"#);
    world.approval.erase.insert(name("w1"), EraseScope::System);
    assert_snapshot!(about(&world), @"apply-machines [Erases]: Terraform's plan has these changes for the configured machines");
    answer_again(&mut world, &[("vm.old[0]", ResourceAction::Delete)], &all);
    assert_snapshot!(about(&world), @"- Refused: Terraform would destroy the resource vm.old[0], which belongs to no machine: undo that change, or destroy the resource yourself and remove it from the state with `tofu -chdir=infra state rm 'vm.old[0]'`");
}

#[test]
fn terraform_neither_destroys_nor_restarts_a_member_while_the_api_does_not_answer() {
    for does in [ResourceAction::Replace, ResourceAction::Update] {
        let mut world = created_by(ready(K3s, &["cp1", "w1", "w2"]), Provisioner::Terraform);
        exist(&mut world, &["w1", "w2"]);
        if does == ResourceAction::Replace {
            world.request_removal("w1", RemovalMode::Replaced);
            world.approval.erase.insert(name("w1"), EraseScope::System);
        }
        world.seen.api = Known::Unknown;
        answer(&mut world, &[("vm.m[\"w1\"]", does)], &["w1", "w2"]);
        let kinds = Vec::from_iter(world.plan().steps.iter().map(|step| step.effect.kind()));
        assert!(!kinds.contains(&EffectKind::ApplyMachines), "{does:?}: {}", world.planned());
    }
}

/// Terraform was asked again about the same machines, and would do this instead.
fn answer_again(world: &mut World, changes: &[(&str, ResourceAction)], known: &[&str]) {
    world.seen.created.planned = None;
    answer(world, changes, known);
}

#[test]
fn terraform_restarts_as_many_members_as_may_be_down() {
    let mut world = created_by(ready(K3s, &["cp1", "w1", "w2"]), Provisioner::Terraform);
    exist(&mut world, &["w1", "w2"]);
    let update = ResourceAction::Update;
    let all = ["w1", "w2"];
    answer(&mut world, &[("vm.m[\"w1\"]", update), ("vm.m[\"w2\"]", update)], &all);
    assert_snapshot!(about(&world), @"- Unavailable: Terraform would change w1 and w2 at once and may restart them, but at most 1 may be down: change fewer machines at a time, or raise `upgrade.maxUnavailable`");
    answer_again(&mut world, &[("vm.m[\"w1\"]", update)], &all);
    assert_snapshot!(about(&world), @"apply-machines [Interrupts]: Terraform's plan has these changes for the configured machines");
}

/// The check of finished plans would refuse both at once.
#[test]
fn no_control_plane_is_busy_while_terraform_changes_another() {
    let mut world = created_by(ready(Kubeadm, &["cp1", "cp2", "cp3", "w1", "w2"]), Provisioner::Terraform);
    exist(&mut world, &["w1", "w2"]);
    world.probe("cp2").etcd_data = Some(EtcdData { size: 900 << 20, used: 100 << 20, is_full: false });
    assert!(world.planned().contains("defragment:cp2"), "{}", world.planned());
    answer(&mut world, &[("vm.m[\"cp1\"]", ResourceAction::Update)], &["cp1", "w1", "w2"]);
    let plan = world.planned();
    assert!(plan.contains("apply-machines") && !plan.contains("defragment"), "{plan}");
    assert_eq!(list_violations(&world.cluster, &world.seen, &world.plan(), &world.approval), []);
}

#[test]
fn a_lost_state_creates_no_second_machine() {
    let mut world = created_by(ready(K3s, &["cp1", "w1", "w2"]), Provisioner::Terraform);
    exist(&mut world, &["w1", "w2"]);
    answer(&mut world, &[("vm.m[\"w1\"]", ResourceAction::Create)], &[]);
    assert_snapshot!(about(&world), @"- Refused: w1 would be created again, because Terraform's state is lost or has moved: restore the state. If the machine is gone for good, `--erase w1` lets Terraform create a new machine");
    // The user brings the state back.
    world.seen.created.asked = Some(world.seen.at - SignedDuration::from_mins(2));
    let plan_text = about(&world);
    assert!(plan_text.contains("plan-machines: ") && plan_text.contains("Refused: "), "{plan_text}");
    // Another disk of a machine that it knows.
    answer_again(&mut world, &[("disk.m[\"w1\"]", ResourceAction::Create)], &["w1"]);
    assert_snapshot!(about(&world), @"apply-machines: Terraform's plan has these changes for the configured machines");
}

/// A machine that is still booting for the first time does not answer yet.
#[test]
fn a_lost_state_creates_no_second_machine_before_the_first_is_installed() {
    let mut world = created_by(blank(K3s, &["cp1", "w1", "w2"]), Provisioner::Terraform);
    exist(&mut world, &["w1"]);
    ["w1", "w2"].into_iter().for_each(|name| world.silence(name));
    let create = ResourceAction::Create;
    answer(&mut world, &[("vm.m[\"w1\"]", create), ("vm.m[\"w2\"]", create)], &[]);
    let plan_text = about(&world);
    assert!(
        plan_text.contains("w1 would be created again") && !plan_text.contains("apply-machines"),
        "{plan_text}"
    );
}

/// A whole cluster that is out of reach looks to a Terraform without its state as if it was gone.
#[test]
fn members_of_a_silent_cluster_are_not_created_again() {
    let mut world = created_by(ready(K3s, &["cp1", "w1", "w2"]), Provisioner::Terraform);
    exist(&mut world, &["w1", "w2"]);
    ["cp1", "w1", "w2"].into_iter().for_each(|name| world.silence(name));
    world.seen.api = Known::Unknown;
    answer(&mut world, &[("vm.m[\"w1\"]", ResourceAction::Create)], &[]);
    assert_snapshot!(about(&world), @"- Refused: w1 is a cluster member that Terraform would create again, and neither the machine nor the API server answers: repair the network or restore Terraform's state. If the machine is gone for good, `--erase w1` lets Terraform create a new machine");
    world.approval.erase.insert(name("w1"), EraseScope::System);
    assert!(about(&world).contains("apply-machines"), "{}", about(&world));
}

#[test]
fn a_machine_whose_creation_failed_is_replaced_without_a_question() {
    let mut world = created_by(blank(K3s, &["cp1", "w1", "w2"]), Provisioner::Terraform);
    world.silence("w1");
    world.seen.created.ordered.insert(name("w1"));
    answer(&mut world, &[("vm.m[\"w1\"]", ResourceAction::Replace)], &["w1"]);
    assert!(about(&world).contains("approve it with `--erase w1`"), "it is whole: {}", about(&world));
    world.seen.created.planned.as_mut().unwrap().changes[0].tainted = true;
    assert!(about(&world).contains("apply-machines: "), "{}", about(&world));
    assert_eq!(list_violations(&world.cluster, &world.seen, &world.plan(), &world.approval), []);
}

#[test]
fn a_machine_that_has_left_stays_until_it_is_named() {
    let mut world = created_by(ready(K3s, &["cp1", "w1", "w2"]), Provisioner::Terraform);
    exist(&mut world, &["w1", "w2"]);
    world.not_joined("w2");
    world.cluster.machines.remove(&name("w2"));
    world.seen.history.machines.remove(&name("w2"));
    world.seen.machines.remove(&name("w2"));
    assert_snapshot!(about(&world), @r"
    plan-machines: the configured machines have changed since Terraform last ran
    - Tombstone: w2 has left the cluster, but its virtual machine still exists: `nix8s apply --erase w2` destroys it, with its disks
    ");
    let machines = |world: &World| {
        let plan = world.plan();
        plan.steps.into_iter().find_map(|step| match step.effect {
            Effect::PlanMachines { machines, .. } => Some(machines.into_keys().collect::<Vec<_>>()),
            _ => None,
        })
    };
    assert_eq!(machines(&world), Some(vec![name("w1"), name("w2")]));
    world.approval.erase.insert(name("w2"), EraseScope::System);
    assert_eq!(machines(&world), Some(vec![name("w1")]));
}

#[test]
fn a_new_virtual_machine_is_installed_without_a_question_and_another_is_not() {
    let mut world = created_by(blank(K3s, &["cp1", "w1", "w2"]), Provisioner::Terraform);
    exist(&mut world, &["w1", "w2"]);
    for n in ["w1", "w2"] {
        world.probe(n).os = Os::Foreign("Debian GNU/Linux 12".to_owned());
    }
    world.seen.created.machines.get_mut(&name("w2")).unwrap().is_managed = false;
    let plan = world.planned();
    assert!(plan.contains("install:w1") && !plan.contains("install:w2"), "{plan}");
    assert!(plan.contains("w2 runs Debian GNU/Linux 12: erase it with `--erase w2`"), "{plan}");
}

#[test]
fn lima_creates_machines_and_starts_them_again() {
    let mut world = created_by(blank(K3s, &["cp1", "w1", "w2"]), Provisioner::Lima);
    assert_snapshot!(about(&world), @r"
    - Unknown: w1 cannot be checked, because `limactl list` does not answer: install Lima 2.0 or newer, or run `nix8s doctor` for details
    - Unknown: w2 cannot be checked, because `limactl list` does not answer: install Lima 2.0 or newer, or run `nix8s doctor` for details
    ");
    world.seen.created.lima = Some(BTreeMap::from([(name("w2"), VmState::Runs)]));
    assert_snapshot!(about(&world), @r"
    start-machine:w1: it does not exist yet  after generate-secrets
    - NotOurMachine: w2 already exists in Lima, but nix8s did not create it: delete it (`limactl delete w2`), or give the member another `name`
    ");
    exist(&mut world, &["w1", "w2"]);
    world.seen.created.lima =
        Some(BTreeMap::from([(name("w1"), VmState::Stopped), (name("w2"), VmState::Runs)]));
    assert_snapshot!(about(&world), @"start-machine:w1: it is switched off  after generate-secrets");
}

/// The run has to end, because nothing creates the machine.
#[test]
fn a_machine_that_cannot_be_created_is_not_waited_for() {
    let mut world = created_by(blank(K3s, &["cp1", "w1", "w2"]), Provisioner::Lima);
    world.seen.created.lima = Some(BTreeMap::new());
    world.silence("w1");
    assert!(about(&world).contains("NotThereYet: w1 "), "{}", about(&world));
    let failed = Failures {
        count: 1,
        last: world.seen.at,
        class: FailureClass::Permanent,
        message: "Lima is too old".to_owned(),
    };
    world.history("w1").failures.insert(EffectKind::StartMachine, failed);
    let plan_text = world.planned();
    assert!(
        plan_text.contains("GivenUp: start-machine failed on w1") && !plan_text.contains("NotThereYet: w1"),
        "{plan_text}"
    );
}

#[test]
fn a_machine_of_lima_is_put_on_record_again() {
    let mut world = created_by(ready(K3s, &["cp1", "w1", "w2"]), Provisioner::Lima);
    exist(&mut world, &["w1"]);
    world.seen.created.lima =
        Some(BTreeMap::from([(name("w1"), VmState::Runs), (name("w2"), VmState::Runs)]));
    assert_snapshot!(about(&world), @"start-machine:w2: nix8s has no record of its address");
    exist(&mut world, &["w2"]);
    assert_snapshot!(about(&world), @"");
    let larger = VmSettings::from_iter([("cpus".to_owned(), 8.into())]);
    world.machine("w1").vm = Some(Arc::new(Vm { settings: larger, ..Vm::default() }));
    assert!(world.planned().contains("w1 gets its new CPUs, memory or disk when it is started again"));
}
