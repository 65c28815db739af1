//! Changes the machines of a cluster until they are as configured, and prints the progress.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use std::time::Instant;

use nix8s_core::model::Cluster;
use nix8s_core::model::MachineName;
use nix8s_core::model::approval::Approval;
use nix8s_core::model::approval::Risk;
use nix8s_core::model::approval::Task;
use nix8s_core::planner::plan::ShownRisks;
use nix8s_core::planner::saved_plan::SavedCluster;
use nix8s_core::state::history::History;
use nix8s_engine::converge;
use nix8s_engine::converge::PATIENCE;
use nix8s_engine::converge::Report;
use nix8s_engine::converge::Settings;
use nix8s_engine::ending::Ending;
use nix8s_engine::state::dir::StateDir;
use nix8s_engine::user_reconcilers::State;

use crate::cluster::OpenCluster;
use crate::cluster::record_final_health;
use crate::computer::signal;
use crate::context::Cx;
use crate::context::changed;
use crate::context::confirmation;
use crate::context::confirmation::Approver;
use crate::context::confirmation::PlanConfirmer;
use crate::context::environment;
use crate::context::state_dir;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::operations::saved_plan::explain_outdated_plan;
use crate::output::Format;
use crate::report::requests::describe_requests;
use crate::report::screen::Screen;
use crate::report::screen::ScreenObserver;
use crate::report::summary;
use crate::report::summary::Run;
use crate::report::view::View;
use crate::report::words;

/// Everything that approves or limits a run.
#[derive(Clone)]
pub struct RunApproval {
    /// What flags and policy allow.
    pub approval: Approval,
    /// Who confirms the plan.
    pub asked: Approver,
    /// The highest risk that the user has already confirmed.
    pub covered: Option<Risk>,
    /// The steps that the user saw before confirming. A round with a further risk is shown, and needs a new approval.
    pub shown: Option<ShownRisks>,
    /// The saved plan that the run must stay within.
    pub saved_plan: Option<Arc<SavedCluster>>,
}

impl RunApproval {
    /// Limits the approval to the plan that the user has seen.
    pub fn limit_to(&mut self, view: View<'_>) {
        self.shown.get_or_insert_default().add_steps(view.plan.steps.iter().chain(view.forecast));
    }

    /// The approval of a run that the user has already confirmed up to this risk.
    pub fn for_confirmed_risk(approval: Approval, risk: Risk) -> Self {
        Self { approval, asked: Approver::Policy, covered: Some(risk), shown: None, saved_plan: None }
    }
}

/// Carries out the approved steps. Prints a summary afterwards, unless the cluster is being destroyed.
pub fn converge_cluster(
    cx: &Cx<'_>,
    cluster: &Arc<Cluster>,
    state: &Arc<StateDir>,
    RunApproval { approval, asked, covered, shown, saved_plan }: RunApproval,
) -> Result<Report, CliError> {
    let began = Instant::now();
    let (offered, remove) = (approval.offered.clone(), approval.remove.clone());
    let changed = changed::list_config_changes(cx, &cluster.name, state)?;
    let (destroys, task, is_saved) = (approval.destroy, approval.task, saved_plan.is_some());
    // A user who destroys a cluster is waiting, and should soon see which machines do not answer.
    let (command, patience) = if destroys {
        ("destroy", Duration::from_secs(30))
    } else {
        (task.map_or("apply", Task::as_str), PATIENCE)
    };
    let screen = Screen::new(cx.out, environment::choose_time_mode(cx.global));
    let mut stop = signal::stop_on_signal(screen.build_message_printer())?;
    let before = state_dir::read_history(state)?;
    let is_installation = before.initialized.is_none() || before.is_under_way && before.undertakings <= 1;
    let mut health = None;
    let report = OpenCluster::new(cx, cluster, state).with_approval(approval).change(async |world| {
        world.saved_plan = saved_plan;
        let settings = Settings { command: command.to_owned(), covered, patience };
        let mut asker = PlanConfirmer {
            out: cx.out,
            cluster,
            changed: &changed,
            asked,
            offered: &offered,
            confirmed: BTreeSet::new(),
            shown,
        };
        let report =
            converge::converge(world, &settings, &mut asker, &mut stop, &mut ScreenObserver(&screen)).await;
        let is_over = |it: &Report| {
            !matches!(it.ending, Ending::Interrupted | Ending::Refused { .. } | Ending::Outdated { .. })
        };
        if report.as_ref().is_ok_and(is_over) {
            health = record_final_health(cx, world).await;
        }
        report.map_err(|error| {
            let command = if task == Some(Task::Rejoin) { "apply" } else { command };
            let fix = state_dir::suggest_storage_fix(&error).unwrap_or("Fix the cause.");
            CliError::new(
                ErrorKind::File,
                format!("could not record the completed steps in {}", state.root().display()),
            )
            .because(error)
            .hint(format!("{fix} No further steps were started: run `nix8s {command}` again to resume."))
        })
    })?;
    if report.ending == Ending::Converged && !remove.is_empty() {
        warn_of_kept_members(cx, &remove, &before, &state_dir::read_history(state)?);
    }
    // A finished task says nothing about the rest of the configuration, and has a closing line of its own.
    let is_task_done = task.is_some() && matches!(report.ending, Ending::Converged | Ending::InPart { .. });
    if !(destroys || is_task_done && cx.out.format == Format::Text) {
        let run = Run {
            cluster,
            report: &report,
            took_ms: screen.took_ms(),
            real: began.elapsed(),
            state,
            is_specific: is_saved || task.is_some(),
            is_installation,
            health: health.as_ref(),
        };
        summary::print_summary(cx.out, &run);
        if report.ending == Ending::Converged {
            for line in describe_requests(state_dir::read_history(state)?.list_open_requests()) {
                cx.out.print_message(&format!("Still requested for {line}"));
            }
        }
        if report.ending == Ending::Converged
            && task.is_none()
            && state_dir::read_history(state)?.hold.is_none()
        {
            changed::save_converged_config(cx, &changed::resolve_cluster_config(cx, &cluster.name)?, state);
        }
    } else if !destroys && let Some(alarms) = summary::render_alarms(cx.out, cluster, health.as_ref()) {
        cx.out.print_report(&alarms);
    }
    Ok(report)
}

