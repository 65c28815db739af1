//! The model of reality: machines, etcd, the API server's objects, the operator's own computer, and future
//! events. Every change goes through a `…_mut` method, which marks the record for the journal.

pub mod authority;
pub mod backup;
mod disks;
pub mod due;
mod encryption;
pub mod equipment;
pub mod etcd;
pub mod host;
pub mod kubernetes;
pub mod lease;
pub mod node;
pub mod pod;
pub mod power;
pub mod secret;
pub mod system;
pub mod vm;
pub mod volume;

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::sync::Arc;

use due::Due;
use etcd::Etcd;
use host::Host;
use nix8s_core::model::Cluster;
use nix8s_core::model::MachineName;
use nix8s_core::model::StorePath;
use nix8s_core::secret::Secret;
use node::Node;
use pod::Workload;
use pod::WorldPod;
use serde::Deserialize;
use serde::Serialize;
use system::BuiltSystem;

use crate::check::Check;
use crate::explore::tape::Tape;
use crate::fault::step::StepFault;
use crate::random::Random;
use crate::watch::Watch;

/// Milliseconds since 1970: cheap to compare and to store.
pub type Ms = i64;

/// A second in [`Ms`].
pub const SECOND: Ms = 1000;

/// Forever: for faults that only the user can end.
pub const FOR_EVER: Ms = i64::MAX;

/// The whole simulated world. A clone is independent of the original.
#[derive(Debug, Clone)]
pub struct World {
    /// The configuration that the simulated `nix eval` evaluates.
    pub fleet: Arc<Cluster>,
    /// The seed of all random values.
    pub seed: u64,
    /// The current time.
    pub now: Ms,
    /// Hardware, by the name of the machine in the configuration.
    pub hosts: BTreeMap<MachineName, Host>,
    /// Node objects.
    pub nodes: BTreeMap<MachineName, Node>,
    /// Pods, by name.
    pub pods: BTreeMap<String, WorldPod>,
    /// All systems that were ever evaluated or installed.
    pub systems: BTreeMap<StorePath, BuiltSystem>,
    /// Everything that does not belong to one machine.
    pub common: Common,
    /// Future events.
    pub dues: BTreeMap<(Ms, u64), Due>,
    /// The invariant checks, which observe the world independently of nix8s.
    pub check: Check,
    /// Records interruptions, if the caller is interested in them.
    pub watch: Option<Box<Watch>>,
    /// Decides which faults happen when a simulation is replayed.
    pub tape: Option<Arc<Tape>>,
    /// Whether a configured machine has the address of a member that is being removed.
    pub awaits_name: bool,
    /// The fault that waits for its step.
    pub step_fault: Option<StepFault>,
    changed: BTreeSet<Key>,
    addresses: BTreeMap<String, MachineName>,
    evaluated: BTreeMap<String, Arc<str>>,
}

