//! Tests the health record: each fault is one problem, with the machine, the cause and a next step.

#![expect(clippy::unwrap_used, reason = "a test says by a panic that it failed")]

use std::sync::Arc;
use std::time::Duration;

use insta::assert_snapshot;
use jiff::SignedDuration;
use jiff::Timestamp;
use nix8s_core::config::input;
use nix8s_core::config::input::DocumentPart;
use nix8s_core::config::input::Source;
use nix8s_core::health::ProblemKind::*;
use nix8s_core::health::news::find_news;
use nix8s_core::health::*;
use nix8s_core::model::Cluster;
use nix8s_core::model::MachineName;
use nix8s_core::model::Role;
use nix8s_core::model::unit::Unit;
use nix8s_core::model::unit::UnitState;
use nix8s_core::state::history::History;
use nix8s_core::state::observed::IdentityMark;
use nix8s_core::state::observed::SshReachability;
use nix8s_core::state::vitals::*;
use proptest::prelude::*;

const YAML: &str = "\
nodes: { metal: { install: { disk: /dev/sda } } }
provisioning: { nixos-anywhere: {} }
clusters:
  prod:
    distribution: kubeadm
    version: '1.34'
    ha: { vip: 10.0.0.10, mode: keepalived, interface: eth0 }
    gates: { ignoreUnits: ['flaky-*'] }
    backup: { schedule: 1h }
    members:
      cp1: { node: metal, name: cp1, role: control-plane, ip: 10.0.0.11 }
      cp2: { node: metal, name: cp2, role: control-plane, ip: 10.0.0.12 }
      cp3: { node: metal, name: cp3, role: control-plane, ip: 10.0.0.13 }
      w1: { node: metal, name: w1, role: worker, ip: 10.0.0.21 }
";

const CONTROL_PLANES: [&str; 3] = ["cp1", "cp2", "cp3"];

fn name(text: &str) -> MachineName {
    text.parse().unwrap()
}

/// The time of the checkup, plus some days.
fn day(days: i64) -> Timestamp {
    "2026-01-01T12:00:00Z".parse::<Timestamp>().unwrap() + SignedDuration::from_hours(days * 24)
}

fn build_condition(kind: &str, status: &str) -> NodeCondition {
    NodeCondition { kind: kind.to_owned(), status: status.to_owned(), ..Default::default() }
}

/// A cluster that starts healthy, with the faults that can be done to it.
struct Patient {
    cluster: Arc<Cluster>,
    history: History,
    checkup: Checkup,
}

impl Patient {
    fn new() -> Self {
        let source = Source { name: "nix8s.yaml".to_owned(), at: DocumentPart::Document, bytes: YAML.into() };
        let loaded = input::load(&[source]);
        let fleet = loaded.fleet.unwrap_or_else(|| panic!("{:?}", loaded.diagnostics));
        let cluster = fleet.clusters.into_values().next().unwrap();
        let report = |name: &MachineName, is_control_plane: bool| Vitals {
            mark: Some(IdentityMark {
                cluster: "prod".to_owned(),
                machine: name.to_string(),
                installation: "i".to_owned(),
                booted: true,
            }),
            units: (["kubelet.service", "containerd.service", "keepalived.service"]
                .iter()
                .take(2 + usize::from(is_control_plane)))
            .map(|unit| Unit::new(unit, UnitState::Active))
            .collect(),
            disks: vec![DiskUse { path: "/".to_owned(), used: 20 << 30, free: 80 << 30 }],
            holds_address: is_control_plane.then_some(name.as_str() == "cp1"),
            etcd: is_control_plane.then_some(LocalEtcd { is_healthy: true, voters: Some(3), data: None }),
            is_api_ready: is_control_plane.then_some(true),
            ..Vitals::default()
        };
        let machines = (cluster.machines.iter()).map(|(name, it)| {
            (name.clone(), Answer::Reported(Box::new(report(name, it.role == Role::ControlPlane))))
        });
        let node = NodeVitals { conditions: vec![build_condition("Ready", "True")], ..Default::default() };
        let pod = PodVitals {
            name: "coredns-1".to_owned(),
            node: Some(name("cp1")),
            created: Some(day(-9)),
            is_ready: true,
            ..PodVitals::default()
        };
        let api = ApiVitals {
            nodes: cluster.machines.keys().map(|name| (name.clone(), node.clone())).collect(),
            dns: Some(DnsVitals { created: Some(day(-9)), pods: vec![pod] }),
            unready_agents: Vec::new(),
        };
        let checkup = Checkup {
            at: day(0),
            machines: machines.collect(),
            api: Ok(api),
            silent_server: None,
            newest_backup: Some(day(0) - SignedDuration::from_mins(5)),
            backup_attempt: None,
        };
        Self { cluster, history: History::default(), checkup }
    }

