//! The status of a cluster: a headline, its health problems, its machines, the errors, and what is blocked.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::fmt::Write;

use jiff::SignedDuration;
use jiff::Timestamp;
use jiff::tz::TimeZone;
use nix8s_core::health::ProblemKind;
use nix8s_core::health::Status;
use nix8s_core::model::List;
use nix8s_core::model::MachineName;
use nix8s_core::model::Role;
use nix8s_core::model::end_of_support::Release;
use nix8s_core::planner::plan::ReasonKind;
use nix8s_core::planner::plan::Wait;
use nix8s_core::state::effect::Cause;
use nix8s_core::state::effect::FailureClass;
use nix8s_core::state::effect::Stage;
use nix8s_core::value::format_age;
use nix8s_engine::state::overview::MachineOverview;
use nix8s_engine::state::overview::Overview;
use nix8s_engine::state::overview::ScriptOverview;
use nix8s_engine::user_reconcilers::ReconcilerStatus;
use nix8s_engine::user_reconcilers::State;

use crate::output::Detail;
use crate::output::Paint;
use crate::output::escape_controls;
use crate::report::health;
use crate::report::names::compare_naturally;
use crate::report::names::format_thousands;
use crate::report::names::pluralise;
use crate::report::requests::describe_requests;
use crate::report::table;
use crate::report::table::Cell;
use crate::report::waits;
use crate::report::words::StageCategory;
use crate::report::words::classify_stage;

/// The most machines that are all listed. In a larger cluster, only machines with problems are listed.
const MACHINES_MAX: usize = 50;

/// The last observation of a cluster, with ages relative to `now`.
pub fn render(overview: &Overview, now: Option<Timestamp>, detail: Detail, paint: Paint) -> String {
    let mut out = String::new();
    let _ = writeln!(out, "{}", format_headline(overview, now, paint));
    let problems = overview.health.iter().flat_map(|health| &health.problems);
    let problems = health::render_problems(problems, detail, paint);
    if !problems.is_empty() {
        let _ = writeln!(out, "\n{}", problems.join("\n"));
    }
    if detail == Detail::Quiet {
        return out;
    }
    let shown = select_shown_machines(overview, detail);
    if !shown.is_empty() {
        out.push('\n');
        for line in render_machine_table(overview, &shown, detail, paint) {
            let _ = writeln!(out, "{line}");
        }
    }
    let well = overview.machines.len() - shown.len();
    if well > 0 {
        let _ = writeln!(
            out,
            "  {} well (-v shows all)",
            if shown.is_empty() {
                format!("all {} are", pluralise(well, "machine"))
            } else {
                format!("{} are", pluralise(well, "other machine"))
            }
        );
    }
    let mut kept = describe_services(overview, now.unwrap_or(find_time(overview)), paint);
    if detail == Detail::Verbose && !overview.nixos_releases.is_empty() {
        kept.push(format!(
            "{}: {}",
            paint.bold("NixOS"),
            escape_controls(&List::new(&overview.nixos_releases).to_string())
        ));
    }
    kept.extend(describe_support_warnings(overview, now.unwrap_or(overview.at), paint));
    if let Some(git) = &overview.git {
        kept.push(format!("Git: commit {:.12} of {}", git.commit, escape_controls(&git.branch)));
        kept.extend(
            git.problem.iter().map(|problem| paint.yellow(format!("Git: {}", escape_controls(problem)))),
        );
    }
    if !kept.is_empty() {
        let _ = writeln!(out, "\n  {}", kept.join("\n  "));
    }
    for (head, lines) in [
        ("requests", describe_requests(&overview.requests)),
        ("scripts", format_scripts(&overview.scripts, overview.at, paint)),
        ("reconcilers", format_reconcilers(&overview.reconcilers, overview.at, paint)),
    ] {
        if !lines.is_empty() {
            let _ = writeln!(out, "\n  {}", paint.bold(head));
        }
        for line in lines {
            let _ = writeln!(out, "    {line}");
        }
    }
    waits::write_sections(&mut out, &list_current_waits(overview), waits::needs_user, detail, paint);
    out
}

