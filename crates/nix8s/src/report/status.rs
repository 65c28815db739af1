//! The last observation of a cluster: a headline, its machines, the errors, and what is blocked.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::fmt::Write;

use jiff::SignedDuration;
use jiff::Timestamp;
use jiff::tz::TimeZone;
use nix8s_core::model::List;
use nix8s_core::model::MachineName;
use nix8s_core::model::Role;
use nix8s_core::model::end_of_support::Release;
use nix8s_core::secret::authority::certificate::AUTHORITY_WARNING;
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
use crate::report::names::compare_naturally;
use crate::report::names::format_thousands;
use crate::report::names::pluralise;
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
    if detail == Detail::Quiet {
        return out;
    }
    let shown = select_shown_machines(overview, detail);
    if !shown.is_empty() {
        out.push('\n');
        for line in render_machine_table(&shown, overview.at, paint) {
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
    let mut kept = describe_cluster_risks(overview, now.unwrap_or(overview.at), paint);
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
    waits::write_sections(&mut out, &overview.waits, waits::needs_user, detail, paint);
    out
}

/// How long before certificates expire the status warns. They are normally renewed a month before they expire.
const CERTIFICATE_WARNING: SignedDuration = SignedDuration::from_hours(21 * 24);

/// Risks for the whole cluster: the size of its data, the age of its newest backup, and when certificates
/// expire.
fn describe_cluster_risks(overview: &Overview, now: Timestamp, paint: Paint) -> Vec<String> {
    let backup = overview.backup.as_ref().map(|last| {
        let checked = last.checked.as_ref();
        let missed = match last.missed.as_slice() {
            [] => String::new(),
            missed => paint.red(format!(", but not in {}", escape_controls(&missed.join(", ")))),
        };
        format!(
            "{}: {} ago, in {}{missed}; {}",
            paint.bold("newest backup"),
            format_age(now, last.at),
            escape_controls(&last.places.join(", ")),
            checked.map_or("never checked".to_owned(), |check| format!(
                "checked {} ago",
                format_age(now, check.at)
            ))
        )
    });
    let none = || format!("{}: see `nix8s backup list`", paint.red("this computer has made no backup yet"));
    let backup = backup.or_else(|| overview.backup_schedule_s.map(|_| none()));
    let ends = overview.machines.iter().filter_map(|(name, machine)| Some((machine.certificates_end?, name)));
    let ends = ends.min().map(|(end, name)| {
        let date = end.strftime("%Y-%m-%d");
        match end < now + CERTIFICATE_WARNING {
            true => format!(
                "{} on {date}, the first on {name}: `nix8s apply` renews them",
                paint.red("certificates expire")
            ),
            false => format!("{}: the first expires on {date}", paint.bold("certificates")),
        }
    });
    let sizes = overview.machines.values().filter_map(|machine| machine.etcd_data);
    let etcd = sizes.max_by_key(|data| data.size).map(|data| {
        let full = if data.is_full { paint.red(", and is full: etcd is read-only") } else { String::new() };
        format!("{}: {} MB, {} in use{full}", paint.bold("etcd"), data.size >> 20, data.used >> 20)
    });
    let authority = overview.authority_end.filter(|end| *end < now + AUTHORITY_WARNING).map(|end| {
        let end = end.strftime("%Y-%m-%d");
        format!(
            "{} on {end}: run `nix8s doctor` for the rotation steps",
            paint.red("the certificate authority expires")
        )
    });
    etcd.into_iter().chain(backup).chain(ends).chain(authority).collect()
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

/// The first line of a status, for example
/// `prod: k3s v1.34.1, 3 control planes and 12 workers: 14 ready, 1 error. Looked at …`
fn format_headline(overview: &Overview, now: Option<Timestamp>, paint: Paint) -> String {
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
    for machine in overview.machines.values() {
        *stages.entry(machine.stage).or_default() += 1;
    }
    let mut stages: Vec<String> = stages
        .iter()
        .map(|(stage, n)| choose_stage_paint(*stage)(paint, format!("{} {stage}", format_thousands(*n))))
        .collect();
    stages.extend(overview.machines.is_empty().then(|| "no machines".to_owned()));
    let todo = match overview.steps {
        _ if overview.waits.iter().any(|wait| wait.cause == Cause::Unfinished) => {
            paint.red(" A restore, recovery or rotation is unfinished.")
        }
        0 => String::new(),
        1 => " 1 step is pending.".to_owned(),
        steps => format!(" {} are pending.", pluralise(steps, "step")),
    };
    // An older observation may no longer be true, so its date is shown as well.
    let ago = now
        .filter(|now| *now > overview.at + STALE_AGE)
        .map(|now| format!(", {} ago", format_age(now, overview.at)));
    format!(
        "{}: {} {}, {}: {}. As of {}{}.{todo}",
        paint.bold(&overview.cluster),
        overview.distribution,
        format_versions(overview),
        crate::report::words::format_sentence_list(&kinds),
        stages.join(", "),
        format_date(overview.at),
        ago.unwrap_or_default(),
    )
}

/// An observation that is older than this is printed with its age.
const STALE_AGE: SignedDuration = SignedDuration::from_mins(2);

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

fn select_shown_machines(overview: &Overview, detail: Detail) -> Vec<(&MachineName, &MachineOverview)> {
    let all = detail == Detail::Verbose || overview.machines.len() <= MACHINES_MAX;
    let unwell = |machine: &MachineOverview| {
        machine.stage != Stage::Ready || machine.cordoned || !machine.errors.is_empty()
    };
    let mut shown: Vec<_> = overview.machines.iter().filter(|(_, machine)| all || unwell(machine)).collect();
    shown.sort_by(|(a, _), (b, _)| compare_naturally(a.as_str(), b.as_str()));
    shown
}

fn render_machine_table(
    shown: &[(&MachineName, &MachineOverview)],
    now: Timestamp,
    paint: Paint,
) -> Vec<String> {
    let rows: Vec<Vec<Cell>> = shown.iter().map(|(name, machine)| build_row(name, machine, now)).collect();
    let table =
        table::render(&["MACHINE", "ROLE", "STAGE", "SINCE", "VERSION", "SYSTEM"], &rows, "  ", paint);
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

fn build_row(name: &MachineName, machine: &MachineOverview, now: Timestamp) -> Vec<Cell> {
    let named = |role| match role {
        Some(Role::ControlPlane) => "control plane",
        Some(Role::Worker) => "worker",
        Some(Role::None) => "no Kubernetes",
        None => "leaves",
    };
    let role = named(machine.role);
    let role =
        machine.joined_as.map_or_else(|| role.to_owned(), |is| format!("{} -> {role}", named(Some(is))));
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
        Cell::new(format!("{role}{}", format_removal_suffix(machine))),
        Cell::painted(
            format!("{}{}", machine.stage, if machine.cordoned { ", cordoned" } else { "" }),
            choose_stage_paint(machine.stage),
        ),
        Cell::new(format_time_in_stage(machine, now)),
        Cell::new(machine.version.as_ref().map(ToString::to_string).unwrap_or_default()),
        Cell::new(system),
    ]
}

/// The text after the role of a machine that is to be removed.
pub fn format_removal_suffix(machine: &MachineOverview) -> &'static str {
    if machine.leaves && machine.role.is_some() { ", leaves" } else { "" }
}

/// How long a machine has been in its stage, and whether that is too long.
pub fn format_time_in_stage(machine: &MachineOverview, now: Timestamp) -> String {
    let passed = now.duration_since(machine.since);
    let stuck = machine.stage.time_limit().is_some_and(|limit| passed.unsigned_abs() > limit);
    format!("{}{}", format_age(now, machine.since), if stuck { " (stuck)" } else { "" })
}

fn choose_stage_paint(stage: Stage) -> fn(Paint, String) -> String {
    match classify_stage(stage) {
        StageCategory::Good => |paint, text| paint.green(text),
        StageCategory::Bad => |paint, text| paint.red(text),
        StageCategory::UnderWay => |paint, text| paint.yellow(text),
    }
}

/// Formats a date and time in UTC.
pub fn format_date(at: Timestamp) -> String {
    at.to_zoned(TimeZone::UTC).strftime("%Y-%m-%d %H:%M:%S UTC").to_string()
}
