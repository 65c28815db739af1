//! Plans and carries out the restore or recovery that `spec.procedure` requests. Core's `Ticket` makes the decisions.

use std::sync::Arc;

use jiff::Timestamp;
use nix8s_core::model::approval::Risk;
use nix8s_core::operator::procedure::ProcedureRequest;
use nix8s_core::operator::procedure::RequestPhase;
use nix8s_core::operator::procedure::RequestedAction;
use nix8s_core::operator::ticket::ObservedProcedure;
use nix8s_core::operator::ticket::Proposal;
use nix8s_core::operator::ticket::Resumption;
use nix8s_core::operator::ticket::Ticket;
use nix8s_core::operator::ticket::update_ticket;
use nix8s_core::planner::plan::Step;
use nix8s_core::planner::procedure_plan::Survey;
use nix8s_core::state::roster::Roster;
use nix8s_engine::observe::survey::survey_control_planes;
use nix8s_engine::port::Rng;
use nix8s_engine::port::Store;
use nix8s_engine::procedure::PreparedProcedure;
use nix8s_engine::procedure::ProcedureError;
use nix8s_engine::procedure::Request;
use nix8s_engine::procedure::Restart;
use nix8s_engine::procedure::approve_rejoining;
use nix8s_engine::procedure::carry_out_procedure;
use nix8s_engine::procedure::skip_lost_machines;
use nix8s_engine::progress::Progress;
use nix8s_engine::real::SystemRng;
use nix8s_engine::stop::Level;
use nix8s_engine::stop::Stop;
use nix8s_engine::supplies::Supplies;

use super::Work;
use super::Worker;
use super::format_in_one_line;
use crate::cluster::OpenCluster;
use crate::context::state_dir;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::operator::order::Wanted;
use crate::procedures;
use crate::report::words;

/// The file with the ticket, in the state directory.
const TICKET: &str = "procedure-request.json";

const RETRY_HINT: &str = "To try again, change spec.procedure, for example its id.";

/// Advances the cluster's request until it waits for the user or has ended, or until the operator stops.
pub fn serve_request(worker: &Worker, work: &Work<'_>, stop: &mut Stop) -> Result<(), CliError> {
    let Wanted::Cluster(resource, _) = &work.order.wanted else { return Ok(()) };
    let request = resource.spec.procedure.as_ref();
    let runner = Runner { worker, work, request };
    while let Some(mut ticket) = update_ticket(runner.load_ticket()?, request, Timestamp::now()) {
        runner.save_ticket(&ticket)?;
        let is_confirmed = request.is_some_and(|request| ticket.is_confirmed_by(request));
        if stop.level() != Level::Go {
            break;
        } else if ticket.status.phase == RequestPhase::Running {
            runner.resume_procedure(&mut ticket, stop)?;
        } else if ticket.status.phase == RequestPhase::Pending || is_confirmed {
            match runner.plan_procedure(&ticket) {
                Ok(planned) => runner.execute_or_propose(&mut ticket, planned, stop)?,
                Err(error) => end_with_error(&mut ticket, RequestPhase::Refused, &format_in_one_line(&error)),
            }
        } else {
            break;
        }
        runner.save_ticket(&ticket)?;
        worker.log_message(&format!(
            "Request {:?} is {}: {}",
            ticket.status.id,
            ticket.status.phase.as_str(),
            ticket.status.message
        ));
    }
    Ok(())
}

struct Runner<'r> {
    worker: &'r Worker,
    work: &'r Work<'r>,

    /// The request in the current spec.
    request: Option<&'r ProcedureRequest>,
}

struct Planned<'p> {
    order: procedures::Order<'p>,
    prepared: PreparedProcedure,
    proposal: Proposal,
}

