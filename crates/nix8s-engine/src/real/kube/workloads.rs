//! Reads the workloads of a cluster from paged lists. Only one page is in memory at a time, so the number of pods hardly matters.

use std::collections::BTreeMap;
use std::fmt::Debug;

use k8s_openapi::api::apps::v1::DaemonSet;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::NodeSelector;
use k8s_openapi::api::core::v1::PersistentVolume;
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use kube::Api;
use kube::Client;
use kube::Resource;
use kube::ResourceExt;
use kube::api::ListParams;
use kube::core::Selector;
use kube::core::SelectorExt;
use nix8s_core::model::MachineName;
use nix8s_core::state::observed::ClosedBudget;
use nix8s_core::state::observed::LocalVolume;
use nix8s_core::state::observed::ObservedWorkloads;
use nix8s_core::state::observed::Workload;
use nix8s_core::state::observed::WorkloadKind;
use serde::de::DeserializeOwned;

use super::PAGE_SIZE;
use super::failure;
use super::owner;
use super::pod;
use super::watched;
use crate::port::KubeError;

pub(super) async fn read_workloads(
    client: &Client,
    namespace: Option<&str>,
) -> Result<ObservedWorkloads, KubeError> {
    let in_namespace = namespace.map(|name| format!("metadata.namespace={name}"));
    let fields = in_namespace.as_deref().unwrap_or_default();
    let mut tally = Tally::default();
    visit_all(client, fields, |it: &Deployment| {
        tally.add_controller(it, WorkloadKind::Stateless, it.spec.as_ref().and_then(|spec| spec.replicas));
    })
    .await?;
    visit_all(client, fields, |it: &StatefulSet| {
        tally.add_controller(it, WorkloadKind::Stateful, it.spec.as_ref().and_then(|spec| spec.replicas));
    })
    .await?;
    visit_all(client, fields, |it: &DaemonSet| {
        tally.add_controller(
            it,
            WorkloadKind::PerNode,
            it.status.as_ref().map(|status| status.desired_number_scheduled),
        );
    })
    .await?;
    visit_all(client, fields, |budget| tally.add_budget(budget)).await?;
    if namespace.is_none() {
        visit_all(client, "", |volume| tally.add_volume(volume)).await?;
    }
    let running = ["status.phase!=Succeeded,status.phase!=Failed"].into_iter().chain(in_namespace.as_deref());
    visit_all(client, &running.collect::<Vec<_>>().join(","), |pod| tally.add_pod(pod)).await?;
    let mut seen = tally.finish();
    if namespace.is_none() {
        let watched = watched::read_record(client).await?.watched.into_values().flat_map(BTreeMap::into_keys);
        let added = owner::add_workloads_without_pods(client, watched.collect(), &mut seen).await;
        added.map_err(|why| failure::classify_error("the owner of a workload", &why))?;
    }
    Ok(seen)
}

pub(super) async fn visit_all<K>(
    client: &Client,
    fields: &str,
    mut visit: impl FnMut(&K),
) -> Result<(), KubeError>
where
    K: Resource<DynamicType = ()> + Clone + DeserializeOwned + Debug,
{
    let api: Api<K> = Api::all(client.clone());
    let mut page = ListParams::default().fields(fields).limit(PAGE_SIZE);
    loop {
        let listed = api.list(&page).await;
        let list =
            listed.map_err(|why| failure::classify_error(&format!("list of {}", K::plural(&())), &why))?;
        list.items.iter().for_each(&mut visit);
        match list.metadata.continue_.filter(|token| !token.is_empty()) {
            Some(token) => page = page.continue_token(&token),
            None => return Ok(()),
        }
    }
}

/// A budget that needs all of its pods.
struct FullBudget {
    selector: Selector,
    needed: u32,
    closed: ClosedBudget,
}

/// The pods of one workload, and how many of them each full budget of the namespace covers.
#[derive(Default)]
struct Coverage {
    pods: u32,
    has_claims: bool,
    by_budget: BTreeMap<usize, u32>,
}

/// Sums up objects as they arrive. Pods come last.
#[derive(Default)]
struct Tally {
    seen: ObservedWorkloads,
    budgets: BTreeMap<String, Vec<FullBudget>>,
    coverage: BTreeMap<(String, String), Coverage>,
    /// The machine of each claim with a local volume.
    claims: BTreeMap<String, MachineName>,
}

impl Tally {
    fn add_controller<K: Resource<DynamicType = ()>>(
        &mut self,
        object: &K,
        kind: WorkloadKind,
        wanted: Option<i32>,
    ) {
        let name =
            pod::name_workload(&object.namespace().unwrap_or_default(), &K::kind(&()), &object.name_any());
        let wanted = wanted.and_then(|count| u32::try_from(count).ok());
        self.seen.by_name.insert(name, Workload { kind, wanted, ..Workload::default() });
    }

    fn add_budget(&mut self, budget: &PodDisruptionBudget) {
        let (Some(spec), Some(status)) = (&budget.spec, &budget.status) else { return };
        let selector = spec.selector.clone().and_then(|selector| Selector::try_from(selector).ok());
        let needed =
            status.desired_healthy.filter(|needed| *needed >= status.expected_pods.unwrap_or(0).max(1));
        let needed = needed.and_then(|count| u32::try_from(count).ok());
        let (Some(selector), Some(needed)) = (selector, needed) else { return };
        let closed =
            ClosedBudget { name: budget.name_any(), has_owner: !budget.owner_references().is_empty() };
        self.budgets.entry(budget.namespace().unwrap_or_default()).or_default().push(FullBudget {
            selector,
            needed,
            closed,
        });
    }

