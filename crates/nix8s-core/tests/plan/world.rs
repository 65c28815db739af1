//! Small clusters and observations, for tests of planning.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::sync::Arc;

use jiff::Timestamp;
use nix8s_core::model::approval::Approval;
use nix8s_core::model::hardware::Disk;
use nix8s_core::model::hardware::DiskContent;
use nix8s_core::model::hardware::Hardware;
use nix8s_core::model::*;
use nix8s_core::planner::plan::*;
use nix8s_core::planner::reconcile;
use nix8s_core::secret::Secret;
use nix8s_core::state::effect::Effect;
use nix8s_core::state::event::Event;
use nix8s_core::state::event::What;
use nix8s_core::state::history::*;
use nix8s_core::state::observed::*;
pub use nix8s_core::state::request::RemovalMode;
pub use nix8s_core::state::request::Work;

/// The time of every plan.
pub fn now() -> Timestamp {
    "2026-01-01T12:00:00Z".parse().unwrap()
}

/// A machine's name.
pub fn name(text: &str) -> MachineName {
    text.parse().unwrap()
}

/// A cluster and its observed state.
pub struct World {
    pub cluster: Cluster,
    pub seen: Observed,
    pub approval: Approval,
    pub now: Timestamp,
}

/// A cluster with these machines: those with the prefix `cp` are control planes, the others workers; none is
/// installed yet, and all answer as installers with blank disks.
pub fn blank(distribution: Distribution, names: &[&str]) -> World {
    let machines: BTreeMap<MachineName, Arc<Machine>> =
        names.iter().enumerate().map(|(i, n)| (name(n), Arc::new(machine(n, i)))).collect();
    let version: Version = "v1.34.1".parse().unwrap();
    let cluster =
        Cluster { distribution, version: version.clone(), ..Cluster::with_defaults("prod", machines) };
    let mut world = World {
        seen: Observed {
            at: now(),
            machines: BTreeMap::new(),
            api: Known::Unknown,
            wanted: Known::Unknown,
            wanted_version: version,
            no_systems: None,
            secret_files: BTreeMap::new(),
            build_platforms: Known::Unknown,
            secrets: Known::Known(BTreeSet::new()),
            kubeconfig: Known::Known(KubeconfigSeen::Missing),
            created: Default::default(),
            backup: nix8s_core::secret::backup::BackupTimes::default(),
            history: History::default(),
        },
        cluster,
        approval: Approval::default(),
        now: now(),
    };
    for n in names {
        world
            .seen
            .machines
            .insert(name(n), ObservedMachine { reach: SshReachability::Answered, probe: Some(installer(n)) });
    }
    world.evaluate("a");
    world
}

fn machine(n: &str, i: usize) -> Machine {
    let role = if n.starts_with("cp") { Role::ControlPlane } else { Role::Worker };
    Machine {
        ip: Some(std::net::Ipv4Addr::from(0x0a00_0001 + i as u32).into()),
        ssh: Ssh::for_root(Some(format!("10.0.0.{}", i + 1))),
        disks: Arc::new(Disks { main: Some("/dev/disk/by-id/main".to_owned()), ..Disks::default() }),
        parts: Arc::new(Parts::from_fn(|what| format!("{what}-1"))),
        ..Machine::with_defaults(name(n), n.parse().unwrap(), role)
    }
}

fn hardware(n: &str) -> Hardware {
    let disk = Disk {
        details: Default::default(),
        paths: vec!["/dev/disk/by-id/main".to_owned()],
        serial: format!("serial-{n}"),
        size: 1 << 40,
        content: DiskContent::Empty,
    };
    Hardware { uuid: format!("uuid-{n}"), macs: Vec::new(), disks: vec![disk] }
}

fn installer(n: &str) -> Probe {
    Probe::new(Os::Installer, hardware(n))
}

