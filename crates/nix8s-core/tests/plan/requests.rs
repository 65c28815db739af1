//! Requests between computers, and the requests that earlier releases have stored.

use nix8s_core::model::Action;
use nix8s_core::model::Distribution::K3s;
use nix8s_core::model::EraseScope;
use nix8s_core::planner::guard::Guard;
use nix8s_core::planner::reconcile::forecast_steps;
use nix8s_core::state::event::What;
use nix8s_core::state::history::Fact;
use nix8s_core::state::request::*;
use nix8s_core::state::shared_record::SharedRecord;
use serde_json::json;

use crate::scripts::happens;
use crate::world::*;

struct Computer {
    world: World,
    record: SharedRecord,
}

impl Computer {
    fn new() -> Self {
        let world = ready(K3s, &["cp1", "w1"]);
        Self { record: SharedRecord::new(world.cluster.name.clone(), now()), world }
    }

    /// Imports the control planes' record, and publishes this computer's facts.
    fn exchange(&mut self, shared: &mut SharedRecord) {
        let facts = self.record.merge(shared.clone()).iter().map(|fact| json!(fact)).collect();
        happens(&mut self.world, What::Imported { facts });
        self.record.revise(
            self.record.list_differences(self.world.seen.history.list_shared_facts(&self.world.cluster)),
        );
        *shared = serde_json::from_value(json!(self.record)).unwrap();
    }

    fn request(&mut self, work: Work) {
        self.world.now += jiff::SignedDuration::from_secs(1);
        self.world.request("w1", work);
    }

    fn cancel(&mut self, kind: RequestKind) {
        happens(&mut self.world, What::for_cancellation(name("w1"), kind));
    }

    fn list_open(&self) -> Vec<Work> {
        self.world.seen.history.list_open_requests().map(|it| it.work.clone()).collect()
    }
}

const ERASE: Work = Work::Reinstall { scope: EraseScope::System };

#[test]
fn the_record_stays_small_and_a_cancelled_request_never_returns() {
    let (mut sleeper, mut other, shared) = (Computer::new(), Computer::new(), &mut Computer::new().record);
    other.world.now += jiff::SignedDuration::from_hours(1);
    sleeper.request(ERASE);
    sleeper.exchange(shared);
    let outdated = shared.clone();
    other.exchange(shared);
    for _ in 0..20 {
        other.request(ERASE);
        other.cancel(RequestKind::Reinstall);
        other.exchange(shared);
    }
    assert_eq!(shared.merge(outdated), []);
    sleeper.exchange(shared);
    assert_eq!(sleeper.list_open(), []);
    assert_eq!(shared.list_facts().filter(|fact| matches!(fact, Fact::Request(_))).count(), 1);
}

#[test]
fn the_shared_record_can_neither_order_nor_widen_an_erasure() {
    let (mut author, mut other) = (Computer::new(), Computer::new());
    author.request(ERASE);
    let forged = Request {
        work: Work::Reinstall { scope: EraseScope::All },
        ..author.world.history("w1").requests[0].clone()
    };
    for (computer, approved) in [(&mut author, Some(EraseScope::System)), (&mut other, None)] {
        happens(&mut computer.world, What::Imported { facts: vec![json!(Fact::Request(forged.clone()))] });
        assert_eq!(computer.world.history("w1").find_requested_erasure(), approved);
    }
}

#[test]
fn an_approval_ends_with_its_request_also_during_a_run() {
    let mut computer = Computer::new();
    computer.request(ERASE);
    let mut approval = computer.world.approval.clone();
    approval.erase.extend(["cp1", "w1"].map(|machine| (name(machine), EraseScope::System)));
    approval.erase_by_request.insert(name("w1"));
    computer.world.seen.history.withdraw_closed_approvals(&mut approval);
    assert_eq!(approval.erase.len(), 2);
    computer.cancel(RequestKind::Reinstall);
    computer.world.seen.history.withdraw_closed_approvals(&mut approval);
    assert_eq!(Vec::from_iter(approval.erase.into_keys()), [name("cp1")]);
}

/// All releases wrote these events without an author. Since `2ce9bccf`, they also wrote these facts.
#[test]
fn the_pending_requests_of_earlier_releases_stay_open_until_any_computer_closes_them() {
    let cases = [
        (
            json!({ "marked-delete": { "machine": "w1", "lost": false } }),
            Some(("removal", json!({ "delete": true }))),
            Work::Remove { mode: RemovalMode::InOrder },
        ),
        (
            json!({ "marked-delete": { "machine": "w1", "lost": true, "replace": true } }),
            Some(("removal", json!({ "delete": true, "lost": true, "replace": true }))),
            Work::Remove { mode: RemovalMode::Replaced },
        ),
        (
            json!({ "rebuild": { "machine": "w1", "action": "test" } }),
            Some(("requests", json!({ "rebuild": true, "rebuild_by": "test" }))),
            Work::Rebuild { action: Some(Action::Test) },
        ),
        (json!({ "renew": { "machine": "w1" } }), Some(("requests", json!({ "renew": true }))), Work::Renew),
        (
            json!({ "reboot": { "machine": "w1", "batch": "b" } }),
            Some(("requests", json!({ "reboot": { "batch": "b", "boot": null } }))),
            Work::Reboot { batch: "b".to_owned() },
        ),
        (json!({ "reinstall": { "machine": "w1", "scope": "system" } }), None, ERASE),
    ];
    for (event, fact, work) in cases {
        for fact in [fact, None] {
            let (mut author, mut other) = (Computer::new(), Computer::new());
            happens(&mut author.world, serde_json::from_value(event.clone()).unwrap());
            let mut old = json!(author.record);
            old["version"] = json!(1);
            if let Some((key, flags)) = &fact {
                old["facts"][format!("w1/{key}")] = json!([1, { *key: ["w1", flags] }]);
            }
            author.record = serde_json::from_value(old).unwrap();
            let shared = &mut author.record.clone();
            if fact.is_none() {
                author.exchange(shared);
            }
            other.exchange(shared);
            assert_eq!([author.list_open(), other.list_open()], [[work.clone()], [work.clone()]]);
            assert!(author.world.history("w1").has_request(work.kind()));
            other.cancel(work.kind());
            other.exchange(shared);
            author.exchange(shared);
            assert_eq!(author.list_open(), [], "{event}");
        }
    }
}

#[test]
fn the_last_check_before_an_erasure_includes_its_request() {
    let mut world = ready(K3s, &["cp1", "w1"]);
    world.request("w1", ERASE);
    world.approval.erase.insert(name("w1"), EraseScope::System);
    let plan = world.plan();
    let forecast = forecast_steps(&world.cluster, world.seen.clone(), &plan, &world.approval);
    let effects = plan.steps.iter().chain(&forecast).map(|step| &step.effect);
    let checked =
        effects.filter(|effect| Guard::new(&plan, &world.approval).select_conditions(effect).request);
    assert_eq!(
        Vec::from_iter(checked.map(|effect| effect.kind().as_str())),
        ["clean", "delete-node", "install"]
    );
}