    fn add_volume(&mut self, volume: &PersistentVolume) {
        let is_bound = volume.status.as_ref().is_some_and(|status| status.phase.as_deref() == Some("Bound"));
        let Some(spec) = volume.spec.as_ref().filter(|_| is_bound) else { return };
        let machine =
            spec.node_affinity.as_ref().and_then(|affinity| find_only_node(affinity.required.as_ref()?));
        let (Some(machine), Some(claim)) = (machine, &spec.claim_ref) else { return };
        let claim = format!(
            "{}/{}",
            claim.namespace.as_deref().unwrap_or_default(),
            claim.name.as_deref().unwrap_or_default()
        );
        let path = spec
            .local
            .as_ref()
            .map(|it| it.path.clone())
            .or_else(|| Some(spec.host_path.as_ref()?.path.clone()));
        self.claims.insert(claim.clone(), machine.clone());
        self.seen.volumes.push(LocalVolume { claim, machine, path });
    }

    fn add_pod(&mut self, pod: &Pod) {
        let (Some(name), Some(spec)) = (pod::find_workload(pod), &pod.spec) else { return };
        if pod.metadata.deletion_timestamp.is_some() {
            return;
        }
        let namespace = pod.namespace().unwrap_or_default();
        let claims =
            || spec.volumes.iter().flatten().filter_map(|volume| volume.persistent_volume_claim.as_ref());
        let kind = if name.split('/').nth(1) == Some("replicaset") {
            WorkloadKind::Stateless
        } else {
            WorkloadKind::Stateful
        };
        let workload =
            self.seen.by_name.entry(name.clone()).or_insert_with(|| Workload { kind, ..Workload::default() });
        workload.is_unschedulable |= pod::has_condition(pod, "PodScheduled", "False");
        if let Some(node) = spec.node_name.as_ref().and_then(|node| node.parse::<MachineName>().ok()) {
            let affinity = spec.affinity.as_ref().and_then(|affinity| affinity.node_affinity.as_ref());
            let required = affinity.and_then(|it| {
                find_only_node(it.required_during_scheduling_ignored_during_execution.as_ref()?)
            });
            let is_bound = claims()
                .any(|it| self.claims.get(&format!("{namespace}/{}", it.claim_name)) == Some(&node))
                || spec.node_selector.iter().flatten().any(|(_, value)| value == node.as_str())
                || required.as_ref() == Some(&node);
            workload.bound_to.extend(is_bound.then(|| node.clone()));
            if pod::has_condition(pod, "Ready", "True") {
                *workload.ready.entry(node).or_default() += 1;
            }
        }
        let Some(budgets) = self.budgets.get(&namespace) else { return };
        let coverage = self.coverage.entry((namespace, name)).or_default();
        coverage.pods += 1;
        coverage.has_claims |= claims().next().is_some();
        for (index, _) in
            budgets.iter().enumerate().filter(|(_, budget)| budget.selector.matches(pod.labels()))
        {
            *coverage.by_budget.entry(index).or_default() += 1;
        }
    }

    /// Finds the budgets that no drain can get past. Operators also use full budgets to learn of a drain, and give way once the node
    /// is cordoned: for the primary of a database, for pods that they restart themselves, or for the data path of a storage system.
    fn finish(mut self) -> ObservedWorkloads {
        for ((namespace, name), Coverage { pods, has_claims, by_budget }) in self.coverage {
            let Some(workload) = self.seen.by_name.get_mut(&name) else { continue };
            let covering = by_budget.into_iter().filter(|(_, covered)| *covered == pods);
            let mut budgets = covering.map(|(index, _)| &self.budgets[&namespace][index]);
            let is_final = |budget: &&FullBudget| match workload.wanted {
                Some(wanted) => budget.needed >= wanted && (!budget.closed.has_owner || wanted == 1),
                None => pods == 1 && has_claims,
            };
            workload.closed_budget = budgets.find(is_final).map(|budget| budget.closed.clone());
        }
        self.seen
    }
}

/// The node that a selector names, if it allows a single value. CSI drivers use labels of their own for the node's name, so the key
/// does not matter; a value that is a zone matches no machine.
fn find_only_node(selector: &NodeSelector) -> Option<MachineName> {
    let [term] = selector.node_selector_terms.as_slice() else { return None };
    let requirements = term.match_expressions.iter().chain(&term.match_fields).flatten();
    let mut single =
        requirements.filter(|it| it.operator == "In").filter_map(|it| match it.values.as_deref()? {
            [value] => Some((it.key.as_str(), value.parse::<MachineName>().ok()?)),
            _ => None,
        });
    let first = single.next()?;
    let names_node = |(key, _): &(&str, MachineName)| {
        key.contains("node") || key.contains("host") || *key == "metadata.name"
    };
    let chosen = if names_node(&first) { first } else { single.find(names_node).unwrap_or(first) };
    Some(chosen.1)
}
