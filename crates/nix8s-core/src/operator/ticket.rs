//! Decides when the operator plans, starts and resumes a requested procedure, so that no request is carried out twice.
//!
//! Every plan gets a new confirmation code, which exists only in the saved [`Ticket`]. A manifest that is applied again
//! therefore holds a code that no longer works, even if the operator has lost its state. The ticket also notes the latest
//! procedure on the machines, which reveals whether the ticket itself is out of date.

use jiff::SignedDuration;
use jiff::Timestamp;
use serde::Deserialize;
use serde::Serialize;

use super::condition::truncate_to_seconds;
use super::procedure::ProcedureRequest;
use super::procedure::ProcedureStatus;
use super::procedure::RequestPhase;
use crate::secret::procedure::ProcedureRecord;
use crate::secret::procedure::ProcedureStage;

/// How long a confirmed procedure may wait for its first change. A pause that ends days later must not start a restore.
const START_DELAY_MAX: SignedDuration = SignedDuration::from_hours(1);

/// The latest request of a cluster, and how far the operator has got with it. The ticket is saved with the cluster's state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Ticket {
    /// The request, without its confirmation.
    pub request: ProcedureRequest,
    /// The status of the request, which includes the plan.
    pub status: ProcedureStatus,
    /// The latest procedure on the machines at the time of the plan.
    baseline: Option<ObservedProcedure>,
}

/// The data from which a procedure restarts the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RestartPoint {
    /// The control plane on which the cluster restarts.
    pub control_plane: String,
    /// The name of the backup; `None` for the control plane's own data.
    pub backup: Option<String>,
}

/// The latest procedure that the control planes have a record of.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ObservedProcedure {
    /// The sequence number of the record.
    pub sequence: i64,
    /// Whether the procedure has finished.
    pub is_finished: bool,
    /// `None` if the procedure is neither a restore nor a recovery.
    pub point: Option<RestartPoint>,
}

impl ObservedProcedure {
    /// Summarises a record.
    pub fn from_record(record: &ProcedureRecord) -> Self {
        let backup = record.backup.as_ref().map(|backup| backup.name.clone());
        let point =
            record.rotates.is_none().then(|| RestartPoint { control_plane: record.on.to_string(), backup });
        Self { sequence: record.sequence, is_finished: record.stage == ProcedureStage::Finished, point }
    }
}

/// The current plan for a request.
#[derive(Debug, Clone)]
pub struct Proposal {
    /// The data from which the cluster restarts.
    pub point: RestartPoint,
    /// The steps that interrupt or remove something, in words.
    pub steps: Vec<String>,
    /// The consequences, in words. They include ages and counts that change all the time, so they are never compared.
    pub preview: Vec<String>,
    /// The latest procedure on the machines.
    pub baseline: Option<ObservedProcedure>,
}

/// Chooses the ticket that belongs to the current spec. A procedure that is running takes precedence over the spec.
pub fn update_ticket(
    saved: Option<Ticket>,
    request: Option<&ProcedureRequest>,
    now: Timestamp,
) -> Option<Ticket> {
    use RequestPhase::Pending;
    use RequestPhase::Refused;
    use RequestPhase::Running;
    use RequestPhase::WaitingForConfirmation;
    use RequestPhase::Withdrawn;

    match (saved, request) {
        (Some(ticket), _) if ticket.status.phase == Running => Some(ticket),
        (Some(ticket), Some(request)) if ticket.is_for(request) && ticket.status.phase != Withdrawn => {
            Some(ticket)
        }
        (_, Some(request)) => Some(Ticket::new(request)),
        (Some(mut ticket), None)
            if matches!(ticket.status.phase, Pending | Refused | WaitingForConfirmation) =>
        {
            ticket.enter_phase(Withdrawn, "The request was removed, and nothing was changed.", now);
            Some(ticket)
        }
        (saved, None) => saved,
    }
}

/// How a running request continues after the operator was interrupted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Resumption {
    /// The procedure has to be planned again and carried out.
    Continue,
    /// The procedure has finished, and only its result was not saved.
    Finished,
    /// Nothing was changed yet, and the confirmation is too old or the request was changed.
    Unconfirmed,
    /// Another procedure has been started on the machines since.
    Superseded,
}

