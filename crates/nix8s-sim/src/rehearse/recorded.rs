//! Builds the starting state of a rehearsal for real machines: a world that matches the last records in their state directory, and
//! the assumptions that were needed to build it.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;

use nix8s_core::model::Cluster;
use nix8s_core::model::Distribution;
use nix8s_core::model::Machine;
use nix8s_core::model::MachineName;
use nix8s_core::model::Role;
use nix8s_core::model::StorePath;
use nix8s_core::state::history::History;
use nix8s_core::state::history::MachineHistory;
use nix8s_core::state::membership;
use nix8s_core::state::observed::CORDON_ANNOTATION;
use nix8s_core::state::observed::Cordon;
use nix8s_core::state::observed::Foundation;
use nix8s_core::state::observed::IdentityMark;
use nix8s_core::state::observed::SshReachability;
use nix8s_engine::port::Store;
use nix8s_engine::state::export;
use nix8s_engine::state::export::MachineRecord;
use nix8s_engine::state::memory::Memory;
use nix8s_engine::state::overview;
use nix8s_engine::state::overview::Overview;
use nix8s_engine::state::snapshot;

use crate::BEGINNING;
use crate::make;
use crate::world::Ms;
use crate::world::World;
use crate::world::authority::Authority;
use crate::world::etcd::Etcd;
use crate::world::host::Content;
use crate::world::host::Health;
use crate::world::host::Host;
use crate::world::host::Installed;
use crate::world::host::JoinState;
use crate::world::host::Running;
use crate::world::host::SecretFiles;
use crate::world::node::Node;
use crate::world::system::BuiltSystem;
use crate::world::system::evaluate_system;

/// A starting state that was derived from the records of real machines.
pub struct RecordedWorld {
    /// Machines as they were last recorded.
    pub world: World,
    /// The history of these machines.
    pub store: Memory,
    /// Facts that were not recorded and had to be assumed, as sentences.
    pub assumed: Vec<String>,
}

/// How long ago the recorded state is assumed to have begun: longer than any waiting time.
const SETTLED: Ms = 3_600_000;

/// A world that matches the last records in a state directory; `None` if no machine is recorded.
///
/// # Errors
/// If the state directory could not be read.
pub fn build_world_from_records(
    cluster: &Arc<Cluster>,
    store: &dyn Store,
    seed: u64,
) -> io::Result<Option<RecordedWorld>> {
    let history = snapshot::read_history(store)?.history;
    if history == History::default() {
        return Ok(None);
    }
    let overview = overview::read(store)?;
    let events = store.read_events()?;
    let last = overview.as_ref().map(|overview| overview.at).max(events.last().map(|event| event.at));
    let now = last.map_or(BEGINNING, |at| at.as_millisecond());
    let mut maker = WorldBuilder {
        cluster,
        overview,
        world: World::new(Arc::clone(cluster), seed, now),
        history: history.clone(),
        unknown: BTreeMap::new(),
        etcd: None,
    };
    maker.world.common_mut().workloads = make::create_workloads(cluster);
    let remembered = history.machines.keys().filter(|name| !cluster.machines.contains_key(*name));
    let names: BTreeSet<MachineName> = cluster.machines.keys().chain(remembered).cloned().collect();
    maker.etcd = maker.create_etcd(&names);
    for name in &names {
        maker.add_machine(name, &export::read_machine_record(store, name)?);
    }
    maker.add_cluster_state(store)?;
    let WorldBuilder { world, mut history, unknown, .. } = maker;
    // Machines that an earlier run affected do not count for this one.
    history.affected.clear();
    history.installed.clear();
    let kept = Memory::new();
    snapshot::save(&kept, &history)?;
    for name in &names {
        for path in [
            nix8s_engine::state::layout::config_path(name),
            nix8s_engine::state::layout::delete_marker_path(name),
        ] {
            if let Some(bytes) = store.read(&path)? {
                kept.write(&path, &bytes)?;
            }
        }
    }
    Ok(Some(RecordedWorld { world, store: kept, assumed: describe_assumptions(unknown) }))
}

