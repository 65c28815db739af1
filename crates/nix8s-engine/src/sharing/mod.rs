//! Exchanges the shared record with the control planes: imports the decisions of other computers, and publishes this computer's
//! decisions. Like the Lease, the record is bookkeeping, and writing it is not a step of a plan: it only repeats events that are
//! already in a log.

mod local;

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use jiff::Timestamp;
use nix8s_core::model::Machine;
use nix8s_core::model::MachineName;
use nix8s_core::state::event::EVENT_VERSION;
use nix8s_core::state::event::Event;
use nix8s_core::state::event::What;
use nix8s_core::state::history::Fact;
use nix8s_core::state::history::History;
use nix8s_core::state::observed::ObservedMachine;
use nix8s_core::state::observed::Os;
use nix8s_core::state::request::Request;
use nix8s_core::state::roster::list_current_control_planes;
use nix8s_core::state::shared_record;
use nix8s_core::state::shared_record::SharedRecord;
use nix8s_core::tool::on_node;
use nix8s_core::value::digest;
use serde::Deserialize;

use crate::state::journal::Journal;
use crate::state::marker;
use crate::state::snapshot;
use crate::world::World;

/// Whether an exchange may write to the control planes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Direction {
    /// This computer imports facts, and writes nothing to the control planes.
    Import,
    /// The control planes get the merged record.
    Both,
}

/// This computer's copy of the record, and the control planes to exchange it with.
pub struct Sharing {
    direction: Direction,
    record: Option<SharedRecord>,
    /// The digest of the record's text.
    digest: Option<String>,
    /// The installed control planes that answered the last probe.
    holders: Vec<Arc<Machine>>,
    /// Whether all control planes have answered, and no installer hides a copy, so that a missing record has never existed or is lost.
    may_create: bool,
    /// Whether a control plane is known to have this computer's copy.
    is_published: bool,
    /// The length of the event log when the history last agreed with the record.
    agreed_at: Option<u64>,
}

/// The answer of one control plane. A missing or damaged file has no record.
pub struct RemoteCopy {
    machine: Arc<Machine>,
    record: Option<SharedRecord>,
    /// Whether a newer nix8s has written the file.
    is_newer: bool,
}

/// Whether a machine runs the system that nix8s has installed for this cluster.
pub fn is_installed(world: &World, name: &MachineName, seen: &ObservedMachine) -> bool {
    let probe = seen.probe.as_ref().filter(|probe| matches!(probe.os, Os::NixOs { .. }));
    let mark = probe.and_then(|probe| probe.mark.as_ref());
    mark.is_some_and(|mark| mark.cluster == world.cluster.name.as_str() && mark.machine == name.as_str())
}

fn list_control_planes(world: &World, history: &History) -> Vec<Arc<Machine>> {
    list_current_control_planes(&world.cluster, history).into_iter().cloned().collect()
}

/// Reads the record from every control plane that has one, for commands that do not observe the machines.
pub async fn fetch_existing_copies(world: &World, history: &History) -> Vec<RemoteCopy> {
    let mut copies = fetch_copies(world, &list_control_planes(world, history)).await;
    copies.retain(|copy| copy.record.is_some() || copy.is_newer);
    copies
}

/// Lists the open requests of all computers, and waits at most `patience` for each control plane. Records nothing.
///
/// # Errors
/// When the state directory cannot be read.
pub async fn fetch_open_requests(world: &World, patience: Duration) -> io::Result<Vec<Request>> {
    let ports = &world.ports;
    ports.exec.prepare_logins().await;
    let fetch = async |machine: &Arc<Machine>| {
        tokio::select! {
            biased;
            // Reading changes nothing, so it can be dropped.
            copies = fetch_copies(world, std::slice::from_ref(machine)) => copies,
            () = world.sleep(patience) => Vec::new(),
        }
    };
    let read = snapshot::read_history(&*ports.store)?;
    let mut history = marker::preview_submissions(&*ports.store, Some(&world.cluster), read.history)?;
    let copies = join_all(list_control_planes(world, &history).iter().map(fetch)).await;
    let mut record = local::read_copy(&*ports.store, read.end.seq)?
        .unwrap_or_else(|| SharedRecord::new(world.cluster.name.clone(), Timestamp::MIN));
    let facts =
        copies.into_iter().flatten().filter_map(|copy| copy.record).flat_map(|other| record.merge(other));
    let what = What::Imported { facts: facts.map(serde_json::to_value).collect::<Result<_, _>>()? };
    history.apply(&Event {
        v: EVENT_VERSION,
        seq: 0,
        at: ports.clock.now(),
        run: String::new(),
        author: None,
        what,
    });
    // A request that still waits for the lock has no time yet.
    let date = |request: &Request| Request {
        at: if request.at == Timestamp::UNIX_EPOCH { ports.clock.now() } else { request.at },
        ..request.clone()
    };
    Ok(history.list_open_requests().map(date).collect())
}

