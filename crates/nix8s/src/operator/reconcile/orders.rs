//! Builds the orders for keepers from the resources and their Secrets.

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use nix8s_core::model::MachineName;
use nix8s_core::operator::KubernetesCluster;
use nix8s_core::operator::Machine;
use nix8s_core::operator::Metadata;
use nix8s_core::operator::NixosConfiguration;
use nix8s_core::operator::RETRY_ANNOTATION;
use nix8s_core::operator::annotation;
use nix8s_core::operator::claim::ChosenMachines;
use nix8s_core::operator::claim::Claim;
use nix8s_core::operator::convert::Refusal;
use nix8s_core::operator::convert::SYSTEM_DISK_FACT;
use nix8s_core::operator::kubernetes_cluster::KubernetesClusterStatus;
use nix8s_core::operator::machine::MachineStatus;
use nix8s_core::operator::nixos_configuration::LocalRef;
use nix8s_core::operator::nixos_configuration::NixosConfigurationStatus;
use nix8s_core::operator::standalone;
use nix8s_core::state::observed::Probe;
use nix8s_core::value::redacted::Redacted;
use nix8s_engine::port::KubeError;

use crate::git::Repository;
use crate::operator::order::Order;
use crate::operator::order::Wanted;
use crate::operator::reconcile::Operator;
use crate::operator::secrets::SLOW_REFRESH_INTERVAL;

/// Orders contain only the fields that a keeper acts on, so that changes to other fields do not make the keeper reload.
impl Operator {
    pub async fn build_cluster_order(
        &mut self,
        cluster: KubernetesCluster,
        claim: Claim,
    ) -> Result<Order, KubeError> {
        let namespace = cluster.metadata.namespace.clone();
        let plain = |chosen: ChosenMachines| ChosenMachines { lacks: Vec::new(), ..chosen };
        let claim = Claim { control_planes: plain(claim.control_planes), workers: plain(claim.workers) };
        let machines = self.strip_machines(&namespace, claim.machines());
        let (keys, _) = self.read_login_keys(&namespace, &machines).await;
        let mut spec = cluster.spec;
        spec.git_repo = spec.git_repo.or_else(|| self.git_repo.clone());
        let from = (spec.git_repo.clone(), spec.git_ref.clone());
        let secret = spec.credentials_ref.as_ref().map(|secret| secret.name.as_str());
        // A cluster can be destroyed without its repository.
        let repository = match cluster.metadata.deletion_timestamp {
            Some(_) => self.resolve_repository(&namespace, from, secret).await.unwrap_or_default(),
            None => self.resolve_repository(&namespace, from, secret).await?,
        };
        let metadata = strip_metadata(&cluster.metadata);
        let unattended = self.list_erasable_machines(&namespace, &machines);
        let wanted = KubernetesCluster { metadata, spec, status: KubernetesClusterStatus::default() };
        Ok(Order { wanted: Wanted::Cluster(Box::new(wanted), claim), machines, keys, repository, unattended })
    }

    pub async fn build_system_order(
        &mut self,
        configuration: &NixosConfiguration,
        files: BTreeMap<String, Redacted>,
    ) -> Result<Order, KubeError> {
        let NixosConfiguration { metadata, spec, .. } = configuration;
        let machines = self.strip_machines(&metadata.namespace, [&spec.machine_ref.name]);
        let (keys, _) = self.read_login_keys(&metadata.namespace, &machines).await;
        let from = (spec.git_repo.clone().or_else(|| self.git_repo.clone()), spec.git_ref.clone());
        let secret = spec.credentials_ref.as_ref().map(|secret| secret.name.as_str());
        let needs_none =
            configuration.is_being_deleted() && standalone::find_flake_output(configuration).is_none();
        let repository = match needs_none {
            true => None,
            false => self.resolve_repository(&metadata.namespace, from, secret).await?,
        };
        let unattended = self.list_erasable_machines(&metadata.namespace, &machines);
        let wanted = NixosConfiguration {
            metadata: strip_metadata(metadata),
            spec: spec.clone(),
            status: NixosConfigurationStatus::default(),
        };
        Ok(Order { wanted: Wanted::System(Box::new(wanted), files), machines, keys, repository, unattended })
    }

