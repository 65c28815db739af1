//! Reconciles the resources of a namespace: starts, updates and stops their keepers, and writes their status.

mod orders;
pub mod standalone;

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;
use std::time::Instant;

use jiff::Timestamp;
use nix8s_core::operator::CLAIM_FINALIZER;
use nix8s_core::operator::FINALIZER;
use nix8s_core::operator::Kind;
use nix8s_core::operator::KubernetesCluster;
use nix8s_core::operator::Machine;
use nix8s_core::operator::Metadata;
use nix8s_core::operator::NixosConfiguration;
use nix8s_core::operator::annotation;
use nix8s_core::operator::claim::Claim;
use nix8s_core::operator::claim::assign_machines;
use nix8s_core::operator::convert;
use nix8s_core::operator::convert::Refusal;
use nix8s_core::operator::kubernetes_cluster::KubernetesClusterStatus;
use nix8s_core::operator::kubernetes_cluster::Phase;
use nix8s_core::operator::machine::SecretRef;
use nix8s_core::operator::procedure::RequestPhase;
use nix8s_core::operator::standalone::is_standalone;
use nix8s_core::operator::status;
use nix8s_core::state::effect::Stage;
use nix8s_core::value::redacted::Redacted;
use nix8s_engine::operator::resources::EventType;
use nix8s_engine::operator::resources::ResourceRef;
use nix8s_engine::operator::resources::Resources;
use nix8s_engine::port::KubeError;
use serde::Serialize;
use serde_json::Value;
use tokio::runtime::Handle;
use tokio::sync::mpsc::UnboundedSender;

use crate::global::Global;
use crate::operator::children;
use crate::operator::counts::Counts;
use crate::operator::inventory::Inventory;
use crate::operator::keeper::Keeper;
use crate::operator::known::ResourceCache;
use crate::operator::order::Order;
use crate::operator::order::Report;
use crate::operator::secrets;
use crate::operator::secrets::SecretCache;
use crate::operator::worker::KeeperSetup;
use crate::operator::workspace::Workspace;
use crate::output::log_line;

/// The namespace and the name of an object.
type Key = (String, String);

/// The operator's state: its caches of resources, its keepers and its metrics.
pub struct Operator {
    pub resources: Resources,
    pub global: Global,
    /// The directory with the keepers' workspaces.
    pub base: PathBuf,
    pub runtime: Handle,
    pub instance: String,
    /// The repository of clusters that name none.
    pub git_repo: Option<String>,
    /// Whether host keys are trusted on first use, and changes need no annotation.
    pub is_unattended: bool,
    pub tell: UnboundedSender<String>,
    pub known: BTreeMap<String, ResourceCache>,
    pub keepers: BTreeMap<Key, Keeper>,
    pub inventories: BTreeMap<String, Inventory>,
    /// When machines last answered.
    pub answered: BTreeMap<Key, Timestamp>,
    pub secrets: SecretCache,
    /// The kubeconfigs that were published, and when. They are published again periodically, because a user may delete the Secret.
    pub published: BTreeMap<Key, (Instant, Redacted)>,
    pub counts: Counts,
}

/// The interval at which an unchanged kubeconfig is published again.
const REPUBLISH_INTERVAL: Duration = Duration::from_secs(600);

impl Operator {
    /// Creates an operator with empty caches. Must be called on the runtime that runs the API requests.
    pub fn new(
        resources: Resources,
        global: Global,
        base: PathBuf,
        instance: String,
        tell: UnboundedSender<String>,
    ) -> Self {
        Self {
            counts: Counts::new(resources.requests.clone()),
            resources,
            global,
            base,
            runtime: Handle::current(),
            instance,
            git_repo: None,
            is_unattended: false,
            tell,
            known: BTreeMap::new(),
            keepers: BTreeMap::new(),
            inventories: BTreeMap::new(),
            answered: BTreeMap::new(),
            secrets: SecretCache::default(),
            published: BTreeMap::new(),
        }
    }

