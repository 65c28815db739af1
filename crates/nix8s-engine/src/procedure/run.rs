//! Carries out an approved procedure: takes the Lease, checks the preconditions again, and executes the plan.

use std::sync::Arc;
use std::time::Duration;

use nix8s_core::model::MachineName;
use nix8s_core::model::Role;
use nix8s_core::model::approval::Risk;
use nix8s_core::planner::plan::Plan;
use nix8s_core::planner::procedure_plan;
use nix8s_core::planner::procedure_plan::DowngradeSteps;
use nix8s_core::planner::procedure_plan::ProcedurePlan;
use nix8s_core::planner::procedure_plan::Refusal;
use nix8s_core::planner::procedure_plan::Survey;
use nix8s_core::planner::procedure_plan::SurveyedMachine;
use nix8s_core::secret::procedure::ProcedureRecord;
use nix8s_core::secret::procedure::ProcedureStage;
use nix8s_core::state::event::What;
use nix8s_core::state::roster::Roster;

use super::prepare::PreparedProcedure;
use super::prepare::prepare_with_history;
use super::request::ProcedureError;
use super::request::Request;
use super::request::skip_lost_machines;
use crate::converge::ExclusiveLease;
use crate::ending::Ending;
use crate::execute::Limits;
use crate::execute::execute;
use crate::observe::inspect_cluster;
use crate::observe::survey;
use crate::progress::Observer;
use crate::progress::Progress;
use crate::sharing::Direction;
use crate::sharing::Sharing;
use crate::sharing::fetch_existing_copies;
use crate::state::journal::Journal;
use crate::stop::Level;
use crate::stop::Stop;
use crate::world::World;

/// The time limit of a procedure, which is practically unlimited. Each step has its own timeout, and a limit for the whole plan
/// would only leave the cluster stopped halfway.
const TIME_LIMIT: Duration = Duration::from_secs(30 * 24 * 3600);

/// Carries out a procedure, and returns the plan that was executed. The caller holds the lock of the state directory.
///
/// # Errors
/// If the procedure is refused after all, or does not finish.
pub async fn carry_out_procedure(
    world: &World,
    request: &Request,
    approved: &PreparedProcedure,
    stop: &mut Stop,
    observer: &mut dyn Observer,
) -> Result<ProcedurePlan, ProcedureError> {
    let world = &world.with_new_tenure();
    let lease = match &approved.procedure.record {
        Some(_) => Some(unless_stopped(stop, ExclusiveLease::acquire(world.clone(), observer)).await??),
        None => None,
    };
    let journal = Journal::open(world.ports.store.clone(), world.ports.clock.clone(), world.run.clone())?;
    let result = Run { world, journal, stop, observer, cycle: 0 }.replan_and_execute(request, approved).await;
    if let Some(lease) = lease {
        lease.release().await;
    }
    result
}

/// Awaits work that changes no machine, and can therefore be dropped.
async fn unless_stopped<T>(stop: &mut Stop, work: impl Future<Output = T>) -> Result<T, ProcedureError> {
    tokio::select! {
        biased;
        () = stop.wait_for_level(Level::AfterRunning) => Err(ProcedureError::Interrupted),
        result = work => Ok(result),
    }
}

struct Run<'r> {
    world: &'r World,
    journal: Journal,
    stop: &'r mut Stop,
    observer: &'r mut dyn Observer,
    cycle: u32,
}

