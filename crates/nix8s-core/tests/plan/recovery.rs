//! The plans of a restore and a recovery, and what an unfinished procedure means for other plans.

use std::collections::BTreeSet;
use std::sync::Arc;

use insta::assert_snapshot;
use nix8s_core::model::Distribution::K3s;
use nix8s_core::planner::plan::Plan;
use nix8s_core::planner::plan::rule::Rule;
use nix8s_core::planner::procedure_plan::*;
use nix8s_core::secret::backup::Manifest;
use nix8s_core::secret::procedure::*;
use nix8s_core::state::effect::Effect;
use nix8s_core::tool::etcd_wal::LogEnd;

use crate::world::*;

const CONTROL_PLANES: [&str; 3] = ["cp1", "cp2", "cp3"];

/// A cluster whose members have all stopped. `cp2` has the newest data.
fn stopped_cluster() -> World {
    let mut world = ready(K3s, &["cp1", "cp2", "cp3", "w1"]);
    for machine in CONTROL_PLANES {
        world.probe(machine).etcd = None;
    }
    world
}

pub fn take_survey(world: &mut World, lost: &[&str]) -> Survey {
    let present = CONTROL_PLANES.into_iter().filter(|machine| !lost.contains(machine)).map(|machine| {
        let probe = world.probe(machine).clone();
        let log_end =
            probe.datastore.then_some(LogEnd { term: 2, index: if machine == "cp2" { 20 } else { 10 } });
        SurveyedMachine {
            log_end,
            ..SurveyedMachine::new(Arc::clone(&world.cluster.machines[&name(machine)]), probe)
        }
    });
    Survey {
        at: now(),
        control_planes: present.collect(),
        lost: lost.iter().copied().map(name).collect(),
        ..Survey::default()
    }
}

fn recover(world: &mut World, lost: &[&str], chosen: Option<&str>) -> Result<ProcedurePlan, Refusal> {
    let survey = take_survey(world, lost);
    plan_recovery(&world.cluster, &survey, chosen.map(name).as_ref())
}

fn restore(world: &mut World, made_at: &str) -> ProcedurePlan {
    let survey = take_survey(world, &[]);
    let manifest = &Manifest {
        encrypts_secrets: false,
        version: 1,
        cluster: world.cluster.name.clone(),
        uid: None,
        distribution: K3s,
        kubernetes: world.cluster.version.clone(),
        etcd: None,
        at: made_at.parse().unwrap(),
        machine: name("cp1"),
    };
    let request = RestoreRequest {
        renumbers: false,
        name: "backup.age",
        manifest,
        is_of_another_cluster: false,
        has_keys: false,
        token: BackupToken::Current,
        chosen: None,
        way_back: DowngradeSteps::default(),
    };
    let restore = plan_restore(&world.cluster, &survey, &world.seen.history, request).unwrap();
    assert_eq!(check_procedure(&world.cluster, &survey, &restore.plan), []);
    restore
}

/// The ids of the steps, with a semicolon where a step waits for all steps before it.
pub fn list_steps(plan: &Plan) -> String {
    let groups = plan.steps.chunk_by(|a, b| a.after == b.after);
    let ids = groups.map(|group| {
        group.iter().map(|step| step.id.replace("procedure:", "")).collect::<Vec<_>>().join(" ")
    });
    ids.collect::<Vec<_>>().join("; ")
}

fn write_record(world: &mut World, machines: &[&str], record: ProcedureRecord) {
    let record = Box::new(record);
    for machine in machines {
        world.probe(machine).procedure = Some(record.clone());
    }
}

/// Lets a control plane report a quorum of these members.
fn give_quorum(world: &mut World, machine: &str, members: &[&str]) {
    world.probe(machine).etcd.clone_from(&ready(K3s, members).probe(machine).etcd);
}

#[test]
fn a_recovery_keeps_the_data_of_the_others_until_the_newest_member_has_restarted() {
    let recovery = recover(&mut stopped_cluster(), &["cp3"], None).unwrap();
    assert_snapshot!(list_steps(&recovery.plan), @"begin:cp1 begin:cp2; stop-etcd:cp1; reset-etcd:cp2; checkpoint:cp1 checkpoint:cp2; set-aside:cp1; delete-nodes:cp2; finish:cp1 finish:cp2");
    let deletion = ProcedureAction::DeleteNodes(BTreeSet::from([name("cp1"), name("cp3")]));
    let deletion = Effect::Procedure { machine: name("cp2"), action: deletion };
    assert!(recovery.plan.steps.iter().any(|step| step.effect == deletion));
}