    /// Lists the machines that are unused and have no Kubernetes data; `None` without `--unattended`.
    fn list_erasable_machines(
        &self,
        namespace: &str,
        machines: &BTreeMap<String, Machine>,
    ) -> Option<BTreeSet<MachineName>> {
        let known = &self.known.get(namespace).filter(|_| self.is_unattended)?.machines.all;
        let seen = self.inventories.get(namespace).and_then(|inventory| inventory.get_last_probe());
        let is_erasable = |name: &str, probe: &Probe| {
            machines.contains_key(name)
                && known.get(name).is_some_and(|it| annotation::is_machine_unused(probe, &it.status))
        };
        let probed = seen.into_iter().flat_map(|seen| seen.machines);
        Some(
            probed
                .filter(|(name, seen)| {
                    seen.probe.as_ref().is_some_and(|probe| is_erasable(name.as_str(), probe))
                })
                .map(|(name, _)| name)
                .collect(),
        )
    }

    fn strip_machines<'a>(
        &self,
        namespace: &str,
        names: impl IntoIterator<Item = &'a String>,
    ) -> BTreeMap<String, Machine> {
        let known = self.known.get(namespace).map(|known| &known.machines.all);
        let found = names.into_iter().filter_map(|name| Some((name, known?.get(name)?)));
        let machine = |(name, machine): (&String, &Machine)| {
            let mut hardware_facts = machine.status.hardware_facts.clone();
            hardware_facts.retain(|fact, _| fact == SYSTEM_DISK_FACT);
            if self.global.simulate {
                hardware_facts.entry(SYSTEM_DISK_FACT).or_insert_with(|| "/dev/sda".into());
            }
            let status = MachineStatus { hardware_facts, ..MachineStatus::default() };
            (name.clone(), Machine { metadata: Metadata::default(), spec: machine.spec.clone(), status })
        };
        found.map(machine).collect()
    }

    /// Returns a refusal if the Secret with the repository's credentials is missing or unusable. A running keeper continues with
    /// its last order.
    pub async fn check_credentials(&mut self, namespace: &str, named: Option<&LocalRef>) -> Option<Refusal> {
        let name = &named.filter(|_| !self.global.simulate)?.name;
        let message = match self.read_secret(namespace, name, SLOW_REFRESH_INTERVAL).await {
            Ok(data) if ["token", "ssh-privatekey", "signers"].iter().any(|key| data.contains_key(*key)) => {
                return None;
            }
            Ok(_) => format!("the Secret {name} has neither token nor ssh-privatekey"),
            Err(error) => error.to_string(),
        };
        Some(Refusal::new("spec.credentialsRef", message))
    }

    async fn resolve_repository(
        &mut self,
        namespace: &str,
        (url, reference): (Option<String>, Option<String>),
        secret: Option<&str>,
    ) -> Result<Option<Repository>, KubeError> {
        // Simulated machines run no real systems, so they need no repository.
        let Some(url) = url.filter(|_| !self.global.simulate) else { return Ok(None) };
        let credentials = match secret {
            Some(secret) => self.read_secret(namespace, secret, SLOW_REFRESH_INTERVAL).await?,
            None => BTreeMap::new(),
        };
        Ok(Some(Repository { url, reference, credentials: Some(credentials) }))
    }
}

/// Copies only the metadata fields that a keeper needs.
fn strip_metadata(metadata: &Metadata) -> Metadata {
    let requests = metadata
        .annotations
        .iter()
        .filter(|(name, _)| [annotation::APPROVE_ANNOTATION, RETRY_ANNOTATION].contains(&name.as_str()));
    Metadata {
        name: metadata.name.clone(),
        namespace: metadata.namespace.clone(),
        uid: metadata.uid.clone(),
        deletion_timestamp: metadata.deletion_timestamp,
        annotations: requests.map(|(name, words)| (name.clone(), words.clone())).collect(),
        ..Metadata::default()
    }
}