impl Run<'_> {
    async fn replan_and_execute(
        &mut self,
        request: &Request,
        approved: &PreparedProcedure,
    ) -> Result<ProcedurePlan, ProcedureError> {
        let is_restore = matches!(request, Request::Restore { .. });
        let way_back =
            if is_restore { self.plan_way_back(approved).await? } else { DowngradeSteps::default() };
        // The machines may have changed while nix8s waited for the user or for the lock. For example, a quorum may have returned.
        let preparing = prepare_with_history(self.world, request, self.journal.history(), way_back);
        let PreparedProcedure { procedure, survey } = unless_stopped(self.stop, preparing).await??;
        if !procedure_plan::is_covered_by(&procedure.plan, &approved.procedure.plan) {
            return Err(Refusal::PlanChanged.into());
        }

        self.journal.record([What::RunStarted { command: request.command().to_owned() }])?;
        if request.restart().is_some() {
            self.record_lost_machines(&survey).await?;
        }
        let mut result = self.execute_plan(&survey, &procedure.plan).await;
        if let Some(record) = procedure.record.as_ref().filter(|_| is_restore && result.is_ok()) {
            result = self.end_restore(record).await;
        }
        let ending = match result {
            // A procedure says nothing about the rest of the configuration.
            Ok(()) => Ending::InPart { waits: Vec::new() },
            Err(ProcedureError::State(error)) => return Err(error.into()),
            Err(ProcedureError::Interrupted) => Ending::Interrupted,
            Err(_) => Ending::WaitsOutside { waits: Vec::new() },
        };
        self.journal.record([What::RunEnded { outcome: ending.as_str().to_owned() }])?;
        self.observer.on_progress(&Progress::Ended { ending });
        result.map(|()| procedure)
    }

    /// Records and shares which control planes are left behind, before etcd restarts without them.
    async fn record_lost_machines(&mut self, survey: &Survey) -> std::io::Result<()> {
        let is_recorded = |name: &MachineName| {
            self.journal.history().machines.get(name).is_some_and(|known| known.left_behind)
        };
        let lost = survey
            .lost
            .difference(&survey.removed)
            .filter(|name| !is_recorded(name))
            .map(|name| What::LeftBehind { machine: name.clone() });
        let back = survey.control_planes.iter().map(SurveyedMachine::name).filter(|name| is_recorded(name));
        let events: Vec<What> =
            lost.chain(back.map(|name| What::TakenBack { machine: name.clone() })).collect();
        if events.is_empty() {
            return Ok(());
        }
        let mut sharing = Sharing::open(self.world, &self.journal, Direction::Both)?;
        self.journal.record(events)?;
        let copies = fetch_existing_copies(self.world, self.journal.history()).await;
        sharing.exchange(&mut self.world.clone(), &mut self.journal, copies).await.map(drop)
    }

    async fn plan_way_back(
        &mut self,
        approved: &PreparedProcedure,
    ) -> Result<DowngradeSteps, ProcedureError> {
        let is_needed = procedure_plan::returns_to_earlier_release(&self.world.cluster, &approved.survey);
        let record = approved.procedure.record.as_ref();
        let Some(record) =
            record.filter(|record| (is_needed || record.renumbers) && record.stage == ProcedureStage::Begun)
        else {
            return Ok(DowngradeSteps::default());
        };
        let mut world = self.world.clone();
        world.cluster = skip_lost_machines(&world.cluster, &record.lost);
        let (seen, _) = unless_stopped(self.stop, inspect_cluster(&world, self.journal.history())).await?;
        Ok(match record.renumbers {
            true => procedure_plan::plan_renumbering(&world.cluster, &seen, &self.world.membership().digest)?,
            false => procedure_plan::plan_downgrade(&world.cluster, &seen, &record.on)?,
        })
    }

    async fn end_restore(&mut self, record: &ProcedureRecord) -> Result<(), ProcedureError> {
        let world = self.world;
        let fail = |cause: String| ProcedureError::Failed { machine: record.on.clone(), cause };
        let roster = Roster::from_history(&world.cluster, self.journal.history());
        let mut survey = survey::survey_machines(world, |machine| {
            !machine.skip && (machine.name == record.on || !roster.is_gone(&machine.name))
        })
        .await;
        if let Some(cause) = survey.unavailable.get(&record.on) {
            return Err(fail(cause.clone()));
        }
        survey::add_trust(world, &mut survey).await.map_err(|refusal| fail(refusal.to_string()))?;
        let [renewal, end] = procedure_plan::plan_restore_end(&world.cluster, &survey, record);

        // A later `apply` renews the workers that do not answer now, or whose renewal fails.
        let is_worker = |name: &&MachineName| world.cluster.machines[*name].role == Role::Worker;
        let workers =
            renewal.actions().map(|(name, _)| name).chain(renewal.postponed.keys()).filter(is_worker);
        self.journal.record(workers.map(|name| What::Renew { machine: name.clone() }))?;
        match self.execute_plan(&survey, &renewal.plan).await {
            Ok(()) | Err(ProcedureError::Failed { .. }) => self.execute_plan(&survey, &end.plan).await,
            stopped => stopped,
        }
    }

    async fn execute_plan(&mut self, survey: &Survey, plan: &Plan) -> Result<(), ProcedureError> {
        if plan.steps.is_empty() {
            return Ok(());
        }
        let checked = procedure_plan::accept_procedure(&self.world.cluster, survey, plan)
            .map_err(ProcedureError::Bug)?;
        let present = survey.control_planes.iter().chain(&survey.workers);
        self.world.expect_machines(present.map(|present| (present.name(), &present.probe)));
        self.cycle += 1;
        self.observer.on_progress(&Progress::CycleBegan { cycle: self.cycle, plan: Arc::new(plan.clone()) });
        let mut first_failure = None;
        let mut observer = |progress: &Progress| {
            if let Progress::StepFailed { step, failure, .. } = progress
                && let Some(machine) = step.effect.machine()
            {
                first_failure.get_or_insert_with(|| ProcedureError::Failed {
                    machine: machine.clone(),
                    cause: failure.message.clone(),
                });
            }
            self.observer.on_progress(progress);
        };
        let limits = Limits {
            covered: Risk::Removes,
            deadline: self.world.ports.clock.now() + TIME_LIMIT,
            window: TIME_LIMIT,
        };
        let outcome =
            execute(self.world, &mut self.journal, checked, limits, self.stop, &mut observer).await?;
        if let Some(host) = self.world.find_successor() {
            return Err(ProcedureError::Overtaken { host });
        }
        if outcome.done == plan.steps.len() {
            Ok(())
        } else {
            let refusal = outcome
                .refused
                .into_iter()
                .next()
                .map(|(machine, cause)| ProcedureError::Failed { machine, cause });
            Err(first_failure.or(refusal).unwrap_or(ProcedureError::Interrupted))
        }
    }
}