/// The waits of the last run, without those that only repeat or contradict a newer health record.
pub fn list_current_waits(overview: &Overview) -> Vec<Wait> {
    let is_covered = |wait: &Wait| {
        overview.health.as_ref().is_some_and(|health| match (&wait.machine, wait.cause) {
            (Some(name), Cause::Silent) => health
                .machines
                .get(name)
                .is_some_and(|it| health.at >= overview.at || it.status == Status::Unreachable),
            (Some(name), Cause::NotReady) if health.at >= overview.at => {
                health.machines.contains_key(name) && health.list_problems_of(name).next().is_none()
            }
            (_, Cause::Unknown) => health.is_api_up == Some(false) && health.list_alarms().next().is_some(),
            (None, Cause::Unfinished | Cause::ShutDown) => {
                health.problems.iter().any(|it| it.kind <= ProblemKind::ProcedureUnfinished)
            }
            _ => false,
        })
    };
    // The list of requests has these already.
    let is_request =
        |wait: &Wait| matches!(wait.kind, ReasonKind::RebootIsRequested | ReasonKind::RequestIsFromElsewhere);
    overview.waits.iter().filter(|wait| !is_covered(wait) && !is_request(wait)).cloned().collect()
}

/// When the health was checked, or else when the cluster was last observed.
pub fn find_time(overview: &Overview) -> Timestamp {
    overview.health.as_ref().map_or(overview.at, |health| health.at)
}

/// A line each for the API, etcd, DNS, the newest backup and the certificates.
fn describe_services(overview: &Overview, now: Timestamp, paint: Paint) -> Vec<String> {
    let health = overview.health.as_ref();
    let mut lines = health.map(health::describe_services).unwrap_or_default();
    let newest = health.and_then(|health| health.newest_backup);
    // The attempt ends a while after the backup is made.
    let own = overview
        .backup
        .as_ref()
        .filter(|last| newest.is_none_or(|newest| newest < last.at + SignedDuration::from_hours(1)));
    let backup = own.map(|last| {
        let missed = match last.missed.as_slice() {
            [] => String::new(),
            missed => paint.red(format!(", but not in {}", escape_controls(&missed.join(", ")))),
        };
        let checked = last
            .checked
            .as_ref()
            .map_or("never checked".to_owned(), |check| format!("checked {} ago", format_age(now, check.at)));
        format!(
            "{} ago, in {}{missed}; {checked}",
            format_age(now, last.at),
            escape_controls(&last.places.join(", "))
        )
    });
    let backup = backup
        .or_else(|| newest.map(|at| format!("{} ago, by another computer", format_age(now, at))))
        .or_else(|| {
            overview
                .backup_schedule_s
                .map(|_| format!("{}: see `nix8s backup list`", paint.red("none is known")))
        });
    lines.extend(backup.map(|text| ("newest backup", text)));
    let expiry = health.and_then(health::find_first_expiry);
    lines.extend(
        expiry.map(|end| ("certificates", format!("the first expires on {}", end.strftime("%Y-%m-%d")))),
    );
    lines.into_iter().map(|(name, text)| format!("{}: {text}", paint.bold(name))).collect()
}

/// Returns two lines for each running release of NixOS or Kubernetes whose support has ended or ends soon.
fn describe_support_warnings(overview: &Overview, now: Timestamp, paint: Paint) -> Vec<String> {
    let nixos = overview.nixos_releases.iter().filter_map(|release| Release::parse_nixos(release));
    let versions = overview.machines.values().filter_map(|machine| machine.version.as_ref());
    let releases: BTreeSet<Release> = nixos.chain(versions.filter_map(Release::from_kubernetes)).collect();
    let warn = |release: Release| {
        let support = release.support_at(now);
        Some([paint.yellow(support.text), format!("  {}", support.advice?)])
    };
    releases.into_iter().filter_map(warn).flatten().collect()
}

