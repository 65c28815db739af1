//! Shared by tests: a small cluster, a simulated clock, a scripted `Exec` that records, and a small API server.

mod objects;

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::Mutex;
use std::time::Duration;

use async_trait::async_trait;
use jiff::Timestamp;
use nix8s_core::model::approval::Approval;
use nix8s_core::model::approval::Risk;
use nix8s_core::model::hardware::Hardware;
use nix8s_core::model::*;
use nix8s_core::planner::plan::Plan;
use nix8s_core::planner::plan::Purpose;
use nix8s_core::planner::plan::Step;
use nix8s_core::state::effect::Effect;
use nix8s_core::state::effect::MetadataPatch;
use nix8s_core::state::lease::Lease;
use nix8s_core::state::observed::Cordon;
use nix8s_core::state::observed::EtcdMember;
use nix8s_core::state::observed::IdentityMark;
use nix8s_core::state::observed::ObservedApi;
use nix8s_core::state::observed::ObservedNode;
use nix8s_core::state::observed::ObservedWorkloads;
use nix8s_core::state::observed::Os;
use nix8s_core::state::observed::Probe;
use nix8s_core::state::observed::ReadyPods;
use nix8s_core::tool::Command;
use nix8s_core::tool::Host;
use nix8s_core::tool::Output;

use crate::port::*;
use crate::progress::Observer;
use crate::progress::Progress;
use crate::state::memory::Memory;
use crate::world::World;

/// A machine's name.
pub fn name(text: &str) -> MachineName {
    text.parse().unwrap()
}

/// A store path.
pub fn system(text: &str) -> StorePath {
    StorePath::new(&format!("/nix/store/{text}"))
}

/// A machine with an address.
pub fn machine(text: &str, role: Role) -> Arc<Machine> {
    Arc::new(Machine {
        ip: Some("10.0.0.1".parse().unwrap()),
        ssh: Ssh::for_root(Some(format!("{text}.test"))),
        disks: Arc::new(Disks { main: Some("/dev/vda".to_owned()), ..Disks::default() }),
        parts: Arc::new(Parts::from_fn(|_| "0".to_owned())),
        ..Machine::with_defaults(name(text), text.parse().unwrap(), role)
    })
}

/// A cluster of `cp1` and these workers.
pub fn cluster(distribution: Distribution, workers: &[&str]) -> Cluster {
    let cp = machine("cp1", Role::ControlPlane);
    let workers = workers.iter().map(|worker| machine(worker, Role::Worker));
    let machines = workers.chain([cp]).map(|machine| (machine.name.clone(), machine)).collect();
    Cluster {
        secrets: SecretSettings::for_cluster(&"prod".parse().unwrap()),
        distribution,
        version: "v1.34.1".parse().unwrap(),
        ..Cluster::with_defaults("c", machines)
    }
}

/// What a machine of cluster `c` reports when it runs NixOS.
pub fn probe(machine: &str) -> Probe {
    let mark = IdentityMark {
        cluster: "c".to_owned(),
        machine: machine.to_owned(),
        installation: "i1".to_owned(),
        booted: true,
    };
    let os = Os::NixOs { release: "26.05".to_owned() };
    Probe { mark: Some(mark), kubelet: true, ..Probe::new(os, hardware(machine)) }
}

/// The hardware of a machine.
pub fn hardware(machine: &str) -> Hardware {
    Hardware { uuid: format!("uuid-{machine}"), macs: Vec::new(), disks: Vec::new() }
}

/// An etcd member that has a vote.
pub fn member(machine: &str, healthy: bool) -> EtcdMember {
    EtcdMember { id: format!("id-{machine}"), name: machine.to_owned(), healthy, learner: false }
}

/// A Ready Node.
pub fn node(uid: &str) -> ObservedNode {
    ObservedNode {
        uid: uid.to_owned(),
        ready: true,
        ip: None,
        lacks_network: false,
        cordon: Cordon::None,
        version: "v1.34.1".parse().unwrap(),
        control_plane: false,
        labels: BTreeMap::new(),
        annotations: BTreeMap::new(),
        taints: BTreeSet::new(),
    }
}

/// The time of tokio's paused clock, from a fixed start.
pub struct TestClock(tokio::time::Instant);

