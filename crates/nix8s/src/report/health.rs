//! The health record in words and table cells, for `status`, its live view, `node show`, `node list` and the web page.

use jiff::Timestamp;
use nix8s_core::health::Health;
use nix8s_core::health::MachineHealth;
use nix8s_core::health::Problem;
use nix8s_core::health::Severity;
use nix8s_core::health::Status;
use nix8s_core::model::List;
use nix8s_core::model::MachineName;
use nix8s_core::state::vitals::DiskUse;
use nix8s_core::state::vitals::LocalEtcd;
use nix8s_core::state::vitals::NodeCondition;
use nix8s_core::state::vitals::Resources;
use nix8s_core::value::format_age;
use nix8s_core::value::format_seconds;
use nix8s_core::value::size::format_bytes;
use nix8s_engine::state::overview::Overview;

use crate::output::Detail;
use crate::output::Paint;
use crate::output::escape_controls;
use crate::report::names::format_thousands;
use crate::report::names::pluralise;
use crate::report::table::Cell;
use crate::report::words::StageCategory;

/// How many problems of one kind are described before the rest is only counted.
const ALIKE_MAX: usize = 5;

/// The health of a machine, if the machine is a member and was checked.
pub fn find_machine_health<'o>(overview: &'o Overview, name: &MachineName) -> Option<&'o MachineHealth> {
    overview.health.as_ref()?.machines.get(name)
}

/// The problems of a machine, and those of the cluster as a whole, which may explain the machine's status.
pub fn list_problems_near<'o>(overview: &'o Overview, name: &MachineName) -> Vec<&'o Problem> {
    let problems = overview.health.iter().flat_map(|health| &health.problems);
    problems.filter(|problem| problem.machine.as_ref().is_none_or(|machine| machine == name)).collect()
}

/// The words that follow the name of a cluster, such as "is healthy".
pub fn describe_verdict(health: Option<&Health>) -> (&'static str, StageCategory) {
    let Some(health) = health else { return ("has no health record", StageCategory::UnderWay) };
    match health.problems.first().map(|problem| problem.severity) {
        Some(Severity::Critical) => ("is unhealthy", StageCategory::Bad),
        Some(Severity::Warning) => ("needs attention", StageCategory::UnderWay),
        _ if health.machines.is_empty() => ("has no members", StageCategory::UnderWay),
        _ if health.is_healthy() => ("is healthy", StageCategory::Good),
        _ => ("is not fully in service", StageCategory::UnderWay),
    }
}

pub fn classify_status(status: Status) -> StageCategory {
    match status {
        Status::Ready => StageCategory::Good,
        Status::NotReady | Status::Unreachable => StageCategory::Bad,
        Status::Unknown => StageCategory::UnderWay,
    }
}

pub fn choose_paint(category: StageCategory) -> fn(Paint, String) -> String {
    match category {
        StageCategory::Good => |paint, text| paint.green(text),
        StageCategory::Bad => |paint, text| paint.red(text),
        StageCategory::UnderWay => |paint, text| paint.yellow(text),
    }
}

/// The number of machines with each status, such as `4 Ready`.
pub fn count_statuses(health: &Health, paint: Paint) -> Vec<String> {
    let counts = Status::ALL.into_iter().map(|status| (status, health.count_machines(status)));
    let format = |(status, count)| {
        choose_paint(classify_status(status))(paint, format!("{} {status}", format_thousands(count)))
    };
    counts.filter(|(_, count)| *count > 0).map(format).collect()
}

pub fn build_status_cell(health: Option<&MachineHealth>) -> Cell {
    health.map_or_else(
        || Cell::new("-"),
        |it| Cell::painted(it.status.to_string(), choose_paint(classify_status(it.status))),
    )
}

/// Two lines for each problem: the cause with its symptoms, and the next step.
pub fn render_problems<'p>(
    problems: impl IntoIterator<Item = &'p Problem>,
    detail: Detail,
    paint: Paint,
) -> Vec<String> {
    let problems: Vec<&Problem> = problems.into_iter().collect();
    let mut lines = Vec::new();
    for alike in problems.chunk_by(|a, b| (a.severity, a.kind) == (b.severity, b.kind)) {
        let word = format!("{:8}", alike[0].severity);
        let word = match alike[0].severity {
            Severity::Critical => paint.red(word),
            Severity::Warning => paint.yellow(word),
            Severity::Notice => paint.dim(word),
        };
        let shown = if detail == Detail::Verbose { alike.len() } else { alike.len().min(ALIKE_MAX) };
        for problem in &alike[..shown] {
            lines.push(format!("  {word}  {}", escape_controls(&problem.describe())));
            lines.push(format!("  {}  {}", paint.dim("    next"), escape_controls(&problem.advice)));
        }
        if shown < alike.len() {
            lines.push(format!(
                "  {word}  and {} of this kind (-v shows all)",
                pluralise(alike.len() - shown, "more problem")
            ));
        }
    }
    lines
}