/// Formats a line for each user script that has run: its results, their counts, and when the script last ran.
fn format_scripts(scripts: &[ScriptOverview], now: Timestamp, paint: Paint) -> Vec<String> {
    let line = |script: &ScriptOverview| {
        let many = script.done + script.failed > 1;
        let number = |number: usize| if many { format!(" for {number}") } else { String::new() };
        let mut parts = Vec::new();
        let ran = script.done.saturating_sub(script.not_needed);
        if ran > 0 {
            parts.push(paint.green(format_args!("done{}", number(ran))));
        }
        if script.not_needed > 0 {
            parts.push(format!("not needed{}", number(script.not_needed)));
        }
        if script.failed > 0 {
            parts.push(paint.red(format_args!("failed{}", number(script.failed))));
        }
        let suffix =
            script.message.as_ref().map(|text| format!(": {}", escape_controls(text))).unwrap_or_default();
        let ago = format_age(now, script.last);
        format!("{} ({}): {}, {ago} ago{suffix}", paint.bold(&script.name), script.when, parts.join(", "))
    };
    scripts.iter().map(line).collect()
}

/// Formats a line with the state of each custom reconciler.
fn format_reconcilers(all: &[ReconcilerStatus], now: Timestamp, paint: Paint) -> Vec<String> {
    let line = |outcome: &ReconcilerStatus| {
        let ended =
            outcome.ended.map(|at| format!(", ended {} ago", format_age(now, at))).unwrap_or_default();
        let state = match outcome.state {
            State::Waiting => "waits for earlier scripts".to_owned(),
            State::Running if outcome.starts > 1 => {
                format!("{}, started {} times", paint.green("runs"), outcome.starts)
            }
            State::Running => paint.green("runs"),
            State::Done => format!("{}{ended}", paint.green("done")),
            State::Failed => {
                let status =
                    outcome.status.map(|status| format!(" with exit code {status}")).unwrap_or_default();
                format!("{}{status}, {} in a row{ended}", paint.red("failed"), outcome.failures)
            }
            State::Stopped => format!("stopped{ended}"),
        };
        let message = outcome.message.as_ref().filter(|_| outcome.state == State::Failed);
        let suffix = message.map(|text| format!(": {}", escape_controls(text))).unwrap_or_default();
        format!("{}: {state}{suffix}", paint.bold(&outcome.name))
    };
    all.iter().map(line).collect()
}

/// The first line of a status, for example `prod is unhealthy: 14 Ready, 1 Unreachable. k3s v1.34.1 on 3 control planes and …`
pub fn format_headline(overview: &Overview, now: Option<Timestamp>, paint: Paint) -> String {
    let is_there = |machine: &&MachineOverview| machine.stage != Stage::Gone;
    let role = |role| {
        let is_in = |machine: &&MachineOverview| machine.joined_as.or(machine.role) == Some(role);
        overview.machines.values().filter(is_there).filter(is_in).count()
    };
    let mut kinds =
        vec![pluralise(role(Role::ControlPlane), "control plane"), pluralise(role(Role::Worker), "worker")];
    if role(Role::None) > 0 {
        kinds.push(format!("{} outside Kubernetes", pluralise(role(Role::None), "machine")));
    }
    let mut stages: BTreeMap<Stage, usize> = BTreeMap::new();
    for (_, machine) in
        overview.machines.iter().filter(|(name, _)| health::find_machine_health(overview, name).is_none())
    {
        *stages.entry(machine.stage).or_default() += 1;
    }
    let mut counts =
        overview.health.as_ref().map(|health| health::count_statuses(health, paint)).unwrap_or_default();
    counts.extend(stages.iter().map(|(stage, n)| format!("{} in the stage {stage}", format_thousands(*n))));
    counts.extend(counts.is_empty().then(|| "no machines".to_owned()));
    let (verdict, category) = health::describe_verdict(overview.health.as_ref());
    let at = find_time(overview);
    let todo = match overview.steps {
        _ if overview.waits.iter().any(|wait| wait.cause == Cause::Unfinished) => {
            paint.red(" A restore, recovery or rotation is unfinished.")
        }
        0 => String::new(),
        1 => " 1 step is pending.".to_owned(),
        steps => format!(" {} are pending.", pluralise(steps, "step")),
    };
    // An older observation may no longer be true, so its date is shown as well.
    let ago = now.filter(|now| *now > at + STALE_AGE).map(|now| format!(", {} ago", format_age(now, at)));
    format!(
        "{} {}: {}. {} {} on {}, as of {}{}.{todo}",
        paint.bold(&overview.cluster),
        health::choose_paint(category)(paint, verdict.to_owned()),
        counts.join(", "),
        overview.distribution,
        format_versions(overview),
        crate::report::words::format_sentence_list(&kinds),
        format_date(at),
        ago.unwrap_or_default(),
    )
}