/// A cluster that has converged: its machines are installed, joined and Ready.
pub fn ready(distribution: Distribution, names: &[&str]) -> World {
    let mut world = blank(distribution, names);
    let version: Version = "v1.34.1".parse().unwrap();
    let membership = nix8s_core::state::membership::render_membership(&world.cluster, None).digest;
    let etcd: Vec<EtcdMember> = names
        .iter()
        .filter(|n| n.starts_with("cp"))
        .map(|n| EtcdMember { id: (*n).to_owned(), name: (*n).to_owned(), healthy: true, learner: false })
        .collect();
    let kubeadm = (distribution == Distribution::Kubeadm).then(|| version.clone());
    let mut api = ObservedApi { kubeadm, ..ObservedApi::default() };
    for n in names {
        let control_plane = n.starts_with("cp");
        let system = world.seen.wanted.as_option().unwrap()[&name(n)].clone();
        let history = world.seen.history.machine_mut(&name(n));
        let (installation, uuid) = (format!("id-{n}"), Some(format!("uuid-{n}")));
        history.provisioned =
            Some(Provisioned { installation: installation.clone(), uuid, disks: Vec::new(), at: now() });
        let role = if control_plane { Role::ControlPlane } else { Role::Worker };
        history.joined = Some(Joined { role, uid: Some(format!("uid-{n}")), at: now() });
        history.good = Some(system.path.clone());
        let probe = Probe {
            os: Os::NixOs { release: "26.05".to_owned() },
            mark: Some(IdentityMark {
                cluster: "prod".to_owned(),
                machine: (*n).to_owned(),
                installation,
                booted: true,
            }),
            copied: BTreeSet::from([system.path.clone()]),
            running: Some(system),
            kubelet: true,
            datastore: control_plane,
            distribution_state: true,
            membership: Some(membership.clone()),
            components: control_plane.then(|| version.clone()),
            etcd: control_plane.then(|| etcd.clone()),
            ..installer(n)
        };
        world
            .seen
            .machines
            .insert(name(n), ObservedMachine { reach: SshReachability::Answered, probe: Some(probe) });
        let ip = world.cluster.machines[&name(n)].ip;
        api.nodes.insert(name(n), ObservedNode { ip, ..node(n, control_plane, &version) });
    }
    world.seen.history.first_server = Some(name(names[0]));
    world.seen.history.initialized = Some(now());
    world.seen.api = Known::Known(api);
    world.seen.kubeconfig = Known::Known(KubeconfigSeen::Works);
    let keys = names.iter().map(|n| Secret::HostKey(name(n)));
    let secrets = [Secret::Token, Secret::AgentToken, Secret::DeployKey].into_iter().chain(keys).collect();
    world.seen.secrets = Known::Known(secrets);
    world.settle_metadata();
    world
}

fn node(n: &str, control_plane: bool, version: &Version) -> ObservedNode {
    ObservedNode {
        uid: format!("uid-{n}"),
        ready: true,
        ip: None,
        lacks_network: false,
        cordon: Cordon::None,
        version: version.clone(),
        control_plane,
        labels: BTreeMap::new(),
        annotations: BTreeMap::new(),
        taints: BTreeSet::new(),
    }
}

impl World {
    /// Evaluates every machine's system; `content` represents everything except Kubernetes.
    pub fn evaluate(&mut self, content: &str) {
        let version = reconcile::choose_next_version(&self.cluster, &self.seen.api);
        let full =
            if version.patch.is_some() { version.clone() } else { format!("v{version}.1").parse().unwrap() };
        let systems = self.cluster.machines.values().map(|m| {
            let rest = format!("{content}-{}", m.parts.rest);
            let path = format!("/nix/store/{}-{}-{full}-{rest}-nixos-system", m.name, m.parts.kernel);
            let parts = Arc::new(Parts { rest, kubernetes: full.to_string(), ..(*m.parts).clone() });
            let version = (m.role != Role::None).then(|| full.clone());
            let foundation = Some(Foundation::from_cluster(&self.cluster)).filter(|_| m.role != Role::None);
            (
                m.name.clone(),
                System {
                    path: StorePath::new(&path),
                    parts,
                    version,
                    foundation,
                    layout: None,
                    needs: None,
                    warnings: Vec::new(),
                },
            )
        });
        self.seen.wanted = Known::Known(systems.collect());
        self.seen.wanted_version = version;
    }

    /// Changes the kernel of every machine's wanted system.
    pub fn new_kernel(&mut self) {
        self.each_part(|parts| parts.kernel = "kernel-2".to_owned());
        self.evaluate("a");
    }

    /// Changes the parts of every machine's wanted system.
    pub fn each_part(&mut self, change: impl Fn(&mut Parts)) {
        for machine in self.cluster.machines.values_mut() {
            change(Arc::make_mut(&mut Arc::make_mut(machine).parts));
        }
    }

