//! What `status` shows between two observations.

use nix8s_core::state::effect::Cause;
use nix8s_core::state::effect::Effect;
use nix8s_core::state::event::What;

use super::*;

/// Between two observations, `status` only has the recorded events.
#[test]
fn a_machine_whose_step_has_started_no_longer_waits() {
    let name = |name: &str| -> MachineName { name.parse().unwrap() };
    let machine = |role| MachineOverview {
        cordoned: false,
        role,
        joined_as: None,
        leaves: false,
        stage: Stage::Ready,
        since: Timestamp::UNIX_EPOCH,
        version: None,
        system: None,
        boots: None,
        generation: None,
        needs_reboot: false,
        certificates_end: None,
        etcd_data: None,
        wanted: None,
        changes: String::new(),
        address: None,
        errors: Vec::new(),
        held: None,
    };
    let wait = |of: &str, cause| Wait {
        machine: Some(name(of)),
        cause,
        text: String::new(),
        until: None,
        reason: None,
        kind: Default::default(),
        remedies: Vec::new(),
    };
    let mut overview = Overview {
        requests: Vec::new(),
        git: None,
        health: None,
        schema: SCHEMA,
        place: StoreLocation::default(),
        cluster: "prod".parse().unwrap(),
        distribution: Distribution::K3s,
        version: "1.34.1".parse().unwrap(),
        at: Timestamp::UNIX_EPOCH,
        steps: 0,
        waits: vec![wait("w1", Cause::Earlier), wait("w1", Cause::AsAsked), wait("w2", Cause::Earlier)],
        machines: [(name("w1"), machine(Some(Role::Worker))), (name("w3"), machine(None))].into(),
        scripts: Vec::new(),
        reconcilers: Vec::new(),
        backup: None,
        backup_schedule_s: None,
        authority_end: None,
        nixos_releases: BTreeSet::new(),
    };
    for of in ["w1", "w3"] {
        let what = What::Started { effect: Effect::Cordon { machine: name(of) } };
        overview.apply_event(&Event {
            v: 1,
            seq: 1,
            at: Timestamp::UNIX_EPOCH,
            run: String::new(),
            author: None,
            what,
        });
    }
    assert_eq!(overview.waits, [wait("w1", Cause::AsAsked), wait("w2", Cause::Earlier)]);
    let stages: Vec<Stage> = overview.machines.values().map(|machine| machine.stage).collect();
    assert_eq!(stages, [Stage::Updating, Stage::Draining]);
}