/// An observation that is older than this is printed with its age.
pub const STALE_AGE: SignedDuration = SignedDuration::from_mins(2);

/// Formats the configured Kubernetes version. During an upgrade, the oldest running version precedes it, as in `1.34 → 1.35`.
pub fn format_versions(overview: &Overview) -> String {
    let wanted = &overview.version;
    let runs = overview.machines.values().filter_map(|machine| machine.version.as_ref()).min();
    match runs.filter(|runs| !wanted.is_met_by(runs)) {
        Some(runs) if wanted.patch.is_none() => format!("{} → {wanted}", runs.minor_only()),
        Some(runs) => format!("{runs} → {wanted}"),
        None => wanted.to_string(),
    }
}

/// Whether a machine has a health problem or a failed step, is cordoned, or is not in the stage `ready`.
pub fn is_unwell(overview: &Overview, name: &MachineName) -> bool {
    let machine = &overview.machines[name];
    let has_problem =
        overview.health.as_ref().is_some_and(|health| health.list_problems_of(name).next().is_some());
    has_problem
        || machine.stage != Stage::Ready
        || machine.cordoned
        || !machine.errors.is_empty()
        || health::find_machine_health(overview, name).is_some_and(|health| health.status != Status::Ready)
}

fn select_shown_machines(overview: &Overview, detail: Detail) -> Vec<(&MachineName, &MachineOverview)> {
    let all = detail == Detail::Verbose || overview.machines.len() <= MACHINES_MAX;
    let mut shown: Vec<_> =
        overview.machines.iter().filter(|(name, _)| all || is_unwell(overview, name)).collect();
    shown.sort_by(|(a, _), (b, _)| compare_naturally(a.as_str(), b.as_str()));
    shown
}

fn render_machine_table(
    overview: &Overview,
    shown: &[(&MachineName, &MachineOverview)],
    detail: Detail,
    paint: Paint,
) -> Vec<String> {
    let now = overview.at;
    let mut headings = vec!["MACHINE", "ROLE", "STATUS", "MEMORY", "DISK", "UPTIME", "VERSION", "STAGE"];
    headings.extend(["SINCE", "SYSTEM"].iter().filter(|_| detail == Detail::Verbose));
    let rows: Vec<Vec<Cell>> = shown
        .iter()
        .map(|(name, _)| build_row(overview, name).into_iter().take(headings.len()).collect())
        .collect();
    let table = table::render(&headings, &rows, "  ", paint);
    let mut lines = table.into_iter();
    let mut out: Vec<String> = lines.next().into_iter().collect();
    for (line, (_, machine)) in lines.zip(shown) {
        out.push(line);
        out.extend(machine.held.iter().map(|held| {
            let head = paint
                .yellow(format_args!("{} is blocked", crate::report::words::describe_effect_kind(held.step)));
            format!("    {head} for {}: {}", format_age(now, held.since), escape_controls(&held.why))
        }));
        out.extend(machine.errors.iter().map(|error| {
            let step = crate::report::words::describe_effect_kind(error.step);
            let times =
                if error.count == 1 { String::new() } else { format!(" {} times, last", error.count) };
            let ago = format_age(now, error.last);
            let class = match error.class {
                FailureClass::Transient => "",
                FailureClass::Permanent => "; nix8s will not retry automatically",
            };
            let head = paint.red(format_args!("{step} failed"));
            format!("    {head}{times} {ago} ago: {}{class}", escape_controls(&error.message))
        }));
    }
    out
}

