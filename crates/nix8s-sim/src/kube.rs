//! The simulated API server.

use std::sync::Arc;

use async_trait::async_trait;
use nix8s_core::model::MachineName;
use nix8s_core::state::effect::MetadataPatch;
use nix8s_core::state::lease::Lease;
use nix8s_core::state::observed::CORDON_ANNOTATION;
use nix8s_core::state::observed::Cordon;
use nix8s_core::state::observed::ObservedApi;
use nix8s_core::state::observed::ObservedNode;
use nix8s_core::state::observed::ObservedWorkloads;
use nix8s_core::state::observed::PAUSED_ANNOTATION;
use nix8s_core::state::observed::ReadyPods;
use nix8s_core::state::vitals::ApiVitals;
use nix8s_engine::port::EvictionOutcome;
use nix8s_engine::port::Kube;
use nix8s_engine::port::KubeError;
use nix8s_engine::port::Objects;
use nix8s_engine::port::Pod;

use crate::fault::CallFault;
use crate::shared::Shared;
use crate::world::SECOND;
use crate::world::World;
use crate::world::node::Node;
use crate::world::pod::Workload;

/// The simulated `Kube`.
pub struct SimKube {
    pub(crate) shared: Arc<Shared>,
}

fn not_found(node: &MachineName) -> KubeError {
    KubeError::NotFound { what: format!("node {node}") }
}

impl SimKube {
    /// Simulates one API call, which takes time, may fail, and works only if an API server answers.
    pub(crate) async fn call<R>(
        &self,
        what: &str,
        about: &str,
        takes: (u64, u64),
        f: impl FnOnce(&mut World) -> Result<R, KubeError>,
    ) -> Result<R, KubeError> {
        let (sent, ms) = self.shared.with_world(|w| {
            let at = w.now;
            w.check.record_call(format!("{at} api: {what} {about}"));
            (at, w.random_duration("api", takes.0, takes.1) + 100)
        });
        self.shared.pass_kill_point().await;
        let fault = self.shared.draw_call_fault(&format!("api: {what} {about}"));
        match fault {
            Some(CallFault::Fails) => {
                return Err(KubeError::Refused {
                    message: "etcdserver: request timed out (simulated)".to_owned(),
                });
            }
            Some(CallFault::LostBefore) => {
                self.shared.sleep_ms(10 * SECOND).await;
                return Err(KubeError::Unreachable);
            }
            Some(CallFault::Slow | CallFault::Hangs) => self.shared.sleep_ms(30 * SECOND).await,
            Some(CallFault::LostAfter) | None => {}
        }
        self.shared.sleep_ms(ms).await;
        let result = self.shared.with_world(|w| {
            w.check.request_sent = sent;
            if w.is_api_reachable() && w.is_api_forwarded() { f(w) } else { Err(KubeError::Unreachable) }
        });
        self.shared.pass_kill_point().await;
        if fault == Some(CallFault::LostAfter) { Err(KubeError::Unreachable) } else { result }
    }
}

#[async_trait]
impl Kube for SimKube {
    async fn inspect(&self) -> Result<ObservedApi, KubeError> {
        self.call("look", "", (0, 1), |w| {
            if w.misses_observation() {
                return Err(KubeError::Unreachable);
            }
            w.schedule_pods();
            let nodes: std::collections::BTreeMap<_, _> =
                w.nodes.iter().map(|(name, node)| (name.clone(), node.to_node_seen())).collect();
            let foreign = nodes.iter().filter(|(_, n)| n.cordon == Cordon::Foreign);
            w.check.foreign_cordons = foreign.map(|(name, _)| name.clone()).collect();
            let etcd = w.common.etcd.as_ref();
            let kubeadm = etcd.and_then(|etcd| etcd.version.clone());
            let endpoint = etcd.and_then(|etcd| etcd.endpoint.clone());
            let platforms = w.common.platforms.clone();
            let watched = w.common.watched.clone();
            let are_secrets_encrypted = etcd.is_some_and(|etcd| etcd.encrypts);
            Ok(ObservedApi {
                nodes,
                platforms,
                kubeadm,
                endpoint,
                watched,
                are_secrets_encrypted,
                ..ObservedApi::default()
            })
        })
        .await
    }