    fn vitals(&mut self, machine: &str) -> &mut Vitals {
        let Some(Answer::Reported(vitals)) = self.checkup.machines.get_mut(&name(machine)) else {
            panic!("{machine} is silent")
        };
        vitals
    }

    fn break_agent(&mut self, machine: &str) {
        self.checkup.api.as_mut().unwrap().unready_agents.push(PodVitals {
            namespace: "kube-flannel".to_owned(),
            name: "flannel-1".to_owned(),
            node: Some(name(machine)),
            reason: Some("CrashLoopBackOff".to_owned()),
            ..PodVitals::default()
        });
    }

    fn node(&mut self, machine: &str) -> &mut NodeVitals {
        self.checkup.api.as_mut().unwrap().nodes.get_mut(&name(machine)).unwrap()
    }

    fn dns_pod(&mut self) -> &mut PodVitals {
        &mut self.checkup.api.as_mut().unwrap().dns.as_mut().unwrap().pods[0]
    }

    fn set_unit(&mut self, machine: &str, unit: &str, state: UnitState) {
        let units = &mut self.vitals(machine).units;
        units.retain(|other| other.name != unit);
        units.push(Unit::new(unit, state));
    }

    fn set_answer(&mut self, machine: &str, answer: Answer) {
        self.checkup.machines.insert(name(machine), answer);
    }

    fn switch_off(&mut self, machine: &str) {
        self.set_answer(machine, Answer::Late(Duration::from_secs(3)));
        self.node(machine).conditions = vec![build_condition("Ready", "Unknown")];
    }

    fn cut_api(&mut self) {
        self.checkup.api = Err(ApiFailure::Request("no answer within 3 s".to_owned()));
        self.checkup.silent_server = Some("https://10.0.0.10:6443".to_owned());
    }

    fn lose_quorum(&mut self) {
        self.switch_off("cp2");
        self.switch_off("cp3");
        self.cut_api();
        let vitals = self.vitals("cp1");
        (vitals.etcd.as_mut().unwrap().is_healthy, vitals.is_api_ready, vitals.holds_address) =
            (false, Some(false), Some(false));
    }

    fn assess(&self) -> Health {
        assess_health(&self.cluster, &self.history, &self.checkup)
    }
}

fn assess_after(fault: impl FnOnce(&mut Patient)) -> Health {
    let mut patient = Patient::new();
    fault(&mut patient);
    patient.assess()
}

fn list_kinds(health: &Health) -> Vec<(ProblemKind, &str)> {
    health.problems.iter().map(|it| (it.kind, it.machine.as_ref().map_or("", MachineName::as_str))).collect()
}

/// A fault, and the problems that it must cause.
type Fault = (fn(&mut Patient), &'static [(ProblemKind, &'static str)]);

const FAULTS: &[Fault] = &[
    (|it| it.switch_off("w1"), &[(Unreachable, "w1")]),
    (
        |it| {
            it.switch_off("cp1");
            it.dns_pod().is_ready = false;
            it.vitals("cp2").holds_address = Some(true);
        },
        &[(Unreachable, "cp1")],
    ),
    (|it| it.set_unit("w1", "kubelet.service", UnitState::Stopped), &[(KubeletStopped, "w1")]),
    (
        |it| {
            it.set_unit("w1", "containerd.service", UnitState::Failed);
            it.set_unit("w1", "kubelet.service", UnitState::Restarting);
            it.node("w1").conditions = vec![build_condition("Ready", "False")];
        },
        &[(RuntimeStopped, "w1")],
    ),
    (
        |it| {
            it.vitals("w1").disks[0].free = 1 << 30;
            it.node("w1").conditions.push(build_condition("DiskPressure", "True"));
        },
        &[(DiskFull, "w1")],
    ),
    (
        |it| {
            it.vitals("w1").disks[0].free = 0;
            it.set_unit("w1", "kubelet.service", UnitState::Failed);
            it.set_unit("w1", "logrotate.service", UnitState::Failed);
        },
        &[(DiskFull, "w1")],
    ),
    (
        |it| {
            let vitals = it.vitals("cp2");
            (vitals.etcd, vitals.is_api_ready) = (Some(LocalEtcd::default()), Some(false));
        },
        &[(EtcdMemberUnhealthy, "cp2")],
    ),
    (Patient::lose_quorum, &[(Unreachable, "cp2"), (Unreachable, "cp3"), (QuorumLost, "")]),
    (
        |it| {
            it.vitals("cp1").holds_address = Some(false);
            it.checkup.silent_server = Some("https://10.0.0.10:6443".to_owned());
            CONTROL_PLANES.iter().for_each(|cp| it.set_unit(cp, "keepalived.service", UnitState::Stopped));
        },
        &[(AddressUnheld, "")],
    ),
    (|it| it.vitals("cp3").holds_address = Some(true), &[(AddressConflict, "")]),
    (Patient::cut_api, &[(ApiBlocked, "")]),
    (
        |it| {
            it.cut_api();
            CONTROL_PLANES.iter().for_each(|cp| it.vitals(cp).is_api_ready = Some(false));
        },
        &[(ApiDown, "")],
    ),
    (|it| it.set_unit("w1", "smartd.service", UnitState::Failed), &[(UnitFailed, "w1")]),
    (
        |it| {
            it.set_unit("w1", "firewall.service", UnitState::Failed);
            it.vitals("w1").unloaded_firewall = Some("firewall.service".to_owned());
        },
        &[(FirewallNotLoaded, "w1")],
    ),
    (
        |it| {
            it.set_unit("w1", "srv-data.mount", UnitState::Failed);
            it.vitals("w1").unmounted.push("/srv/data".to_owned());
        },
        &[(DiskNotMounted, "w1")],
    ),
    (
        |it| (it.dns_pod().is_ready, it.dns_pod().reason) = (false, Some("CrashLoopBackOff".to_owned())),
        &[(DnsDown, "")],
    ),
    (|it| it.break_agent("cp1"), &[(NodeAgentDown, "cp1")]),
    (
        |it| {
            it.break_agent("w1");
            it.switch_off("w1");
        },
        &[(Unreachable, "w1")],
    ),
    (
        |it| {
            let first = BackupAttempt::follow(None, day(0), Some("no space left on device".to_owned()));
            it.vitals("cp2").backup = Some(BackupAttempt::follow(Some(&first), day(0), first.error.clone()));
        },
        &[(BackupFailing, "")],
    ),
    (
        |it| {
            ["cp1", "cp2", "cp3", "w1"].iter().for_each(|machine| it.switch_off(machine));
            it.cut_api();
        },
        &[(ClusterUnreachable, "")],
    ),
];

