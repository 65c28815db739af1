//! Plans for objects in the cluster: manifests, charts, address pools.

use std::time::Duration;

use insta::assert_snapshot;
use nix8s_core::model::Distribution::K3s;
use nix8s_core::model::ObjectSet;
use nix8s_core::model::approval::Risk;
use nix8s_core::objects::ApplyMethod;
use nix8s_core::objects::ObjectAction;
use nix8s_core::objects::ObjectChange;
use nix8s_core::objects::ObjectId;
use nix8s_core::objects::ObjectKind;
use nix8s_core::objects::ObservedObjectSet;
use nix8s_core::objects::claims::ClaimAtStake;
use nix8s_core::planner::plan::ReasonKind;
use nix8s_core::planner::plan::list_violations;
use nix8s_core::state::effect::Cause;
use nix8s_core::state::effect::Effect;
use nix8s_core::state::effect::FailureClass;
use nix8s_core::state::event::Failure;
use nix8s_core::state::event::What;
use nix8s_core::state::observed::Known;

use crate::scripts::happens;
use crate::world::World;
use crate::world::name;
use crate::world::ready;

fn set(name: &str) -> ObjectSet {
    ObjectSet { wait: Some(Duration::from_secs(60)), ..ObjectSet::for_feature(name, Vec::new()) }
}

fn id(api: &str, kind: &str) -> ObjectId {
    let namespace = (kind != "Namespace").then(|| "shop".to_owned());
    ObjectId { kind: ObjectKind::new(api, kind), namespace, name: "web".to_owned() }
}

fn change(does: ObjectAction) -> ObjectChange {
    ObjectChange { object: id("apps/v1", "Deployment"), does, fields: Vec::new() }
}

fn applied() -> ObservedObjectSet {
    ObservedObjectSet {
        digest: Some("d1".to_owned()),
        settled: true,
        prune: true,
        ..ObservedObjectSet::default()
    }
}

/// A running cluster with these states of its object sets.
fn world(sets: &[(&str, ObservedObjectSet)]) -> World {
    let mut world = ready(K3s, &["cp1", "w1"]);
    world.settle_metadata();
    world.cluster.objects = sets.iter().map(|(name, _)| set(name)).collect();
    for (name, seen) in sets {
        see(&mut world, name, seen.clone());
    }
    world
}

fn see(world: &mut World, name: &str, seen: ObservedObjectSet) {
    let Known::Known(api) = &mut world.seen.api else { panic!("the API is silent") };
    api.objects.insert(name.to_owned(), seen);
}

fn steps(world: &World) -> Vec<String> {
    world.plan().steps.into_iter().map(|step| step.id).collect()
}

#[test]
fn only_sets_with_changes_are_applied() {
    let differs = ObservedObjectSet { changes: vec![change(ObjectAction::Create)], ..applied() };
    let world = world(&[("manifests.a", applied()), ("manifests.b", differs)]);
    assert_eq!(steps(&world), ["apply-objects:manifests.b"]);
    let kept = ObservedObjectSet { changes: vec![change(ObjectAction::Keep)], ..applied() };
    assert_eq!(steps(&self::world(&[("manifests.a", kept.clone())])), [""; 0]);
    // An apply that was killed before it had recorded everything.
    let killed = ObservedObjectSet { settled: false, ..kept };
    assert_eq!(steps(&self::world(&[("manifests.a", killed)])), ["apply-objects:manifests.a"]);
}

#[test]
fn replacing_a_deployment_interrupts() {
    let risk = |does| {
        let world = world(&[("a", ObservedObjectSet { changes: vec![change(does)], ..applied() })]);
        world.plan().steps[0].risk
    };
    assert_eq!(risk(ObjectAction::Create), Risk::None);
    assert_eq!(risk(ObjectAction::Replace), Risk::Interrupts);
}

