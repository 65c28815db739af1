//! Reconciles standalone NixosConfigurations, whose machines belong to no cluster.

use std::collections::BTreeMap;

use jiff::Timestamp;
use nix8s_core::operator::FINALIZER;
use nix8s_core::operator::Kind;
use nix8s_core::operator::NixosConfiguration;
use nix8s_core::operator::convert::Refusal;
use nix8s_core::operator::standalone;
use nix8s_core::value::redacted::Redacted;
use nix8s_engine::operator::resources::EventType;
use nix8s_engine::operator::resources::ResourceRef;
use nix8s_engine::operator::state;
use nix8s_engine::port::KubeError;

use crate::operator::keeper::Keeper;
use crate::operator::reconcile::Operator;
use crate::operator::reconcile::to_json;
use crate::operator::secrets::SLOW_REFRESH_INTERVAL;
use crate::output::log_line;

/// Returns the directory of a NixosConfiguration's keeper. The name cannot collide with the name of a cluster.
pub fn format_keeper_directory(configuration: &str) -> String {
    format!(".systems/{configuration}")
}

/// Returns the name of the NixosConfiguration that a keeper's directory belongs to.
pub fn parse_keeper_directory(place: &str) -> Option<&str> {
    place.strip_prefix(".systems/")
}

impl Operator {
    /// Reconciles every standalone NixosConfiguration in a namespace.
    ///
    /// Returns whether all reconciliations succeeded.
    pub(super) async fn reconcile_standalone(&mut self, namespace: &str) -> bool {
        let Some(known) = self.known.get(namespace) else { return true };
        let mut is_well = true;
        let all: Vec<NixosConfiguration> = known.configurations.all.values().cloned().collect();
        for configuration in all.iter().filter(|it| standalone::is_standalone(it)) {
            if let Err(error) = self.reconcile_system(configuration, &all).await {
                log_line(&format!("{namespace}/{}: {error}", configuration.metadata.name));
                is_well = false;
            }
        }
        is_well
    }

    async fn reconcile_system(
        &mut self,
        configuration: &NixosConfiguration,
        all: &[NixosConfiguration],
    ) -> Result<(), KubeError> {
        let metadata = &configuration.metadata;
        let key = (metadata.namespace.clone(), format_keeper_directory(&metadata.name));
        let keeper = self.keepers.get(&key);
        let report = keeper.map(Keeper::get_report).unwrap_or_default();
        let machines = self.known.get(&key.0).map(|known| &known.machines.all);
        let refusal = machines
            .and_then(|all_machines| standalone::check_machine_ref(configuration, all.iter(), all_machines));
        let (files, missing) = match &refusal {
            Some(_) => Default::default(),
            None => self.read_additional_files(configuration).await,
        };
        let conditions = &configuration.status.conditions;
        let is_observed = conditions.iter().any(|it| it.observed_generation == metadata.generation);
        let mut seen =
            self.keepers.get(&key).map(|keeper| keeper.describe_cluster(is_observed)).unwrap_or_default();
        seen.refusals.extend(refusal.iter().chain(&missing).cloned());
        seen.refusals
            .extend(self.check_credentials(&key.0, configuration.spec.credentials_ref.as_ref()).await);
        let machine = &configuration.spec.machine_ref.name;
        // Simulated machines have no commit.
        let system = report.systems.get(machine).filter(|_| self.global.simulate);
        let has = report.commit.as_ref().or(system);
        let after = standalone::build_status(configuration, &seen, has.map(String::as_str), Timestamp::now());
        let about = ResourceRef { kind: Kind::NixosConfiguration, metadata };
        self.resources.set_status(about, &to_json(&configuration.status), &to_json(&after)).await?;
        let is_guarded = metadata.finalizers.iter().any(|finalizer| finalizer == FINALIZER);
        if configuration.is_being_deleted() {
            // A machine that is no longer described, or that another object owns, is left unchanged.
            if is_guarded && (report.is_released || refusal.is_some()) {
                self.release_object(about).await?;
            }
            if !is_guarded || report.is_released || refusal.is_some() {
                return Ok(());
            }
        }
        // The cleanup of a deleted configuration needs no additional files.
        let lacks_files = !missing.is_empty() && !configuration.is_being_deleted();
        if refusal.is_some() || lacks_files || configuration.is_paused() {
            self.keepers.get(&key).into_iter().for_each(Keeper::stop);
            return Ok(());
        }
        if !is_guarded {
            self.resources.set_finalizers(about, &metadata.finalizers_with(FINALIZER)).await?;
        }
        let order = self.build_system_order(configuration, files).await?;
        self.send_order((Kind::NixosConfiguration, metadata.clone()), key, order);
        Ok(())
    }

    /// Releases the state of an object that has no machines left, and removes its finalizer. The objects that it owns are deleted
    /// with it.
    pub(super) async fn release_object(&self, about: ResourceRef<'_>) -> Result<(), KubeError> {
        state::release_state(&self.resources, about).await?;
        self.resources
            .record_event(
                about,
                EventType::Normal,
                "Released",
                "The machines were released and are available again.",
            )
            .await;
        self.resources.set_finalizers(about, &about.metadata.finalizers_without(FINALIZER)).await
    }

    /// Reads the additional files of a configuration. Also returns a refusal for each file whose content is unavailable.
    async fn read_additional_files(
        &mut self,
        configuration: &NixosConfiguration,
    ) -> (BTreeMap<String, Redacted>, Vec<Refusal>) {
        let (namespace, spec) = (&configuration.metadata.namespace, &configuration.spec);
        let (mut files, mut missing) = (BTreeMap::new(), Vec::new());
        for (at, file) in spec.additional_files.iter().enumerate() {
            let secret = match &file.secret_ref {
                Some(wanted) => self.read_secret(namespace, &wanted.name, SLOW_REFRESH_INTERVAL).await.ok(),
                None => None,
            };
            let machine =
                self.known.get(namespace).and_then(|known| known.machines.all.get(&spec.machine_ref.name));
            match standalone::read_file_content(file, machine, secret.as_ref()) {
                Ok(content) => drop(files.insert(file.path.clone(), content)),
                Err(message) => {
                    missing.push(Refusal {
                        object: None,
                        path: format!("spec.additionalFiles[{at}]"),
                        message,
                    });
                }
            }
        }
        (files, missing)
    }
}