#[test]
fn a_healthy_cluster_has_no_problems() {
    let health = assess_after(|it| it.set_unit("w1", "flaky-job.service", UnitState::Failed));
    assert_eq!(list_kinds(&health), []);
    assert!(health.is_healthy());
    assert_eq!(health.etcd, Some(EtcdHealth { voters: 3, healthy: 3, unknown: 0, has_quorum: true }));
    assert_eq!(
        health.machines[&name("w1")].failed_units,
        ["flaky-job.service"],
        "an exempt unit is still listed"
    );
}

#[test]
fn each_fault_is_reported_as_its_cause_and_not_as_its_symptoms() {
    let mut texts = Vec::new();
    for (fault, expected) in FAULTS {
        let health = assess_after(fault);
        assert_eq!(list_kinds(&health), *expected);
        assert!(!health.is_healthy(), "{expected:?}");
        texts.extend(
            health
                .problems
                .iter()
                .map(|it| format!("{} {}: {}\n    {}", it.severity, it.kind, it.describe(), it.advice)),
        );
    }
    assert_snapshot!(texts.join("\n"));
}

#[test]
fn a_machine_is_ready_only_if_it_and_the_api_server_say_so() {
    let status_after = |fault: &dyn Fn(&mut Patient)| assess_after(fault).machines[&name("w1")].status;
    let fail = |reach: SshReachability| {
        move |it: &mut Patient| it.set_answer("w1", Answer::Failed { reach: reach.clone(), why: None })
    };
    assert_eq!(
        status_after(&|it| it.set_answer("w1", Answer::Late(Duration::from_secs(3)))),
        Status::Unknown
    );
    assert_eq!(status_after(&fail(SshReachability::Answered)), Status::Unknown);
    assert_eq!(
        status_after(&fail(SshReachability::WrongKey { fingerprint: "SHA256:a".to_owned() })),
        Status::Unknown
    );
    assert_eq!(status_after(&fail(SshReachability::TimedOut)), Status::Unreachable);
    assert_eq!(status_after(&Patient::cut_api), Status::Unknown);
    assert_eq!(status_after(&|it| it.vitals("w1").mark = None), Status::NotReady);
    assert_eq!(
        status_after(&|it| it.vitals("w1").mark.as_mut().unwrap().machine = "w2".to_owned()),
        Status::NotReady
    );
    assert_eq!(
        status_after(&|it| it.set_unit("w1", "kubelet.service", UnitState::Stopped)),
        Status::NotReady
    );
    assert_eq!(status_after(&|it| it.node("w1").conditions.clear()), Status::NotReady);
}

