//! Opens and closes requests. A machine's history has its open requests, and the cluster's history has the closed requests.

use jiff::Timestamp;

use super::History;
use super::MachineHistory;
use crate::model::EraseScope;
use crate::model::MachineName;
use crate::model::Transition;
use crate::model::approval::Approval;
use crate::secret::procedure::ProcedureAction;
use crate::state::effect::Effect;
use crate::state::effect::EffectKind;
use crate::state::event::Event;
use crate::state::request::RemovalMode;
use crate::state::request::Request;
use crate::state::request::RequestKind;
use crate::state::request::RequestState;
use crate::state::request::RequestSubject;
use crate::state::request::VoidReason;
use crate::state::request::Work;
use crate::value::digest;

impl MachineHistory {
    /// The open request of this kind that a run on this computer may carry out.
    pub fn find_request(&self, kind: RequestKind) -> Option<&Request> {
        // Two computers may have made a request at the same time, and all computers must choose the same request.
        let all = self.requests.iter().filter(|request| request.work.kind() == kind && request.counts_here());
        all.max_by_key(|request| (request.at, &request.id))
    }

    /// Whether [`Self::find_request`] finds a request.
    pub fn has_request(&self, kind: RequestKind) -> bool {
        self.find_request(kind).is_some()
    }

    /// How the user wants the machine to be removed.
    pub fn find_removal(&self) -> Option<RemovalMode> {
        let Work::Remove { mode } = self.find_request(RequestKind::Remove)?.work else { return None };
        Some(mode)
    }

    /// Whether the user has asked to remove or replace the machine.
    pub fn is_leaving(&self) -> bool {
        self.has_request(RequestKind::Remove)
    }

    /// Whether the user has said that the machine is permanently gone.
    pub fn is_declared_lost(&self) -> bool {
        self.find_removal().is_some_and(|mode| mode != RemovalMode::InOrder)
    }

    /// Whether the user has said that another machine takes the place of this machine.
    pub fn is_being_replaced(&self) -> bool {
        self.find_removal() == Some(RemovalMode::Replaced)
    }

    /// The disks that `node reinstall` on this computer has asked to erase.
    pub fn find_requested_erasure(&self) -> Option<EraseScope> {
        let Work::Reinstall { scope } = self.find_request(RequestKind::Reinstall)?.work else { return None };
        Some(scope)
    }

    /// Whether a restore or a recovery may have replaced the Node on which the machine's pause was noted.
    pub fn may_have_lost_pause(&self) -> bool {
        self.find_request(RequestKind::Pause).is_some_and(|request| request.begun.is_some())
    }

    /// The id in the machine's identity mark. A machine from the state of another tool has only a placeholder until it is observed.
    fn find_installation(&self) -> Option<&String> {
        self.provisioned.as_ref().filter(|it| it.uuid.is_some()).map(|it| &it.installation)
    }
}

impl History {
    /// The open requests of all computers, by machine.
    pub fn list_open_requests(&self) -> impl Iterator<Item = &Request> {
        self.machines.values().flat_map(|machine| &machine.requests)
    }

    /// Withdraws the approvals whose requests have been closed or narrowed since the run began.
    pub fn withdraw_closed_approvals(&self, approval: &mut Approval) {
        for name in &approval.erase_by_request {
            let requested = self.machines.get(name).and_then(MachineHistory::find_requested_erasure);
            if let Some(scope) = approval.erase.remove(name).min(requested) {
                approval.erase.insert(name.clone(), scope);
            }
        }
    }

    /// Opens the request that an event makes.
    pub(super) fn open_request(&mut self, name: &MachineName, work: Work, event: &Event) {
        let kind = work.kind();
        self.close_requests(name, kind, RequestState::Cancelled);
        self.unreported_requests.retain(|void| void.subject.machine != *name || void.work != work);
        let mut request = self.build_request(name, work, event);
        if event.author.is_some() {
            request.number = self.find_latest_number(&request).saturating_add(1);
        }
        let machine = self.machine_mut(name);
        machine.requests.push(Request { is_local: true, ..request });
        // Asking again is also a retry.
        match kind {
            RequestKind::Renew => drop(machine.failures.remove(&EffectKind::Restart)),
            RequestKind::Reboot => drop(machine.failures.remove(&EffectKind::Reboot)),
            RequestKind::Remove | RequestKind::Reinstall | RequestKind::Rebuild | RequestKind::Pause => {}
        }
        self.review_requests(name);
    }