    async fn read_vitals(&self, _server: Option<&str>) -> Result<ApiVitals, KubeError> {
        self.shared.with_world(|w| crate::exec::vitals::read_api_vitals(w))
    }

    // The Lease takes no time and draws no random numbers, so that its renewals do not change the course of a seed.
    async fn read_lease(&self) -> Result<Lease, KubeError> {
        self.shared
            .with_world(|w| w.is_api_reachable().then(|| w.common.lease.clone().unwrap_or_default()))
            .ok_or(KubeError::Unreachable)
    }

    async fn write_lease(&self, lease: &Lease) -> Result<bool, KubeError> {
        self.shared
            .with_world(|w| w.is_api_reachable().then(|| w.write_lease(lease)))
            .ok_or(KubeError::Unreachable)
    }

    async fn get_node(&self, node: &MachineName) -> Result<Option<ObservedNode>, KubeError> {
        self.call("node", node.as_str(), (0, 1), |w| Ok(w.nodes.get(node).map(Node::to_node_seen))).await
    }

    async fn cordon(&self, node: &MachineName, owner: &str) -> Result<(), KubeError> {
        self.call("cordon", node.as_str(), (0, 1), |w| {
            let now = w.now;
            let cordon = w.nodes.get(node).ok_or_else(|| not_found(node))?.cordon();
            if cordon == Cordon::None {
                w.check_affected(node);
                w.check_worker_down(node, "a cordon");
                w.check_copies(node, "a cordon");
            }
            if cordon != Cordon::Foreign
                && let Some(node) = w.node_mut(node)
            {
                node.unschedulable = node.unschedulable.or(Some(now));
                node.annotations.insert(CORDON_ANNOTATION.to_owned(), owner.to_owned());
            }
            Ok(())
        })
        .await
    }

    async fn uncordon(&self, node: &MachineName) -> Result<(), KubeError> {
        self.call("uncordon", node.as_str(), (0, 1), |w| {
            let cordon = w.nodes.get(node).ok_or_else(|| not_found(node))?.cordon();
            if cordon != Cordon::Foreign
                && let Some(node) = w.node_mut(node)
            {
                node.unschedulable = None;
                node.annotations.remove(CORDON_ANNOTATION);
            }
            w.schedule_pods();
            Ok(())
        })
        .await
    }

    async fn set_paused(&self, node: &MachineName, paused: bool) -> Result<(), KubeError> {
        self.call("pause", node.as_str(), (0, 1), |w| {
            let now = w.now;
            let node = w.node_mut(node).ok_or_else(|| not_found(node))?;
            let was = node.annotations.remove(PAUSED_ANNOTATION).is_some();
            if paused {
                node.unschedulable = node.unschedulable.or(Some(now));
                node.annotations.remove(CORDON_ANNOTATION);
                node.annotations.insert(PAUSED_ANNOTATION.to_owned(), "true".to_owned());
            } else if was {
                node.unschedulable = None;
            }
            w.schedule_pods();
            Ok(())
        })
        .await
    }

    async fn list_pods_to_evict(&self, node: &MachineName) -> Result<Vec<Pod>, KubeError> {
        self.call("pods", node.as_str(), (0, 1), |w| {
            w.schedule_pods();
            let there = w.pods.values().filter(|p| p.node.as_ref() == Some(node));
            Ok(there
                .map(|p| {
                    let workload = w.workload(p);
                    Pod {
                        namespace: "default".to_owned(),
                        name: p.name.clone(),
                        // Pod names are never reused in the simulation.
                        uid: p.name.clone(),
                        ending: p.going,
                        bare: workload.is_none_or(|w| w.replicas == 0),
                        empty_dir: workload.is_some_and(|w| w.empty_dir),
                        tolerates_cordon: false,
                        serves: workload
                            .filter(|it| it.replicas > 0 && w.is_serving(p))
                            .map(Workload::full_name),
                    }
                })
                .collect())
        })
        .await
    }