#[test]
fn a_recovery_is_refused_while_a_quorum_exists_or_without_data() {
    let mut world = stopped_cluster();
    world.probe("cp1").datastore = false;
    assert_eq!(recover(&mut world, &[], Some("cp1")).unwrap_err(), Refusal::NoData(name("cp1")));
    give_quorum(&mut world, "cp3", &CONTROL_PLANES);
    assert_eq!(recover(&mut world, &[], None).unwrap_err(), Refusal::HasQuorum(name("cp3")));
}

#[test]
fn an_interrupted_recovery_continues_with_its_own_quorum() {
    let mut world = stopped_cluster();
    let record = recover(&mut world, &["cp3"], None).unwrap().record.unwrap();
    write_record(&mut world, &["cp1", "cp2"], record.at_stage(ProcedureStage::Committed));
    give_quorum(&mut world, "cp2", &["cp2"]);
    assert_snapshot!(list_steps(&recover(&mut world, &["cp3"], None).unwrap().plan), @"set-aside:cp1; delete-nodes:cp2; finish:cp1 finish:cp2");
}

#[test]
fn the_user_chooses_if_the_old_members_have_formed_a_quorum_meanwhile() {
    let mut world = stopped_cluster();
    let record = recover(&mut world, &["cp3"], None).unwrap().record.unwrap();
    write_record(&mut world, &["cp1", "cp2"], record);
    give_quorum(&mut world, "cp2", &["cp2"]);
    give_quorum(&mut world, "cp1", &["cp1", "cp3"]);
    let diverged = Refusal::Diverged { first: name("cp2"), other: name("cp1") };
    assert_eq!(recover(&mut world, &[], None).unwrap_err(), diverged);
    let steps = list_steps(&recover(&mut world, &[], Some("cp1")).unwrap().plan);
    assert!(steps.contains("stop-etcd:cp2 stop-etcd:cp3; reset-etcd:cp1"), "{steps}");
}

#[test]
fn an_unfinished_procedure_is_cancelled_if_the_original_cluster_works() {
    let mut world = ready(K3s, &["cp1", "cp2", "cp3", "w1"]);
    let record = restore(&mut world, "2025-12-01T00:00:00Z").record.unwrap();
    write_record(&mut world, &["cp1"], record);
    let recovery = recover(&mut world, &[], None).unwrap();
    assert!(recovery.is_cancellation());
    assert_snapshot!(list_steps(&recovery.plan), @"finish:cp1 finish:cp2 finish:cp3");
}

#[test]
fn an_interrupted_restore_does_not_restore_the_same_backup_twice() {
    let mut world = stopped_cluster();
    let first = restore(&mut world, "2025-12-01T00:00:00Z");
    assert_snapshot!(list_steps(&first.plan), @"test-backup:cp1; send-backup:cp1; begin:cp1 begin:cp2 begin:cp3; set-aside:cp2 set-aside:cp3; restore-backup:cp1; checkpoint:cp1 checkpoint:cp2 checkpoint:cp3; await-address:cp1; delete-nodes:cp1; fetch-kubeconfig:cp1");
    write_record(
        &mut world,
        &CONTROL_PLANES,
        first.record.as_ref().unwrap().at_stage(ProcedureStage::Committed),
    );
    for machine in ["cp2", "cp3"] {
        (world.probe(machine).datastore, world.probe(machine).distribution_state) = (false, false);
    }
    assert_snapshot!(list_steps(&restore(&mut world, "2025-12-01T00:00:00Z").plan), @"reset-etcd:cp1; await-address:cp1; delete-nodes:cp1; fetch-kubeconfig:cp1");
    give_quorum(&mut world, "cp1", &["cp1"]);
    assert_snapshot!(list_steps(&restore(&mut world, "2025-12-01T00:00:00Z").plan), @"await-address:cp1; delete-nodes:cp1; fetch-kubeconfig:cp1");
    assert!(matches!(recover(&mut world, &[], None), Err(Refusal::Unfinished(_))));

    let other = restore(&mut world, "2025-12-02T00:00:00Z");
    assert!(
        other.record.unwrap().sequence > first.record.unwrap().sequence
            && list_steps(&other.plan).contains("restore-backup:cp1")
    );
    world.probe("cp1").datastore = false;
    assert!(list_steps(&restore(&mut world, "2025-12-01T00:00:00Z").plan).contains("restore-backup:cp1"));
}