    /// Reconciles a namespace. Returns whether a retry is needed even if no resource changes, because something failed or a Secret
    /// is missing.
    pub async fn reconcile(&mut self, namespace: &str) -> bool {
        let Some(known) = self.known.get(namespace).filter(|known| known.is_complete()) else { return false };
        self.secrets.begin_round(Instant::now());
        let mut is_well = true;
        let clusters: Vec<&KubernetesCluster> = known.clusters.all.values().collect();
        let configurations = known.configurations.all.values().filter(|it| is_standalone(it));
        let busy: BTreeSet<String> = configurations.map(|it| it.spec.machine_ref.name.clone()).collect();
        let claims = assign_machines(&clusters, &known.machines.all, &busy);
        let clusters: Vec<KubernetesCluster> = clusters.into_iter().cloned().collect();
        for cluster in clusters {
            let name = cluster.metadata.name.clone();
            let began = Instant::now();
            let claim = claims.get(&name).cloned().unwrap_or_default();
            let result = self.reconcile_cluster(cluster, claim).await;
            self.counts.count_reconciliation(namespace, &name, result.is_ok(), began.elapsed());
            if let Err(error) = result {
                log_line(&format!("{namespace}/{name}: {error}"));
                is_well = false;
            }
        }
        is_well &= self.reconcile_standalone(namespace).await;
        // The final reports of finished keepers have been processed by now.
        self.prune_keepers(namespace);
        self.cache_written_objects(namespace);
        is_well &= self.reconcile_machines(namespace).await;
        self.cache_written_objects(namespace);
        !is_well || self.secrets.has_missing_secret(namespace)
    }

    fn cache_written_objects(&mut self, namespace: &str) {
        let Some(known) = self.known.get_mut(namespace) else { return };
        self.resources.written.take().into_iter().for_each(|(kind, object)| known.record_write(kind, object));
    }

    /// Stops the keepers of deleted objects, and drops the keepers that have finished.
    fn prune_keepers(&mut self, namespace: &str) {
        let Some(known) = self.known.get(namespace) else { return };
        self.keepers.retain(|(space, name), keeper| {
            if space != namespace {
                return true;
            }
            let is_leaving = match standalone::parse_keeper_directory(name) {
                Some(name) => known.configurations.all.get(name).map(NixosConfiguration::is_being_deleted),
                None => known.clusters.all.get(name).map(KubernetesCluster::is_being_deleted),
            };
            if is_leaving.is_none() {
                keeper.stop();
            }
            // A keeper that has released its machines stays until the object is gone. Otherwise a new keeper would release the
            // machines again if the finalizer could not be removed at once.
            !keeper.has_finished() || (is_leaving == Some(true) && keeper.get_report().is_released)
        });
        let is_known = |(space, name): &Key| {
            space != namespace
                || known.clusters.all.contains_key(name)
                || known.machines.all.contains_key(name)
        };
        self.published.retain(|key, _| is_known(key));
        self.answered.retain(|key, _| is_known(key));
    }

