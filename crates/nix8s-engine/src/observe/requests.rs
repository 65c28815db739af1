//! Reports the requests that no longer apply.

use std::io;

use nix8s_core::state::event::What;
use nix8s_core::state::observed::Observed;
use nix8s_core::state::request::Request;
use nix8s_core::state::request::RequestState;
use nix8s_core::state::request::VoidReason;
use nix8s_core::state::request::Work;

use crate::progress::Observer;
use crate::progress::Progress;
use crate::state::journal::Journal;
use crate::world::World;

/// Warns about each void request once, and withdraws the approvals of all closed requests.
pub(super) fn report_void_requests(
    world: &mut World,
    journal: &mut Journal,
    seen: &mut Observed,
    hear: &mut dyn Observer,
) -> io::Result<()> {
    let history = journal.history();
    let recorded = history.unreported_requests.iter().filter_map(|request| match request.state {
        RequestState::Void(reason) => Some((request, reason)),
        RequestState::Open | RequestState::Done | RequestState::Cancelled => None,
    });
    let observed = history
        .list_open_requests()
        .filter_map(|request| Some((request, find_void_reason(world, seen, request)?)));
    let mut events = Vec::new();
    for (request, reason) in recorded.chain(observed) {
        let (machine, kind) = (request.subject.machine.clone(), request.work.kind());
        let mut text = format!(
            "the {} of {machine} that {} requested is void, because {reason}",
            kind.row().noun,
            request.describe_author()
        );
        if matches!(reason, VoidReason::Superseded | VoidReason::EndedElsewhere) {
            text += &format!(". If you still want it, run `{}`", request.format_repetition());
        }
        // The warning comes first, so that a kill cannot swallow it.
        hear.on_progress(&Progress::Warning { text });
        events.push(What::RequestVoid { machine, id: request.id.clone(), kind, reason });
    }
    if !events.is_empty() {
        journal.record(events)?;
        seen.history = journal.history().clone();
    }
    seen.history.withdraw_closed_approvals(&mut world.approval);
    Ok(())
}

/// Finds what only an observation shows. The history does not record the installations of other clusters.
fn find_void_reason(world: &World, seen: &Observed, request: &Request) -> Option<VoidReason> {
    if request.work == Work::Pause {
        let node = seen.api.as_option()?.nodes.get(&request.subject.machine)?;
        return (!node.is_paused() && request.begun.is_none()).then_some(VoidReason::Uncordoned);
    }
    let mark = seen.machines.get(&request.subject.machine)?.probe.as_ref()?.mark.as_ref()?;
    let is_other = request.subject.installation.is_some() && mark.cluster != world.cluster.name.as_str();
    (request.work.kind().row().erases && is_other).then_some(VoidReason::OtherInstallation)
}
