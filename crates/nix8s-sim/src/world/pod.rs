//! Pods: where they run, what their disruption budgets allow, and how they are replaced.

use std::collections::BTreeMap;

use nix8s_core::model::MachineName;
use serde::Deserialize;
use serde::Serialize;

use super::Ms;
use super::World;
use super::due::Due;
use super::node::Node;

/// A Deployment with its PodDisruptionBudget, or a pod without a controller.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Workload {
    /// The name of the workload.
    pub name: String,
    /// The number of pods. 0 means a single pod that no controller replaces.
    pub replicas: u32,
    /// `minAvailable` of its PodDisruptionBudget.
    pub min_available: Option<u32>,
    /// Whether its pods have data in emptyDir volumes.
    pub empty_dir: bool,
}

/// A pod in the simulation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WorldPod {
    /// The name of the pod.
    pub name: String,
    /// The workload that the pod belongs to.
    pub workload: String,
    /// The node that the pod runs on; `None` while the pod is pending.
    pub node: Option<MachineName>,
    /// When the pod becomes ready.
    pub ready_at: Ms,
    /// Whether the pod was evicted and is terminating.
    pub going: bool,
}

/// How long pods stay on a node that is not Ready.
const NOT_READY_TOLERATION: Ms = super::node::NODE_GRACE_PERIOD + 300 * super::SECOND;

impl World {
    /// Assigns pending pods to nodes, as the scheduler does.
    pub fn schedule_pods(&mut self) {
        let fits = |(_, node): &(&MachineName, &Node)| node.ready && node.unschedulable.is_none();
        let places: Vec<MachineName> = self.nodes.iter().filter(fits).map(|(name, _)| name.clone()).collect();
        if places.is_empty() {
            return;
        }
        self.make_pods(&places);
        self.place_copies(&places);
        self.give_up_dead_nodes();
        let pending: Vec<String> =
            self.pods.values().filter(|p| p.node.is_none()).map(|p| p.name.clone()).collect();
        if pending.is_empty() {
            return;
        }
        let mut load: BTreeMap<MachineName, usize> = places.into_iter().map(|name| (name, 0)).collect();
        for pod in self.pods.values() {
            if let Some(count) = pod.node.as_ref().and_then(|n| load.get_mut(n)) {
                *count += 1;
            }
        }
        for name in pending {
            let Some(place) = load.iter().min_by_key(|(_, count)| **count).map(|(n, _)| n.clone()) else {
                return;
            };
            *load.entry(place.clone()).or_default() += 1;
            let ready_at = self.now + self.random_duration("pod", 5, 20);
            if let Some(pod) = self.pod_mut(&name) {
                pod.node = Some(place);
                pod.ready_at = ready_at;
            }
        }
    }

    /// Replaces pods on nodes that have not been Ready for a long time (the not-ready toleration of five
    /// minutes).
    fn give_up_dead_nodes(&mut self) {
        let dead = |name: &MachineName| {
            let well = self
                .hosts
                .get(name)
                .is_some_and(|m| m.health.well || self.now < m.health.since + NOT_READY_TOLERATION);
            !well && self.nodes.get(name).is_some_and(|n| !n.ready)
        };
        let lost: Vec<MachineName> = self.nodes.keys().filter(|name| dead(name)).cloned().collect();
        for name in lost {
            self.lose_pods(&name);
        }
    }

    fn make_pods(&mut self, places: &[MachineName]) {
        if !self.pods.is_empty() || places.len() < 2 {
            return;
        }
        for workload in self.common.workloads.clone() {
            for at in 0..workload.replicas.max(1) {
                self.add_pod(WorldPod {
                    name: format!("{}-{at}", workload.name),
                    workload: workload.name.clone(),
                    node: None,
                    ready_at: self.now,
                    going: false,
                });
            }
        }
    }

    /// The workload of a pod.
    pub fn workload(&self, pod: &WorldPod) -> Option<&Workload> {
        self.common.workloads.iter().find(|w| w.name == pod.workload)
    }

    /// Whether a pod is serving.
    pub fn is_serving(&self, pod: &WorldPod) -> bool {
        !pod.going
            && self.now >= pod.ready_at
            && pod.node.as_ref().is_some_and(|n| self.nodes.get(n).is_some_and(|n| n.ready))
    }

    /// The name of the PodDisruptionBudget that currently blocks the eviction of a pod.
    pub fn find_blocking_budget(&self, pod: &WorldPod) -> Option<String> {
        let workload = self.workload(pod)?;
        let min = workload.min_available?;
        let serving =
            self.pods.values().filter(|p| p.workload == workload.name && self.is_serving(p)).count();
        let after = serving - usize::from(self.is_serving(pod));
        let counts = self.is_serving(pod) && after < min as usize;
        counts.then(|| format!("{}-budget", workload.name))
    }

    /// Starts an eviction that was allowed.
    pub fn evict(&mut self, name: &str) {
        let takes = self.random_duration("evict", 2, 30);
        if let Some(pod) = self.pod_mut(name) {
            pod.going = true;
        }
        self.schedule_event(takes, Due::PodGone(name.to_owned()));
    }

    pub(super) fn finish_eviction(&mut self, name: &str) {
        if let Some(pod) = self.pod_mut(name) {
            pod.node = None;
            pod.going = false;
        }
        self.schedule_pods();
    }

    /// Handles the pods of a removed node: pods with a controller are replaced, and other pods are lost.
    pub fn lose_pods(&mut self, node: &MachineName) {
        let there: Vec<WorldPod> =
            self.pods.values().filter(|p| p.node.as_ref() == Some(node)).cloned().collect();
        for pod in there {
            if self.workload(&pod).is_some_and(|w| w.replicas == 0) {
                self.remove_pod(&pod.name);
            } else if let Some(pod) = self.pod_mut(&pod.name) {
                pod.node = None;
                pod.going = false;
            }
        }
    }
}
