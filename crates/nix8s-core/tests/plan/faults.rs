//! Bugs of cozystack-bootstrap and of early versions, by id: no plan repeats them.

use nix8s_core::model::Distribution::K3s;
use nix8s_core::model::Distribution::Kubeadm;
use nix8s_core::model::List;
use nix8s_core::model::MachineName;
use nix8s_core::planner::plan::Reason;
use nix8s_core::planner::reconcile;
use nix8s_core::state::effect::Cause;
use nix8s_core::state::effect::Effect;
use nix8s_core::state::effect::EffectKind;
use nix8s_core::state::observed::Known;
use nix8s_core::state::observed::KubeconfigSeen;
use nix8s_core::state::observed::Os;

use crate::world::*;

fn causes(world: &World, who: &str) -> Vec<Cause> {
    let plan = world.plan();
    plan.waits
        .iter()
        .filter(|w| w.machine.as_ref().is_some_and(|m| m.as_str() == who))
        .map(|w| w.cause)
        .collect()
}

#[test]
fn a_machine_that_is_merely_offline_is_not_installed_again() {
    let mut world = ready(K3s, &["cp1", "w1"]);
    world.silence("w1");
    assert!(world.plan().steps.is_empty());
    assert_eq!(causes(&world, "w1"), [Cause::Silent]);
    // Not even if it then comes back in an installer.
    let other = blank(K3s, &["cp1", "w1"]);
    world.seen.machines.insert(name("w1"), other.seen.machines[&name("w1")].clone());
    assert!(world.plan().steps.is_empty());
    assert_eq!(causes(&world, "w1"), [Cause::NeedsErase]);
}

#[test]
fn a_new_configuration_never_installs_again() {
    let mut world = ready(K3s, &["cp1", "w1"]);
    for content in ["b", "c", "d"] {
        world.evaluate(content);
        assert!(world.plan().steps.iter().all(|s| s.effect.kind() != EffectKind::Install));
    }
}

#[test]
fn a_lost_probe_changes_nothing_that_is_remembered() {
    let mut world = ready(K3s, &["cp1", "w1"]);
    let answered = world.seen.machines[&name("w1")].clone();
    world.silence("w1");
    assert!(world.plan().steps.is_empty());
    world.seen.machines.insert(name("w1"), answered);
    world.history("w1").silent_since = None;
    assert_eq!(world.planned(), "");
}

#[test]
fn no_step_contains_a_join_token_or_certificate() {
    let world = blank(Kubeadm, &["cp1", "cp2", "w1"]);
    let plan = world.plan();
    let all = [
        plan.steps.clone(),
        reconcile::forecast_steps(&world.cluster, world.seen.clone(), &plan, &world.approval),
    ]
    .concat();
    let text = serde_json::to_string(&all).unwrap();
    assert!(all.iter().any(|s| s.effect.kind() == EffectKind::Join));
    assert!(!text.contains("token\":") && !text.contains("certificate"), "{text}");
}

#[test]
fn an_installed_machine_is_still_updated() {
    let mut world = ready(K3s, &["cp1", "w1"]);
    world.evaluate("b");
    assert!(world.plan().steps.iter().any(|s| s.effect.kind() == EffectKind::Build));
}

#[test]
fn a_converged_cluster_has_an_empty_plan() {
    // Completed work is read from the observed state, not from files that another tool has to write.
    assert!(ready(Kubeadm, &["cp1", "cp2", "cp3", "w1"]).plan().is_empty());
}

#[test]
fn there_is_one_first_server() {
    let mut world = blank(K3s, &["cp1", "cp2", "cp3"]);
    world.cluster.ha.first_server = name("cp2");
    let elected: Vec<MachineName> = world
        .plan()
        .steps
        .into_iter()
        .filter_map(|s| match s.effect {
            Effect::ElectFirstServer { machine } => Some(machine),
            _ => None,
        })
        .collect();
    assert_eq!(elected, [name("cp2")]);
    // The election is final: a changed configuration does not start another one.
    let mut world = ready(K3s, &["cp1", "cp2", "cp3"]);
    world.cluster.ha.first_server = name("cp2");
    assert_eq!(world.planned(), "");
}

#[test]
fn names_that_begin_alike_are_different_machines() {
    let mut world = ready(K3s, &["cp1", "w1", "w10"]);
    world.node("w1").cordon = nix8s_core::state::observed::Cordon::Managed;
    world.node("w10").cordon = nix8s_core::state::observed::Cordon::Foreign;
    let ids: Vec<String> = world.plan().steps.into_iter().map(|s| s.id).collect();
    assert_eq!(ids, ["uncordon:w1"]);
}