    async fn evict(&self, pod: &Pod) -> Result<EvictionOutcome, KubeError> {
        self.call("evict", &pod.name, (0, 1), |w| {
            let Some(found) = w.pods.get(&pod.name).filter(|p| p.node.is_some() && !p.going) else {
                return Ok(EvictionOutcome::Gone);
            };
            if let Some(budget) = w.find_blocking_budget(found) {
                let (at, node) = (w.now, found.node.clone());
                w.check.trouble.extend(node.map(|node| (node, at)));
                return Ok(EvictionOutcome::Held { budget });
            }
            w.evict(&pod.name);
            Ok(EvictionOutcome::Going)
        })
        .await
    }

    async fn delete_pod(&self, pod: &Pod) -> Result<(), KubeError> {
        self.call("delete pod", &pod.name, (0, 1), |w| {
            if w.pods.get(&pod.name).is_some_and(|it| it.node.is_some() && !it.going) {
                w.check_pod_deletion(&pod.name);
                w.evict(&pod.name);
            }
            Ok(())
        })
        .await
    }

    async fn read_workloads(&self, namespace: Option<&str>) -> Result<ObservedWorkloads, KubeError> {
        self.call("workloads", namespace.unwrap_or_default(), (0, 0), |w| {
            w.schedule_pods();
            Ok(w.describe_workloads())
        })
        .await
    }

    async fn rewrite_secrets(&self) -> Result<(), KubeError> {
        self.shared
            .with_world(|w| w.is_api_reachable().then(|| w.rewrite_secrets()))
            .ok_or(KubeError::Unreachable)
    }

    async fn set_watched(&self, node: &MachineName, ready: Option<&ReadyPods>) -> Result<(), KubeError> {
        self.call("watch", node.as_str(), (0, 0), |w| {
            let watched = &mut w.common_mut().watched;
            match ready {
                Some(ready) => watched.insert(node.clone(), ready.clone()),
                None => watched.remove(node),
            };
            Ok(())
        })
        .await
    }

    async fn delete_node(&self, node: &MachineName, uid: &str) -> Result<(), KubeError> {
        self.call("delete node", node.as_str(), (0, 1), |w| {
            match w.nodes.get(node) {
                None => return Ok(()),
                Some(found) if found.uid != uid => {
                    return Err(KubeError::Refused { message: format!("node {node} has a different uid") });
                }
                Some(_) => {}
            }
            w.check_has_left_etcd(node, "its Node was deleted");
            w.check_affected(node);
            w.remove_node(node);
            w.lose_pods(node);
            if w.is_leaving(node) || w.check.lost.contains(node) {
                w.check_volume_loss(node);
                w.lose_local_volumes(node);
            }
            w.schedule_pods();
            Ok(())
        })
        .await
    }

    async fn set_metadata(&self, node: &MachineName, patch: &MetadataPatch) -> Result<(), KubeError> {
        self.call("set metadata", node.as_str(), (0, 1), |w| {
            let node = w.node_mut(node).ok_or_else(|| not_found(node))?;
            for (map, changes) in
                [(&mut node.labels, &patch.labels), (&mut node.annotations, &patch.annotations)]
            {
                for (key, value) in changes {
                    match value {
                        Some(value) => map.insert(key.clone(), value.clone()),
                        None => map.remove(key),
                    };
                }
            }
            node.taints.retain(|taint| !patch.remove_taints.contains(taint));
            node.taints.extend(patch.add_taints.iter().cloned());
            Ok(())
        })
        .await
    }

    async fn remove_etcd_member(&self, node: &MachineName) -> Result<(), KubeError> {
        self.call("remove etcd member", node.as_str(), (5, 15), |w| {
            if !w.nodes.contains_key(node) {
                return Err(not_found(node));
            }
            w.check_member_removal(node);
            w.remove_member(node);
            Ok(())
        })
        .await
    }

    fn objects(&self) -> &dyn Objects {
        self
    }
}
