//! Version 1 of the shared record had flags instead of requests. A flag has no id on which computers could agree, so a request from
//! that time is shared as a flag until it is closed.

use jiff::Timestamp;
use serde::Deserialize;
use serde::Serialize;

use super::History;
use super::MachineHistory;
use crate::model::Action;
use crate::model::MachineName;
use crate::state::event::Event;
use crate::state::request::RemovalMode;
use crate::state::request::Request;
use crate::state::request::RequestKind;
use crate::state::request::RequestState;
use crate::state::request::VoidReason;
use crate::state::request::Work;

/// Whether a machine has been removed or left behind, and the flags of a requested removal.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Removal {
    #[serde(skip_serializing_if = "is_default")]
    delete: bool,
    #[serde(skip_serializing_if = "is_default")]
    lost: bool,
    #[serde(skip_serializing_if = "is_default")]
    replace: bool,
    #[serde(skip_serializing_if = "is_default")]
    removed: bool,
    #[serde(skip_serializing_if = "is_default")]
    left_behind: bool,
}

/// When a machine's certificates were renewed, and the flags of the other requests.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Upkeep {
    #[serde(skip_serializing_if = "is_default")]
    rebuild: bool,
    #[serde(skip_serializing_if = "is_default")]
    rebuild_by: Option<Action>,
    #[serde(skip_serializing_if = "is_default")]
    renew: bool,
    #[serde(skip_serializing_if = "is_default")]
    renewed: Option<Timestamp>,
    #[serde(skip_serializing_if = "is_default")]
    reboot: Option<RebootFlag>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct RebootFlag {
    batch: String,
    boot: Option<String>,
}

pub(super) fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

impl Request {
    /// Whether version 1 of the shared record had a flag for this request. Erasures were not shared.
    pub(super) fn is_shared_as_flag(&self) -> bool {
        self.number == 0 && !self.work.kind().row().erases
    }
}

pub(super) fn export_flags(machine: &MachineHistory) -> (Removal, Upkeep) {
    let mut removal =
        Removal { removed: machine.removed, left_behind: machine.left_behind, ..Removal::default() };
    let mut upkeep = Upkeep { renewed: machine.renewed, ..Upkeep::default() };
    for request in machine.requests.iter().filter(|request| request.is_shared_as_flag()) {
        match request.work.clone() {
            Work::Remove { mode } => {
                removal.delete = true;
                (removal.lost, removal.replace) =
                    (mode != RemovalMode::InOrder, mode == RemovalMode::Replaced);
            }
            Work::Rebuild { action } => (upkeep.rebuild, upkeep.rebuild_by) = (true, action),
            Work::Renew => upkeep.renew = true,
            Work::Reboot { batch } => upkeep.reboot = Some(RebootFlag { batch, boot: request.begun.clone() }),
            Work::Reinstall { .. } | Work::Pause => {}
        }
    }
    (removal, upkeep)
}

impl History {
    pub(super) fn import_removal(&mut self, name: &MachineName, removal: &Removal, event: &Event) {
        let machine = self.machine_mut(name);
        (machine.removed, machine.left_behind) = (removal.removed, removal.left_behind);
        let mode = RemovalMode::from_flags(removal.lost, removal.replace);
        self.import_flag(
            name,
            RequestKind::Remove,
            removal.delete.then_some((Work::Remove { mode }, None)),
            event,
        );
    }

    pub(super) fn import_upkeep(&mut self, name: &MachineName, upkeep: &Upkeep, event: &Event) {
        let Upkeep { rebuild, rebuild_by: action, renew, renewed, reboot } = upkeep.clone();
        self.machine_mut(name).renewed = renewed;
        self.import_flag(
            name,
            RequestKind::Rebuild,
            rebuild.then_some((Work::Rebuild { action }, None)),
            event,
        );
        self.import_flag(name, RequestKind::Renew, renew.then_some((Work::Renew, None)), event);
        let reboot = reboot.map(|RebootFlag { batch, boot }| (Work::Reboot { batch }, boot));
        self.import_flag(name, RequestKind::Reboot, reboot, event);
    }

    /// Replaces the request that a flag represents. `flag` has the work, and how the work has begun.
    fn import_flag(
        &mut self,
        name: &MachineName,
        kind: RequestKind,
        flag: Option<(Work, Option<String>)>,
        event: &Event,
    ) {
        self.close_where(name, |request| {
            let state = match request.is_local && flag.is_none() {
                true => RequestState::Void(VoidReason::EndedElsewhere),
                false => RequestState::Cancelled,
            };
            (request.is_shared_as_flag() && request.work.kind() == kind).then_some(state)
        });
        if let Some((work, begun)) = flag {
            let request = Request { begun, ..self.build_request(name, work, event) };
            self.machine_mut(name).requests.push(request);
        }
    }
}