/// Facts that were not recorded, and the machines that they concern: `None` is the cluster.
type Assumptions = BTreeMap<&'static str, BTreeSet<Option<MachineName>>>;

fn describe_assumptions(unknown: Assumptions) -> Vec<String> {
    let sentence = |(what, whom): (&'static str, BTreeSet<Option<MachineName>>)| {
        let names: Vec<String> = whom.iter().flatten().map(ToString::to_string).collect();
        match names.as_slice() {
            [] => what.to_owned(),
            [one] => format!("{one}: {what}"),
            [one, two] => format!("{one} and {two}: {what}"),
            [one, two, rest @ ..] => format!("{one}, {two} and {} more: {what}", rest.len()),
        }
    };
    unknown.into_iter().map(sentence).collect()
}

struct WorldBuilder<'a> {
    cluster: &'a Arc<Cluster>,
    overview: Option<Overview>,
    world: World,
    history: History,
    unknown: Assumptions,
    etcd: Option<u64>,
}

impl WorldBuilder<'_> {
    fn assume(&mut self, name: Option<&MachineName>, what: &'static str) {
        self.unknown.entry(what).or_default().insert(name.cloned());
    }

    /// Creates etcd with every machine that was a control plane according to the records, and returns its id.
    fn create_etcd(&mut self, names: &BTreeSet<MachineName>) -> Option<u64> {
        self.history.initialized?;
        let is_voter = |name: &&MachineName| {
            let joined = self.history.machines.get(*name).and_then(|history| history.joined.as_ref());
            joined.is_some_and(|joined| joined.role == Role::ControlPlane)
        };
        let voters: Vec<MachineName> = names.iter().filter(is_voter).cloned().collect();
        let first = self.history.first_server.clone().or_else(|| voters.first().cloned())?;
        let id = self.world.next_id();
        let members = voters.iter().map(|name| (name.clone(), format!("{:x}", self.world.next_id())));
        let members: BTreeMap<MachineName, String> = members.collect();
        if members.is_empty() {
            return None;
        }
        self.assume(None, "every control plane that answered votes in etcd, and works");
        let version = self.overview.as_ref().map(|overview| overview.version.clone());
        // It is assumed that the cluster was created with the current configuration.
        let (endpoint, encrypts) = (None, self.cluster.secrets.encryption_at_rest);
        self.world.common_mut().etcd = Some(Etcd {
            departed: BTreeSet::new(),
            former_voters: BTreeSet::new(),
            id,
            members,
            learners: BTreeSet::new(),
            first,
            version,
            endpoint,
            encrypts,
            authority: Authority::default(),
            token: 0,
        });
        Some(id)
    }

    fn add_machine(&mut self, name: &MachineName, recorded: &MachineRecord) {
        let wanted = self.cluster.machines.get(name).cloned();
        let Some(machine) = wanted.as_deref().or(recorded.machine.as_ref()) else { return };
        let mut host = make::create_host(self.world.seed, machine);
        host.up_at = 0;
        let history = self.history.machines.get(name).cloned().unwrap_or_default();
        if history.provisioned.is_none() && history.joined.is_none() {
            self.assume(Some(name), "never installed, so its disks are blank and it answers as an installer");
            return self.world.add_host(host);
        }
        let Some(kind) = self.guess_running_system(name, machine, recorded) else {
            self.assume(Some(name), "its running system is unknown, so the machine is left out");
            return;
        };
        self.mark_installed(&mut host, &history, &kind);
        let state = recorded.state.as_ref();
        match state.map(|state| &state.reach) {
            Some(SshReachability::Answered) => {}
            Some(SshReachability::Unknown) | None => {
                self.assume(Some(name), "its reachability was never recorded, so it is assumed to answer");
            }
            Some(SshReachability::Refused | SshReachability::Locked | SshReachability::TimedOut) => {
                host.power = false;
            }
            Some(SshReachability::Denied { .. }) => {
                self.assume(
                    Some(name),
                    "it refused logins at the last check, and is assumed to accept them now",
                );
            }
            Some(SshReachability::WrongKey { .. } | SshReachability::UnknownKey { .. }) => {
                host.key_known = false;
            }
        }
        if let Some(id) = self.etcd.filter(|_| history.joined.is_some()) {
            self.mark_joined(&mut host, &history, &kind, recorded, id);
        }
        let digest = membership::render_membership(self.cluster, None).digest;
        host.membership = Some(digest);
        host.health = Health { well: host.is_healthy(self.world.now), since: self.world.now - SETTLED };
        if history.is_leaving() {
            self.world.check.leaving.insert(name.clone());
        }
        if history.is_declared_lost() {
            self.world.check.lost.insert(name.clone());
        }
        self.translate_history(name, recorded, &kind);
        self.world.record_system(kind);
        self.world.add_host(host);
    }

    /// Guesses the running system of a machine. That is the wanted system if the machine ran it and nothing has changed since.
    /// Otherwise it is a system that differs in the changed parts of the configuration.
    fn guess_running_system(
        &mut self,
        name: &MachineName,
        machine: &Machine,
        recorded: &MachineRecord,
    ) -> Option<BuiltSystem> {
        let foundation = &Foundation::from_cluster(self.cluster);
        let is = self.overview.as_ref().and_then(|overview| overview.machines.get(name)).cloned();
        let mut was = recorded.machine.clone().unwrap_or_else(|| machine.clone());
        let as_wanted = is.as_ref().is_some_and(|is| is.system.is_some() && is.system == is.wanted);
        if !as_wanted || recorded.machine.is_none() {
            let mut parts = (*was.parts).clone();
            parts.rest = format!("{} before", parts.rest);
            was.parts = Arc::new(parts);
            self.assume(
                Some(name),
                "its system is assumed to differ from the configuration only in packages and settings",
            );
        }
        let node = recorded.state.as_ref().and_then(|state| state.node.as_ref());
        let runs = node.map(|node| &node.version).filter(|version| !self.cluster.version.is_met_by(version));
        evaluate_system(foundation, &was, &self.cluster.nixpkgs, runs.unwrap_or(&self.cluster.version))
            .or_else(|| evaluate_system(foundation, &was, &self.cluster.nixpkgs, &self.cluster.version))
    }

    fn mark_installed(&mut self, host: &mut Host, history: &MachineHistory, kind: &BuiltSystem) {
        let installation = history.provisioned.as_ref().map_or("recorded", |p| p.installation.as_str());
        if let Some(uuid) = history.provisioned.as_ref().and_then(|provisioned| provisioned.uuid.as_ref()) {
            host.uuid.clone_from(uuid);
        }
        let path = kind.system.path.clone();
        for disk in host.disks.iter_mut().filter(|disk| !disk.data) {
            disk.content = Content::Managed(installation.to_owned());
        }
        host.installed = Some(Installed {
            fence: None,
            secret_files: SecretFiles::default(),
            running: path.clone(),
            default: path.clone(),
            once: None,
            booted: None,
            procedure: None,
            shared_record: None,
            secrets: BTreeMap::new(),
            archive: None,
            mark: Some(IdentityMark {
                cluster: self.cluster.name.to_string(),
                machine: host.name.to_string(),
                installation: installation.to_owned(),
                booted: true,
            }),
        });
        host.store.insert(path, self.world.now - SETTLED);
        (host.os, host.lived) = (Running::NixOs, true);
    }

    /// Sets a machine's cluster membership, and creates its Node.
    fn mark_joined(
        &mut self,
        host: &mut Host,
        history: &MachineHistory,
        kind: &BuiltSystem,
        recorded: &MachineRecord,
        id: u64,
    ) {
        let Some(joined) = &history.joined else { return };
        let node = recorded.state.as_ref().and_then(|state| state.node.as_ref());
        let control_plane = joined.role == Role::ControlPlane;
        let is_ready = node.is_none_or(|node| node.ready) && host.power;
        let version = kind.system.version.clone().unwrap_or_else(|| self.cluster.version.clone());
        let kube = &mut host.kube;
        kube.state = Some(JoinState::Joined(id));
        kube.datastore = control_plane.then_some(id);
        kube.active = is_ready;
        kube.version = Some(version.clone());
        kube.components = (self.cluster.distribution == Distribution::Kubeadm).then(|| version.clone());
        let is_first = self.history.first_server.as_ref() == Some(&host.name);
        let role = match self.cluster.distribution {
            Distribution::K3s if is_first => Some("cluster-init: true\n"),
            Distribution::K3s => Some("server: https://recorded:6443\n"),
            Distribution::K0s => Some("stay"),
            Distribution::Kubeadm => None,
        };
        kube.role_file = role.map(str::to_owned);
        let cordon = node.map_or(Cordon::None, |node| node.cordon);
        let managed =
            (cordon == Cordon::Managed).then(|| (CORDON_ANNOTATION.to_owned(), "recorded".to_owned()));
        if node.is_none() {
            self.assume(Some(&host.name), "its Node was not recorded, and is assumed to be Ready");
        }
        self.assume(None, "labels, taints and annotations of Nodes are not recorded: they are set once more");
        let node = Node {
            uid: joined.uid.clone().unwrap_or_else(|| format!("recorded-{}", host.name)),
            ip: self.cluster.machines.get(&host.name).and_then(|machine| machine.ip),
            ready: is_ready,
            lacks_network: false,
            unschedulable: (cordon != Cordon::None).then_some(self.world.now - SETTLED),
            annotations: managed.into_iter().collect(),
            labels: BTreeMap::new(),
            taints: BTreeSet::new(),
            version,
            control_plane,
        };
        self.world.add_node(&host.name, node);
    }

    /// Replaces the real store paths in a machine's history with the paths of the simulated systems.
    fn translate_history(&mut self, name: &MachineName, recorded: &MachineRecord, kind: &BuiltSystem) {
        let is = self.overview.as_ref().and_then(|overview| overview.machines.get(name)).cloned();
        let unchanged = recorded.machine.as_ref().zip(self.cluster.machines.get(name));
        let unchanged = unchanged.is_some_and(|(was, wanted)| was.parts == wanted.parts);
        let wanted = self.world.system_of(name, &self.cluster.version).filter(|_| unchanged);
        let (system, should) = is.map_or((None, None), |is| (is.system, is.wanted));
        let here = |path: &StorePath| {
            if Some(path) == system.as_ref() {
                kind.system.path.clone()
            } else if Some(path) == should.as_ref() {
                wanted.as_ref().map_or_else(|| path.clone(), |kind| kind.system.path.clone())
            } else {
                path.clone()
            }
        };
        let Some(history) = self.history.machines.get_mut(name) else { return };
        history.good = history.good.as_ref().map(here);
        history.bad =
            std::mem::take(&mut history.bad).into_iter().map(|(path, why)| (here(&path), why)).collect();
        history.updating = history.updating.as_ref().map(here);
        if let Some(held) = &mut history.held {
            held.system = here(&held.system);
        }
    }

    /// Adds the state of the cluster that belongs to no machine: secrets, and the platform's version.
    fn add_cluster_state(&mut self, store: &dyn Store) -> io::Result<()> {
        if self.history.initialized.is_some()
            || self.history.machines.values().any(|p| p.provisioned.is_some())
        {
            self.world.add_secrets(nix8s_core::secret::list_wanted(self.cluster));
            self.assume(None, "every secret exists");
            self.assume(None, "membership data on the machines is up to date");
            self.assume(
                None,
                "workloads are not recorded, so a few pods with disruption budgets are assumed",
            );
        }
        if let Some(platform) = &self.cluster.platform {
            let path = nix8s_engine::state::layout::platform_path(&platform.name, "version");
            if let Some(version) = store.read(&path)?.and_then(|bytes| String::from_utf8(bytes).ok()) {
                let version = version.trim().to_owned();
                self.world.common_mut().platforms.insert(platform.name.clone(), version);
            }
        }
        Ok(())
    }
}