    async fn reconcile_cluster(
        &mut self,
        mut cluster: KubernetesCluster,
        claim: Claim,
    ) -> Result<(), KubeError> {
        let key = (cluster.metadata.namespace.clone(), cluster.metadata.name.clone());
        if let Some(word) = annotation::find_missing_destroy_approval(&cluster).filter(|_| self.is_unattended)
        {
            cluster
                .metadata
                .annotations
                .entry(annotation::APPROVE_ANNOTATION.to_owned())
                .or_default()
                .push_str(&format!(",{word}"));
        }
        let keeper = self.keepers.get(&key);
        let report = keeper.map(Keeper::get_report).unwrap_or_default();
        let is_observed = cluster.metadata.generation == cluster.status.observed_generation;
        let mut seen = keeper.map(|keeper| keeper.describe_cluster(is_observed)).unwrap_or_default();
        seen.refusals.extend(self.find_name_conflicts(&cluster, &claim));
        seen.refusals.extend(self.check_credentials(&key.0, cluster.spec.credentials_ref.as_ref()).await);
        let after = status::build_cluster_status(&cluster, &claim, &seen, Timestamp::now());
        let metadata = cluster.metadata.clone();
        let about = ResourceRef { kind: Kind::KubernetesCluster, metadata: &metadata };
        // The selected machines are written to the status before anything is done to them.
        if self.resources.set_status(about, &to_json(&cluster.status), &to_json(&after)).await? {
            self.publish_event(about, &cluster.status, &after).await;
        }
        cluster.status = after;
        let is_guarded = metadata.finalizers.iter().any(|finalizer| finalizer == FINALIZER);
        // A cluster that has claimed machines must be destroyed first, even if none of its Machine objects exists any more.
        let has_begun = claim.machines().next().is_some();
        if cluster.is_being_deleted() {
            if is_guarded && (report.is_released || !has_begun) {
                self.release_object(about).await?;
            }
            if report.is_released || !is_guarded || !has_begun {
                return Ok(());
            }
        } else if !is_guarded {
            self.resources.set_finalizers(about, &metadata.finalizers_with(FINALIZER)).await?;
        }
        let is_published = |text: &Redacted| {
            is_observed
                && self
                    .published
                    .get(&key)
                    .is_some_and(|(at, known)| known == text && at.elapsed() < REPUBLISH_INTERVAL)
        };
        if let Some(kubeconfig) = report.kubeconfig.as_ref().filter(|text| !is_published(text)) {
            let data = BTreeMap::from([("kubeconfig".to_owned(), kubeconfig.clone())]);
            let written = self
                .resources
                .set_secret((&key.0, &format!("{}-kubeconfig", key.1)), Some(about), &data)
                .await;
            self.counts.count_kubeconfig(&key.0, &key.1, written.is_ok());
            written?;
            self.published.insert(key.clone(), (Instant::now(), kubeconfig.clone()));
        }
        if !cluster.is_being_deleted() {
            self.reconcile_children(&cluster, &claim, &report).await?;
        }
        let is_paused = cluster.spec.paused || cluster.is_paused();
        if is_paused || !has_begun || annotation::find_missing_destroy_approval(&cluster).is_some() {
            self.keepers.get(&key).into_iter().for_each(Keeper::stop);
            return Ok(());
        }
        // A Machine without its finalizer could vanish while it is installed.
        let machines = self.known.get(&key.0).map(|known| &known.machines.all);
        let is_loose = |machine: &Machine| {
            !machine.metadata.finalizers.iter().any(|finalizer| finalizer == CLAIM_FINALIZER)
        };
        if !cluster.is_being_deleted()
            && claim.machines().any(|name| machines.and_then(|all| all.get(name)).is_some_and(is_loose))
        {
            return Ok(());
        }
        let order = self.build_cluster_order(cluster, claim).await?;
        self.send_order((Kind::KubernetesCluster, metadata), key, order);
        Ok(())
    }

    /// Sends an object's desired state to its keeper, or starts a keeper if the object has none.
    pub(super) fn send_order(&mut self, owner: (Kind, Metadata), key: Key, order: Order) {
        match self.keepers.get(&key) {
            // A stopped keeper reports when it has ended, and a new keeper starts then.
            Some(keeper) if keeper.is_stop_requested() => {}
            Some(keeper) => keeper.set_order(order),
            None => {
                let beginning = KeeperSetup {
                    global: self.global.clone(),
                    workspace: Workspace::new(&self.base, &key.0, &key.1),
                    resources: self.resources.clone(),
                    runtime: self.runtime.clone(),
                    owner,
                    instance: self.instance.clone(),
                    tell: self.tell.clone(),
                    counts: self.counts.clone(),
                };
                self.keepers.insert(key, Keeper::start(beginning, order));
            }
        }
    }