async fn fetch_copies(world: &World, machines: &[Arc<Machine>]) -> Vec<RemoteCopy> {
    #[derive(Deserialize)]
    struct Header {
        version: u32,
    }
    let fetch = |machine: Arc<Machine>| async move {
        let text = world
            .exec(&on_node::read_shared_record(&machine))
            .await
            .ok()
            .filter(|output| output.status == 0)?
            .stdout;
        if serde_json::from_str(&text).is_ok_and(|Header { version }| version > shared_record::VERSION) {
            return Some(RemoteCopy { machine, record: None, is_newer: true });
        }
        let record = serde_json::from_str(&text)
            .ok()
            .filter(|record: &SharedRecord| record.cluster == world.cluster.name);
        Some(RemoteCopy { machine, record, is_newer: false })
    };
    join_all(machines.iter().cloned().map(fetch)).await.into_iter().flatten().collect()
}

fn render_record(record: &SharedRecord) -> String {
    serde_json::to_string(record).expect("a record is plain data")
}

impl Sharing {
    /// Reads this computer's copy.
    ///
    /// # Errors
    /// When the state directory cannot be read.
    pub fn open(world: &World, journal: &Journal, direction: Direction) -> io::Result<Self> {
        let record = local::read_copy(&*world.ports.store, journal.count_events())?;
        let digest = record.as_ref().map(|record| digest::short_sha256(render_record(record).as_bytes()));
        Ok(Self {
            direction,
            record,
            digest,
            holders: Vec::new(),
            may_create: false,
            is_published: false,
            agreed_at: None,
        })
    }

    /// Whether this exchange may write to the machines.
    pub fn direction(&self) -> Direction {
        self.direction
    }

    /// Whether the user has asked for an empty cluster by destroying the previous cluster.
    pub fn follows_destroy(&self) -> bool {
        self.record.as_ref().is_some_and(|record| record.follows_destroy)
    }

    /// Whether a control plane has everything that this computer knew at the last exchange.
    pub fn is_published(&self) -> bool {
        self.is_published
    }

    /// Whether control planes have answered, but none of them has accepted the record.
    pub fn has_failed(&self) -> bool {
        self.record.is_some() && !self.holders.is_empty() && !self.is_published
    }

    /// Whether one of these copies differs from this computer's copy.
    pub fn differs_from(&self, copies: &[RemoteCopy]) -> bool {
        copies.iter().any(|copy| copy.is_newer || copy.record != self.record)
    }

    /// Exchanges the record if a probe shows another copy, or if the history has changed. Returns whether anything was imported.
    ///
    /// # Errors
    /// When the state directory cannot be read or written.
    pub async fn exchange_after_probes(
        &mut self,
        world: &mut World,
        journal: &mut Journal,
        machines: &BTreeMap<MachineName, ObservedMachine>,
    ) -> io::Result<bool> {
        let find_probe = |machine: &Arc<Machine>| machines.get(&machine.name)?.probe.as_ref();
        self.holders = list_control_planes(world, journal.history());
        self.may_create = self
            .holders
            .iter()
            .all(|machine| find_probe(machine).is_some_and(|probe| !probe.hides_system_of(&machine.name)));
        self.holders.retain(|machine| {
            machines.get(&machine.name).is_some_and(|seen| is_installed(world, &machine.name, seen))
        });
        if self.holders.iter().filter_map(find_probe).all(|probe| probe.shared_record == self.digest) {
            self.is_published = !self.holders.is_empty();
            return self.publish_changes(world, journal).await;
        }
        let copies = fetch_copies(world, &self.holders).await;
        self.exchange(world, journal, copies).await
    }