#[test]
fn clusters_without_control_planes_or_machines_are_planned_without_harm() {
    assert!(blank(K3s, &[]).plan().steps.iter().all(|s| s.effect.kind() == EffectKind::GenerateSecrets));
    let plan = blank(K3s, &["w1"]).plan();
    assert!(plan.steps.iter().all(|s| s.effect.kind() != EffectKind::Init));
}

#[test]
fn an_existing_cluster_is_reused_never_initialised_again() {
    let mut world = ready(K3s, &["cp1", "cp2", "cp3"]);
    world.seen.api = Known::Unknown;
    world.seen.history = Default::default();
    let plan = world.plan();
    assert!(plan.steps.iter().all(|s| s.effect.kind() != EffectKind::Init), "{}", show(&plan));
    // If the data is gone and the event log knows the cluster, the user has to decide.
    let mut world = ready(K3s, &["cp1"]);
    world.seen.api = Known::Unknown;
    let probe = world.probe("cp1");
    (probe.datastore, probe.kubelet, probe.etcd) = (false, false, None);
    let plan = world.plan();
    assert!(plan.steps.iter().all(|s| s.effect.kind() != EffectKind::Init), "{}", show(&plan));
    assert!(
        plan.waits.iter().any(|w| matches!(w.reason, Some(Reason::DataIsGone { .. }))),
        "{}",
        show(&plan)
    );
}

#[test]
fn nothing_is_initialised_while_a_control_plane_is_silent() {
    let mut world = ready(K3s, &["cp1", "cp2", "cp3"]);
    world.seen.api = Known::Unknown;
    world.seen.history.machines.clear();
    world.seen.history.initialized = None;
    for n in ["cp1", "cp2"] {
        let probe = world.probe(n);
        (probe.datastore, probe.kubelet, probe.distribution_state, probe.etcd) = (false, false, false, None);
    }
    world.silence("cp3");
    let plan = world.plan();
    assert!(plan.steps.iter().all(|s| s.effect.kind() != EffectKind::Init), "{}", show(&plan));
    assert!(
        plan.waits.iter().any(|w| w.reason == Some(Reason::NotAllWereSeen { silent: List::new(["cp3"]) })),
        "{}",
        show(&plan)
    );
}

#[test]
fn another_system_on_a_member_s_hardware_is_not_treated_as_new() {
    let mut world = ready(K3s, &["cp1", "w1"]);
    world.probe("w1").os = Os::Foreign("Debian GNU/Linux 12".to_owned());
    world.probe("w1").mark = None;
    world.approval.erase_all_new = true;
    assert_eq!(causes(&world, "w1"), [Cause::NotOurMachine]);
}

#[test]
fn unknown_facts_are_reported_as_waits_and_not_as_converged() {
    let about_the_cluster = |world: &World| -> Vec<Cause> {
        world.plan().waits.iter().filter(|w| w.machine.is_none()).map(|w| w.cause).collect()
    };
    let mut evaluation_failed = ready(K3s, &["cp1", "w1"]);
    assert!(evaluation_failed.plan().is_empty());
    evaluation_failed.seen.wanted = Known::Unknown;
    assert_eq!(about_the_cluster(&evaluation_failed), [Cause::Unknown]);
    let mut unchecked = ready(K3s, &["cp1", "w1"]);
    unchecked.seen.kubeconfig = Known::Unknown;
    assert_eq!(about_the_cluster(&unchecked), [Cause::Unknown]);
}

/// A run that is killed between initialising the cluster and fetching its kubeconfig leaves a cluster whose
/// API cannot be asked.
#[test]
fn a_kubeconfig_is_fetched_from_a_machine_with_the_data_when_the_api_cannot_be_asked() {
    let fetches = |world: &World| world.planned().contains("fetch-kubeconfig");
    let mut world = ready(K3s, &["cp1", "w1"]);
    world.seen.api = Known::Unknown;
    assert!(!fetches(&world), "there is one");
    world.seen.kubeconfig = Known::Known(KubeconfigSeen::Missing);
    assert!(fetches(&world), "{}", world.planned());
    world.probe("cp1").kubelet = false;
    assert!(!fetches(&world), "there is none to fetch");
}

#[test]
fn a_kubeconfig_that_names_a_silent_control_plane_is_replaced_when_another_one_answers() {
    let fetches = |world: &World| world.planned().contains("fetch-kubeconfig");
    let mut world = ready(K3s, &["cp1", "cp2", "cp3", "w1"]);
    let names = "cp1".parse().unwrap();
    world.seen.kubeconfig = Known::Known(KubeconfigSeen::Away(names));
    // The kubeconfig of the silent one would name it again.
    let via = Effect::FetchKubeconfig { via: name("cp2") };
    assert!(world.plan().steps.iter().any(|step| step.effect == via), "{}", world.planned());
    world.seen.api = Known::Unknown;
    assert!(!fetches(&world), "no control plane answers");
}
