//! The differences between two observations of clusters, as lines for people and logs.

use nix8s_core::health::Problem;
use nix8s_core::health::news::is_same_problem;
use nix8s_engine::state::overview::ErrorOverview;
use nix8s_engine::state::overview::MachineOverview;
use nix8s_engine::state::overview::Overview;

use crate::output::Paint;
use crate::output::escape_controls;
use crate::report::status;
use crate::report::waits;
use crate::report::words;

/// Renders one line for each change, cluster by cluster. Changes to a cluster's machines come before its newly blocked steps.
pub fn render_lines(before: &[Overview], after: &[Overview], paint: Paint) -> Vec<String> {
    let mut lines = Vec::new();
    for now in after {
        let was = before.iter().find(|was| was.cluster == now.cluster);
        let at = paint.dim(status::format_date(now.at));
        lines
            .extend(describe_cluster_changes(was, now, paint).into_iter().map(|text| format!("{at} {text}")));
        if let Some(health) = &now.health {
            let at = paint.dim(status::format_date(health.at));
            lines.extend(
                describe_health_changes(was, now, paint).into_iter().map(|text| format!("{at} {text}")),
            );
        }
    }
    for gone in before.iter().filter(|was| after.iter().all(|now| now.cluster != was.cluster)) {
        lines.push(format!("{}: is no longer recorded", paint.bold(&gone.cluster)));
    }
    lines
}

/// Whether anything has changed, apart from the figures that always move, such as the load.
pub fn has_changed(before: &[Overview], after: &[Overview]) -> bool {
    let drop_health = |overview: &Overview| {
        let mut overview = overview.clone();
        overview.health = None;
        overview
    };
    !before.iter().map(drop_health).eq(after.iter().map(drop_health))
        || before
            .iter()
            .zip(after)
            .any(|(was, now)| !describe_health_changes(Some(was), now, Paint::PLAIN).is_empty())
}

fn describe_health_changes(was: Option<&Overview>, now: &Overview, paint: Paint) -> Vec<String> {
    let Some(health) = &now.health else { return Vec::new() };
    let before = was.and_then(|was| was.health.as_ref());
    let mut lines = Vec::new();
    for (name, machine) in &health.machines {
        match before.and_then(|before| before.machines.get(name)).map(|machine| machine.status) {
            Some(status) if status == machine.status => {}
            Some(status) => lines.push(format!("{}: {status} -> {}", paint.bold(name), machine.status)),
            None => lines.push(format!("{}: {}", paint.bold(name), machine.status)),
        }
    }
    let (cluster, earlier) = (paint.bold(&now.cluster), before.map_or(&[][..], |before| &before.problems));
    let is_in = |problems: &[Problem], problem: &Problem| {
        problems.iter().any(|other| is_same_problem(problem, other))
    };
    for problem in &health.problems {
        if !earlier.iter().any(|other| is_same_problem(problem, other) && other.severity == problem.severity)
        {
            lines.push(format!(
                "{cluster}: {}: {}",
                problem.severity,
                escape_controls(&format!("{} {}", problem.describe(), problem.advice))
            ));
        }
    }
    let gone = earlier.iter().filter(|problem| !is_in(&health.problems, problem));
    lines.extend(
        gone.map(|problem| format!("{cluster}: no longer reported: {}", escape_controls(&problem.cause))),
    );
    lines
}

fn describe_cluster_changes(was: Option<&Overview>, now: &Overview, paint: Paint) -> Vec<String> {
    let mut lines = Vec::new();
    if was.is_some_and(|was| was.version != now.version) {
        lines.push(format!("{}: should run {}", paint.bold(&now.cluster), now.version));
    }
    for (name, machine) in &now.machines {
        let before = was.and_then(|was| was.machines.get(name));
        let name = paint.bold(name);
        lines.extend(
            describe_machine_changes(before, machine, paint)
                .into_iter()
                .map(|text| format!("{name}: {text}")),
        );
    }
    for name in was.into_iter().flat_map(|was| was.machines.keys()) {
        if !now.machines.contains_key(name) {
            lines.push(format!("{}: is forgotten", paint.bold(name)));
        }
    }
    let known = |wait: &nix8s_core::planner::plan::Wait| {
        was.is_some_and(|was| was.waits.iter().any(|w| w.cause == wait.cause && w.machine == wait.machine))
    };
    for wait in now.waits.iter().filter(|wait| !known(wait)) {
        let cause = paint.yellow(waits::format_cause(wait.cause));
        lines.push(format!("{}: waits ({cause}): {}", paint.bold(&now.cluster), waits::describe_wait(wait)));
    }
    lines
}

fn describe_machine_changes(
    was: Option<&MachineOverview>,
    now: &MachineOverview,
    paint: Paint,
) -> Vec<String> {
    let mut lines = Vec::new();
    match was {
        None => lines.push(now.stage.to_string()),
        Some(was) if was.stage != now.stage => lines.push(format!("{} -> {}", was.stage, now.stage)),
        Some(_) => {}
    }
    if let (Some(was), Some(version)) = (was, &now.version)
        && was.version.as_ref() != Some(version)
    {
        lines.push(format!("runs {version}"));
    }
    let known = |error: &ErrorOverview| {
        was.is_some_and(|was| was.errors.iter().any(|e| e.step == error.step && e.count == error.count))
    };
    for error in now.errors.iter().filter(|error| !known(error)) {
        let failed = paint.red(format_args!("{} failed", words::describe_effect_kind(error.step)));
        let times = if error.count == 1 { String::new() } else { format!(" {} times", error.count) };
        lines.push(format!("{failed}{times}: {}", escape_controls(&error.message)));
    }
    lines
}

#[cfg(test)]
mod tests {
    use nix8s_core::planner::plan::Wait;
    use nix8s_core::state::effect::Cause;
    use nix8s_core::state::effect::EffectKind;
    use nix8s_core::state::effect::FailureClass;
    use nix8s_core::state::effect::Stage;

    use super::*;
    use crate::report::sample;

    fn overview() -> Overview {
        sample::build_overview(["pending", "ready"])
    }

    #[test]
    fn only_changes_are_printed() {
        let before = overview();
        assert_eq!(
            render_lines(std::slice::from_ref(&before), std::slice::from_ref(&before), Paint::PLAIN),
            Vec::<String>::new()
        );
        let mut after = before.clone();
        let w1 = after.machines.get_mut(&"prod-w1".parse().unwrap()).unwrap();
        w1.stage = Stage::Provisioning;
        w1.errors.push(ErrorOverview {
            step: EffectKind::Install,
            count: 2,
            last: before.at,
            class: FailureClass::Transient,
            message: "no space\u{1b}[31m left".to_owned(),
        });
        after.machines.remove(&"prod-w2".parse().unwrap());
        after.waits.push(Wait {
            machine: Some("prod-w1".parse().unwrap()),
            cause: Cause::BackOff,
            text: "prod-w1 is tried again".to_owned(),
            until: None,
            reason: None,
            kind: Default::default(),
            remedies: Vec::new(),
        });
        insta::assert_snapshot!(render_lines(&[before], &[after], Paint::PLAIN).join("\n"));
    }

    #[test]
    fn a_new_cluster_is_listed_by_machine_and_a_removed_one_on_one_line() {
        insta::assert_snapshot!(render_lines(&[], &[overview()], Paint::PLAIN).join("\n"));
        insta::assert_snapshot!(render_lines(&[overview()], &[], Paint::PLAIN).join("\n"));
    }
}
