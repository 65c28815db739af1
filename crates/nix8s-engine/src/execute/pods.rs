//! Moves pods off a node and back: cordon, drain within budgets, uncordon (rules 10 and 14).

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream;
use jiff::Timestamp;
use nix8s_core::model::MachineName;
use nix8s_core::state::event::Failure;

use super::POLL;
use super::StepResult;
use super::blocked;
use super::blocked::ObstacleReporter;
use super::failure::from_kube;
use super::failure::transient;
use super::failure::with_hint;
use super::workloads::SparedPods;
use crate::port::EvictionOutcome;
use crate::port::KubeError;
use crate::port::Pod;
use crate::world::API_REQUEST_TIMEOUT;
use crate::world::World;

/// Marks a node unschedulable, with this run's name in an annotation.
pub async fn cordon_node(world: &World, name: &MachineName) -> StepResult {
    world
        .call_api(API_REQUEST_TIMEOUT, world.ports.kube.cordon(name, &world.run))
        .await
        .map_err(|e| from_kube("cordoning", &e))?;
    Ok(None)
}

/// Uncordons a node that nix8s has cordoned.
pub async fn uncordon_node(world: &World, name: &MachineName) -> StepResult {
    world
        .call_api(API_REQUEST_TIMEOUT, world.ports.kube.uncordon(name))
        .await
        .map_err(|e| from_kube("uncordoning", &e))?;
    Ok(None)
}

/// How a node is drained.
#[derive(Clone, Copy)]
pub struct Drain<'a> {
    pub timeout: Duration,
    /// The workloads whose pods are deleted if a budget refuses their eviction.
    pub delete: &'a BTreeSet<String>,
}

/// Evicts the pods of a node. If that does not succeed in time, the node is uncordoned and the failure names
/// the obstacle.
pub async fn drain_node(
    world: &World,
    name: &MachineName,
    drain: Drain<'_>,
    hold: &mut ObstacleReporter,
) -> StepResult {
    let failure = match evict_all(world, name, drain, hold).await {
        Ok(note) => return Ok(note),
        Err(failure) => failure,
    };
    match world.call_api(API_REQUEST_TIMEOUT, world.ports.kube.uncordon(name)).await {
        Ok(()) => {
            Err(Failure { message: format!("{}; the node is uncordoned again", failure.message), ..failure })
        }
        // The next run recognises the cordon by nix8s's annotation, and removes it.
        Err(error) => {
            Err(Failure { message: format!("{}; uncordoning: {error}", failure.message), ..failure })
        }
    }
}

/// The stage at which [`pause_node`] failed, with the failure.
#[derive(Debug)]
pub enum PauseError {
    /// The node was not cordoned, and no pod was evicted.
    Cordon(Failure),
    /// The node is cordoned, and pods are left on it.
    Drain(Failure),
}

/// Cordons a node, and notes on the Node that the machine is paused.
pub async fn mark_paused(world: &World, name: &MachineName) -> StepResult {
    let cordoned = world.call_api(API_REQUEST_TIMEOUT, world.ports.kube.set_paused(name, true)).await;
    cordoned.map(|()| None).map_err(|e| from_kube("cordoning", &e))
}

/// Cordons a node in the user's name, then evicts its pods within their budgets. If the drain times out, the node stays
/// cordoned. `held` receives the obstacle of the drain.
///
/// # Errors
/// When the node cannot be cordoned or drained. The failure names the obstacle.
pub async fn pause_node(
    world: &World,
    name: &MachineName,
    timeout: Duration,
    mut held: impl FnMut(&str),
) -> Result<Option<String>, PauseError> {
    mark_paused(world, name).await.map_err(PauseError::Cordon)?;
    let (says, mut blocked_steps) = blocked::channel();
    let mut hold = ObstacleReporter::new(0, says);
    let drain = Drain { timeout, delete: &BTreeSet::new() };
    let mut evicts = std::pin::pin!(evict_all(world, name, drain, &mut hold));
    loop {
        tokio::select! {
            biased;
            done = &mut evicts => return done.map_err(PauseError::Drain),
            Some(blocked::BlockedStep { why, .. }) = blocked_steps.recv() => held(&why),
        }
    }
}

