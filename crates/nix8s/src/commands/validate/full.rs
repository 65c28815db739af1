//! `nix8s validate --full`: evaluates every system and renders every set of objects, without machines or state.

use nix8s_core::model::Fleet;
use nix8s_core::model::evaluation::warnings::group_warnings;

use crate::context::Cx;
use crate::error::CliError;
use crate::error::Exit;
use crate::json::project::ValidateOutput;
use crate::operations::validate::CheckResult;
use crate::operations::validate::ValidationCheck;
use crate::operations::validate::check_fleet;
use crate::output::Detail;
use crate::output::Format;
use crate::output::escape_controls;
use crate::report::names::pluralise;

/// Checks all clusters and prints the results. `document` is the JSON of the plain validation.
pub fn run(cx: &Cx<'_>, fleet: &Fleet, document: &ValidateOutput<'_>) -> Result<Exit, CliError> {
    let checks = check_fleet(cx, fleet)?;
    let exit = checks.iter().fold(Exit::Done, |exit, check| exit.max_by_severity(check.exit));
    match cx.out.format {
        Format::Text => cx.out.print_data(&render_checks(cx, fleet, &checks)),
        Format::Json => {
            cx.out.print_json(&ValidateOutput {
                valid: exit == Exit::Done,
                checks: Some(checks),
                ..*document
            });
        }
    }
    Ok(exit)
}

fn render_checks(cx: &Cx<'_>, fleet: &Fleet, checks: &[ValidationCheck]) -> String {
    let paint = cx.out.paint;
    let mut text = String::new();
    for check in checks {
        let word = match check.result {
            CheckResult::Passed if cx.out.detail == Detail::Quiet => continue,
            CheckResult::Passed => paint.green("passed "),
            CheckResult::Failed => paint.red("failed "),
            CheckResult::Skipped => paint.yellow("skipped"),
        };
        text.push_str(&format!("{word}  {}: {} {}\n", check.cluster, check.kind, check.name));
        if let Some(message) = &check.message {
            text.push_str(&format!("{:9}{}\n", "", escape_controls(message)));
        }
    }
    for cluster in fleet.clusters.values() {
        let own = checks.iter().filter(|check| check.cluster == cluster.name && !check.warnings.is_empty());
        let warnings = own.filter_map(|check| {
            Some((cluster.machines.get_key_value(&check.name.parse().ok()?)?.0, &check.warnings))
        });
        for warning in group_warnings(cluster, warnings) {
            text.push_str(&format!(
                "{}  {}\n",
                paint.yellow("warning"),
                escape_controls(&warning.to_string())
            ));
        }
    }
    if cx.out.detail != Detail::Quiet {
        let number = |result| checks.iter().filter(|check| check.result == result).count();
        let (passed, failed, skipped) =
            (number(CheckResult::Passed), number(CheckResult::Failed), number(CheckResult::Skipped));
        text.push_str(&format!(
            "{} passed, {failed} failed, {skipped} skipped.\n",
            pluralise(passed, "check")
        ));
    }
    text
}
