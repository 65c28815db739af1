//! The plans of a CA rotation and of a secret delivery.

use std::collections::BTreeSet;
use std::sync::Arc;

use insta::assert_snapshot;
use nix8s_core::model::Distribution;
use nix8s_core::model::Distribution::K0s;
use nix8s_core::model::Distribution::K3s;
use nix8s_core::model::Distribution::Kubeadm;
use nix8s_core::planner::plan::rule::Rule;
use nix8s_core::planner::procedure_plan::*;
use nix8s_core::secret::Secret;
use nix8s_core::secret::authority::Goal;
use nix8s_core::secret::authority::Trust;
use nix8s_core::secret::procedure::Credentials;
use nix8s_core::secret::procedure::ProcedureStage;

use crate::recovery::find_broken_rules;
use crate::recovery::list_steps;
use crate::recovery::take_survey;
use crate::world::*;

/// Three control planes and a worker. `former` says whether they also trust a former CA.
fn survey_cluster(distribution: Distribution, former: bool) -> (World, Survey) {
    let mut world = ready(distribution, &["cp1", "cp2", "cp3", "w1"]);
    let mut survey = take_survey(&mut world, &[]);
    survey.workers.push(SurveyedMachine::new(
        Arc::clone(&world.cluster.machines[&name("w1")]),
        world.probe("w1").clone(),
    ));
    for present in survey.control_planes.iter_mut().chain(&mut survey.workers) {
        present.trust = Some(Trust { signs: "first".to_owned(), former });
    }
    (world, survey)
}

fn silence_worker(survey: &mut Survey) {
    survey.workers.clear();
    survey.unavailable.insert(name("w1"), "no answer".to_owned());
}

fn interrupt_after_checkpoint(survey: &mut Survey, procedure: &ProcedurePlan) {
    for present in &mut survey.control_planes {
        present.probe.procedure =
            procedure.record.as_ref().map(|record| Box::new(record.at_stage(ProcedureStage::Committed)));
    }
}

#[test]
fn an_interrupted_rotation_creates_no_further_cas_and_begins_with_the_member_that_is_down() {
    let (world, mut survey) = survey_cluster(K3s, false);
    let first = plan_rotation(&world.cluster, &survey, Goal::New).unwrap();
    assert!(list_steps(&first.plan).contains("stage-authorities:cp1; checkpoint"));
    interrupt_after_checkpoint(&mut survey, &first);
    survey.control_planes[2].probe.etcd = None;
    assert_snapshot!(list_steps(&plan_rotation(&world.cluster, &survey, Goal::New).unwrap().plan), @"fetch-kubeconfig:cp1; renew-certificates:cp3; check-health:cp3; renew-certificates:cp1; check-health:cp1; renew-certificates:cp2; check-health:cp2; renew-certificates:w1; check-health:w1; finish:cp1 finish:cp2 finish:cp3");
}

#[test]
fn staged_cas_are_reused_because_a_machine_may_have_taken_them() {
    for distribution in [Kubeadm, K0s] {
        let (world, mut survey) = survey_cluster(distribution, false);
        survey.control_planes[1].staged =
            Some(Trust { signs: "second".to_owned(), former: distribution == Kubeadm });
        let steps = list_steps(&plan_rotation(&world.cluster, &survey, Goal::New).unwrap().plan);
        assert!(
            steps.contains("begin:cp3; copy-authorities:cp1 copy-authorities:cp3; checkpoint"),
            "{steps}"
        );
    }
}

#[test]
fn rule_4_control_planes_of_a_rotation_restart_one_at_a_time() {
    let (world, survey) = survey_cluster(Kubeadm, false);
    let plan = plan_rotation(&world.cluster, &survey, Goal::New).unwrap().plan;
    assert_eq!(check_procedure(&world.cluster, &survey, &plan), []);
    assert_eq!(
        find_broken_rules(&world, &survey, &plan, "renew-certificates:cp2"),
        [Rule::EtcdQuorum].into()
    );
}

#[test]
fn rule_22_nothing_is_withdrawn_while_a_machine_does_not_answer() {
    let (world, mut survey) = survey_cluster(K3s, true);
    let changed = BTreeSet::from([Secret::DeployKey]);
    let complete = [
        plan_rotation(&world.cluster, &survey, Goal::NewAlone),
        plan_delivery(&world.cluster, &survey, &changed),
    ];
    let [removal, delivery] = complete.map(|procedure| procedure.unwrap().plan);
    assert_eq!(
        find_broken_rules(&world, &survey, &delivery, "forget-secrets:cp1"),
        [Rule::TrustIsKept].into()
    );

    silence_worker(&mut survey);
    assert_eq!(check_procedure(&world.cluster, &survey, &removal)[0].rule, Rule::TrustIsKept);
    assert!(matches!(plan_rotation(&world.cluster, &survey, Goal::NewAlone), Err(Refusal::StillNeeded(_))));
    assert_snapshot!(list_steps(&plan_delivery(&world.cluster, &survey, &changed).unwrap().plan), @"write-secrets:cp1; write-secrets:cp2; write-secrets:cp3");

    let (world, mut survey) = survey_cluster(K0s, false);
    silence_worker(&mut survey);
    assert!(matches!(plan_rotation(&world.cluster, &survey, Goal::New), Err(Refusal::Unavailable { .. })));
}

#[test]
fn an_unfinished_token_delivery_is_continued_or_cancelled_but_not_overtaken() {
    let (world, mut survey) = survey_cluster(K3s, false);
    let changed = BTreeSet::from([Secret::Token]);
    let first = plan_delivery(&world.cluster, &survey, &changed).unwrap();
    survey.control_planes[1].probe.etcd = None;
    assert_eq!(
        plan_delivery(&world.cluster, &survey, &changed).unwrap_err(),
        Refusal::Unhealthy(name("cp2"))
    );

    let mut replaced = survey.clone();
    replaced.control_planes[0].has_replaced_token = true;
    let repair = plan_delivery(&world.cluster, &replaced, &changed).unwrap();
    assert_snapshot!(list_steps(&repair.plan), @"write-server-token:cp1 write-server-token:cp2 write-server-token:cp3");

    interrupt_after_checkpoint(&mut survey, &first);
    let steps = list_steps(&plan_delivery(&world.cluster, &survey, &changed).unwrap().plan);
    assert!(steps.contains("write-secrets:w1; reload-tokens:cp2"), "{steps}");
    assert_eq!(
        plan_delivery(&world.cluster, &survey, &BTreeSet::new()).unwrap_err(),
        Refusal::SecretsAreOutdated
    );
    assert!(matches!(plan_rotation(&world.cluster, &survey, Goal::New), Err(Refusal::Unfinished(_))));
    assert!(plan_cancellation(&world.cluster, &survey, Credentials::Tokens).unwrap().is_cancellation());
}
