//! Reconciles the Machines of a namespace: passes them to the probing thread, and writes their status.

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use futures_util::StreamExt;
use futures_util::stream;
use jiff::Timestamp;
use nix8s_core::operator::CLAIM_FINALIZER;
use nix8s_core::operator::Kind;
use nix8s_core::operator::Machine;
use nix8s_core::operator::condition::Finding;
use nix8s_core::operator::condition::update_conditions;
use nix8s_core::operator::convert;
use nix8s_core::operator::convert::Refusal;
use nix8s_core::operator::machine::MachineStatus;
use nix8s_core::operator::machine::SecretRef;
use nix8s_core::operator::standalone::is_standalone;
use nix8s_core::operator::status;
use nix8s_core::operator::status::MachineObservation;
use nix8s_core::operator::status::REACHABLE;
use nix8s_core::state::effect::Stage;
use nix8s_engine::operator::resources::ResourceRef;

use crate::operator::inventory;
use crate::operator::inventory::Inventory;
use crate::operator::keeper::Keeper;
use crate::operator::order::Report;
use crate::operator::reconcile::Operator;
use crate::operator::reconcile::standalone;
use crate::operator::reconcile::to_json;
use crate::operator::workspace::Workspace;
use crate::output::log_line;

/// How many Machines are updated through the API server at once.
const PARALLEL_REQUESTS_MAX: usize = 16;

impl Operator {
    /// Brings the status of every machine up to date. Returns whether that succeeded.
    pub(super) async fn reconcile_machines(&mut self, namespace: &str) -> bool {
        let Some(known) = self.known.get(namespace) else { return true };
        let mut machines = known.machines.all.clone();
        let (mut keys, missing) = self.read_login_keys(namespace, &machines).await;
        // Installed machines accept no password.
        for (name, machine) in
            machines.iter_mut().filter(|(_, machine)| machine.spec.ssh_key_secret_ref.is_none())
        {
            let (_, report) = self.find_keeper_report(name, machine, machine.status.claimed_by.as_deref());
            if let Some(key) = &report.deploy_key {
                keys.insert(name.clone(), key.clone());
                machine.spec.ssh_key_secret_ref = Some(SecretRef::default());
            }
        }
        let (document, mut left_out) = convert::build_inventory(&machines);
        for (name, refusal) in missing {
            left_out.entry(name).or_default().push(refusal);
        }
        let inventory = self.inventories.entry(namespace.to_owned()).or_insert_with(|| {
            let workspace = Workspace::new(&self.base, namespace, ".machines");
            Inventory::start(&self.global, workspace, namespace, self.tell.clone(), self.counts.clone())
        });
        inventory.set_order(match machines.len() > left_out.len() {
            true => inventory::Order { document, keys, scans_host_keys: self.is_unattended },
            false => inventory::Order::default(),
        });
        let seen = inventory.get_last_probe();
        if let Some(seen) = &seen {
            self.trust_first_keys(&machines, seen).await;
        }
        let mut changes = Vec::new();
        // A machine whose configuration has `onRemoveFlake` needs the finalizer: it gets a last system when the configuration is
        // deleted, even if the Machine is deleted at the same time.
        let configurations =
            self.known.get(namespace).into_iter().flat_map(|known| known.configurations.all.values());
        let with_last = configurations.filter(|it| it.spec.on_remove_flake.is_some());
        let with_last: BTreeSet<String> = with_last.map(|it| it.spec.machine_ref.name.clone()).collect();
        let choices = self.map_machines_to_clusters(namespace);
        for (name, machine) in machines {
            let owner = self.find_owner(&name, &machine, choices.get(&name));
            let after = match (left_out.get(&name), &seen) {
                (Some(refusals), _) => Some(build_refused_status(&machine, refusals)),
                (None, Some(seen)) => self.build_probed_status(&name, &machine, owner.as_deref(), seen),
                (None, None) => None,
            };
            let after = after.unwrap_or_else(|| status::build_unchecked_status(&machine, Timestamp::now()));
            let after = MachineStatus { claimed_by: owner, ..after };
            let is_held = machine.metadata.finalizers.iter().any(|finalizer| finalizer == CLAIM_FINALIZER);
            // A finalizer cannot be added to an object that is being deleted.
            let is_needed = (after.claimed_by.is_some() || with_last.contains(&name))
                && (is_held || !machine.is_being_deleted());
            if after != machine.status || is_needed != is_held {
                changes.push((name, machine, after, is_needed));
            }
        }
        let resources = &self.resources;
        let written = stream::iter(changes).map(|(name, machine, after, is_needed)| async move {
            let about = ResourceRef { kind: Kind::Machine, metadata: &machine.metadata };
            let before = &machine.metadata.finalizers;
            let finalizers = match is_needed {
                true => machine.metadata.finalizers_with(CLAIM_FINALIZER),
                false => machine.metadata.finalizers_without(CLAIM_FINALIZER),
            };
            let written = async {
                if finalizers != *before {
                    resources.set_finalizers(about, &finalizers).await?;
                }
                resources.set_status(about, &to_json(&machine.status), &to_json(&after)).await
            };
            written.await.inspect_err(|error| log_line(&format!("{namespace}/{name}: {error}"))).is_ok()
        });
        !written.buffer_unordered(PARALLEL_REQUESTS_MAX).collect::<Vec<_>>().await.contains(&false)
    }