impl Ticket {
    /// Creates the ticket of a request that has not been planned yet.
    pub fn new(request: &ProcedureRequest) -> Self {
        let message = "The operator plans the request once its running steps have ended, unless the cluster is paused or invalid.";
        let status = ProcedureStatus {
            id: request.id.clone(),
            message: message.to_owned(),
            ..ProcedureStatus::default()
        };
        Self { request: ProcedureRequest { confirm: None, ..request.clone() }, status, baseline: None }
    }

    /// Whether the request holds the code of the plan that waits for confirmation.
    pub fn is_confirmed_by(&self, request: &ProcedureRequest) -> bool {
        self.is_for(request) && request.confirm.is_some() && request.confirm == self.status.confirmation
    }

    /// The backup to open. Once there is a plan, `newest` keeps the meaning that it had in the plan.
    pub fn backup_name(&self) -> Option<&str> {
        self.request.backup.as_deref().map(|requested| self.status.backup.as_deref().unwrap_or(requested))
    }

    /// Changes the phase, which invalidates the confirmation code.
    pub fn enter_phase(&mut self, phase: RequestPhase, message: &str, now: Timestamp) {
        let status = &mut self.status;
        (status.phase, status.since, status.confirmation) = (phase, Some(truncate_to_seconds(now)), None);
        message.clone_into(&mut status.message);
    }

    /// Publishes a plan, with a confirmation code that is made from the random number `nonce`.
    pub fn propose_plan(&mut self, proposal: Proposal, nonce: u64, now: Timestamp) {
        let code = format!("{}-{:012x}", self.request.action.noun(), nonce >> 16);
        let change = if self.status.phase == RequestPhase::Pending { "" } else { "The plan has changed. " };
        let message = format!("{change}To start, set spec.procedure.confirm to {code}.");
        self.enter_phase(RequestPhase::WaitingForConfirmation, &message, now);
        let Proposal { point: RestartPoint { control_plane, backup }, steps, preview, baseline } = proposal;
        let (confirmation, control_plane) = (Some(code), Some(control_plane));
        self.status =
            ProcedureStatus { confirmation, backup, control_plane, preview, steps, ..self.status.clone() };
        self.baseline = baseline;
    }

    /// Whether confirming the published plan also approves the current plan.
    pub fn covers_plan(&self, current: &Proposal) -> bool {
        if !self.restarts_from(&current.point) {
            return false;
        }
        if current.baseline == self.baseline {
            return current.steps.iter().all(|step| self.status.steps.contains(step));
        }
        // The procedure has begun, and finishing it may take other steps, such as starting etcd again.
        self.status.phase == RequestPhase::Running
            && current.baseline.as_ref().is_some_and(|latest| !latest.is_finished && self.has_started(latest))
    }

    /// Decides from the latest procedure on the machines how a running request continues.
    pub fn decide_resumption(
        &self,
        request: Option<&ProcedureRequest>,
        latest: Option<&ObservedProcedure>,
        now: Timestamp,
    ) -> Resumption {
        let is_recent = self.status.since.is_some_and(|since| now.duration_since(since) <= START_DELAY_MAX);
        let is_requested = request.is_some_and(|request| self.is_for(request) && request.confirm.is_some());
        match latest {
            Some(latest) if self.has_started(latest) && latest.is_finished => Resumption::Finished,
            Some(latest) if self.has_started(latest) => Resumption::Continue,
            _ if latest != self.baseline.as_ref() => Resumption::Superseded,
            _ if is_recent && is_requested => Resumption::Continue,
            _ => Resumption::Unconfirmed,
        }
    }

    /// Whether this is the ticket of a request, whatever its confirmation is.
    pub fn is_for(&self, request: &ProcedureRequest) -> bool {
        self.request == ProcedureRequest { confirm: None, ..request.clone() }
    }

    fn restarts_from(&self, point: &RestartPoint) -> bool {
        self.status.control_plane.as_ref() == Some(&point.control_plane) && self.status.backup == point.backup
    }

    /// Whether a record was written after the plan was made, by the procedure that the plan describes.
    fn has_started(&self, latest: &ObservedProcedure) -> bool {
        let rank = |procedure: &ObservedProcedure| (procedure.sequence, procedure.is_finished);
        Some(rank(latest)) > self.baseline.as_ref().map(rank)
            && latest.point.as_ref().is_some_and(|point| self.restarts_from(point))
    }
}

#[cfg(test)]
mod tests;
