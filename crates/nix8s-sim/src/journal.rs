//! Stores the world in a file: one line of JSON for every moment in which records changed, compacted when it
//! is opened. Everything that was written survives if the process is killed at any moment.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::fs::File;
use std::fs::OpenOptions;
use std::io;
use std::io::Write;
use std::path::Path;
use std::path::PathBuf;
use std::sync::Arc;

use nix8s_core::model::Cluster;
use nix8s_core::model::MachineName;
use nix8s_core::model::StorePath;
use nix8s_core::secret::Secret;
use serde::Deserialize;
use serde::Serialize;

use crate::world::Common;
use crate::world::Key;
use crate::world::Ms;
use crate::world::World;
use crate::world::due::Due;
use crate::world::host::Host;
use crate::world::node::Node;
use crate::world::pod::WorldPod;
use crate::world::system::BuiltSystem;

/// The file's name in the state directory.
pub const FILE: &str = nix8s_engine::state::layout::WORLD;

/// An open journal.
#[derive(Debug)]
pub struct Journal {
    dir: PathBuf,
    file: File,
    written: Ms,
    /// The write error after which the file is behind the world. From then on, the world exists only in memory, and nix8s must not
    /// record anything about it.
    broken: Option<(io::ErrorKind, String)>,
}

/// A line of the journal.
#[derive(Debug, Serialize, Deserialize)]
struct Line<'a> {
    /// The world's time.
    t: Ms,
    /// The changed records. A record without a value was deleted.
    r: Vec<Record<'a>>,
}

