//! `nix8s validate`: shows every problem in the configuration.

mod full;

use nix8s_core::config::input;
use nix8s_core::model::Fleet;
use nix8s_core::value::syntax::Diagnostic;
use nix8s_core::value::syntax::Severity;

use crate::computer::user_file;
use crate::context::Cx;
use crate::context::project::print_unchecked_notice;
use crate::context::sources;
use crate::context::systems;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::json::project::ValidateOutput;
use crate::output::Detail;
use crate::output::Format;
use crate::report::diagnostic;
use crate::report::json::VERSION;
use crate::report::names::pluralise;

const EXAMPLES: &str = "\
Examples:
  nix8s validate
  nix8s validate --full    also evaluate all systems and render all charts
  nix8s validate --config clusters/ -o json
  sed s/1.33/1.34/ nix8s.yaml | nix8s validate --config -

Exits with 3 when there is an error; warnings alone exit with 0. --full also exits with 3 if a system or a chart has an error, \
with 5 if Nix or Helm is missing or too old, and with 1 if a download fails. `validate` contacts no machine, and needs neither the state \
directory nor your age key.";

/// Show every problem in the configuration
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct ValidateArgs {
    /// Also evaluate every system with Nix, and render every chart, kustomization and manifest
    #[arg(long)]
    full: bool,
}

/// Shows every problem.
pub fn run(cx: &Cx<'_>, args: &ValidateArgs) -> Result<Exit, CliError> {
    let ValidateArgs { full } = args;
    if *full && cx.global.simulate {
        let message = "--full runs the real Nix and Helm, and cannot be simulated";
        return Err(
            CliError::new(ErrorKind::Usage, message).hint("Remove --simulate: --full contacts no machine.")
        );
    }
    let sources = sources::read_and_report(cx)?;
    let project = systems::require_project_directory(cx).ok();
    let find_problem = |kind, name: &str| user_file::find_file_problem(project.as_ref()?, kind, name);
    let loaded = match systems::find_source_directory(cx) {
        None => input::load_with_files(&sources, find_problem),
        Some(_) => input::load_in_project(&sources, find_problem),
    };
    sources::hide_credentials(&loaded);
    let problems = &loaded.diagnostics;
    if let Some(fleet) = loaded.fleet.as_ref().filter(|_| *full) {
        if cx.out.format == Format::Text {
            cx.out.print_report(&diagnostic::render(problems, &sources, cx.out.detail, cx.out.paint));
        }
        return full::run(cx, fleet, &build_json_output(Some(fleet), problems));
    }
    match cx.out.format {
        Format::Json => cx.out.print_json(&build_json_output(loaded.fleet.as_ref(), problems)),
        Format::Text => {
            let mut text = diagnostic::render(problems, &sources, cx.out.detail, cx.out.paint);
            if cx.out.detail != Detail::Quiet {
                text.push_str(&format_summary(loaded.fleet.as_ref(), problems));
                text.push('\n');
                let first = problems.iter().find(|problem| problem.severity == Severity::Error);
                if let Some(problem) = first.or(problems.first()) {
                    let hint = format!("Run `nix8s explain {}` for details.", problem.code);
                    text.push_str(&format!("{}\n", cx.out.paint.dim(hint)));
                    if first.is_none() {
                        let hint = format!(
                            "To silence a warning, add {} to the list `acknowledgedWarnings` in the configuration.",
                            problem.code
                        );
                        text.push_str(&format!("{}\n", cx.out.paint.dim(hint)));
                    }
                }
            }
            cx.out.print_report(&text);
            if loaded.fleet.is_some() {
                print_unchecked_notice(cx);
            }
        }
    }
    Ok(if loaded.fleet.is_some() { Exit::Done } else { Exit::Configuration })
}

fn build_json_output<'a>(fleet: Option<&Fleet>, problems: &'a [Diagnostic]) -> ValidateOutput<'a> {
    let of = |severity| problems.iter().filter(|problem| problem.severity == severity).count();
    ValidateOutput {
        version: VERSION,
        valid: fleet.is_some(),
        errors: of(Severity::Error),
        warnings: of(Severity::Warning),
        clusters: fleet.map(|fleet| fleet.clusters.len()),
        machines: fleet.map(count_machines),
        problems,
        checks: None,
    }
}

fn format_summary(fleet: Option<&Fleet>, problems: &[Diagnostic]) -> String {
    let counts = diagnostic::format_counts(problems);
    match fleet {
        None => format!("The configuration has {}.", counts.unwrap_or_else(|| "errors".to_owned())),
        Some(fleet) => {
            let with = counts.map(|counts| format!(", with {counts}")).unwrap_or_default();
            let clusters = pluralise(fleet.clusters.len(), "cluster");
            format!(
                "The configuration is valid: {clusters}, {}{with}.",
                pluralise(count_machines(fleet), "machine")
            )
        }
    }
}

fn count_machines(fleet: &Fleet) -> usize {
    fleet.clusters.values().map(|cluster| cluster.machines.len()).sum()
}