/// A server that is set aside after it has joined the restarted etcd takes the quorum with it.
#[test]
fn a_server_without_data_is_set_aside_only_if_it_was_stopped_before_etcd_restarted() {
    let mut world = stopped_cluster();
    world.probe("cp2").datastore = false;
    (world.probe("cp3").datastore, world.probe("cp3").distribution_state) = (false, false);
    let recovery = recover(&mut world, &[], None).unwrap();
    assert_snapshot!(list_steps(&recovery.plan), @"begin:cp1 begin:cp2 begin:cp3; stop-etcd:cp2; reset-etcd:cp1; checkpoint:cp1 checkpoint:cp2 checkpoint:cp3; set-aside:cp2; delete-nodes:cp1; finish:cp1 finish:cp2 finish:cp3");

    let record = restore(&mut world, "2025-12-01T00:00:00Z").record.unwrap();
    write_record(&mut world, &CONTROL_PLANES, record.at_stage(ProcedureStage::Committed));
    assert_snapshot!(list_steps(&restore(&mut world, "2025-12-01T00:00:00Z").plan), @"stop-etcd:cp2; reset-etcd:cp1; set-aside:cp2; await-address:cp1; delete-nodes:cp1; fetch-kubeconfig:cp1");
}

#[test]
fn an_approval_does_not_cover_a_plan_with_other_changes() {
    let mut world = stopped_cluster();
    let approved = recover(&mut world, &[], None).unwrap().plan;
    let mut later = take_survey(&mut world, &[]);
    later.at += jiff::SignedDuration::from_mins(5);
    assert!(is_covered_by(&plan_recovery(&world.cluster, &later, None).unwrap().plan, &approved));
    later.control_planes[0].log_end = Some(LogEnd { term: 3, index: 21 });
    assert!(!is_covered_by(&plan_recovery(&world.cluster, &later, None).unwrap().plan, &approved));
}

#[test]
fn an_unfinished_procedure_blocks_every_other_step() {
    let mut world = ready(K3s, &["cp1", "cp2", "cp3", "w1"]);
    world.evaluate("b");
    let record = restore(&mut world, "2025-12-01T00:00:00Z").record.unwrap();
    write_record(&mut world, &["cp3"], record.clone());
    let plan = world.plan();
    assert_eq!(plan.steps, []);
    assert_snapshot!(plan.waits[0].text, @"a restore of prod is unfinished. If no other nix8s is working on it, finish it with `nix8s restore prod --from backup.age`");
    write_record(&mut world, &["cp1"], record.at_stage(ProcedureStage::Finished));
    assert_ne!(world.plan().steps, []);
}

#[test]
fn a_control_plane_that_missed_the_end_of_a_procedure_gets_the_finished_record() {
    let mut world = ready(K3s, &["cp1", "cp2", "cp3"]);
    let record = restore(&mut world, "2025-12-01T00:00:00Z").record.unwrap();
    write_record(&mut world, &["cp1"], record.at_stage(ProcedureStage::Finished));
    write_record(&mut world, &["cp3"], record);
    assert_eq!(list_steps(&world.plan()).trim(), "finish:cp3");
}

/// The rules that a plan breaks if this step does not wait for any other step.
pub fn find_broken_rules(world: &World, survey: &Survey, plan: &Plan, id: &str) -> BTreeSet<Rule> {
    let mut plan = plan.clone();
    plan.steps.iter_mut().find(|step| step.id.ends_with(id)).unwrap().after.clear();
    check_procedure(&world.cluster, survey, &plan).into_iter().map(|violation| violation.rule).collect()
}

#[test]
fn rule_20_a_cluster_restarts_only_after_all_other_members_are_stopped_or_lost() {
    let mut world = stopped_cluster();
    let (plan, mut survey) =
        (recover(&mut world, &["cp3"], None).unwrap().plan, take_survey(&mut world, &["cp3"]));
    assert_eq!(find_broken_rules(&world, &survey, &plan, "reset-etcd:cp2"), [Rule::OneCluster].into());
    survey.lost.clear();
    survey.unavailable.insert(name("cp3"), "no answer".to_owned());
    assert!(matches!(plan_recovery(&world.cluster, &survey, None), Err(Refusal::MayStillRun { .. })));
    assert_eq!(check_procedure(&world.cluster, &survey, &plan)[0].rule, Rule::OneCluster);
}

#[test]
fn rule_21_data_is_set_aside_only_after_its_replacement_has_worked() {
    let mut world = stopped_cluster();
    let survey = take_survey(&mut world, &[]);
    for procedure in [recover(&mut world, &[], None).unwrap(), restore(&mut world, "2025-12-01T00:00:00Z")] {
        assert_eq!(
            find_broken_rules(&world, &survey, &procedure.plan, "set-aside:cp3"),
            [Rule::ReplacementWorks].into()
        );
    }
}