impl TestClock {
    /// Starts at the epoch. To be called in a runtime whose clock is paused.
    pub fn new() -> Self {
        Self(tokio::time::Instant::now())
    }
}

#[async_trait]
impl Clock for TestClock {
    fn now(&self) -> Timestamp {
        Timestamp::UNIX_EPOCH + self.0.elapsed()
    }

    async fn sleep(&self, duration: Duration) {
        tokio::time::sleep(duration).await;
    }
}

/// How a scripted command ends.
#[derive(Debug, Clone)]
pub enum Reply {
    /// The command ends with this exit status, standard output and standard error.
    Ends(i32, String, String),
    /// The command's result is unknown.
    Error(ExecError),
    /// The command never ends.
    Hangs,
    /// The command takes this long, then succeeds without output.
    Takes(Duration),
}

/// Succeeds with this output.
pub fn succeed_with(stdout: impl Into<String>) -> Reply {
    Reply::Ends(0, stdout.into(), String::new())
}

/// Fails with this status and message.
pub fn fail_with(status: i32, stderr: &str) -> Reply {
    Reply::Ends(status, String::new(), stderr.to_owned())
}

/// Answers commands that contain a string, in order, repeating the last answer; every other command succeeds.
#[derive(Default)]
pub struct ScriptedExec {
    replies: Mutex<Vec<(String, VecDeque<Reply>)>>,
    /// The commands that ran: `machine: argv` or `here: argv`.
    pub ran: Mutex<Vec<String>>,
    /// The SSH settings that local programs used to reach machines.
    pub reached: Mutex<Vec<Ssh>>,
}

impl ScriptedExec {
    /// Sets the replies to commands that contain `text` (as `machine: argv`).
    pub fn on(&self, text: &str, replies: impl IntoIterator<Item = Reply>) {
        self.replies.lock().unwrap().push((text.to_owned(), replies.into_iter().collect()));
    }

    /// The commands that ran and contain a string.
    pub fn list_commands_with(&self, text: &str) -> Vec<String> {
        self.ran.lock().unwrap().iter().filter(|line| line.contains(text)).cloned().collect()
    }
}

#[async_trait]
impl Exec for ScriptedExec {
    async fn run(&self, command: &Command) -> Result<Output, ExecError> {
        let on = match &command.on {
            Host::Here => "here".to_owned(),
            Host::Machine { name, .. } => name.to_string(),
        };
        let line = format!("{on}: {}", command.argv.join(" "));
        self.ran.lock().unwrap().push(line.clone());
        self.reached.lock().unwrap().extend(command.reaches.iter().map(|(_, ssh)| ssh.clone()));
        let reply = {
            let mut replies = self.replies.lock().unwrap();
            let found = replies.iter_mut().find(|(text, _)| line.contains(text.as_str()));
            found.and_then(
                |(_, replies)| if replies.len() > 1 { replies.pop_front() } else { replies.front().cloned() },
            )
        };
        // A machine always has a secrets file, even if it is empty.
        let usual = || succeed_with(if line.contains("secrets files") { "{}" } else { "" });
        match reply.unwrap_or_else(usual) {
            Reply::Ends(status, stdout, stderr) => Ok(Output { status, stdout, stderr }),
            Reply::Error(error) => Err(error),
            Reply::Hangs => std::future::pending().await,
            Reply::Takes(duration) => {
                tokio::time::sleep(duration).await;
                Ok(Output { status: 0, stdout: String::new(), stderr: String::new() })
            }
        }
    }
}

/// A small API server.
#[derive(Default)]
pub struct Api {
    /// The nodes and other facts that the API server returns.
    pub seen: Mutex<ObservedApi>,
    /// Pods by node.
    pub pods: Mutex<BTreeMap<MachineName, Vec<Pod>>>,
    /// How many more evictions a disruption budget refuses, by the pod's name.
    pub held: Mutex<BTreeMap<String, u32>>,
    /// Every eviction that was requested.
    pub evictions: Mutex<Vec<String>>,
    /// Deleted nodes that finalizers keep, each with the number of observations until the node disappears.
    pub finalizers: Mutex<BTreeMap<MachineName, u32>>,
    /// The number of volumes in use. Each query lowers the number by one.
    pub volumes: Mutex<usize>,
    /// Whether the API server is unreachable.
    pub is_away: Mutex<bool>,
    /// The answer to reading the Lease, if there is a Lease.
    pub lease: Mutex<Option<Result<Lease, KubeError>>>,
}