/// The role of a machine, with a pending change.
pub fn format_role(machine: &MachineOverview) -> String {
    let named = |role| match role {
        Some(Role::ControlPlane) => "control plane",
        Some(Role::Worker) => "worker",
        Some(Role::None) => "no Kubernetes",
        None => "leaves",
    };
    let role = named(machine.role);
    let role =
        machine.joined_as.map_or_else(|| role.to_owned(), |is| format!("{} -> {role}", named(Some(is))));
    format!("{role}{}", format_removal_suffix(machine))
}

/// The stage of a machine at the last run. The stage `ready` is left out if the machine is known not to be Ready any more.
pub fn describe_stage(overview: &Overview, name: &MachineName) -> String {
    let machine = &overview.machines[name];
    let status = health::find_machine_health(overview, name).map(|health| health.status);
    let is_overtaken = machine.stage == Stage::Ready && status.is_some_and(|status| status != Status::Ready);
    let is_stuck = machine
        .stage
        .time_limit()
        .is_some_and(|limit| overview.at.duration_since(machine.since).unsigned_abs() > limit);
    let words = [
        (machine.stage.as_str(), !is_overtaken),
        ("stuck", is_stuck),
        ("cordoned", machine.cordoned),
        ("outdated", is_outdated(machine)),
    ];
    words.into_iter().filter_map(|(word, applies)| applies.then_some(word)).collect::<Vec<_>>().join(", ")
}

/// Whether a machine runs another system than the configuration describes.
pub fn is_outdated(machine: &MachineOverview) -> bool {
    machine.system.as_ref().zip(machine.wanted.as_ref()).is_some_and(|(running, wanted)| running != wanted)
}

pub fn build_stage_cell(overview: &Overview, name: &MachineName) -> Cell {
    match classify_stage(overview.machines[name].stage) {
        StageCategory::Good => Cell::painted(describe_stage(overview, name), |paint, text| paint.dim(text)),
        category => Cell::painted(describe_stage(overview, name), health::choose_paint(category)),
    }
}

fn build_row(overview: &Overview, name: &MachineName) -> Vec<Cell> {
    let (machine, health) = (&overview.machines[name], health::find_machine_health(overview, name));
    let resources = health.and_then(|health| health.resources);
    let format_percent =
        |percent: Option<u8>| Cell::new(percent.map(|percent| format!("{percent}%")).unwrap_or_default());
    let short =
        |path: &Option<nix8s_core::model::StorePath>| path.as_ref().map(|path| path.short().to_owned());
    let system = match (short(&machine.system), short(&machine.wanted)) {
        (Some(running), Some(wanted)) if running != wanted => format!("{running} -> {wanted}"),
        (Some(running), _) => running,
        (None, Some(wanted)) => format!("-> {wanted}"),
        (None, None) => String::new(),
    };
    vec![
        Cell::painted(name.as_str(), |paint, text| paint.bold(text)),
        Cell::new(format_role(machine)),
        health::build_status_cell(health),
        format_percent(resources.map(|it| it.memory_percent())),
        format_percent(health.and_then(|it| it.find_fullest_disk()).map(|disk| disk.percent())),
        Cell::new(resources.as_ref().map(health::format_uptime).unwrap_or_default()),
        Cell::new(machine.version.as_ref().map(ToString::to_string).unwrap_or_default()),
        build_stage_cell(overview, name),
        Cell::new(format_age(overview.at, machine.since)),
        Cell::new(system),
    ]
}

/// The text after the role of a machine that is to be removed.
pub fn format_removal_suffix(machine: &MachineOverview) -> &'static str {
    if machine.leaves && machine.role.is_some() { ", leaves" } else { "" }
}

/// Formats a date and time in UTC.
pub fn format_date(at: Timestamp) -> String {
    at.to_zoned(TimeZone::UTC).strftime("%Y-%m-%d %H:%M:%S UTC").to_string()
}