async fn evict_all(
    world: &World,
    name: &MachineName,
    Drain { timeout, delete }: Drain<'_>,
    hold: &mut ObstacleReporter,
) -> StepResult {
    let deadline = world.ports.clock.now() + timeout;
    let mut counts = DrainProgress { delete: delete.clone(), ..DrainProgress::default() };
    let mut spared_pods: Option<SparedPods> = None;
    let mut first: Option<BTreeSet<String>> = None;
    loop {
        let listed = world
            .call_api(API_REQUEST_TIMEOUT, world.ports.kube.list_pods_to_evict(name))
            .await
            .map(|mut pods| {
                let first = first.get_or_insert_with(|| pods.iter().map(|pod| pod.uid.clone()).collect());
                // A pod that tolerates the cordon may be recreated on the same node. Such replacements are ignored, or evictions would
                // never end.
                pods.retain(|pod| !pod.tolerates_cordon || first.contains(&pod.uid));
                pods
            });
        let mut advice = "raise upgrade.drainTimeout, or relax the PodDisruptionBudget".to_owned();
        let obstacle = match listed {
            Ok(pods) if pods.is_empty() => {
                wait_for_volumes(world, name).await;
                return Ok(counts.summarise());
            }
            Ok(mut pods) => {
                if let Some(bare) = pods.iter().find(|pod| pod.bare && !pod.ending) {
                    return Err(refuse_bare_pod(bare));
                }
                let spared = spared_pods.get_or_insert_with(|| SparedPods::choose(world, &pods));
                spared.release_replaced(world, name, &pods).await;
                pods.retain(|pod| !spared.contains(pod));
                let obstacle = try_evictions(world, &pods, deadline, &mut counts).await;
                match spared.find_awaited().filter(|_| pods.is_empty()) {
                    Some(workload) => {
                        advice = format!(
                            "raise upgrade.drainTimeout, or add {workload} to gates.workloads.acceptOutage"
                        );
                        format!("{workload} keeps a pod until the replacement of another pod is ready")
                    }
                    None => obstacle,
                }
            }
            Err(error) => format!("listing pods: {error}"),
        };
        if world.ports.clock.now() + POLL > deadline {
            let message = format!("not drained within {} s: {obstacle}", timeout.as_secs());
            return Err(with_hint(transient(message), advice));
        }
        hold.set_obstacle(&obstacle, world.ports.clock.now());
        world.sleep(POLL).await;
    }
}

/// How long a drained node gets to release its volumes. The volumes of DaemonSets stay in use.
const VOLUME_RELEASE_TIMEOUT: Duration = Duration::from_secs(60);

/// Waits until the kubelet reports that the volumes of evicted pods are unmounted. If the kubelet is stopped earlier, no other
/// node can attach those volumes for six minutes (Kubernetes, pkg/controller/volume/attachdetach/reconciler).
async fn wait_for_volumes(world: &World, name: &MachineName) {
    let deadline = world.ports.clock.now() + VOLUME_RELEASE_TIMEOUT;
    let in_use =
        async || world.call_api(API_REQUEST_TIMEOUT, world.ports.kube.count_volumes_in_use(name)).await;
    while in_use().await.is_ok_and(|volumes| volumes > 0) && world.ports.clock.now() < deadline {
        world.sleep(POLL).await;
    }
}

/// How many evictions of one node's pods are requested concurrently. [`crate::real`] also limits the requests to the whole API
/// server.
const EVICTIONS_AT_ONCE: usize = 16;