    /// Builds an open request about the machine as it is known now.
    pub(super) fn build_request(&mut self, name: &MachineName, work: Work, event: &Event) -> Request {
        let Event { at, seq, run, author, .. } = event;
        let (cluster, machine, row) = (self.initialized, &*self.machine_mut(name), work.kind().row());
        // An interrupted installation may not have erased anything.
        let previous = machine.before.as_ref().filter(|_| row.erases && machine.installing.is_some());
        let origin =
            format!("{name}/{}/{at}/{seq}/{run}/{}", row.noun, author.as_deref().unwrap_or_default());
        Request {
            id: digest::short_sha256(origin.as_bytes()),
            number: 0,
            work,
            author: author.clone(),
            at: *at,
            subject: RequestSubject {
                machine: name.clone(),
                cluster,
                installation: machine.find_installation().or(previous).cloned(),
                removals: machine.count_transitions(Transition::Delete),
            },
            state: RequestState::Open,
            begun: None,
            is_local: false,
        }
    }

    /// Takes over a request from the shared record. The record can close a request of this computer, but cannot change what it asks for.
    pub(super) fn import_request(&mut self, shared: &Request) {
        let name = &shared.subject.machine;
        let shared = Request { is_local: false, ..shared.clone() };
        let closed = self.closed_requests.get_mut(name).into_iter().flatten().find(|it| it.id == shared.id);
        if let Some(closed) = closed {
            if !shared.is_open() {
                *closed = shared;
            }
            return;
        }
        let known = self.machines.get_mut(name).and_then(|machine| {
            Some(machine.requests.remove(machine.requests.iter().position(|it| it.id == shared.id)?))
        });
        let request = match known.filter(|known| known.is_local) {
            Some(local) => Request { state: shared.state, begun: shared.begun, ..local },
            None => shared,
        };
        match request.is_open() {
            true => self.machine_mut(name).requests.push(request),
            false if request.is_local => self.file_closed_request(request),
            // The computer that has closed the request has reported that.
            false => self.closed_requests.entry(name.clone()).or_default().push(request),
        }
    }

    /// Notes the start of a step whose result a later observation may have to recognise.
    pub(super) fn begin_requested_work(&mut self, effect: &Effect) {
        if let Effect::Procedure {
            action: action @ (ProcedureAction::RestoreBackup | ProcedureAction::ResetEtcd),
            ..
        } = effect
        {
            let procedure = if *action == ProcedureAction::ResetEtcd { "recover" } else { "restore" };
            let all = self.machines.values_mut().flat_map(|machine| &mut machine.requests);
            all.filter(|request| request.work == Work::Pause)
                .for_each(|request| request.begun = Some(procedure.to_owned()));
        }
        let Some(machine) = effect.machine().and_then(|name| self.machines.get_mut(name)) else { return };
        for request in &mut machine.requests {
            match (&request.work, effect) {
                (Work::Reboot { .. }, Effect::Reboot { boot, .. }) => request.begun = Some(boot.clone()),
                (Work::Reinstall { scope: asked }, Effect::Install { installation, scope, .. })
                    if scope >= asked =>
                {
                    request.begun = Some(installation.clone());
                }
                _ => {}
            }
        }
    }

    /// Closes the requests that a finished step has carried out.
    pub(super) fn complete_requests(&mut self, effect: &Effect) {
        let Some(name) = effect.machine() else { return };
        let is_returning = self.is_returning_to_earlier_systems;
        let is_completed = |request: &Request| match request.work.kind() {
            RequestKind::Remove | RequestKind::Pause => effect.kind() == EffectKind::Forget,
            // The new identity mark completes this request, also if the step's result was lost.
            RequestKind::Reinstall => false,
            RequestKind::Rebuild => {
                matches!(effect.kind(), EffectKind::Switch | EffectKind::Confirm) && !is_returning
            }
            RequestKind::Renew => matches!(
                effect,
                Effect::Restart { renew: true, .. }
                    | Effect::Procedure { action: ProcedureAction::RenewCertificates(_), .. }
            ),
            RequestKind::Reboot => matches!(effect, Effect::Switch { restarts: true, .. }),
        };
        self.close_where(name, |request| is_completed(request).then_some(RequestState::Done));
    }