/// Everything that does not belong to one machine.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Common {
    /// The etcd cluster, once it has been created.
    pub etcd: Option<Etcd>,
    /// The secrets that exist. There is a secret for each machine, so the set has its own record in the journal.
    #[serde(skip)]
    pub secrets: BTreeSet<Secret>,
    /// Systems in the operator's store, each with a record of its own in the journal.
    #[serde(skip)]
    pub built: BTreeSet<StorePath>,
    /// Installed releases of platforms.
    pub platforms: BTreeMap<String, String>,
    /// Objects that were applied, by kind and name.
    #[serde(default)]
    pub objects: BTreeMap<String, serde_json::Value>,
    /// kubeadm's bootstrap tokens and certificate keys, and when each expires.
    pub tokens: BTreeMap<String, Ms>,
    /// Virtual machines that Terraform created, with their addresses.
    #[serde(default)]
    pub vms: BTreeMap<MachineName, String>,
    /// Virtual machines that Lima created, and whether they run.
    #[serde(default)]
    pub lima: BTreeMap<MachineName, bool>,
    /// The Lima machines whose API server is forwarded to a port of the operator's computer.
    #[serde(default)]
    pub forwarded: BTreeSet<MachineName>,
    /// The virtual machines that should exist according to Terraform's latest plan.
    #[serde(default)]
    pub vms_planned: Option<BTreeSet<MachineName>>,
    /// The workloads of the cluster.
    pub workloads: Vec<Workload>,
    /// The content of the ConfigMap in which a rollout records how ready the workloads were.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub watched: BTreeMap<MachineName, BTreeMap<String, u32>>,
    /// Replicated volumes, by name.
    #[serde(default)]
    pub volumes: BTreeMap<String, volume::Copies>,
    /// Until when the API server fails.
    pub api_failing: Ms,
    /// Until when the operator's disk is full.
    pub here_full: Ms,
    /// Systems that are broken, and how.
    pub poison: BTreeMap<StorePath, system::Poison>,
    /// How many of a thousand newly evaluated systems are broken.
    pub poison_permille: u64,
    /// Counts random draws, ids and timers.
    pub count: u64,
    /// The time after which no fault begins.
    pub faults_until: Ms,
    /// Contents of users' scripts that were run, which the simulation only records.
    #[serde(default)]
    pub ran: BTreeSet<String>,
    /// The time from which the pod network works. If the distribution has no pod network, the user installs one after the cluster
    /// was initialised.
    #[serde(default)]
    pub connected: Ms,
    /// The backups, with the oldest backup first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub backups: Vec<backup::Backup>,
    /// The secrets that were rotated, by name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub rotated: BTreeMap<String, secret::Versions>,
    /// The Lease of nix8s.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lease: Option<lease::Lease>,
    /// The first violation of a safety rule. It is stored, because the process that caused it may be killed before it can report it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub violation: Option<String>,
    /// The UUIDs of the new mainboards that the user has accepted. Only the explorer sees that command, and writes this set.
    #[serde(default)]
    pub accepted_mainboards: BTreeSet<String>,
}

/// The key of a record in the journal.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Key {
    /// [`World::common`], without the parts that have keys of their own.
    Common,
    /// The counter of random draws, ids and timers: [`Common::count`].
    Count,
    /// The secrets that exist: [`Common::secrets`].
    Secrets,
    /// One of [`Common::built`].
    Built(StorePath),
    /// One of [`World::hosts`].
    Host(MachineName),
    /// One of [`World::nodes`].
    Node(MachineName),
    /// One of [`World::pods`].
    Pod(String),
    /// One of [`World::systems`].
    System(StorePath),
    /// One of [`World::dues`].
    Due((Ms, u64)),
}

impl World {
    /// A world without machines.
    pub fn new(fleet: Arc<Cluster>, seed: u64, now: Ms) -> Self {
        Self {
            check: Check::new(Arc::clone(&fleet)),
            watch: None,
            tape: None,
            fleet,
            seed,
            now,
            hosts: BTreeMap::new(),
            nodes: BTreeMap::new(),
            pods: BTreeMap::new(),
            systems: BTreeMap::new(),
            common: Common { faults_until: now, ..Common::default() },
            dues: BTreeMap::new(),
            awaits_name: false,
            step_fault: None,
            changed: BTreeSet::new(),
            addresses: BTreeMap::new(),
            evaluated: BTreeMap::new(),
        }
    }

    /// Changes the configuration that the simulated `nix eval` evaluates.
    pub fn set_fleet(&mut self, fleet: Arc<Cluster>) {
        self.check.start_rollout(Arc::clone(&fleet), self.now);
        self.fleet = fleet;
        self.evaluated.clear();
    }

    /// Returns a random number generator for one purpose. Every call returns a different generator.
    pub fn random(&mut self, purpose: &str) -> Random {
        self.common.count += 1;
        Random::new(self.seed ^ self.common.count.wrapping_mul(0x2545_f491_4f6c_dd1d), purpose)
    }

    /// A number that was not used before.
    pub fn next_id(&mut self) -> u64 {
        self.changed.insert(Key::Count);
        self.common.count += 1;
        self.common.count
    }

    /// Adds secrets to those that exist.
    pub fn add_secrets(&mut self, secrets: BTreeSet<Secret>) {
        self.changed.insert(Key::Secrets);
        self.common.secrets.extend(secrets);
    }

    /// Adds a system to the operator's store.
    pub fn add_built(&mut self, path: StorePath) {
        self.changed.insert(Key::Built(path.clone()));
        self.common.built.insert(path);
    }

