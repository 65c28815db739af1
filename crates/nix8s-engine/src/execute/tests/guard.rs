//! Which facts make the guard refuse which step, and what a refusal leaves behind.

use nix8s_core::model::Action;
use nix8s_core::model::Distribution;
use nix8s_core::model::Reboot;
use nix8s_core::planner::guard::Guard;
use nix8s_core::planner::plan::ReasonKind;
use nix8s_core::secret::procedure::ProcedureAction;
use nix8s_core::state::effect::Effect;
use nix8s_core::state::history::History;
use nix8s_core::state::observed::CopyState;
use nix8s_core::state::observed::Cordon;
use nix8s_core::state::observed::ObservedNode;
use nix8s_core::state::observed::Probe;
use nix8s_core::state::observed::Volume;

use super::etcd::asked;
use super::order::ANYTHING;
use super::order::carry_out;
use crate::execute::guard::find_obstacle;
use crate::port::Store;
use crate::stop::Stop;
use crate::testing::*;

/// The cordoned w1 is the first member of etcd. `own` is its view and `peer` that of cp1: `+` is healthy, and an empty view is unknown.
fn with_views(own: &str, peer: &str) -> Fakes {
    let fakes = Fakes::new();
    for (machine, view) in [("w1", own), ("cp1", peer)] {
        let members =
            ["w1", "cp1", "cp2"].into_iter().zip(view.chars()).map(|(name, sign)| member(name, sign == '+'));
        fakes.exec.on(
            &format!("{machine}: nix8s on-node probe"),
            [asked(machine, (!view.is_empty()).then(|| members.collect()))],
        );
    }
    fakes.api.set_node("w1", ObservedNode { cordon: Cordon::Managed, ..node("u1") });
    fakes
}

async fn ask_guard(fakes: &Fakes, effect: &Effect) -> Option<ReasonKind> {
    let world = fakes.world(cluster(Distribution::K3s, &["w1", "w2"]));
    let plan = plan(&[(Effect::Cordon { machine: name("w1") }, &[])]);
    let conditions = Guard::new(&plan, &world.approval).select_conditions(effect);
    let obstacle = find_obstacle(&world, effect, conditions).await;
    assert!(fakes.exec.list_commands_with("w2: ").is_empty(), "other workers are not asked");
    obstacle.map(|reason| reason.kind())
}

fn switch() -> Effect {
    Effect::Switch {
        machine: name("w1"),
        system: system("b"),
        reboot: Reboot::Auto,
        action: Action::Switch,
        restarts: true,
    }
}

fn rollback() -> Effect {
    Effect::Rollback { machine: name("w1"), to: system("a"), live: false }
}

fn restart(voted: bool) -> Effect {
    Effect::Restart { machine: name("w1"), voted, renew: false }
}

#[tokio::test(start_paused = true)]
async fn planned_work_needs_a_known_quorum_of_the_other_members() {
    let version = "v1.34.1".parse().unwrap();
    for effect in [
        switch(),
        restart(true),
        Effect::Cordon { machine: name("w1") },
        Effect::Reboot { machine: name("w1"), boot: "1".to_owned() },
        Effect::RestartUnits { machine: name("w1"), units: Vec::new() },
        Effect::UpgradeComponents { machine: name("w1"), system: system("b"), version, apply: true },
        Effect::LeaveEtcd { machine: name("w1"), via: name("cp1"), there: true },
    ] {
        for (own, peer, expected) in [
            ("+++", "", None),
            ("++", "", None),
            ("---", "-++", None),
            ("++-", "", Some(ReasonKind::BreaksMajority)),
            ("", "++-", Some(ReasonKind::BreaksMajority)),
            // The leader has just died.
            ("---", "---", Some(ReasonKind::BreaksMajority)),
            ("", "", Some(ReasonKind::EtcdIsUnknown)),
        ] {
            assert_eq!(
                ask_guard(&with_views(own, peer), &effect).await,
                expected,
                "{effect:?}: {own}/{peer}"
            );
        }
    }
    assert_eq!(ask_guard(&with_views("+", ""), &switch()).await, None);
}

#[tokio::test(start_paused = true)]
async fn a_repair_needs_neither_etcd_nor_the_api_but_spares_a_needed_vote() {
    let reload = Effect::Procedure { machine: name("w1"), action: ProcedureAction::ReloadTokens };
    for effect in [rollback(), restart(false), Effect::Defragment { machine: name("w1") }, reload] {
        for (own, peer, passes) in
            [("", "", true), ("---", "", true), ("", "-++", true), ("++-", "", false), ("", "++-", false)]
        {
            let fakes = with_views(own, peer);
            *fakes.api.is_away.lock().unwrap() = true;
            assert_eq!(ask_guard(&fakes, &effect).await.is_none(), passes, "{effect:?}: {own}/{peer}");
        }
    }
    assert_eq!(
        ask_guard(&with_views("+++", ""), &restart(false)).await,
        Some(ReasonKind::MemberHasRecovered)
    );
}

#[tokio::test(start_paused = true)]
async fn a_drained_node_must_still_be_cordoned() {
    let fakes = with_views("+++", "");
    fakes.api.set_node("w1", node("u1"));
    for effect in [switch(), rollback()] {
        assert_eq!(ask_guard(&fakes, &effect).await, Some(ReasonKind::CordonIsGone));
    }
    *fakes.api.is_away.lock().unwrap() = true;
    assert_eq!(ask_guard(&fakes, &switch()).await, Some(ReasonKind::CordonIsUnknown));
}

#[tokio::test(start_paused = true)]
async fn the_last_copy_of_a_volume_stays_and_a_single_copy_is_not_removed() {
    let clean = Effect::Clean { machine: name("w1"), orphan: false };
    for (other, expected) in [
        (Some(CopyState::UpToDate), [None, None]),
        (Some(CopyState::Missing), [Some(ReasonKind::HasLastCopyOfVolume); 2]),
        (None, [None, Some(ReasonKind::HasOnlyCopyOfVolume)]),
    ] {
        let others = other.into_iter().map(|state| ("w2".to_owned(), state)).collect();
        let probe = Probe { volumes: vec![Volume { name: "pvc-1".to_owned(), others }], ..probe("w1") };
        let fakes = Fakes::new();
        fakes.exec.on("probe", [succeed_with(serde_json::to_string(&probe).unwrap())]);
        assert_eq!([ask_guard(&fakes, &switch()).await, ask_guard(&fakes, &clean).await], expected);
    }
}

#[tokio::test(start_paused = true)]
async fn a_refused_step_is_reported_and_changes_neither_the_machine_nor_the_history() {
    let fakes = with_views("++-", "");
    let world = fakes.world(cluster(Distribution::K3s, &["w1"]));
    let plan = plan(&[(switch(), &[]), (Effect::Uncordon { machine: name("w1") }, &[0])]);
    let (carried, heard) = carry_out(&world, &plan, ANYTHING, &mut Stop::never()).await;
    assert_eq!((carried.done, carried.failed, carried.skipped, carried.refused.len()), (0, 0, 2, 1));
    assert!(heard[0].starts_with("held switch:w1: not started: w1 waits: without it, 1 of 3"), "{heard:?}");
    assert_eq!(fakes.exec.list_commands_with(""), ["w1: nix8s on-node probe"]);
    let events = fakes.store.read_events().unwrap();
    assert_eq!((events.len(), History::from_events(&events)), (1, History::default()));
}
