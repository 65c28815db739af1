//! Converts between the facts of the shared record and the files of the state directory.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use nix8s_core::model::setting::form;
use nix8s_core::state::event::What;
use nix8s_core::state::history::Contact;
use nix8s_core::state::history::Fact;
use nix8s_core::state::history::History;
use nix8s_core::state::request::RequestState;
use nix8s_core::state::request::VoidReason;
use nix8s_core::state::shared_record::SharedRecord;
use serde::Deserialize;
use serde::Serialize;

use crate::port::Store;
use crate::state::export;
use crate::state::journal::Journal;
use crate::state::layout;
use crate::state::marker;
use crate::world::World;

#[derive(Serialize, Deserialize)]
struct LocalCopy<R> {
    /// The length of the event log that includes the record's facts.
    events: u64,
    record: R,
}

/// Reads this computer's copy. A copy that is damaged or ahead of the event log is ignored, so that all facts are imported again.
pub fn read_copy(store: &dyn Store, events: u64) -> io::Result<Option<SharedRecord>> {
    let copy = store
        .read(layout::SHARED_RECORD)?
        .and_then(|bytes| serde_json::from_slice::<LocalCopy<SharedRecord>>(&bytes).ok());
    Ok(copy.filter(|copy| copy.events <= events).map(|copy| copy.record))
}

pub fn save_copy(store: &dyn Store, journal: &Journal, record: &SharedRecord) -> io::Result<()> {
    store.write(
        layout::SHARED_RECORD,
        &serde_json::to_vec(&LocalCopy { events: journal.count_events(), record })?,
    )
}

fn read_state_versions(store: &dyn Store) -> io::Result<BTreeMap<String, String>> {
    // A damaged file is reported when the flake is generated.
    Ok(store
        .read(layout::RELEASES)?
        .and_then(|bytes| serde_json::from_slice(&bytes).ok())
        .unwrap_or_default())
}

/// Collects all facts that this computer shares.
pub fn collect_facts(world: &World, history: &History) -> io::Result<Vec<Fact>> {
    let mut facts = history.list_shared_facts(&world.cluster);
    let mut versions = read_state_versions(&*world.ports.store)?;
    for (name, _) in history.machines.iter().filter(|(_, machine)| machine.provisioned.is_some()) {
        let contact = world.machine(name).and_then(|machine| Contact::from_machine(machine));
        facts.extend(contact.map(|contact| Fact::Contact(name.clone(), Some(contact))));
        facts.extend(
            versions.remove(name.as_str()).map(|version| Fact::StateVersion(name.clone(), Some(version))),
        );
    }
    Ok(facts)
}

/// Records the facts of other computers. Returns whether the history has changed.
pub fn import_facts(world: &World, journal: &mut Journal, mut facts: Vec<Fact>) -> io::Result<bool> {
    let store = &*world.ports.store;
    let mut versions = Vec::new();
    for fact in &facts {
        match fact {
            // The machine may leave the configuration before this computer has applied anything.
            Fact::Contact(name, Some(_)) if store.read(&layout::config_path(name))?.is_none() => {
                world.machine(name).map_or(Ok(()), |machine| export::save_former(store, machine))?;
            }
            Fact::StateVersion(name, Some(version)) if (form::STATE_VERSION.check)(version).is_ok() => {
                versions.push((name.to_string(), version.clone()));
            }
            _ => {}
        }
    }
    if !versions.is_empty() {
        let all: BTreeMap<String, String> = read_state_versions(store)?.into_iter().chain(versions).collect();
        store.write(layout::RELEASES, &serde_json::to_vec_pretty(&all)?)?;
    }
    facts.retain(|fact| !matches!(fact, Fact::Contact(..) | Fact::StateVersion(..)));
    let has_facts = !facts.is_empty();
    if has_facts {
        marker::record_submissions(store, Some(&world.cluster), journal)?;
    }
    let facts = facts.iter().map(serde_json::to_value).collect::<Result<_, _>>()?;
    journal.record(has_facts.then_some(What::Imported { facts }))?;
    Ok(has_facts)
}

/// A request that was made while no control plane answered may have an outdated number. No other computer can have carried that
/// request out, so it is made again, unless it is destructive. `before` is this computer's copy from before the import.
pub fn repeat_unpublished_requests(journal: &mut Journal, before: &SharedRecord) -> io::Result<()> {
    for request in journal.history().unreported_requests.clone() {
        let is_outdated = request.state == RequestState::Void(VoidReason::Superseded)
            && request.is_local
            && request.number > 0;
        let was_published = || {
            before.list_facts().any(|fact| matches!(fact, Fact::Request(it) if it.series() == request.series() && (it.id == request.id || it.number > request.number)))
        };
        if is_outdated && !request.work.kind().row().is_destructive && !was_published() {
            journal.record_as(
                request.describe_author(),
                [What::for_request(request.subject.machine.clone(), request.work.clone())],
            )?;
        }
    }
    Ok(())
}

/// Adds the connection settings of members that this computer has never seen in a configuration. Returns whether any were added.
pub fn add_former_machines(world: &mut World, history: &History, record: &SharedRecord) -> io::Result<bool> {
    let known = world.former.len();
    for fact in record.list_facts() {
        if let Fact::Contact(name, Some(contact)) = fact
            && history.machines.contains_key(name)
            && world.machine(name).is_none()
            && let Some(machine) = contact.to_machine(name, &world.cluster)
        {
            export::save_former(&*world.ports.store, &machine)?;
            Arc::make_mut(&mut world.former).insert(name.clone(), Arc::new(machine));
        }
    }
    Ok(world.former.len() > known)
}