impl Runner<'_> {
    /// A ticket that cannot be parsed counts as missing, which is safe: the request then needs a new confirmation.
    fn load_ticket(&self) -> Result<Option<Ticket>, CliError> {
        let bytes = self.work.state.read(TICKET).map_err(|error| self.explain_io_error(error))?;
        Ok(bytes.and_then(|bytes| serde_json::from_slice(&bytes).ok()))
    }

    /// Saves the ticket in the API server, and only then shows it in the status.
    fn save_ticket(&self, ticket: &Ticket) -> Result<(), CliError> {
        if self.load_ticket()?.as_ref() != Some(ticket) {
            let bytes = serde_json::to_vec(ticket).expect("a ticket has string keys");
            self.work.state.write(TICKET, &bytes).map_err(|error| self.explain_io_error(error))?;
        }
        self.work.kept.save().map_err(|error| self.explain_io_error(error))?;
        self.worker.update_report(|report| report.ticket = Some(ticket.clone()));
        Ok(())
    }

    fn resolve_machines(&self, Ticket { request, .. }: &Ticket) -> Result<Restart, CliError> {
        let history = state_dir::read_history(self.work.state)?;
        procedures::resolve_restart(
            self.work.cluster,
            &history,
            &request.lost,
            request.control_plane.as_deref(),
        )
    }

    fn plan_procedure(&self, ticket: &Ticket) -> Result<Planned<'_>, CliError> {
        let Work { cx, cluster, .. } = *self.work;
        let restart = self.resolve_machines(ticket)?;
        let (request, supplies) = match ticket.request.action {
            RequestedAction::Recover => (Request::Recover(restart), Supplies::default()),
            RequestedAction::Restore => (
                Request::Restore { restart, other_cluster: ticket.request.other_cluster, renumber: false },
                procedures::open_restore_supplies(cx, cluster, ticket.backup_name().unwrap_or_default())?,
            ),
        };
        let order = procedures::Order { cx, cluster: Arc::clone(cluster), request, supplies };
        let (prepared, preview) = order.prepare_plan()?;
        let point = prepared
            .procedure
            .record
            .as_ref()
            .and_then(|record| ObservedProcedure::from_record(record).point);
        let point = point.ok_or_else(|| {
            CliError::new(ErrorKind::MachineRefused, "there is nothing to restore or recover")
        })?;
        let steps = prepared
            .procedure
            .plan
            .steps
            .iter()
            .filter(|step| step.risk > Risk::None)
            .map(describe_step)
            .collect();
        let proposal = Proposal { point, steps, preview, baseline: self.find_latest(&prepared.survey) };
        Ok(Planned { order, prepared, proposal })
    }

    fn find_latest(&self, survey: &Survey) -> Option<ObservedProcedure> {
        let records = survey.control_planes.iter().filter_map(|present| present.probe.procedure.as_deref());
        let own = records.filter(|record| record.cluster == self.work.cluster.name);
        own.max_by_key(|record| (record.sequence, record.stage)).map(ObservedProcedure::from_record)
    }

    /// Carries a plan out if the user's confirmation covers it, and otherwise publishes the plan for confirmation.
    fn execute_or_propose(
        &self,
        ticket: &mut Ticket,
        planned: Planned<'_>,
        stop: &mut Stop,
    ) -> Result<(), CliError> {
        if !ticket.covers_plan(&planned.proposal) {
            ticket.propose_plan(planned.proposal, SystemRng.next_u64(), Timestamp::now());
            return Ok(());
        }
        if ticket.status.phase != RequestPhase::Running {
            ticket.enter_phase(RequestPhase::Running, "The plan is confirmed.", Timestamp::now());
            self.save_ticket(ticket)?;
        }
        let (Planned { order, prepared, .. }, worker) = (planned, self.worker);
        let mut listener = worker.build_listener(self.work);
        let mut observer = |progress: &Progress| {
            listener(progress);
            if let Progress::StepStarted { step, .. } = progress {
                show_progress(worker, describe_step(step));
            }
        };
        let result = self.work.open_cluster().with_supplies(&order.supplies).change(async |world| {
            Ok(carry_out_procedure(world, &order.request, &prepared, stop, &mut observer).await)
        })?;
        match result {
            Ok(_) => self.rejoin_machines(ticket, stop)?,
            // In these two cases the ticket stays `Running`, and the next attempt resumes the procedure.
            Err(ProcedureError::State(error)) => return Err(self.explain_io_error(error)),
            Err(ProcedureError::Interrupted) if stop.level() != Level::Go => {}
            Err(error) => end_with_error(ticket, RequestPhase::Failed, &error.to_string()),
        }
        Ok(())
    }

    /// Resumes a running procedure. An obstacle is returned as an error, so that the worker retries with backoff, unless the user
    /// has changed the request.
    fn resume_procedure(&self, ticket: &mut Ticket, stop: &mut Stop) -> Result<(), CliError> {
        match self.try_resuming(ticket, stop) {
            Err(error) if error.kind != ErrorKind::State => {
                if self.request.is_some_and(|request| ticket.is_for(request)) {
                    let error =
                        error.hint("The operator keeps trying until you change or remove spec.procedure.");
                    show_progress(self.worker, format_in_one_line(&error));
                    return Err(error);
                }
                end_with_error(ticket, RequestPhase::Failed, &format_in_one_line(&error));
                Ok(())
            }
            result => result,
        }
    }

    fn try_resuming(&self, ticket: &mut Ticket, stop: &mut Stop) -> Result<(), CliError> {
        let Work { cx, cluster, state, .. } = *self.work;
        let history = state_dir::read_history(state)?;
        let roster = Roster::from_history(cluster, &history);
        let mut absent = self.resolve_machines(ticket)?.lost;
        absent.extend(cluster.machines.keys().filter(|name| roster.is_gone(name)).cloned());
        let remaining = skip_lost_machines(cluster, &absent);
        let survey = OpenCluster::new(cx, &remaining, state)
            .read(async |world| Ok(survey_control_planes(world).await))?;
        let resumption =
            ticket.decide_resumption(self.request, self.find_latest(&survey).as_ref(), Timestamp::now());
        match (resumption, survey.unavailable.first_key_value()) {
            (Resumption::Finished, _) => self.rejoin_machines(ticket, stop)?,
            // The unreachable machine may hold the latest record.
            (_, Some((name, cause))) => {
                return Err(CliError::new(
                    ErrorKind::MachineFailed,
                    format!("{name} does not answer: {cause}"),
                ));
            }
            (Resumption::Continue, None) => {
                self.execute_or_propose(ticket, self.plan_procedure(ticket)?, stop)?;
            }
            (Resumption::Unconfirmed, None) => *ticket = Ticket::new(&ticket.request),
            (Resumption::Superseded, None) => {
                end_with_error(
                    ticket,
                    RequestPhase::Failed,
                    "the control planes no longer hold the record of this procedure",
                );
            }
        }
        Ok(())
    }

    /// Lets the other control planes join without waiting for the lost machines. The ordinary loop takes over any blocked step.
    fn rejoin_machines(&self, ticket: &mut Ticket, stop: &mut Stop) -> Result<(), CliError> {
        show_progress(self.worker, "The other machines are joining the restarted cluster.".to_owned());
        let cluster = skip_lost_machines(self.work.cluster, &self.resolve_machines(ticket)?.lost);
        let work = Work { cluster: &cluster, ..*self.work };
        let remark =
            match self.worker.converge_once(&work, "rejoin", approve_rejoining(), Risk::Interrupts, stop) {
                Ok(false) => return Ok(()),
                Ok(true) => "",
                Err(error) if error.kind == ErrorKind::NotConverged => {
                    " Some machines are not Ready yet: see status.plan."
                }
                Err(error) => return Err(error),
            };
        let message = format!("The {} has finished.{remark}", ticket.request.action.noun());
        ticket.enter_phase(RequestPhase::Succeeded, &message, Timestamp::now());
        Ok(())
    }

    fn explain_io_error(&self, error: std::io::Error) -> CliError {
        state_dir::explain_io_error(self.work.state, error)
    }
}

fn end_with_error(ticket: &mut Ticket, phase: RequestPhase, cause: &str) {
    ticket.enter_phase(phase, &format!("{}. {RETRY_HINT}", cause.trim_end_matches('.')), Timestamp::now());
}

fn show_progress(worker: &Worker, message: String) {
    worker.update_report(|report| {
        if let Some(ticket) = &mut report.ticket {
            ticket.status.message = message;
        }
    });
}

fn describe_step(step: &Step) -> String {
    let machine = step.effect.machine().map(|machine| format!("{machine}: ")).unwrap_or_default();
    format!("{machine}{}", words::describe_effect(&step.effect))
}