/// The state of the API, etcd and DNS, each with its name.
pub fn describe_services(health: &Health) -> Vec<(&'static str, String)> {
    let holders: Vec<&str> =
        health.machines.iter().filter(|(_, it)| it.holds_address).map(|(name, _)| name.as_str()).collect();
    let holders =
        if holders.is_empty() { String::new() } else { format!(", address on {}", List::new(&holders)) };
    let api =
        health.is_api_up.map(|is_up| format!("{}{holders}", if is_up { "answers" } else { "no answer" }));
    let largest =
        health.machines.values().filter_map(|machine| machine.etcd?.data).max_by_key(|data| data.size);
    let size = largest
        .map(|data| format!(", {} MB, {} in use", data.size.div_ceil(1 << 20), data.used.div_ceil(1 << 20)))
        .unwrap_or_default();
    let etcd = health.etcd.map(|etcd| match etcd.has_quorum {
        true if etcd.unknown > 0 => format!(
            "{} of {} healthy, {} unknown{size}",
            etcd.healthy,
            pluralise(etcd.voters, "member"),
            etcd.unknown
        ),
        true => format!("{} of {} healthy{size}", etcd.healthy, pluralise(etcd.voters, "member")),
        false => "no quorum".to_owned(),
    });
    let dns = health.ready_dns_pods.map(|count| format!("{} ready", pluralise(count, "pod")));
    [("API", api), ("etcd", etcd), ("DNS", dns)]
        .into_iter()
        .filter_map(|(name, text)| Some((name, text?)))
        .collect()
}

/// When the first certificate of any machine expires.
pub fn find_first_expiry(health: &Health) -> Option<Timestamp> {
    health.machines.values().filter_map(|machine| machine.certificates_end).min()
}

pub fn format_load(resources: &Resources) -> String {
    format!("{}.{:02}", resources.load_hundredths / 100, resources.load_hundredths % 100)
}

pub fn format_uptime(resources: &Resources) -> String {
    format_seconds(resources.uptime_s.into())
}

pub fn describe_load(resources: &Resources) -> String {
    format!("{} on {}", format_load(resources), pluralise(resources.processors as usize, "processor"))
}

pub fn describe_memory(resources: &Resources) -> String {
    format!("{}% of {} used", resources.memory_percent(), format_bytes(resources.memory))
}

pub fn describe_disk(disk: &DiskUse) -> String {
    format!("{}% used, {} free", disk.percent(), format_bytes(disk.free))
}

/// The failed units of a machine, its etcd member, the API address and its certificates, each with its name.
pub fn describe_parts(machine: &MachineHealth) -> Vec<(&'static str, String)> {
    let units =
        if machine.failed_units.is_empty() { "none".to_owned() } else { machine.failed_units.join(", ") };
    let parts = [
        ("failed units", machine.resources.map(|_| units)),
        ("etcd member", machine.etcd.map(describe_etcd_member)),
        ("API address", machine.holds_address.then(|| "on this machine".to_owned())),
        (
            "certificates",
            machine.certificates_end.map(|end| format!("the first expires on {}", end.strftime("%Y-%m-%d"))),
        ),
    ];
    parts.into_iter().filter_map(|(name, text)| Some((name, text?))).collect()
}

fn describe_etcd_member(member: LocalEtcd) -> String {
    let size = member.data.map(|data| format!(", {}", format_bytes(data.size))).unwrap_or_default();
    format!("{}{size}", if member.is_healthy { "healthy" } else { "not healthy" })
}

/// A condition of a Node on one line, such as `Ready=True for 3d (KubeletReady): kubelet is posting ready status`.
pub fn describe_condition(condition: &NodeCondition, now: Timestamp) -> String {
    let NodeCondition { kind, status, reason, message, since } = condition;
    let since = since.map(|since| format!(" for {}", format_age(now, since))).unwrap_or_default();
    format!("{kind}={status}{since} ({reason}): {message}")
}