    /// A random duration in this range of seconds.
    pub fn random_duration(&mut self, purpose: &str, low: u64, high: u64) -> Ms {
        self.random(purpose).between(low * 1000, high * 1000) as Ms
    }

    /// Mutable access to the state that does not belong to a single machine.
    pub fn common_mut(&mut self) -> &mut Common {
        self.changed.insert(Key::Common);
        &mut self.common
    }

    /// Mutable access to the hardware of a machine.
    pub fn host_mut(&mut self, name: &MachineName) -> Option<&mut Host> {
        let found = self.hosts.get_mut(name)?;
        self.changed.insert(Key::Host(name.clone()));
        Some(found)
    }

    /// Mutable access to a Node object.
    pub fn node_mut(&mut self, name: &MachineName) -> Option<&mut Node> {
        let found = self.nodes.get_mut(name)?;
        self.changed.insert(Key::Node(name.clone()));
        Some(found)
    }

    /// Mutable access to a pod.
    pub fn pod_mut(&mut self, name: &str) -> Option<&mut WorldPod> {
        let found = self.pods.get_mut(name)?;
        self.changed.insert(Key::Pod(name.to_owned()));
        Some(found)
    }

    /// Adds hardware to the world. Another host with the same address loses that address.
    pub fn add_host(&mut self, host: Host) {
        self.changed.insert(Key::Host(host.name.clone()));
        let before = self.addresses.insert(host.address.clone(), host.name.clone());
        if let Some(other) = before.filter(|other| *other != host.name)
            && let Some(other) = self.host_mut(&other)
        {
            other.address = other.name.to_string();
        }
        self.lose_copies(&host.name);
        self.hosts.insert(host.name.clone(), host);
    }

    /// Whether a machine is a Node or a member of etcd.
    pub fn is_member(&self, name: &MachineName) -> bool {
        self.nodes.contains_key(name)
            || self.common.etcd.as_ref().is_some_and(|e| e.members.contains_key(name))
    }

    /// Renames hardware; its content stays the same.
    pub fn rename_host(&mut self, name: &MachineName, new: &MachineName) {
        let Some(host) = self.hosts.remove(name) else { return };
        self.changed.insert(Key::Host(name.clone()));
        self.addresses.remove(&host.address);
        self.add_host(Host { name: new.clone(), ..host });
    }

    /// The hardware of a configured machine: the host with that name, or else the host that still has the machine's address.
    pub fn find_host_for(&self, name: &MachineName) -> Option<&Host> {
        let at_address = || {
            let host = self.fleet.machines.get(name)?.ssh.host.as_deref()?;
            self.hosts.get(self.machine_at_address(host)?)
        };
        self.hosts.get(name).or_else(at_address)
    }

    /// Removes hardware from the world.
    pub fn remove_host(&mut self, name: &MachineName) {
        if let Some(host) = self.hosts.remove(name) {
            self.addresses.remove(&host.address);
            self.changed.insert(Key::Host(name.clone()));
        }
    }

    /// Adds a Node object to the API server.
    pub fn add_node(&mut self, name: &MachineName, node: Node) {
        self.changed.insert(Key::Node(name.clone()));
        self.nodes.insert(name.clone(), node);
    }

    /// Removes a Node object.
    pub fn remove_node(&mut self, name: &MachineName) {
        self.nodes.remove(name);
        self.changed.insert(Key::Node(name.clone()));
    }

    /// Adds a pod.
    pub fn add_pod(&mut self, pod: WorldPod) {
        self.changed.insert(Key::Pod(pod.name.clone()));
        self.pods.insert(pod.name.clone(), pod);
    }

    /// Removes a pod.
    pub fn remove_pod(&mut self, name: &str) {
        self.pods.remove(name);
        self.changed.insert(Key::Pod(name.to_owned()));
    }

    /// The machine that answers at an address.
    pub fn machine_at_address(&self, address: &str) -> Option<&MachineName> {
        self.addresses.get(address)
    }

    /// The records that have changed since the last call.
    pub fn take_changed(&mut self) -> BTreeSet<Key> {
        std::mem::take(&mut self.changed)
    }

    /// Whether any record has changed.
    pub(crate) fn has_changed(&self) -> bool {
        !self.changed.is_empty()
    }

    pub(crate) fn note_changed(&mut self, key: Key) {
        self.changed.insert(key);
    }
}