    /// Publishes Kubernetes Events when a procedure request, the cluster's phase, or the reason of its `Ready` condition changes.
    async fn publish_event(
        &self,
        about: ResourceRef<'_>,
        before: &KubernetesClusterStatus,
        after: &KubernetesClusterStatus,
    ) {
        if let Some(request) = &after.procedure
            && before
                .procedure
                .as_ref()
                .is_none_or(|before| before.id != request.id || before.phase != request.phase)
        {
            let is_bad = matches!(request.phase, RequestPhase::Refused | RequestPhase::Failed);
            let tone = if is_bad { EventType::Warning } else { EventType::Normal };
            let reason = format!("Request{}", request.phase.as_str());
            self.resources
                .record_event(about, tone, &reason, &format!("{}: {}", request.id, request.message))
                .await;
        }
        let ready = |status: &KubernetesClusterStatus| {
            status.conditions.iter().find(|condition| condition.kind == "Ready").cloned()
        };
        let Some(now) = ready(after) else { return };
        if ready(before).is_some_and(|before| before.reason == now.reason) && before.phase == after.phase {
            return;
        }
        let is_bad = after.phase == Some(Phase::Failed) || now.reason.ends_with("Approval");
        let tone = if is_bad { EventType::Warning } else { EventType::Normal };
        let phase = after.phase.map(Phase::as_str).unwrap_or_default();
        let note =
            if now.message.is_empty() { phase.to_owned() } else { format!("{phase}: {}", now.message) };
        self.resources.record_event(about, tone, &now.reason, &note).await;
    }

    /// Reads the SSH keys and passwords of machines from their Secrets. Also returns a refusal for each credential that cannot be
    /// read.
    pub(super) async fn read_login_keys(
        &mut self,
        namespace: &str,
        machines: &BTreeMap<String, Machine>,
    ) -> (BTreeMap<String, Redacted>, Vec<(String, Refusal)>) {
        let (mut keys, mut missing) = (BTreeMap::new(), Vec::new());
        if self.global.simulate {
            return (keys, missing);
        }
        for (name, Machine { spec, .. }) in machines {
            let known = self.known.get(namespace).and_then(|known| known.machines.all.get(name));
            let answers = known.is_some_and(|known| known.status.discoverable);
            let age = if answers { secrets::SLOW_REFRESH_INTERVAL } else { secrets::FAST_REFRESH_INTERVAL };
            let (key, password) = (&spec.ssh_key_secret_ref, &spec.ssh_password_secret_ref);
            for (file, field, named, usual) in [
                (name.clone(), "sshKeySecretRef", key, "ssh-privatekey"),
                (convert::format_password_file_name(name), "sshPasswordSecretRef", password, "password"),
            ] {
                let Some(SecretRef { name: secret, namespace: other, key }) = named else { continue };
                let key = key.as_deref().unwrap_or(usual);
                let found = match other.as_deref().filter(|other| *other != namespace) {
                    Some(other) => Err(format!("it refers to another namespace, {other}")),
                    None => match self.read_secret(namespace, secret, age).await {
                        Ok(data) => data.get(key).cloned().ok_or(format!("the Secret {secret} has no {key}")),
                        Err(error) => Err(error.to_string()),
                    },
                };
                match found {
                    Ok(key) => drop(keys.insert(file, key)),
                    Err(message) => {
                        let refusal = Refusal { object: None, path: format!("spec.{field}"), message };
                        missing.push((name.clone(), refusal));
                    }
                }
            }
        }
        (keys, missing)
    }

    /// Returns the data of a Secret. The data is cached, and becomes due for a refresh after `age`.
    pub(super) async fn read_secret(
        &mut self,
        namespace: &str,
        name: &str,
        age: Duration,
    ) -> Result<secrets::Data, KubeError> {
        let key = (namespace.to_owned(), name.to_owned());
        let missing = || KubeError::NotFound { what: format!("Secret {namespace}/{name}") };
        if let Some(known) = self.secrets.get(&key, age, Instant::now()) {
            return known.ok_or_else(missing);
        }
        match self.resources.read_secret(namespace, name).await {
            Ok(data) => {
                self.secrets.put(key, data.clone(), Instant::now());
                data.ok_or_else(missing)
            }
            // A stale copy is better than an error, because a machine cannot be reached without its keys.
            Err(error) => self.secrets.get_stale(&key).ok_or(error),
        }
    }