impl Api {
    fn ensure_reachable(&self) -> Result<(), KubeError> {
        if *self.is_away.lock().unwrap() { Err(KubeError::Unreachable) } else { Ok(()) }
    }

    /// Adds or changes a node.
    pub fn set_node(&self, machine: &str, node: ObservedNode) {
        self.seen.lock().unwrap().nodes.insert(name(machine), node);
    }

    /// Who cordoned a node.
    pub fn cordon_of(&self, machine: &str) -> Cordon {
        self.seen.lock().unwrap().nodes[&name(machine)].cordon
    }
}

#[async_trait]
impl Kube for Api {
    async fn inspect(&self) -> Result<ObservedApi, KubeError> {
        self.ensure_reachable()?;
        let mut seen = self.seen.lock().unwrap();
        self.finalizers.lock().unwrap().retain(|node, left| {
            *left = left.saturating_sub(1);
            if *left == 0 {
                seen.nodes.remove(node);
            }
            *left > 0
        });
        Ok(seen.clone())
    }

    async fn count_volumes_in_use(&self, _node: &MachineName) -> Result<usize, KubeError> {
        let mut volumes = self.volumes.lock().unwrap();
        *volumes = volumes.saturating_sub(1);
        Ok(*volumes)
    }

    async fn cordon(&self, node: &MachineName, _owner: &str) -> Result<(), KubeError> {
        self.ensure_reachable()?;
        let mut seen = self.seen.lock().unwrap();
        let found = seen.nodes.get_mut(node).ok_or_else(|| KubeError::NotFound { what: node.to_string() })?;
        if found.cordon == Cordon::None {
            found.cordon = Cordon::Managed;
        }
        Ok(())
    }

    async fn uncordon(&self, node: &MachineName) -> Result<(), KubeError> {
        self.ensure_reachable()?;
        let mut seen = self.seen.lock().unwrap();
        let found = seen.nodes.get_mut(node).ok_or_else(|| KubeError::NotFound { what: node.to_string() })?;
        if found.cordon == Cordon::Managed {
            found.cordon = Cordon::None;
        }
        Ok(())
    }

    async fn set_paused(&self, node: &MachineName, paused: bool) -> Result<(), KubeError> {
        self.ensure_reachable()?;
        let mut seen = self.seen.lock().unwrap();
        let found = seen.nodes.get_mut(node).ok_or_else(|| KubeError::NotFound { what: node.to_string() })?;
        found.cordon = if paused { Cordon::Foreign } else { Cordon::None };
        Ok(())
    }

    async fn list_pods_to_evict(&self, node: &MachineName) -> Result<Vec<Pod>, KubeError> {
        self.ensure_reachable()?;
        Ok(self.pods.lock().unwrap().get(node).cloned().unwrap_or_default())
    }

    async fn evict(&self, pod: &Pod) -> Result<EvictionOutcome, KubeError> {
        self.ensure_reachable()?;
        self.evictions.lock().unwrap().push(pod.name.clone());
        if let Some(left) = self.held.lock().unwrap().get_mut(&pod.name).filter(|left| **left > 0) {
            *left -= 1;
            let app = pod.name.split('-').next().unwrap();
            return Ok(EvictionOutcome::Held { budget: format!("{app}-budget") });
        }
        for pods in self.pods.lock().unwrap().values_mut() {
            let before = pods.len();
            pods.retain(|there| there != pod);
            if pods.len() < before && pod.tolerates_cordon {
                pods.push(Pod { uid: format!("{}, again", pod.uid), ..pod.clone() });
            }
        }
        Ok(EvictionOutcome::Going)
    }

    async fn delete_pod(&self, _pod: &Pod) -> Result<(), KubeError> {
        Err(KubeError::Unreachable)
    }

    async fn read_workloads(&self, _namespace: Option<&str>) -> Result<ObservedWorkloads, KubeError> {
        Ok(ObservedWorkloads::default())
    }

    async fn rewrite_secrets(&self) -> Result<(), KubeError> {
        Err(KubeError::Unreachable)
    }

    async fn set_watched(&self, _node: &MachineName, _ready: Option<&ReadyPods>) -> Result<(), KubeError> {
        Err(KubeError::Unreachable)
    }