#[test]
fn objects_that_left_the_configuration_are_deleted_except_namespaces_and_data() {
    let gone = vec![id("apps/v1", "Deployment"), id("v1", "Namespace"), id("v1", "PersistentVolumeClaim")];
    let mut world = world(&[("manifests.a", ObservedObjectSet { gone: gone.clone(), ..applied() })]);
    let effect = world.plan().steps.remove(0).effect;
    let Effect::DeleteObjects { objects, stay, ends: false, .. } = effect else { panic!("{effect:?}") };
    assert_eq!((objects.as_slice(), stay.as_slice()), (&gone[..1], &gone[1..]));

    see(&mut world, "manifests.a", ObservedObjectSet { gone: gone.clone(), prune: false, ..applied() });
    let effect = world.plan().steps.remove(0).effect;
    assert!(
        matches!(effect, Effect::DeleteObjects { objects, stay, .. } if objects.is_empty() && stay == gone)
    );

    // Configured objects are applied first.
    let both = ObservedObjectSet { gone, changes: vec![change(ObjectAction::Change)], ..applied() };
    see(&mut world, "manifests.a", both);
    assert_eq!(steps(&world), ["apply-objects:manifests.a"]);
    assert_eq!(world.foreseen(), ["delete-objects:manifests.a"]);
}

#[test]
fn a_set_that_left_the_configuration_is_deleted_with_its_inventory() {
    let mut world = world(&[("manifests.a", applied())]);
    world.cluster.objects.clear();
    assert!(matches!(&world.plan().steps[0].effect, Effect::DeleteObjects { ends: true, .. }));
    see(&mut world, "manifests.a", ObservedObjectSet { problems: vec!["no".to_owned()], ..applied() });
    assert_eq!(steps(&world), [""; 0]);
}

