//! Runs a secret delivery that the user has confirmed, and collects its result for each machine.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::sync::Arc;

use nix8s_core::model::MachineName;
use nix8s_core::planner::plan::Plan;
use nix8s_core::secret::Secret;
use nix8s_core::secret::procedure::ProcedureAction;
use nix8s_core::state::effect::Effect;
use nix8s_engine::progress::Observer;
use nix8s_engine::progress::Progress;

use super::order::Order;
use super::order::ensure_nothing_is_postponed;
use crate::cluster::OpenCluster;
use crate::context::environment;
use crate::error::CliError;
use crate::output::Format;
use crate::report::screen::Screen;
use crate::report::screen::ScreenObserver;

/// The result of a delivery.
pub struct Delivery {
    /// The plan that was begun.
    pub plan: Arc<Plan>,
    /// The machines that have their current files.
    pub reached: BTreeSet<MachineName>,
    /// The secrets whose previous value was deleted.
    pub completed: BTreeSet<Secret>,
    /// The machines that have failed or were left out, each with the cause.
    pub failed: BTreeMap<MachineName, String>,
    /// Why the delivery is incomplete.
    pub error: Option<CliError>,
}

/// Delivers the secrets. Fails only if the delivery could not start; later errors are in [`Delivery::error`].
pub fn deliver_secrets(order: &Order<'_>) -> Result<Delivery, CliError> {
    // Another computer may have added a member that this checkout lacks.
    OpenCluster::open(order.cx, &order.cluster)?.import_latest_record()?;
    let (approved, _) = order.prepare_plan()?;
    let state = order.lock_state(&approved)?;
    let screen = Screen::new(order.cx.out, environment::choose_time_mode(order.cx.global));
    let (plan, failed) = (Arc::new(approved.procedure.plan.clone()), approved.procedure.postponed.clone());
    let mut delivery =
        Delivery { plan, reached: BTreeSet::new(), completed: BTreeSet::new(), failed, error: None };
    // With `-o json`, the command prints a single document at its end.
    let shows_progress = order.cx.out.format == Format::Text;
    let mut observer = |progress: &Progress| {
        delivery.note_progress(progress);
        if shows_progress {
            ScreenObserver(&screen).on_progress(progress);
        }
    };
    let result = order.execute_plan(state.as_ref(), &approved, &screen, &mut observer);
    if let Ok(done) = &result {
        delivery.failed.clone_from(&done.postponed);
    }
    Ok(Delivery { error: result.and_then(|done| ensure_nothing_is_postponed(&done)).err(), ..delivery })
}

impl Delivery {
    fn note_progress(&mut self, progress: &Progress) {
        match progress {
            Progress::CycleBegan { plan, .. } => self.plan = Arc::clone(plan),
            Progress::StepDone { step, .. } => match &step.effect {
                Effect::Procedure { machine, action: ProcedureAction::WriteSecrets } => {
                    self.reached.extend([machine.clone()]);
                }
                Effect::Procedure { action: ProcedureAction::ForgetSecrets(secrets), .. } => {
                    self.completed.clone_from(secrets);
                }
                _ => {}
            },
            Progress::StepSkipped { step, why } => {
                if let Effect::Procedure { machine, action: ProcedureAction::WriteSecrets } = &step.effect {
                    self.failed.entry(machine.clone()).or_insert_with(|| format!("not attempted: {why}"));
                }
            }
            Progress::StepFailed { step, failure, .. } => {
                self.failed
                    .extend(step.effect.machine().map(|machine| (machine.clone(), failure.message.clone())));
            }
            _ => {}
        }
    }
}