    /// Copies every wanted system to its machine.
    pub fn copy_all(&mut self) {
        let wanted = self.seen.wanted.as_option().unwrap().clone();
        for (n, system) in wanted {
            if let Some(probe) = self.seen.machines.get_mut(&n).and_then(|m| m.probe.as_mut()) {
                probe.copied.insert(system.path);
            }
        }
    }

    pub fn settle_metadata(&mut self) {
        let plan = self.plan();
        let patches = plan.steps.into_iter().filter_map(|s| match s.effect {
            Effect::SetMetadata { machine, patch } => Some((machine, patch)),
            _ => None,
        });
        for (machine, patch) in patches {
            let node = self.node(machine.as_str());
            node.annotations.extend(patch.annotations.into_iter().filter_map(|(k, v)| Some((k, v?))));
        }
    }

    pub fn node(&mut self, n: &str) -> &mut ObservedNode {
        let Known::Known(api) = &mut self.seen.api else { panic!("the API is silent") };
        api.nodes.get_mut(&name(n)).unwrap()
    }

    pub fn probe(&mut self, n: &str) -> &mut Probe {
        self.seen.machines.get_mut(&name(n)).unwrap().probe.as_mut().unwrap()
    }

    pub fn machine(&mut self, n: &str) -> &mut Machine {
        Arc::make_mut(self.cluster.machines.get_mut(&name(n)).unwrap())
    }

    pub fn history(&mut self, n: &str) -> &mut MachineHistory {
        self.seen.history.machine_mut(&name(n))
    }

    pub fn request(&mut self, n: &str, work: Work) {
        let (what, author) = (What::for_request(name(n), work), Some("user".to_owned()));
        self.seen.history.apply(&Event { v: 1, seq: 0, at: self.now, run: String::new(), author, what });
    }

    pub fn request_removal(&mut self, n: &str, mode: RemovalMode) {
        self.request(n, Work::Remove { mode });
    }

    pub fn silence(&mut self, n: &str) {
        self.seen.machines.insert(name(n), ObservedMachine { reach: SshReachability::TimedOut, probe: None });
        self.history(n).silent_since = Some(now() - jiff::SignedDuration::from_mins(10));
    }

    /// Sets a machine to installed and not joined.
    pub fn not_joined(&mut self, n: &str) {
        let Known::Known(api) = &mut self.seen.api else { panic!("there is no API server") };
        api.nodes.remove(&name(n));
        self.history(n).joined = None;
        let probe = self.probe(n);
        (probe.kubelet, probe.distribution_state, probe.datastore) = (false, false, false);
        probe.etcd = None;
        for machine in self.seen.machines.values_mut() {
            for members in machine.probe.iter_mut().filter_map(|p| p.etcd.as_mut()) {
                members.retain(|member| member.name != n);
            }
        }
    }

    pub fn unhealthy(&mut self, who: &str) {
        for machine in self.seen.machines.values_mut() {
            for member in machine.probe.iter_mut().flat_map(|p| p.etcd.iter_mut().flatten()) {
                member.healthy &= member.name != who;
            }
        }
    }

    /// The plan, after checking that it breaks no rule.
    pub fn plan(&self) -> Plan {
        let plan = reconcile::plan(&self.cluster, &self.seen, self.now, &self.approval);
        let broken = list_violations(&self.cluster, &self.seen, &plan, &self.approval);
        assert!(broken.is_empty(), "{broken:#?}\n{}", show(&plan));
        plan
    }

    /// The plan as text.
    pub fn planned(&self) -> String {
        show(&self.plan())
    }

    /// The forecast after the plan, as step ids.
    pub fn foreseen(&self) -> Vec<String> {
        let plan = self.plan();
        let steps = reconcile::forecast_steps(&self.cluster, self.seen.clone(), &plan, &self.approval);
        steps.into_iter().map(|s| s.id).collect()
    }
}

/// Formats a plan: steps with the ones that they follow, then waits.
pub fn show(plan: &Plan) -> String {
    let mut text = String::new();
    for step in &plan.steps {
        let after =
            if step.after.is_empty() { String::new() } else { format!("  after {}", step.after.join(", ")) };
        let risk = if step.risk == nix8s_core::model::approval::Risk::None {
            String::new()
        } else {
            format!(" [{:?}]", step.risk)
        };
        text.push_str(&format!("{}{risk}: {}{after}\n", step.id, step.purpose));
    }
    for wait in &plan.waits {
        text.push_str(&format!("- {:?}: {}\n", wait.cause, wait.text));
    }
    text
}