    async fn delete_node(&self, node: &MachineName, uid: &str) -> Result<(), KubeError> {
        self.ensure_reachable()?;
        let mut seen = self.seen.lock().unwrap();
        let is_kept = self.finalizers.lock().unwrap().contains_key(node);
        if !is_kept && seen.nodes.get(node).is_some_and(|found| found.uid == uid) {
            seen.nodes.remove(node);
        }
        Ok(())
    }

    async fn set_metadata(&self, _node: &MachineName, _patch: &MetadataPatch) -> Result<(), KubeError> {
        self.ensure_reachable()
    }

    async fn remove_etcd_member(&self, node: &MachineName) -> Result<(), KubeError> {
        self.get_node(node).await?.map(drop).ok_or_else(|| KubeError::NotFound { what: node.to_string() })
    }

    async fn read_lease(&self) -> Result<Lease, KubeError> {
        self.lease.lock().unwrap().clone().unwrap_or_else(|| Ok(Lease::default()))
    }

    fn objects(&self) -> &dyn Objects {
        self
    }
}

/// A fake random number generator that counts from one.
#[derive(Default)]
pub struct Counter(Mutex<u64>);

impl Rng for Counter {
    fn next_u64(&self) -> u64 {
        let mut last = self.0.lock().unwrap();
        *last += 1;
        *last
    }
}

/// Fakes for all ports, which tests can inspect.
pub struct Fakes {
    /// Runs the commands.
    pub exec: Arc<ScriptedExec>,
    /// The API server.
    pub api: Arc<Api>,
    /// The state directory.
    pub store: Arc<Memory>,
}

impl Fakes {
    /// New fakes with nothing in them.
    pub fn new() -> Self {
        Self { exec: Arc::default(), api: Arc::default(), store: Arc::default() }
    }

    /// A [`World`] that uses these fakes.
    pub fn world(&self, cluster: Cluster) -> World {
        let ports = Ports {
            exec: self.exec.clone(),
            kube: self.api.clone(),
            clock: Arc::new(TestClock::new()),
            store: self.store.clone(),
            rng: Arc::new(Counter::default()),
        };
        World::new(Arc::new(cluster), ports, ".".to_owned(), Approval::default()).unwrap()
    }
}

/// A plan of these effects, each with the indices of those that must run before it.
pub fn plan(effects: &[(Effect, &[usize])]) -> Plan {
    let ids: Vec<String> = effects.iter().map(|(effect, _)| effect.id()).collect();
    let steps = effects.iter().map(|(effect, after)| Step {
        id: effect.id(),
        effect: effect.clone(),
        purpose: Purpose::HealthChecks,
        by: "test",
        risk: Risk::None,
        after: after.iter().map(|index| ids[*index].clone()).collect(),
    });
    Plan {
        running: Default::default(),
        cluster: "c".parse().unwrap(),
        at: Timestamp::UNIX_EPOCH,
        steps: steps.collect(),
        waits: Vec::new(),
    }
}

/// An observer that records each progress message as one line.
#[derive(Default)]
pub struct RecordingObserver(pub Vec<String>);

impl Observer for RecordingObserver {
    fn on_progress(&mut self, progress: &Progress) {
        self.0.push(match progress {
            Progress::CycleBegan { cycle, plan } => format!("cycle {cycle}: {} steps", plan.steps.len()),
            Progress::StepStarted { step, .. } => format!("started {}", step.id),
            Progress::Observing { .. } => return,
            Progress::StepRunning { step, .. } => format!("running {}", step.id),
            Progress::StepHeld { step, why, .. } => format!("held {}: {why}", step.id),
            Progress::StepDone { step, note, .. } => match note {
                Some(note) => format!("done {}: {note}", step.id),
                None => format!("done {}", step.id),
            },
            Progress::StepFailed { step, failure, .. } => {
                format!("failed {} ({:?}): {}", step.id, failure.class, failure.message)
            }
            Progress::StepSkipped { step, why } => format!("skipped {}: {why}", step.id),
            Progress::Rested { ending, until } => format!("rests: {} until {until}", ending.as_str()),
            Progress::Waiting { waits, until } => format!("waiting for {} until {until}", waits.len()),
            Progress::Warning { text } => format!("warning: {text}"),
            Progress::Ended { ending } => format!("ended: {}", ending.as_str()),
        });
    }
}