/// `--remove` is easily mistaken for the request itself.
fn warn_of_kept_members(cx: &Cx<'_>, named: &BTreeSet<MachineName>, before: &History, after: &History) {
    for name in named {
        let [was, is] = [before, after].map(|history| history.machines.get(name)?.joined.as_ref());
        if is.is_some() && is == was {
            cx.out.print_warning(&format!(
                "{name} was not removed, because --remove only approves a pending removal. Run `nix8s node delete {name}` first."
            ));
        }
    }
}

/// Converts the report of a run into an exit code or an error. A rollback has its own exit code, unless the run was interrupted or
/// its plan was refused, outdated or unsafe.
pub fn choose_exit_code(report: &Report, asked: Approver, cluster: &Cluster) -> Result<Exit, CliError> {
    let name = &cluster.name;
    match &report.ending {
        Ending::Interrupted => Ok(Exit::Interrupted),
        Ending::Refused { .. } if report.done > 0 && matches!(asked, Approver::Person) => {
            Err(CliError::new(ErrorKind::NotApproved, "you did not approve the further steps"))
        }
        Ending::Refused { .. } => Err(confirmation::explain_refusal(asked, confirmation::POLICY_HINT)),
        Ending::Outdated { differences } => Err(explain_outdated_plan(name, differences)),
        Ending::Bug { violations } => {
            let broken: Vec<String> = violations
                .iter()
                .map(|v| {
                    format!("rule {} ({}), {}: {}", v.rule.row().number, v.rule.row().name, v.step, v.text)
                })
                .collect();
            let message = format!(
                "the plan would break a safety rule, so none of its steps were run: {}",
                broken.join("; ")
            );
            Err(CliError::new(ErrorKind::Rule, message)
                .hint("This is a bug in nix8s: please report it with the configuration."))
        }
        _ if !report.rolled_back.is_empty() => Ok(Exit::RolledBack),
        Ending::InPart { .. } => Ok(Exit::Done),
        Ending::Converged => {
            let failed = report.reconcilers.iter().filter(|outcome| outcome.state == State::Failed);
            let names: Vec<String> = failed.map(|outcome| outcome.name.clone()).collect();
            if names.is_empty() {
                return Ok(Exit::Done);
            }
            let names = words::format_sentence_list(&names);
            Err(CliError::new(
                ErrorKind::NotConverged,
                format!("the cluster matches its configuration, but {names} failed"),
            )
            .hint("`nix8s status` shows the errors of custom reconcilers."))
        }
        Ending::NeedsApproval { .. } => Err(CliError::new(
            ErrorKind::Approval,
            format!("the remaining steps on {name} need your approval, as listed above"),
        )),
        Ending::WaitsOutside { .. } => Err(CliError::new(
            ErrorKind::NotConverged,
            format!("{name} did not converge because of the problems above"),
        )),
        Ending::TimedOut { .. } => {
            Err(CliError::new(ErrorKind::NotConverged, format!("{name} did not converge in time"))
                .hint("Run `nix8s apply` again to resume; --timeout sets a longer limit."))
        }
    }
}