    /// Pins the first host key of each machine in its spec. A failed write is repeated after the next probe.
    async fn trust_first_keys(&self, machines: &BTreeMap<String, Machine>, seen: &inventory::ProbeResults) {
        for (name, key) in &seen.first_keys {
            let Some(machine) = machines.get(name.as_str()).filter(|machine| machine.spec.host_key.is_none())
            else {
                continue;
            };
            let about = ResourceRef { kind: Kind::Machine, metadata: &machine.metadata };
            match self.resources.pin_host_key(about, key.as_str()).await {
                Ok(()) => log_line(&format!("{about}: trusted the host key on first use: {}", key.as_str())),
                Err(error) => log_line(&format!("{about}: {error}")),
            }
        }
    }

    /// Maps each selected machine to the cluster that has selected it.
    fn map_machines_to_clusters(&self, namespace: &str) -> BTreeMap<String, String> {
        let clusters =
            self.known.get(namespace).into_iter().flat_map(|known| known.clusters.all.iter().rev());
        let chosen = clusters.flat_map(|(name, cluster)| {
            let machines = cluster
                .status
                .selected_control_plane_machines
                .iter()
                .chain(&cluster.status.selected_data_plane_machines);
            machines.map(|machine| (machine.clone(), name.clone()))
        });
        chosen.collect()
    }

    /// Returns the cluster that a machine belongs to or is selected for.
    fn find_owner(&self, name: &str, machine: &Machine, chosen: Option<&String>) -> Option<String> {
        let namespace = &machine.metadata.namespace;
        let clusters = &self.known.get(namespace)?.clusters.all;
        // A machine belongs to its cluster until the keeper reports that the machine has left. Right after
        // the operator starts, the keeper has reported no stages yet.
        let has_left = |cluster: &String| {
            let report = self.keepers.get(&(namespace.clone(), cluster.clone())).map(Keeper::get_report);
            let stages = report.map(|report| report.stages).filter(|stages| !stages.is_empty());
            stages.is_some_and(|stages| matches!(stages.get(name), None | Some(Stage::Gone)))
        };
        let before = machine.status.claimed_by.as_ref();
        let before = before
            .filter(|cluster| chosen.is_none() && clusters.contains_key(*cluster) && !has_left(cluster));
        chosen.or(before).cloned()
    }

    /// Returns the name of a machine's NixosConfiguration, and the report of the keeper that manages the machine.
    fn find_keeper_report(
        &self,
        name: &str,
        machine: &Machine,
        cluster: Option<&str>,
    ) -> (Option<String>, Report) {
        let namespace = &machine.metadata.namespace;
        let report = |place: String| self.keepers.get(&(namespace.clone(), place)).map(Keeper::get_report);
        if let Some(cluster) = cluster {
            let report = report(cluster.to_owned()).unwrap_or_default();
            return (Some(status::format_configuration_name(cluster, name)), report);
        }
        let configurations =
            self.known.get(namespace).into_iter().flat_map(|known| &known.configurations.all);
        let own = configurations.filter(|(_, it)| is_standalone(it) && it.spec.machine_ref.name == name);
        let found = own
            .filter_map(|(own, _)| Some((own.clone(), report(standalone::format_keeper_directory(own))?)))
            .next();
        found.map_or_else(Default::default, |(own, report)| (Some(own), report))
    }

    fn build_probed_status(
        &mut self,
        name: &str,
        machine: &Machine,
        cluster: Option<&str>,
        seen: &inventory::ProbeResults,
    ) -> Option<MachineStatus> {
        let namespace = &machine.metadata.namespace;
        let observation = seen.machines.get(&name.parse().ok()?)?;
        let key = (namespace.clone(), name.to_owned());
        if observation.probe.is_some() {
            self.answered.insert(key.clone(), seen.at);
        }
        // Earlier answers are unknown after the operator starts, so the first probe counts as the last answer.
        let answered = *self.answered.entry(key).or_insert(seen.at);
        let (configuration, report) = self.find_keeper_report(name, machine, cluster);
        let is_installed = matches!(
            report.stages.get(name),
            Some(
                Stage::Provisioned
                    | Stage::Joining
                    | Stage::Joined
                    | Stage::Ready
                    | Stage::Updating
                    | Stage::Draining
            )
        );
        let configurations = self.known.get(namespace).map(|known| &known.configurations.all);
        let is_gone = |applied: &String| !configurations.is_some_and(|all| all.contains_key(applied));
        let before = &machine.status;
        let is_released = configuration.is_none()
            && (before.claimed_by.is_some() || before.applied_configuration.as_ref().is_some_and(is_gone));
        let observation = MachineObservation {
            seen: observation,
            answered: Some(answered),
            cluster,
            is_installed,
            is_released,
        };
        let mut after = status::build_machine_status(machine, &observation, Timestamp::now());
        let ready = configuration.filter(|_| report.stages.get(name) == Some(&Stage::Ready));
        if let Some(configuration) = ready {
            let commit = report.commit.as_ref().or_else(|| report.systems.get(name));
            let commit = commit.cloned().unwrap_or_default();
            status::record_applied_configuration(&mut after, &configuration, &commit, Timestamp::now());
        } else if cluster.is_none() && !after.has_configuration {
            (after.applied_configuration, after.applied_commit, after.last_applied_time) = (None, None, None);
        }
        Some(after)
    }
}

fn build_refused_status(machine: &Machine, refusals: &[Refusal]) -> MachineStatus {
    let all: Vec<String> = refusals.iter().map(ToString::to_string).collect();
    let finding = Finding::new(REACHABLE, false, "InvalidSpec", all.join("; "));
    let before = &machine.status;
    let conditions =
        update_conditions(&before.conditions, vec![finding], machine.metadata.generation, Timestamp::now());
    MachineStatus { discoverable: false, conditions, ..before.clone() }
}
