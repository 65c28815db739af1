//! What a thousand machines cost the API server and the operator's node.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::thread::sleep;
use std::time::Duration;
use std::time::Instant;

use nix8s_lab::Lab;

use crate::Management;

const MACHINES: u32 = 1000;

fn machines() -> String {
    let mut all = String::new();
    for number in 0..MACHINES {
        let (high, low) = (number / 100, number % 100 + 1);
        let _ = writeln!(
            all,
            "---\n{{ apiVersion: nio.homystack.com/v1alpha1, kind: Machine, metadata: {{ name: m{number} }}, \
             spec: {{ ipAddress: 10.1.{high}.{low} }} }}"
        );
    }
    all
}

#[test]
#[ignore = "takes minutes: make test-features"]
fn an_idle_operator_writes_nothing_and_asks_less_than_once_a_second() {
    let Some(lab) = Lab::start_or_skip(&[]) else { return };
    let Some(management) = Management::install(&lab) else { return };
    management.create(&machines());
    let begun = Instant::now();
    let operator = management.operator("one");
    let printed = "[.items[] | select(.status.conditions == null)] == []";
    let all = "/apis/nio.homystack.com/v1alpha1/namespaces/default/machines";
    management.server.wait_within("300", all, printed);
    println!("{MACHINES} machines have a status after {:?}", begun.elapsed());

    // Metrics are made every 15 seconds, and machines are looked at every minute.
    let minute = Duration::from_secs(60);
    sleep(minute);
    let before = (management.versions(), management.requests());
    sleep(minute);
    let after = (management.versions(), management.requests());
    assert_eq!(after.0, before.0, "something was written");
    let sent = |requests: &BTreeMap<String, u64>| requests.values().sum::<u64>();
    let requests = sent(&after.1) - sent(&before.1);
    println!("{requests} requests in a minute; {} MiB", operator.peak_memory());
    assert!(requests > 0 && requests < 60, "{requests}");
}