#[derive(Debug, Serialize, Deserialize)]
enum Record<'a> {
    Seed(u64),
    Common(Box<Cow<'a, Common>>),
    Count(u64),
    Secrets(Cow<'a, BTreeSet<Secret>>),
    Built(StorePath),
    #[serde(rename = "Metal")]
    Host(MachineName, Option<Box<Cow<'a, Host>>>),
    Node(MachineName, Option<Cow<'a, Node>>),
    Pod(String, Option<Cow<'a, WorldPod>>),
    System(StorePath, Option<Cow<'a, BuiltSystem>>),
    Due(Ms, u64, Option<Cow<'a, Due>>),
}

/// How much time may pass without a line: a restart sets the clock back by no more than this.
const WRITE_INTERVAL_MAX: Ms = 5_000;

impl Journal {
    /// Reads the world, if the directory has one; an incomplete last line is ignored.
    ///
    /// # Errors
    /// If the file cannot be read, or is damaged before its last line.
    pub fn read(dir: &Path, fleet: &Arc<Cluster>) -> io::Result<Option<World>> {
        let text = match std::fs::read(dir.join(FILE)) {
            Ok(bytes) => bytes,
            Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(e) => return Err(e),
        };
        let damaged = |why: &dyn std::fmt::Display| {
            let path = dir.join(FILE);
            let message = format!(
                "{} is damaged ({why}): restore it, or begin with blank machines: `nix8s reset CLUSTER --simulate --machines`",
                path.display()
            );
            io::Error::new(io::ErrorKind::InvalidData, message)
        };
        if text.is_empty() {
            return Err(damaged(&"it is empty"));
        }
        let mut world = World::new(Arc::clone(fleet), 0, 0);
        let mut any = false;
        for line in text.split_inclusive(|b| *b == b'\n') {
            // The last line may be incomplete, or complete without a newline. The first line is always complete, because it was
            // written before the file was renamed into place.
            let is_torn = line.last() != Some(&b'\n') && any;
            let line: Line<'_> = match serde_json::from_slice(line) {
                Ok(line) => line,
                Err(_) if is_torn => break,
                Err(error) => return Err(damaged(&error)),
            };
            any = true;
            world.now = line.t;
            for record in line.r {
                apply_record(&mut world, record);
            }
        }
        world.update_earlier_digests();
        world.take_changed();
        Ok(Some(world))
    }

    /// Writes the whole world, and keeps the file open for changes.
    ///
    /// # Errors
    /// If the directory cannot be written.
    pub fn create(dir: &Path, world: &World) -> io::Result<Self> {
        std::fs::create_dir_all(dir)?;
        let (path, temporary) = (dir.join(FILE), dir.join(format!("{FILE}.new")));
        let write = || {
            let mut file = File::create(&temporary)?;
            file.write_all(&encode(world.now, list_all_records(world)))?;
            file.sync_all()?;
            std::fs::rename(&temporary, &path)?;
            OpenOptions::new().append(true).open(&path)
        };
        let file = write().map_err(|error: io::Error| {
            // An incomplete file would only take up space.
            let _ = std::fs::remove_file(&temporary);
            io::Error::new(error.kind(), format!("{}: {error}", path.display()))
        })?;
        Ok(Self { dir: dir.to_owned(), file, written: world.now, broken: None })
    }

    /// Writes the whole world again, so that the next reader gets its current state without the history.
    pub(crate) fn compact(&mut self, world: &World) -> io::Result<()> {
        *self = Self::create(&self.dir, world)?;
        Ok(())
    }

    /// Lets another process use the file while `wait` runs, and then reads the world again. Returns whether the file has changed.
    pub(crate) fn lend(&mut self, world: &mut World, wait: impl FnOnce()) -> io::Result<bool> {
        let path = self.dir.join(FILE);
        let before = std::fs::read(&path)?;
        wait();
        let mut returned = Self::read(&self.dir, &world.fleet)?.ok_or(io::ErrorKind::NotFound)?;
        std::mem::swap(&mut returned.check, &mut world.check);
        *world = returned;
        let has_changed = std::fs::read(&path)? != before;
        self.compact(world).map(|()| has_changed)
    }

    /// Fails if a change could not be written.
    pub(crate) fn ensure_written(&self) -> io::Result<()> {
        match &self.broken {
            None => Ok(()),
            Some((kind, error)) => Err(io::Error::new(*kind, error.clone())),
        }
    }

    /// Writes all changes as one line.
    pub(crate) fn write_changes(&mut self, world: &mut World) {
        if !world.has_changed() && world.now < self.written + WRITE_INTERVAL_MAX {
            return;
        }
        let keys = world.take_changed();
        let records = keys.into_iter().map(|key| build_record(world, key)).collect();
        self.written = world.now;
        if self.broken.is_none()
            && let Err(error) = self.file.write_all(&encode(world.now, records))
        {
            self.broken = Some((error.kind(), format!("{}: {error}", self.dir.join(FILE).display())));
        }
    }
}

fn encode(t: Ms, r: Vec<Record<'_>>) -> Vec<u8> {
    let mut line = serde_json::to_vec(&Line { t, r }).expect("records are plain data");
    line.push(b'\n');
    line
}

fn build_record(world: &World, key: Key) -> Record<'_> {
    match key {
        Key::Common => Record::Common(Box::new(Cow::Borrowed(&world.common))),
        Key::Count => Record::Count(world.common.count),
        Key::Secrets => Record::Secrets(Cow::Borrowed(&world.common.secrets)),
        Key::Built(path) => Record::Built(path),
        Key::Host(name) => {
            let value = world.hosts.get(&name).map(Cow::Borrowed).map(Box::new);
            Record::Host(name, value)
        }
        Key::Node(name) => {
            let value = world.nodes.get(&name).map(Cow::Borrowed);
            Record::Node(name, value)
        }
        Key::Pod(name) => {
            let value = world.pods.get(&name).map(Cow::Borrowed);
            Record::Pod(name, value)
        }
        Key::System(path) => {
            let value = world.systems.get(&path).map(Cow::Borrowed);
            Record::System(path, value)
        }
        Key::Due(at) => Record::Due(at.0, at.1, world.dues.get(&at).map(Cow::Borrowed)),
    }
}

fn list_all_records(world: &World) -> Vec<Record<'_>> {
    let keys = [Key::Common, Key::Secrets]
        .into_iter()
        .chain(world.common.built.iter().cloned().map(Key::Built))
        .chain(world.hosts.keys().cloned().map(Key::Host))
        .chain(world.nodes.keys().cloned().map(Key::Node))
        .chain(world.pods.keys().cloned().map(Key::Pod))
        .chain(world.systems.keys().cloned().map(Key::System))
        .chain(world.dues.keys().copied().map(Key::Due));
    std::iter::once(Record::Seed(world.seed)).chain(keys.map(|key| build_record(world, key))).collect()
}

fn apply_record(world: &mut World, record: Record<'_>) {
    match record {
        Record::Seed(seed) => world.seed = seed,
        Record::Common(common) => {
            // Parts with records of their own are not included here.
            let Common { secrets, built, .. } = std::mem::take(&mut world.common);
            world.common = Common { secrets, built, ..common.into_owned() };
        }
        Record::Count(count) => world.common.count = count,
        Record::Secrets(secrets) => world.common.secrets = secrets.into_owned(),
        Record::Built(path) => {
            world.common.built.insert(path);
        }
        Record::Host(_, Some(host)) => world.add_host(host.into_owned()),
        Record::Host(name, None) => world.remove_host(&name),
        Record::Node(name, Some(node)) => world.add_node(&name, node.into_owned()),
        Record::Node(name, None) => world.remove_node(&name),
        Record::Pod(_, Some(pod)) => world.add_pod(pod.into_owned()),
        Record::Pod(name, None) => world.remove_pod(&name),
        Record::System(path, value) => {
            if let Some(kind) = value {
                world.systems.insert(path, kind.into_owned());
            }
        }
        Record::Due(at, id, Some(due)) => {
            world.dues.insert((at, id), due.into_owned());
        }
        Record::Due(at, id, None) => {
            world.dues.remove(&(at, id));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::fleet;

    fn cluster() -> Arc<Cluster> {
        let distribution = nix8s_core::model::Distribution::K3s;
        Arc::new(fleet::build_cluster(&fleet::Shape {
            control_planes: 1,
            workers: 1,
            others: 0,
            distribution,
            minor: 34,
        }))
    }

    fn world() -> World {
        World::new(cluster(), 7, 1_000)
    }

    #[test]
    fn a_full_disk_is_reported_and_the_world_continues_in_memory() {
        let dir = tempfile::tempdir().expect("a directory");
        let mut world = world();
        let mut journal = Journal::create(dir.path(), &world).expect("there is room");
        journal.ensure_written().expect("it is whole");
        journal.file = OpenOptions::new().append(true).open("/dev/full").expect("Linux has it");
        world.now += WRITE_INTERVAL_MAX;
        journal.write_changes(&mut world);
        let error = journal.ensure_written().expect_err("nothing more may be remembered");
        assert_eq!(error.kind(), io::ErrorKind::StorageFull);
        assert!(error.to_string().contains(FILE), "{error}");
    }

    #[test]
    fn a_missing_last_newline_is_accepted_and_a_damaged_world_is_an_error() {
        let dir = tempfile::tempdir().expect("a directory");
        Journal::create(dir.path(), &world()).expect("it can be written");
        let path = dir.path().join(FILE);
        let whole = fs::read(&path).expect("it is there");
        let read = || Journal::read(dir.path(), &cluster());
        for kept in [&whole[..whole.len() - 1], &whole[..], &[&whole[..], b"{\"t\":9"].concat()] {
            fs::write(&path, kept).expect("it can be written");
            assert_eq!(read().expect("it can be read").expect("there is a world").seed, 7);
        }
        for damaged in [&whole[..whole.len() / 2], b"", b"\n"] {
            fs::write(&path, damaged).expect("it can be written");
            let error = read().expect_err("it is damaged").to_string();
            assert!(error.contains(FILE), "{error}");
        }
        fs::remove_file(&path).expect("it is there");
        assert!(read().expect("there is nothing to read").is_none());
    }
}