    /// Returns a refusal for each NixosConfiguration that has a name that this cluster needs, but belongs to another owner. Such
    /// objects are not changed.
    fn find_name_conflicts(&self, cluster: &KubernetesCluster, claim: &Claim) -> Vec<Refusal> {
        let Metadata { namespace, name: owner, .. } = &cluster.metadata;
        let Some(known) = self.known.get(namespace).filter(|_| !cluster.is_being_deleted()) else {
            return Vec::new();
        };
        let names = claim.machines().map(|machine| status::format_configuration_name(owner, machine));
        let is_others = |name: &String| {
            known
                .configurations
                .all
                .get(name)
                .is_some_and(|child| !children::belongs_to_cluster(child, owner))
        };
        let refusal = |name: String| Refusal {
            object: Some(format!("NixosConfiguration {name}")),
            path: "metadata.name".to_owned(),
            message: format!(
                "the cluster {owner} needs this name for one of its machines, but does not own this \
                 object: rename the object or the machine"
            ),
        };
        names.filter(is_others).map(refusal).collect()
    }

    /// Writes the NixosConfigurations of a cluster's machines, and removes those of machines that have left.
    async fn reconcile_children(
        &self,
        cluster: &KubernetesCluster,
        claim: &Claim,
        report: &Report,
    ) -> Result<(), KubeError> {
        let Metadata { namespace, name: owner, .. } = &cluster.metadata;
        let Some(known) = self.known.get(namespace) else { return Ok(()) };
        let there = &known.configurations.all;
        for (role, chosen) in [("control-plane", &claim.control_planes), ("worker", &claim.workers)] {
            for machine in &chosen.machines {
                let name = status::format_configuration_name(owner, machine);
                if there.get(&name).is_some_and(|child| !children::belongs_to_cluster(child, owner)) {
                    continue;
                }
                let Some(child) =
                    there.get(&name).filter(|child| children::is_up_to_date(child, cluster, machine))
                else {
                    let object = children::build_object(cluster, machine, role);
                    self.resources.apply(Kind::NixosConfiguration, namespace, &name, &object).await?;
                    if !there.contains_key(&name) {
                        self.counts.count_created_child(namespace, owner, role);
                    }
                    continue;
                };
                let has = (report.stages.get(machine) == Some(&Stage::Ready))
                    .then(|| report.commit.as_ref().or_else(|| report.systems.get(machine)))
                    .flatten();
                if report.stages.is_empty() {
                    continue;
                }
                let after = children::build_status(child, has.map(String::as_str), Timestamp::now());
                let about = ResourceRef { kind: Kind::NixosConfiguration, metadata: &child.metadata };
                self.resources.set_status(about, &to_json(&child.status), &to_json(&after)).await?;
            }
        }
        let is_gone = |machine: &String| {
            let is_chosen = claim.machines().any(|chosen| chosen == machine);
            let is_left = matches!(report.stages.get(machine), None | Some(Stage::Gone));
            !report.stages.is_empty() && !is_chosen && is_left
        };
        for child in there.values().filter(|child| children::belongs_to_cluster(child, owner)) {
            let about = ResourceRef { kind: Kind::NixosConfiguration, metadata: &child.metadata };
            let left = child.metadata.finalizers_without(FINALIZER);
            if child.is_being_deleted() && left != child.metadata.finalizers {
                self.resources.set_finalizers(about, &left).await?;
            } else if is_gone(&child.spec.machine_ref.name) && !child.is_being_deleted() {
                self.resources.delete(about).await?;
                self.counts.count_deleted_child(namespace, owner);
            }
        }
        Ok(())
    }
}

/// Converts a status to JSON.
pub fn to_json(value: &impl Serialize) -> Value {
    serde_json::to_value(value).unwrap_or_default()
}