/// Requests the eviction of every pod once, and returns the obstacle of the drain. Among pods that the same budget
/// blocked last time, one pod is tried first: if that pod is still blocked, so are the others.
async fn try_evictions(
    world: &World,
    pods: &[Pod],
    deadline: Timestamp,
    counts: &mut DrainProgress,
) -> String {
    let mut queues: BTreeMap<(Option<String>, usize), Vec<&Pod>> = BTreeMap::new();
    for (at, pod) in pods.iter().enumerate() {
        let key = match counts.held.get(&pod.uid) {
            Some(budget) => (Some(budget.clone()), 0),
            None => (None, at),
        };
        queues.entry(key).or_default().push(pod);
    }
    let asked = stream::iter(queues.into_values()).map(|queue| evict_in_order(world, queue, deadline));
    // In the order of the pods, so that the message does not depend on which answer arrives first.
    let asked: Vec<_> =
        asked.buffered(EVICTIONS_AT_ONCE).collect::<Vec<_>>().await.into_iter().flatten().collect();
    // After the deadline no pod is asked, so the last answer still holds.
    let held =
        pods.iter().find_map(|pod| Some((pod, counts.held.get(&pod.uid)?))).filter(|_| asked.is_empty());
    let mut obstacle = match (held, pods.len()) {
        (Some((pod, budget)), _) => {
            format!("pod {}/{} is blocked by budget {budget}", pod.namespace, pod.name)
        }
        (None, 1) => "1 pod is still terminating".to_owned(),
        (None, number) => format!("{number} pods are still terminating"),
    };
    for (pod, answer) in asked {
        let id = format!("{}/{}", pod.namespace, pod.name);
        counts.held.remove(&pod.uid);
        match answer {
            Ok(EvictionOutcome::Going) => counts.record_eviction(id, pod.empty_dir),
            Ok(EvictionOutcome::Gone) | Err(KubeError::NotFound { .. }) => {}
            Ok(EvictionOutcome::Held { .. })
                if pod.serves.as_ref().is_some_and(|name| counts.delete.contains(name)) =>
            {
                match world.call_api(API_REQUEST_TIMEOUT, world.ports.kube.delete_pod(pod)).await {
                    Ok(()) => counts.record_eviction(id, pod.empty_dir),
                    Err(error) => obstacle = format!("deleting pod {id}: {error}"),
                }
            }
            Ok(EvictionOutcome::Held { budget }) => {
                obstacle = format!("pod {id} is blocked by budget {budget}");
                counts.held.insert(pod.uid.clone(), budget);
            }
            Err(error) => obstacle = format!("evicting pod {id}: {error}"),
        }
    }
    obstacle
}

/// Evicts one pod after another, until one is blocked or an answer is unknown.
async fn evict_in_order<'p>(
    world: &World,
    queue: Vec<&'p Pod>,
    deadline: Timestamp,
) -> Vec<(&'p Pod, Result<EvictionOutcome, KubeError>)> {
    let mut answers = Vec::new();
    for pod in queue {
        if world.ports.clock.now() > deadline {
            break;
        }
        let answer = world.call_api(API_REQUEST_TIMEOUT, world.ports.kube.evict(pod)).await;
        let goes_on = matches!(
            answer,
            Ok(EvictionOutcome::Going | EvictionOutcome::Gone) | Err(KubeError::NotFound { .. })
        );
        answers.push((pod, answer));
        if !goes_on {
            break;
        }
    }
    answers
}

fn refuse_bare_pod(pod: &Pod) -> Failure {
    let id = format!("{}/{}", pod.namespace, pod.name);
    let message = format!("pod {id} has no controller: nothing would recreate it after an eviction");
    with_hint(
        transient(message),
        format!("delete it yourself: kubectl delete pod -n {} {}", pod.namespace, pod.name),
    )
}

#[derive(Default)]
struct DrainProgress {
    /// The workloads whose budget is overridden.
    delete: BTreeSet<String>,
    evicted: BTreeSet<String>,
    /// Pods that a budget blocked at the last attempt, by uid, with the budget's name.
    held: BTreeMap<String, String>,
    empty_dir: usize,
}

impl DrainProgress {
    fn record_eviction(&mut self, pod: String, empty_dir: bool) {
        if self.evicted.insert(pod) && empty_dir {
            self.empty_dir += 1;
        }
    }

    fn summarise(&self) -> Option<String> {
        match (self.evicted.len(), self.empty_dir) {
            (0, _) => None,
            (1, 0) => Some("1 pod evicted".to_owned()),
            (pods, 0) => Some(format!("{pods} pods evicted")),
            (1, _) => Some("1 pod evicted, with emptyDir data".to_owned()),
            (pods, data) => Some(format!("{pods} pods evicted, {data} of them with emptyDir data")),
        }
    }
}