    /// Exchanges the record if the history has changed. Returns whether anything was imported.
    ///
    /// # Errors
    /// When the state directory cannot be read or written.
    pub async fn publish_changes(&mut self, world: &mut World, journal: &mut Journal) -> io::Result<bool> {
        if self.direction == Direction::Import
            || self.holders.is_empty()
            || self.agreed_at == Some(journal.count_events())
        {
            return Ok(false);
        }
        if let Some(record) = &self.record
            && record.list_differences(local::collect_facts(world, journal.history())?).is_empty()
        {
            self.agreed_at = Some(journal.count_events());
            return Ok(false);
        }
        // Another computer may have written since the last probe.
        let copies = fetch_copies(world, &self.holders).await;
        self.exchange(world, journal, copies).await
    }

    /// Merges these copies, and writes the result back. Returns whether anything was imported.
    ///
    /// # Errors
    /// When the state directory cannot be read or written.
    pub async fn exchange(
        &mut self,
        world: &mut World,
        journal: &mut Journal,
        copies: Vec<RemoteCopy>,
    ) -> io::Result<bool> {
        self.is_published = false;
        if let Some(RemoteCopy { machine, .. }) = copies.iter().find(|copy| copy.is_newer) {
            return Err(io::Error::other(format!(
                "a newer nix8s has written the shared record on {}: update nix8s",
                machine.name
            )));
        }
        let remote = || copies.iter().filter_map(|copy| copy.record.as_ref());
        // This computer still needs its history to finish the destruction that it has announced.
        if journal.history().destroyed.is_some()
            && remote().any(|record| record.follows_destroy && record.list_facts().next().is_none())
        {
            self.is_published = true;
            return Ok(false);
        }
        let may_create =
            self.may_create && self.direction == Direction::Both && copies.len() == self.holders.len();
        let created =
            remote().map(|record| record.created).max().or(may_create.then(|| world.ports.clock.now()));
        let start = |created| {
            let mut record = SharedRecord::new(world.cluster.name.clone(), created);
            record.follows_destroy = remote().any(|other| other.created == created && other.follows_destroy);
            record
        };
        let Some(mut record) =
            self.record.clone().or_else(|| created.map(start)).filter(|_| !copies.is_empty())
        else {
            return Ok(false);
        };
        let mut imported = Vec::new();
        for other in remote() {
            if *other != record {
                imported.extend(record.merge(other.clone()));
            }
        }
        // A state directory from an earlier nix8s release has no copy of the record, and may describe a cluster that was destroyed
        // since.
        if self.record.is_none() && record.follows_destroy {
            let known: BTreeSet<String> = record.list_facts().map(Fact::format_key).collect();
            let mut own = journal.history().list_shared_facts(&world.cluster);
            // A request names its cluster itself.
            own.retain(|fact| !matches!(fact, Fact::Request(_)));
            imported
                .extend(own.iter().filter(|fact| !known.contains(&fact.format_key())).map(Fact::to_empty));
        }
        let has_imported = local::import_facts(world, journal, imported)?
            | local::add_former_machines(world, journal.history(), &record)?;
        if let Some(before) = &self.record {
            local::repeat_unpublished_requests(journal, before)?;
        }
        if self.direction == Direction::Both {
            record.revise(record.list_differences(local::collect_facts(world, journal.history())?));
        }
        if self.record.as_ref() != Some(&record) {
            local::save_copy(&*world.ports.store, journal, &record)?;
        }
        self.agreed_at = Some(journal.count_events());
        self.distribute(world, record, &copies).await;
        Ok(has_imported)
    }

    /// Replaces the record of a destroyed cluster, so that every computer may create the cluster again.
    pub async fn publish_destruction(&mut self, world: &World) {
        let Some(record) =
            self.record.as_ref().map(|record| record.create_successor(world.ports.clock.now()))
        else {
            return;
        };
        let copies = fetch_copies(world, &self.holders).await;
        self.distribute(world, record, &copies).await;
    }

    async fn distribute(&mut self, world: &World, record: SharedRecord, copies: &[RemoteCopy]) {
        let text = render_record(&record);
        self.digest = Some(digest::short_sha256(text.as_bytes()));
        self.record = Some(record);
        let outdated = copies.iter().filter(|copy| copy.record != self.record);
        let commands: Vec<_> =
            outdated.map(|copy| on_node::write_shared_record(&copy.machine, text.clone())).collect();
        self.is_published = commands.len() < copies.len();
        if self.direction == Direction::Both {
            // A control plane that misses this write shows another digest in its next probe.
            let results = join_all(commands.iter().map(|command| world.exec(command))).await;
            self.is_published |= results.iter().flatten().any(|output| output.status == 0);
        }
    }
}