    /// Completes a reboot once the health checks have run, whether they passed or failed.
    pub(super) fn end_reboot(&mut self, name: &MachineName) {
        let machine = self.machine_mut(name);
        if machine.find_request(RequestKind::Reboot).is_some_and(|request| request.begun.is_some()) {
            machine.failures.remove(&EffectKind::Reboot);
            self.close_requests(name, RequestKind::Reboot, RequestState::Done);
        }
    }

    /// Closes a machine's requests of one kind.
    pub(super) fn close_requests(&mut self, name: &MachineName, kind: RequestKind, state: RequestState) {
        self.close_where(name, |request| (request.work.kind() == kind).then_some(state));
    }

    /// Makes the remaining requests void, before a machine's history is discarded.
    pub(super) fn void_requests(&mut self, name: &MachineName, reason: VoidReason) {
        self.close_where(name, |_| Some(RequestState::Void(reason)));
    }

    /// Compares a machine's open requests with the machine as it is known now, and closes those whose subject is gone.
    pub(super) fn review_requests(&mut self, name: &MachineName) {
        let mut verdicts = Vec::new();
        if let Some(machine) = self.machines.get(name) {
            verdicts.extend(machine.requests.iter().map(|request| {
                decide_end(request, self.initialized, machine, self.find_latest_number(request))
            }));
        }
        let mut verdicts = verdicts.into_iter();
        self.close_where(name, |_| verdicts.next().flatten());
        // The latest number of a series keeps all earlier requests from returning, so they need no entries of their own.
        if let Some(mut closed) = self.closed_requests.get(name).cloned() {
            closed.retain(|request| request.number == self.find_latest_number(request));
            self.closed_requests.insert(name.clone(), closed);
        }
    }

    /// Closes each open request of a machine for which `decide` returns a state.
    pub(super) fn close_where(
        &mut self,
        name: &MachineName,
        mut decide: impl FnMut(&Request) -> Option<RequestState>,
    ) {
        let Some(machine) = self.machines.get_mut(name) else { return };
        for request in std::mem::take(&mut machine.requests) {
            match decide(&request) {
                Some(state) => self.file_closed_request(Request { state, ..request }),
                None => self.machine_mut(name).requests.push(request),
            }
        }
    }

    fn file_closed_request(&mut self, request: Request) {
        if let RequestState::Void(_) = request.state {
            self.unreported_requests.push(request.clone());
        }
        if !request.is_shared_as_flag() {
            self.closed_requests.entry(request.subject.machine.clone()).or_default().push(request);
        }
    }

    fn find_latest_number(&self, request: &Request) -> u32 {
        let (name, series) = (&request.subject.machine, request.series());
        let open = self.machines.get(name).map(|machine| &machine.requests);
        let all = open.into_iter().chain(self.closed_requests.get(name)).flatten();
        all.filter(|other| other.series() == series).map(|other| other.number).max().unwrap_or(0)
    }
}

/// Decides whether an open request has ended. `latest` is the highest number of its series.
fn decide_end(
    request: &Request,
    cluster: Option<Timestamp>,
    machine: &MachineHistory,
    latest: u32,
) -> Option<RequestState> {
    let (subject, kind, installation) = (&request.subject, request.work.kind(), machine.find_installation());
    let is_other_installation = match (&subject.installation, installation) {
        (Some(meant), Some(found)) => meant != found,
        (Some(_), None) => machine.installing.is_none(),
        // An erasure never applies to an installation that its author did not know.
        (None, found) => found.is_some() && kind.row().erases,
    };
    let reason = if kind == RequestKind::Reinstall
        && installation.is_some()
        && request.begun.as_ref() == installation
    {
        return Some(RequestState::Done);
    } else if subject.cluster.is_some() && subject.cluster != cluster {
        VoidReason::OtherCluster
    } else if machine.count_transitions(Transition::Delete) > subject.removals
        || (machine.removed && kind != RequestKind::Remove)
    {
        VoidReason::Removed
    } else if is_other_installation {
        VoidReason::OtherInstallation
    } else if request.number < latest || kind.row().yields_to.iter().any(|other| machine.has_request(*other))
    {
        VoidReason::Superseded
    } else {
        return None;
    };
    Some(RequestState::Void(reason))
}