#[test]
fn a_problem_blocks_only_its_own_set_and_those_that_depend_on_it() {
    let new =
        || ObservedObjectSet { settled: false, changes: vec![change(ObjectAction::Create)], ..applied() };
    let refused =
        ObservedObjectSet { problems: vec!["Deployment shop/web: no such field".to_owned()], ..new() };
    let lacks = ObservedObjectSet { lacks: vec!["there is no namespace shop".to_owned()], ..new() };
    let mut world = world(&[("a", refused), ("b", new()), ("c", new()), ("d", lacks)]);
    world.cluster.objects[1].after = Some("a".to_owned());
    assert_snapshot!(world.planned(), @r"
    apply-objects:c: the objects do not exist yet
    - Refused: a: Deployment shop/web: no such field
    - Unknown: d: there is no namespace shop
    - Earlier: b is applied after a
    ");
}

#[test]
fn objects_wait_for_ready_nodes_unless_the_nodes_wait_for_a_pod_network() {
    let new = ObservedObjectSet { settled: false, changes: vec![change(ObjectAction::Create)], ..applied() };
    let mut world = world(&[("a", new)]);
    for node in ["cp1", "w1"] {
        world.node(node).ready = false;
    }
    assert!(!steps(&world).contains(&"apply-objects:a".to_owned()));
    world.node("cp1").lacks_network = true;
    let plan = world.plan();
    let effect = plan.steps.iter().find(|step| step.id == "apply-objects:a").map(|step| &step.effect);
    assert!(matches!(effect, Some(Effect::ApplyObjects { wait: None, .. })), "{}", world.planned());
}

/// A cluster whose pod network is configured, and not installed yet.
fn without_network() -> World {
    let new =
        || ObservedObjectSet { settled: false, changes: vec![change(ObjectAction::Create)], ..applied() };
    let mut world = world(&[("helm.cilium", new()), ("manifests.a", new())]);
    let network = &mut world.cluster.network;
    (network.connects_pods, network.cni) = (false, "cilium".to_owned());
    network.cni_set = Some("helm.cilium".to_owned());
    made_for(&mut world, Some("cilium"));
    world
}

/// Sets the pod network that the running systems were built for.
fn made_for(world: &mut World, cni: Option<&str>) {
    for machine in world.seen.machines.values_mut() {
        let system = machine.probe.as_mut().and_then(|probe| probe.running.as_mut()).unwrap();
        system.foundation.as_mut().unwrap().cni = cni.map(str::to_owned);
    }
}

#[test]
fn the_pod_network_comes_before_other_objects() {
    let mut world = without_network();
    for node in ["cp1", "w1"] {
        let node = world.node(node);
        (node.ready, node.lacks_network) = (false, true);
    }
    let planned = world.planned();
    assert!(planned.contains("apply-objects:helm.cilium"), "{planned}");
    assert!(!planned.contains("apply-objects:manifests.a"), "{planned}");
    assert!(
        planned.contains("Earlier: other charts and manifests are applied once the pod network cilium works"),
        "{planned}"
    );
    assert!(world.foreseen().contains(&"apply-objects:manifests.a".to_owned()), "{:?}", world.foreseen());
    // A node that still waits for the network does not block other objects when another node is ready.
    world.node("cp1").ready = true;
    assert!(world.planned().contains("apply-objects:manifests.a"));
}

#[test]
fn a_cluster_keeps_its_pod_network() {
    // Systems of earlier versions of nix8s do not report the pod network.
    for cni in [None, Some("flannel"), Some("none")] {
        let mut world = without_network();
        made_for(&mut world, cni);
        let planned = world.planned();
        assert!(planned.contains("OtherCluster: `network.cni` of prod is cilium"), "{planned}");
        assert!(!planned.contains("apply-objects"), "{planned}");
        // If nix8s has applied the chart before, the cluster has this network already, unless its systems report flannel.
        see(&mut world, "helm.cilium", applied());
        assert_eq!(world.planned().contains("OtherCluster"), cni == Some("flannel"));
    }
}

#[test]
fn a_pod_network_that_came_later_is_not_deleted_with_its_line() {
    let mut world = world(&[]);
    made_for(&mut world, Some("none"));
    see(&mut world, "helm.cilium", applied());
    let planned = world.planned();
    assert!(
        planned.contains("OtherCluster: `network.cni` of prod") && planned.contains("cilium"),
        "{planned}"
    );
    assert!(!planned.contains("delete-objects"), "{planned}");
}

#[test]
fn a_failed_set_is_retried_only_after_a_change_or_a_request() {
    let new = |digest: &str| ObservedObjectSet {
        digest: Some(digest.to_owned()),
        changes: vec![change(ObjectAction::Create)],
        ..applied()
    };
    let mut world = world(&[("a", new("d1")), ("b", new("d1"))]);
    let effect = world.plan().steps.remove(0).effect;
    let failure = Failure {
        class: FailureClass::Permanent,
        message: "0 of 1 pods are ready".to_owned(),
        hint: None,
        bad_system: None,
        needs_reboot: false,
    };
    happens(&mut world, What::Failed { effect, failure });
    assert_eq!(steps(&world), ["apply-objects:b"]);
    assert!(world.plan().waits.iter().any(|wait| wait.cause == Cause::GivenUp));
    see(&mut world, "a", new("d2"));
    assert_eq!(steps(&world), ["apply-objects:a", "apply-objects:b"]);
    see(&mut world, "a", new("d1"));
    happens(&mut world, What::Retry { machine: name("w1") });
    assert_eq!(steps(&world), ["apply-objects:a", "apply-objects:b"]);
}

/// A set that creates objects of these kinds.
fn creating(kinds: &[&str]) -> ObservedObjectSet {
    let api = |kind: &str| if kind == "CustomResourceDefinition" { "apiextensions.k8s.io/v1" } else { "v1" };
    let changes =
        kinds.iter().map(|kind| ObjectChange { object: id(api(kind), kind), ..change(ObjectAction::Create) });
    ObservedObjectSet { settled: false, changes: changes.collect(), ..applied() }
}

#[test]
fn uninstalling_a_chart_and_pruning_a_workload_need_the_approval_for_removals() {
    let losing = |api, kind| ObservedObjectSet { gone: vec![id(api, kind)], ..applied() };
    let method = ApplyMethod::Upgrade { hooks: Vec::new(), deletes: Vec::new() };
    let mut world = world(&[
        ("manifests.database", losing("postgresql.cnpg.io/v1", "Cluster")),
        ("manifests.settings", losing("v1", "ConfigMap")),
        ("helm.upgraded", ObservedObjectSet { settled: false, method, ..losing("apps/v1", "StatefulSet") }),
    ]);
    see(&mut world, "helm.removed", losing("v1", "ConfigMap"));
    assert_eq!(world.plan().steps.iter().filter(|step| step.risk == Risk::Removes).count(), 3);
    world.approval.denied.insert(Risk::Removes);
    assert_eq!(steps(&world), ["delete-objects:manifests.settings"]);
    assert_eq!(world.planned().matches("`policy.remove: true`").count(), 3);
}

#[test]
fn crds_break_the_cycle_between_storage_and_the_monitoring_that_uses_the_storage() {
    let needs = || ["monitoring".to_owned()].into();
    let storage = ObservedObjectSet { needs: needs(), providers: needs(), ..creating(&["StorageClass"]) };
    let mut world = world(&[
        ("monitoring", creating(&["CustomResourceDefinition", "StatefulSet"])),
        ("storage", storage),
    ]);
    assert_snapshot!(world.planned(), @r"
    apply-objects:monitoring/crds: other objects depend on them
    - Earlier: storage is applied after monitoring
    ");
    assert_eq!(world.foreseen(), ["apply-objects:storage", "apply-objects:monitoring"]);
    see(&mut world, "monitoring", creating(&["StatefulSet"]));
    see(&mut world, "storage", ObservedObjectSet { providers: needs(), ..creating(&["StorageClass"]) });
    assert_eq!(steps(&world), ["apply-objects:storage"]);
    see(
        &mut world,
        "storage",
        ObservedObjectSet { problems: vec!["no".to_owned()], ..creating(&["StorageClass"]) },
    );
    assert_eq!(steps(&world), ["apply-objects:monitoring"], "broken storage blocks nothing else");
}

#[test]
fn an_operator_is_removed_after_its_custom_resources() {
    let crd = ObjectId {
        name: "shelves.example.com".to_owned(),
        ..id("apiextensions.k8s.io/v1", "CustomResourceDefinition")
    };
    let mut world = world(&[
        ("operator", ObservedObjectSet { gone: vec![crd], ..applied() }),
        ("shop", ObservedObjectSet { gone: vec![id("example.com/v1", "Shelf")], ..applied() }),
    ]);
    world.cluster.objects.clear();
    assert_eq!(steps(&world), ["delete-objects:shop"]);
}

#[test]
fn only_its_name_approves_the_loss_of_a_claim() {
    let through = id("example.com/v1", "Database");
    let claims = vec![ClaimAtStake {
        claim: id("v1", "PersistentVolumeClaim"),
        through: through.clone(),
        is_kept: false,
    }];
    let pruned = ObservedObjectSet { gone: vec![through.clone()], ..applied() };
    let method = ApplyMethod::Upgrade { hooks: Vec::new(), deletes: Vec::new() };
    let upgraded = ObservedObjectSet { settled: false, method, ..pruned.clone() };
    let changes = vec![ObjectChange { object: through, ..change(ObjectAction::Replace) }];
    for seen in [pruned, upgraded, ObservedObjectSet { changes, ..applied() }] {
        let mut world = world(&[("a", ObservedObjectSet { claims: claims.clone(), ..seen.clone() })]);
        world.approval.lose_claims = ["other/web".to_owned()].into();
        let (blocked, unapproved) = (world.plan(), world.approval.clone());
        assert_eq!(blocked.steps, []);
        assert_eq!(blocked.waits[0].remedies[0].format_apply_flag().unwrap(), "--lose-volumes shop/web");
        world.approval.lose_claims = ["shop/web".to_owned()].into();
        assert_eq!(list_violations(&world.cluster, &world.seen, &world.plan(), &unapproved).len(), 1);

        see(&mut world, "a", ObservedObjectSet { claims_error: Some("forbidden".to_owned()), ..seen });
        assert_eq!((steps(&world).len(), world.plan().waits[0].kind), (0, ReasonKind::ClaimsAreUnknown));
    }
}