#[test]
fn maintenance_is_a_notice_until_it_takes_too_long() {
    let severity_after = |minutes: i64| {
        let health = assess_after(|it| {
            it.switch_off("w1");
            it.history.machines.entry(name("w1")).or_default().cordoned_at =
                Some(day(0) - SignedDuration::from_mins(minutes));
        });
        assert!(!health.is_healthy());
        health.problems[0].severity
    };
    assert_eq!([severity_after(5), severity_after(20)], [Severity::Notice, Severity::Critical]);
}

#[test]
fn a_cluster_is_not_healthy_while_a_machine_is_missing_or_cordoned() {
    let missing = assess_after(|it| drop(it.checkup.machines.remove(&name("w1"))));
    let cordoned = assess_after(|it| {
        it.node("w1").is_cordoned = true;
        it.history.machines.entry(name("w1")).or_default().cordoned_at = Some(day(-1));
    });
    assert_eq!([&missing, &cordoned].map(list_kinds), [[(NotJoined, "")], [(Cordoned, "w1")]]);
    assert_eq!(
        [&missing, &cordoned].map(|it| (it.is_healthy(), it.list_alarms().count())),
        [(false, 0), (false, 1)]
    );
}

#[test]
fn certificates_and_their_authority_become_more_urgent_as_they_expire() {
    let rate = |set: fn(&mut Vitals, Option<Timestamp>), days: [i64; 4]| {
        days.map(|days| {
            assess_after(|it| set(it.vitals("cp1"), Some(day(days)))).problems.first().map(|it| it.severity)
        })
    };
    let rising = [None, Some(Severity::Notice), Some(Severity::Warning), Some(Severity::Critical)];
    assert_eq!(rate(|it, end| it.certificates_end = end, [45, 25, 10, -1]), rising);
    assert_eq!(rate(|it, end| it.authority_end = end, [400, 300, 30, -1]), rising);
    assert_eq!(
        rate(|it, end| it.kubelet_end = end, [45, 25, 10, -1]),
        [None, None, None, Some(Severity::Critical)]
    );
}

#[test]
fn a_later_backup_from_any_computer_ends_the_problem() {
    let health = assess_after(|it| {
        it.checkup.newest_backup = None;
        it.checkup.backup_attempt = Some(BackupAttempt::follow(None, day(-1), Some("no space".to_owned())));
        it.vitals("cp3").backup = Some(BackupAttempt::follow(None, day(0), None));
    });
    assert_eq!((list_kinds(&health), health.newest_backup), (vec![], Some(day(0))));
}

#[test]
fn news_needs_two_checks_and_a_hidden_problem_is_not_solved() {
    let healthy = Patient::new().assess();
    let full = assess_after(|it| it.vitals("w1").disks[0].free = 1 << 30);
    let off = assess_after(|it| it.switch_off("w1"));
    assert_eq!(find_news(&[], [&healthy, &full]).new, []);
    let reported = find_news(&[], [&full, &full]).new;
    assert_eq!(reported, full.problems);
    assert_eq!(find_news(&reported, [&full, &full]), Default::default());
    for hiding in [&off, &assess_after(Patient::lose_quorum)] {
        assert_eq!(find_news(&reported, [hiding, hiding]).solved, []);
    }
    assert_eq!(find_news(&reported, [&full, &healthy]).solved, []);
    assert_eq!(find_news(&reported, [&healthy, &healthy]).solved, reported);
}

#[test]
fn a_lost_quorum_is_not_solved_by_losing_the_last_control_plane() {
    let reported = assess_after(Patient::lose_quorum).problems;
    let worse = assess_after(|it| {
        it.lose_quorum();
        it.set_answer("cp1", Answer::Late(Duration::from_secs(3)));
    });
    assert_eq!(find_news(&reported, [&worse, &worse]).solved, []);
}

proptest! {
    #[test]
    fn text_from_machines_is_neither_a_control_sequence_nor_a_command(text in "(\\PC|[\x1b\n\r`\u{202e}]){0,400}") {
        let text = format!("\x1b`{text}");
        let health = assess_after(|it| {
            it.set_unit("w1", &text, UnitState::Failed);
            it.vitals("cp1").unmounted.push(text.clone());
            it.vitals("cp1").disks[0] = DiskUse { path: text.clone(), used: 99 << 30, free: 1 << 30 };
            it.set_answer("cp2", Answer::Failed { reach: SshReachability::Answered, why: Some(text.clone()) });
            it.node("cp3").conditions = vec![NodeCondition { message: text.clone(), ..build_condition("Ready", "False") }];
            (it.dns_pod().is_ready, it.dns_pod().reason) = (false, Some(text.clone()));
        });
        prop_assert_eq!(health.problems.len(), 6);
        for problem in &health.problems {
            prop_assert!(!problem.cause.contains('`'), "{}", problem.cause);
            let shown = problem.describe() + &problem.advice;
            prop_assert!(!shown.contains(['\x1b', '\n', '\r', '\u{202e}']), "{}", shown);
        }
    }
}
