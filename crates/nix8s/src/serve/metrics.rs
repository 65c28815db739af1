//! Metrics in the OpenMetrics text format, which Prometheus reads. Names are documented in docs/guides/run.md. Counters get the
//! suffix `_total`, and info metrics the suffix `_info`.
//!
//! Only health problems have a label for machines, because a fleet of thousands would otherwise have as many series.

use std::sync::atomic::AtomicU64;

use nix8s_boot::news::Problem;
use nix8s_boot::server::Counts;
use nix8s_core::health::Health;
use nix8s_core::health::Status;
use nix8s_core::secret::backup::LastBackup;
use nix8s_core::state::effect::Cause;
use nix8s_core::state::effect::EffectKind;
use nix8s_engine::state::overview::Overview;
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::encoding::text::encode;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::info::Info;
use prometheus_client::registry::Registry;

use super::board::Board;
use super::board::StepResult;
use crate::report::health::find_first_expiry;
use crate::report::waits::format_cause_for_json;

/// The content type of [`render`]'s text.
pub const CONTENT_TYPE: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct StepLabels {
    kind: String,
    result: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct WaitLabels {
    cause: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct AnswerLabels {
    got: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct MachineLabels {
    role: String,
    stage: String,
}

/// All metrics as text. `overview` is the last observation of the machines.
pub fn render(board: &Board, overview: Option<&Overview>) -> String {
    let labels = [("cluster".into(), board.cluster.clone().into())];
    let mut all = Registry::with_labels(labels.into_iter());
    let version = Info::new(vec![("version".to_owned(), env!("CARGO_PKG_VERSION").to_owned())]);
    all.register("nix8s_build", "The version of nix8s", version);
    register_counter(&mut all, "nix8s_looks", "Checks of the machines", board.observations);
    register_counter(&mut all, "nix8s_reloads", "Configuration reloads", board.reloads);
    let text = "Plans that would have broken a safety rule and were not carried out: bugs in nix8s";
    register_counter(&mut all, "nix8s_rule_violations", text, board.violations);
    let unfinished = i64::from(board.waits.contains_key(&Cause::Unfinished));
    register_gauge(
        &mut all,
        "nix8s_procedure_unfinished",
        "1 while a procedure, such as a restore, is unfinished",
        unfinished,
    );
    register_gauge(
        &mut all,
        "nix8s_converged",
        "1 if everything is as configured",
        i64::from(board.is_converged()),
    );
    let valid = "1 if the current configuration is in use, 0 if it has errors and the previous one is kept";
    register_gauge(&mut all, "nix8s_configuration_valid", valid, i64::from(board.wrong.is_none()));
    let steps = "Steps that could be carried out at the last check";
    register_gauge(&mut all, "nix8s_planned_steps", steps, i64::try_from(board.steps).unwrap_or(i64::MAX));
    let person = "Blocked steps that need user action";
    register_gauge(
        &mut all,
        "nix8s_waits_for_a_person",
        person,
        i64::try_from(board.count_waits_for_user()).unwrap_or(i64::MAX),
    );
    register_gauge(
        &mut all,
        "nix8s_last_look_timestamp_seconds",
        "Time of the last check (Unix time)",
        to_unix_seconds(board.probed),
    );
    let last = "Time when everything was last as configured (Unix time), 0 if never";
    register_gauge(
        &mut all,
        "nix8s_last_converged_timestamp_seconds",
        last,
        to_unix_seconds(board.converged),
    );
    if let Some(git) = overview.and_then(|overview| overview.git.as_ref()) {
        let labels = vec![
            ("branch".to_owned(), git.branch.replace('"', "'")),
            ("commit".to_owned(), git.commit.clone()),
        ];
        all.register("nix8s_git", "The branch and the commit in use", Info::new(labels));
        let current = "0 if the newest commit of the branch was refused or could not be fetched";
        register_gauge(&mut all, "nix8s_git_current", current, i64::from(git.problem.is_none()));
    }
    register_backups_and_certificates(&mut all, overview);
    register_health(&mut all, overview.and_then(|overview| overview.health.as_ref()));
    let ended = Family::<StepLabels, Counter<u64, AtomicU64>>::default();
    // These series start at 0: alerts use `increase`, which Prometheus does not see in a series that begins with 1.
    for kind in [EffectKind::BackUp, EffectKind::CheckBackup] {
        drop(
            ended.get_or_create(&StepLabels { kind: kind.as_str().to_owned(), result: "failed".to_owned() }),
        );
    }
    for ((kind, result), number) in &board.ended {
        let result = match result {
            StepResult::Done => "done",
            StepResult::Failed => "failed",
            StepResult::Skipped => "skipped",
        };
        let labels = StepLabels { kind: (*kind).to_owned(), result: result.to_owned() };
        ended.get_or_create(&labels).inc_by(*number);
    }
    all.register("nix8s_steps", "Steps by kind and result", ended);
    let waits = Family::<WaitLabels, Gauge>::default();
    for (cause, number) in &board.waits {
        let number = i64::try_from(*number).unwrap_or(i64::MAX);
        waits.get_or_create(&WaitLabels { cause: format_cause_for_json(*cause) }).set(number);
    }
    all.register("nix8s_waits", "Blocked steps at the last check, by cause", waits);
    all.register("nix8s_machines", "Machines by role and stage", count_machines(overview));
    let mut text = String::new();
    encode(&mut text, &all).expect("writing into a string does not fail");
    text
}

/// How many problems get a series. `nix8s_machines_by_status` counts all machines.
const PROBLEM_SERIES_MAX: usize = 100;

/// Registers the health record. A fact that is unknown has no series, so that no alert takes it for a failure or a success.
fn register_health(all: &mut Registry, health: Option<&Health>) {
    let checked = to_unix_seconds(health.map(|health| health.at));
    register_gauge(
        all,
        "nix8s_last_health_timestamp_seconds",
        "Time of the last health check (Unix time), 0 if never",
        checked,
    );
    let Some(health) = health.filter(|health| !health.machines.is_empty()) else { return };
    let facts = [
        ("nix8s_healthy", "1 if the cluster is healthy", Some(health.is_healthy())),
        ("nix8s_api_up", "1 if the service reaches an API server", health.is_api_up),
        ("nix8s_etcd_quorum", "1 if etcd has a quorum", health.etcd.map(|etcd| etcd.has_quorum)),
    ];
    for (name, help, fact) in facts {
        fact.into_iter().for_each(|fact| register_gauge(all, name, help, fact.into()));
    }
    let machines = Family::<[(&str, String); 1], Gauge>::default();
    for status in Status::ALL {
        let count = i64::try_from(health.count_machines(status)).unwrap_or(i64::MAX);
        machines.get_or_create(&[("status", status.to_string())]).set(count);
    }
    all.register("nix8s_machines_by_status", "Members by status", machines);
    let problems = Family::<[(&str, String); 3], Gauge>::default();
    // The problems of the cluster must not be crowded out by those of many machines.
    let (of_cluster, of_machines): (Vec<_>, Vec<_>) =
        health.problems.iter().partition(|problem| problem.machine.is_none());
    for problem in of_cluster.into_iter().chain(of_machines).take(PROBLEM_SERIES_MAX) {
        let machine = problem.machine.as_ref().map(ToString::to_string).unwrap_or_default();
        // Alerts have a label `severity` of their own.
        let labels = [
            ("kind", problem.kind.to_string()),
            ("level", problem.severity.to_string()),
            ("machine", machine),
        ];
        problems.get_or_create(&labels).set(1);
    }
    all.register("nix8s_health_problem", "1 for each health problem", problems);
}

fn register_backups_and_certificates(all: &mut Registry, overview: Option<&Overview>) {
    let backup = overview.and_then(|overview| overview.backup.as_ref());
    let health = overview.and_then(|overview| overview.health.as_ref());
    let last = "Time of the newest backup that is in every destination (Unix time), 0 if none is known";
    register_gauge(
        all,
        "nix8s_last_backup_timestamp_seconds",
        last,
        to_unix_seconds(backup.and_then(LastBackup::complete_at)),
    );
    let checked = backup.and_then(|last| Some(last.checked.as_ref()?.at));
    let last = "Time of the last successful check of a backup (Unix time), 0 if never";
    register_gauge(all, "nix8s_last_backup_check_timestamp_seconds", last, to_unix_seconds(checked));
    let schedule = overview.and_then(|overview| i64::try_from(overview.backup_schedule_s?).ok());
    let text = "Configured time between backups, a day if there is no schedule";
    register_gauge(all, "nix8s_backup_interval_seconds", text, schedule.unwrap_or(24 * 3600));
    let machines_of = overview.into_iter().flat_map(|overview| overview.machines.values());
    let ends = health
        .and_then(find_first_expiry)
        .or_else(|| machines_of.filter_map(|machine| machine.certificates_end).min());
    let first = "Time when the first control plane certificate expires (Unix time), 0 if not known";
    register_gauge(all, "nix8s_certificates_end_timestamp_seconds", first, to_unix_seconds(ends));
    let authority =
        to_unix_seconds(health.and_then(|health| health.authority_end).or_else(|| overview?.authority_end));
    let text = "Time when the certificate authority expires (Unix time), 0 if not known";
    register_gauge(all, "nix8s_authority_end_timestamp_seconds", text, authority);
}

/// A time as Unix time; 0 if there is none.
fn to_unix_seconds(at: Option<jiff::Timestamp>) -> i64 {
    at.map_or(0, jiff::Timestamp::as_second)
}

/// The metrics of the boot server as text: how often each answer was sent, and each problem occurred.
pub fn render_boot_counts(counts: &Counts) -> String {
    let mut all = Registry::default();
    let family = Family::<AnswerLabels, Counter>::default();
    for (got, number) in &counts.answers {
        family.get_or_create(&AnswerLabels { got: got.clone() }).inc_by(*number);
    }
    all.register(
        "nix8s_boot_answers",
        "Responses to machines that boot over the network, by content",
        family,
    );
    let family = Family::<[(&str, &str); 1], Counter>::default();
    for problem in Problem::ALL {
        let number = counts.problems.get(&problem).copied().unwrap_or_default();
        family.get_or_create(&[("problem", problem.into())]).inc_by(number);
    }
    all.register("nix8s_boot_problems", "Problems of the boot server and its network, by kind", family);
    let mut text = String::new();
    encode(&mut text, &all).expect("writing into a string does not fail");
    text
}

fn count_machines(overview: Option<&Overview>) -> Family<MachineLabels, Gauge> {
    let machines = Family::<MachineLabels, Gauge>::default();
    for machine in overview.into_iter().flat_map(|overview| overview.machines.values()) {
        let role =
            machine.role.map_or_else(|| "former".to_owned(), |role| role.to_string().replace(' ', "-"));
        machines.get_or_create(&MachineLabels { role, stage: machine.stage.as_str().to_owned() }).inc();
    }
    machines
}

fn register_counter(all: &mut Registry, name: &str, help: &str, number: u64) {
    let counter = Counter::<u64, AtomicU64>::default();
    counter.inc_by(number);
    all.register(name, help, counter);
}

fn register_gauge(all: &mut Registry, name: &str, help: &str, number: i64) {
    let gauge = Gauge::<i64>::default();
    gauge.set(number);
    all.register(name, help, gauge);
}
